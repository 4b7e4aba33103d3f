//! The randomness and the clocks of a library, with and without the feature `seeded-std`.

#[path = "../program/gambler.rs"]
mod gambler;

use crate::commands::command;
use gambler::{Gambler, sample};
use seedfast_protocol::prelude::*;

fn entropy() -> [u64; 2] {
    let mut bytes = [0; 8];
    getrandom_02::getrandom(&mut bytes).unwrap();
    [getrandom::u64().unwrap(), u64::from_le_bytes(bytes)]
}

fn gamblers() -> Protocol<Gambler> {
    Protocol::new("gamblers", 3, Gambler::new)
        .clients(1, ClientWorkload::unchecked(|_| sample().0[3]).operations(3))
        .full_stack_percent(30)
}

#[test]
#[cfg(not(feature = "seeded-std"))]
fn a_mismatch_recommends_the_feature() {
    let report = command(gamblers(), "replay --check gamblers", "0", 3);
    assert!(
        report.contains("the feature `seeded-std`") && report.contains("cannot cover statics"),
        "{report}"
    );
}

#[cfg(all(feature = "seeded-std", target_os = "linux"))]
mod seeded_std {
    use super::*;
    use crate::{run, violations};
    use seedfast_sim::trace::NoTrace;
    use seedfast_sim::{World, with_described_writes, with_state_changes};
    use std::collections::{BTreeMap, BTreeSet};
    use std::sync::{Arc, Mutex};

    #[test]
    fn every_command_repeats_a_run() {
        let folder = tempfile::tempdir().unwrap();
        let out = folder.path().to_str().unwrap();
        command(gamblers(), "run --seeds 0..30 --rerun 100 --jobs 2 --out", out, 0);
        command(gamblers(), "explore gamblers -k 1 --deviations crash --rerun 100 --out", out, 0);
        let unlucky = || {
            gamblers()
                .invariant("luck", |nodes: &[&Gambler]| nodes.iter().all(|node| node.first.0[1] % 40 > 0))
        };
        let report = command(unlucky(), "run --seeds 0..100 --jobs 1 --out", out, 1);
        let bundle = report.split_whitespace().rfind(|word| word.ends_with(".repro")).unwrap();
        assert!(command(unlucky(), "replay --check -v", bundle, 1).contains("the same trace"));
    }

    #[test]
    fn a_directed_test_replays() {
        use crate::directed::failures::{fails, replays};
        let report = fails(gamblers().directed(), "the end", |cluster| {
            let before = cluster.call(sample().0[1]);
            let held = cluster.hold_next(|from, _, _| from == NodeId(1));
            cluster.crash(0);
            cluster.restart(0);
            cluster.release(held);
            assert_ne!(cluster.call(0).0, before.0);
            panic!("the end");
        });
        replays(gamblers(), &report);
    }

    #[test]
    fn the_maps_of_a_report_do_not_change_the_run() {
        let (protocol, plan) = (gamblers(), gamblers().plan(1));
        let described = |world: &mut World| {
            with_described_writes(world, |world| {
                world.run(1, &plan.schedule, &mut *protocol.scene(&plan, 1).unwrap(), &mut NoTrace)
            })
            .0
        };
        assert_eq!(
            with_state_changes(&mut World::new(), described).0.trace_hash,
            run(&protocol, 1).trace_hash
        );
    }

    /// Compares what the nodes read from `std` with their clocks. It keeps the time at which each was created.
    #[derive(Default)]
    struct SameClocks(BTreeMap<NodeId, u64>);

    impl StateJudge for SameClocks {
        fn observe(&mut self, event: &ObservedEvent<'_>) -> Result<(), String> {
            let ((wall, age), clock) = (event.value::<(i64, u64)>(), event.clock(event.node));
            let created = clock.monotonic.as_nanos() - age;
            assert_eq!((wall, created), (clock.wall.0, *self.0.entry(event.node).or_insert(created)));
            Ok(())
        }
    }

    #[test]
    fn std_reads_the_clocks_of_its_node() {
        let protocol = gamblers().faults(&[FaultFamily::Clocks]).judge("clocks", SameClocks::default);
        assert_eq!(violations(&protocol, 30).next(), None);
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "it tests another thread")]
    fn other_threads_and_the_caller_keep_real_values() {
        let began = sample().1;
        let samples = Arc::new(Mutex::new(Vec::new()));
        let shared = samples.clone();
        let protocol = Protocol::new("threads", 1, move |config| {
            shared.lock().unwrap().push(std::thread::spawn(sample).join().unwrap());
            Gambler::new(config)
        });
        for _ in 0..2 {
            run(&protocol, 0);
            samples.lock().unwrap().push(sample());
        }
        let samples = samples.lock().unwrap();
        assert!(samples.iter().all(|(_, time)| (began..sample().1).contains(time)));
        assert_eq!(
            samples.iter().flat_map(|(numbers, _)| numbers).collect::<BTreeSet<_>>().len(),
            4 * samples.len()
        );
    }
}
