//! Each service twice: a campaign finds its bug, and finds nothing without it.

mod children;
mod hangs;
mod races;

use example_services::{leases, orders, raft, shop, tickets};
use seedfast_host::prelude::*;

/// For services that keep their state in memory by design.
fn without_crashes() -> Cluster {
    Cluster::new().without(FaultFamily::Crashes).without(FaultFamily::PowerLosses)
}

fn shop(variable: &str) -> Cluster {
    without_crashes()
        .programs("shop", 1, shop::main)
        .env(variable, "1")
        .clients("customer", 2, shop::customer)
        .unique("no order is charged twice", |line| line.after("charged for "))
        .never("no server error", |line| line.contains("[seedfast] http 5"))
}

fn leases(variable: &str) -> Cluster {
    Cluster::new()
        .programs("leases", 1, leases::main)
        .env(variable, "1")
        .clients("worker", 2, leases::worker)
        .always("one worker at a time", |log| {
            let count = |text| log.lines().iter().filter(|line| line.contains(text)).count();
            count("work begins") <= count("work ends") + 1
        })
}

fn tickets(variable: &str) -> Cluster {
    without_crashes()
        .programs("redis", 1, tickets::main)
        .clients("seller", 2, tickets::seller)
        .env(variable, "1")
        // A seller exits when its timeout expires, which may also be after a pause, with the reply already there.
        .allow_warning("client seller: failed-exit")
        .unique("no ticket is sold twice", |line| line.after("sold ticket "))
}

fn orders(variable: &str) -> Cluster {
    Cluster::new()
        .programs("orders", 1, orders::main)
        .env(variable, "1")
        .clients("customer", 1, orders::customer)
        .after_heal("audit", orders::audit)
        .at_end("every confirmed order is stored", |log| {
            log.values("confirmed ").is_subset(&log.values("stored "))
        })
}

fn raft(cluster: Cluster) -> Cluster {
    cluster
        .programs("raft", 3, raft::main)
        .args(["{instance}"])
        .clients("writer", 1, raft::writer)
        .unique("one leader in a term", |line| line.after("leads term "))
        .unique("one write at an index", |line| line.after("has index "))
}

macro_rules! found_and_fixed {
    ($($name:ident: $broken:expr, $fixed:expr, $report:literal;)*) => {$(
        mod $name {
            use super::*;

            #[seedfast::test(seeds = 500)]
            #[should_panic = $report]
            fn has_a_bug() -> impl Scenario {
                $broken
            }

            #[seedfast::test(seeds = 200, rerun = 100)]
            fn holds_without_it() -> impl Scenario {
                $fixed
            }
        }
    )*};
}

found_and_fixed! {
    with_axum: shop("BROKEN"), shop("FIXED"), "no order is charged twice";
    with_tonic: leases("BROKEN"), leases("FIXED"), "one worker at a time";
    with_redis: tickets("BROKEN"), tickets("FIXED"), "no ticket is sold twice";
    with_files: orders("BROKEN"), orders("FIXED"), "every confirmed order is stored";
    with_openraft: raft(Cluster::new().allow_panics()), raft(without_crashes()), "one leader in a term";
}

#[seedfast::test(seeds = 5)]
#[should_panic = "the stock is not negative  shop-0: the assertion is false (services/tests/services.rs:"]
fn an_assertion_of_the_antithesis_sdk_is_a_judge() -> impl Scenario {
    Cluster::new().clients("shop", 1, || {
        antithesis_sdk::assert_always!(std::env::args().count() > 1, "the stock is not negative");
    })
}
