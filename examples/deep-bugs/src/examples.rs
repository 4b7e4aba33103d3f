//! The examples of this tree, without the faults that their scenarios add to favour their bugs. Each is a feature.
#![allow(unused_imports, reason = "the features decide what is used")]

use crate::subjects::{BenchSubject, CORRECT, SeedRunner, family, on_seedfast, planted};
use seedfast_sim::Scenario;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

#[cfg(feature = "craq")]
include!(concat!(env!("OUT_DIR"), "/craq.rs"));

/// The position of the enabled mutant in `CRAQ_MUTANTS`, counted from 1. With 0, CRAQ is correct. It is no
/// thread-local, because a run may have a thread of its own.
#[cfg(feature = "craq")]
static CRAQ_MUTANT: AtomicUsize = AtomicUsize::new(0);

pub fn all() -> Vec<BenchSubject> {
    let families: Vec<Vec<BenchSubject>> = vec![
        #[cfg(feature = "raft-rs")]
        raft_rs(),
        #[cfg(feature = "omnipaxos")]
        omnipaxos(),
        #[cfg(feature = "craq")]
        craq(),
        #[cfg(feature = "example-raft")]
        family(
            "example-raft",
            vec![(CORRECT, on_seedfast(::raft::simulation::simulated(::raft::protocol())))],
        ),
    ];
    families.into_iter().flatten().collect()
}

#[cfg(feature = "raft-rs")]
fn raft_rs() -> Vec<BenchSubject> {
    use example_raft_rs::RaftDefect::{RemovedLeaderPanics, RemovedLeaderStays, RequestSnapshot};
    use example_raft_rs::defects::{DEFECTS, unsteered};

    let mut variants = Vec::new();
    for defect in DEFECTS {
        // Two defects share a workaround, and the stalls of a third have no proof.
        let other_failures: &[&str] = match defect {
            RemovedLeaderPanics | RequestSnapshot => &["progress", "change of members"],
            RemovedLeaderStays => &["panic"],
            _ => &[],
        };
        let protocol = unsteered(defect).safe_with_any_timing();
        let name = protocol.name();
        let runner = on_seedfast(protocol);
        let counting: SeedRunner = Arc::new(move |world, seed| {
            let mut result = runner(world, seed);
            result
                .violation
                .take_if(|violation| other_failures.iter().any(|name| violation.starts_with(name)));
            result
        });
        variants.push((name, counting));
    }
    variants.push((CORRECT, on_seedfast(example_raft_rs::simulation::careful())));
    family("raft-rs", variants)
}

#[cfg(feature = "omnipaxos")]
fn omnipaxos() -> Vec<BenchSubject> {
    use example_omnipaxos::OmniDefect::{OldPromise, StopSign};
    use example_omnipaxos::simulation::simulated;

    let variants = vec![
        ("delta-snapshot", on_seedfast(simulated::<true>(None))),
        ("stop-sign", on_seedfast(simulated::<false>(Some(StopSign)))),
        ("old-promise", on_seedfast(simulated::<false>(Some(OldPromise)))),
        (CORRECT, on_seedfast(simulated::<false>(None))),
    ];
    family("omnipaxos", variants)
}

#[cfg(feature = "craq")]
fn craq() -> Vec<BenchSubject> {
    let bugs: Vec<_> = CRAQ_MUTANTS.iter().copied().zip(1..).collect();
    planted("craq", &bugs, |number| {
        let runners: Vec<_> = [2, 3, 3, 4].into_iter().flat_map(chains).map(on_seedfast).collect();
        Arc::new(move |world, seed| {
            CRAQ_MUTANT.store(number, Ordering::Relaxed);
            runners[(seed % runners.len() as u64) as usize](world, seed)
        })
    })
}

/// The chain changes only while its managers work, so half of the seeds spare them.
#[cfg(feature = "craq")]
fn chains(members: u8) -> [impl Scenario + Send; 2] {
    use seedfast_protocol::prelude::FaultFamily;

    let chain = craq::simulation::recovering(members);
    let mut spared = chain.clone();
    for manager in members..members + 3 {
        spared = spared.spare(&format!("n{manager}"), FaultFamily::DEFAULT);
    }
    [chain, spared]
}
