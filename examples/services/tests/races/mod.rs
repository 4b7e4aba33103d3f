//! Races between the workers of tokio, each found by preemption alone, and their corrections.

use seedfast_host::prelude::*;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, RwLock};
use tokio::sync::Notify;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};

const ROUNDS: usize = 10;

/// Admits one query at a time. The bug checks and takes the capacity in two steps.
#[tokio::main]
async fn admission(has_bug: bool) {
    static RUNNING: AtomicU32 = AtomicU32::new(0);
    let admit = move || match has_bug {
        true => (RUNNING.load(SeqCst) == 0).then(|| RUNNING.fetch_add(1, SeqCst)),
        false => RUNNING.compare_exchange(0, 1, SeqCst, SeqCst).ok(),
    };
    let query = move |_| async move {
        if let Some(others) = admit() {
            assert_eq!(others, 0, "more queries than allowed");
            sleep(Duration::from_millis(1)).await;
            RUNNING.fetch_sub(1, SeqCst);
        }
    };
    for _ in 0..ROUNDS {
        JoinSet::from_iter((0..4).map(query)).join_all().await;
    }
}

/// Waits until an index is loaded. The bug subscribes to the notification only after its check.
#[tokio::main]
async fn loading(has_bug: bool) {
    for _ in 0..ROUNDS {
        let index = Arc::new((RwLock::new(false), Notify::new()));
        let loader = index.clone();
        spawn_blocking(move || {
            *loader.0.write().unwrap() = true;
            loader.1.notify_waiters();
        });
        let subscribed = (!has_bug).then(|| index.1.notified());
        if !*index.0.read().unwrap() {
            let loaded = subscribed.unwrap_or_else(|| index.1.notified());
            timeout(Duration::from_secs(30), loaded).await.expect("a wake-up was lost");
        }
    }
}

fn preempted() -> Cluster {
    Cluster::new().faults([]).with_preemption()
}

#[seedfast::test(seeds = 300)]
#[should_panic = "more queries than allowed"]
fn a_check_and_an_addition_are_not_one_step() -> impl Scenario {
    preempted().clients("gateway", 1, || admission(true))
}

#[seedfast::test(seeds = 300)]
#[should_panic = "a wake-up was lost"]
fn a_notification_between_a_check_and_a_wait_is_lost() -> impl Scenario {
    preempted().clients("search", 1, || loading(true))
}

#[seedfast::test(seeds = 100)]
fn the_corrections_hold() -> impl Scenario {
    preempted().clients("gateway", 1, || admission(false)).clients("search", 1, || loading(false))
}
