//! The report of a hang names the async tasks that wait.

use seedfast_host::prelude::*;
use tokio::sync::Mutex;

static ACCOUNTS: Mutex<()> = Mutex::const_new(());
static INDEX: Mutex<()> = Mutex::const_new(());

async fn lock_both(first: &Mutex<()>, second: &Mutex<()>) {
    let _first = first.lock().await;
    tokio::time::sleep(Duration::from_millis(5)).await;
    let _second = second.lock().await;
}

#[tokio::main(flavor = "current_thread")]
async fn opposite_orders() {
    tokio::spawn(lock_both(&ACCOUNTS, &INDEX));
    lock_both(&INDEX, &ACCOUNTS).await;
}

#[seedfast::test(seeds = 1)]
#[should_panic = "tasks of bank-0 wait for async locks"]
fn a_cycle_of_async_locks_is_named() -> impl Scenario {
    Cluster::new().faults([]).clients("bank", 1, opposite_orders)
}
