//! What the rules draw, and how they strike a protocol.

use super::drawing::RuleSurface;
use super::{FaultHost, FaultRole, FaultRule, FaultShape, HostKind, RuleBook};
use crate::judges::{Judged, LineSelector};
use crate::process_cluster::ProcessCluster;
use crate::sampler::generic::{FaultFamily, FaultMix};
use crate::sampler::{Draw, Draws, SECOND};
use seedfast_boundary::{Input, Now, ObservationKind, Outbox, Process};
use seedfast_sim::{Fault, Nanos, NoTrace, ProgramFault, Scenario, Schedule, Target, World};
use std::time::Duration;

fn terminate(shape: FaultShape, target: Target, _: &mut Draw) -> Option<Fault> {
    (shape == FaultShape::Terminate).then_some(Fault::Program { target, fault: ProgramFault::Terminate })
}

/// Draws a schedule for five servers and four clients.
fn drawn(book: &RuleBook, families: &[FaultFamily], length: Nanos, seed: u64) -> Schedule {
    let host = |node| {
        let (program, kind) = if node < 5 { ("db", HostKind::Server) } else { ("user", HostKind::Client) };
        FaultHost { name: format!("{program}-{node}"), program, kind }
    };
    let mix = FaultMix { nodes: 9, targets: &[], families, window: 0..length, settle: SECOND };
    let hosts = (0..9).map(host).collect();
    let surface = RuleSurface { mix, hosts, book, recovery: None, kernel_faults: Some(Box::new(terminate)) };
    let schedule = surface.schedule(&Draws::new("rules", seed));
    assert_eq!(schedule.check(), Ok(()));
    assert!(schedule.faults.iter().all(|timed| timed.at <= length));
    schedule
}

fn book(rule: FaultRule) -> RuleBook {
    RuleBook { rules: vec![("r".to_owned(), rule)], ..RuleBook::default() }
}

#[test]
fn faults_come_at_a_rate_that_a_rule_replaces() {
    let count = |book: &RuleBook, length| -> usize {
        (0..20).map(|seed| drawn(book, &[FaultFamily::Pauses], length, seed).faults.len() - 1).sum()
    };
    assert!(count(&RuleBook::default(), 600 * SECOND) > 4 * count(&RuleBook::default(), 10 * SECOND));
    let rule = FaultRule::of_family(FaultFamily::Pauses).every(Duration::from_secs(2));
    assert_eq!(count(&book(rule.clone()), 10 * SECOND), 20 * 5);
    assert_eq!(count(&book(rule.at_most(2)), 10 * SECOND), 20 * 2);
    for seed in 0..40 {
        drawn(&RuleBook::default(), &FaultFamily::DEFAULT, seed % 4, seed);
    }
}

#[test]
fn no_drawn_shutdown_begins_just_before_the_heal() {
    let faults = (0..50)
        .flat_map(|seed| drawn(&RuleBook::default(), &[FaultFamily::Crashes], 10 * SECOND, seed).faults);
    let last =
        faults.filter(|timed| timed.fault.to_string().contains("signal 15")).map(|timed| timed.at).max();
    assert!(last.unwrap() < 5 * SECOND);
}

#[test]
fn partitions_have_their_shapes_among_the_servers() {
    for seed in 0..20 {
        // The number of servers that each server reaches, in ascending order, and whether node 3 reaches all clients.
        let reach = |shape| {
            let schedule = drawn(&book(FaultRule::new([shape]).at(Duration::ZERO)), &[], SECOND, seed);
            let faults = schedule.faults[0].fault.strike().unwrap().clone().aimed_at(3).effect.parts();
            let reaches = |a: u8, b: u8| {
                faults.iter().all(|fault| match fault {
                    Fault::Partition { groups, .. } => groups[0].contains(&a) == groups[0].contains(&b),
                    fault => !matches!(*fault, Fault::Sever { from, to, .. } if (from, to) == (a, b)),
                })
            };
            let mut counts = [0, 1, 2, 3, 4].map(|a| (0..5).filter(|b| reaches(a, *b)).count());
            assert_eq!(counts.iter().min(), Some(&counts[3]));
            counts.sort_unstable();
            (counts, (5..9).all(|client| reaches(3, client)))
        };
        assert_eq!(reach(FaultShape::Halves).0, [2, 2, 3, 3, 3]);
        assert_eq!(reach(FaultShape::Bridge), ([3, 3, 3, 3, 5], true));
        assert_eq!(reach(FaultShape::Ring), ([3; 5], true));
        assert!(matches!(reach(FaultShape::Minority), ([1, 4, 4, 4, 4] | [2, 2, 3, 3, 3], true)));
    }
}

struct Announcer;

impl Process for Announcer {
    fn turn(&mut self, _now: Now, input: Input, out: &mut Outbox) {
        if let Input::Start(start) = input {
            let line = if start.incarnation.0 == 1 { "follows n1" } else { "restarted" };
            out.observe(ObservationKind::LOG, |to| to.extend(line.bytes()));
        }
    }
}

#[test]
fn a_rule_strikes_the_process_that_a_line_names() {
    let cluster = ProcessCluster::new("roles", 3, |_| Announcer)
        .faults(&[])
        .role("leader", FaultRole::new(LineSelector::pattern(r"follows (\w+)").unwrap()))
        .rule("r", FaultRule::new([FaultShape::Kill]).on("leader"))
        .never("restart", |line| line.contains("restarted"));
    for seed in 0..10 {
        let plan = cluster.plan(seed);
        let mut scene = cluster.scene(&plan, seed).unwrap();
        let outcome = World::new().run(seed, &plan.schedule, &mut *scene, &mut NoTrace);
        assert_eq!(outcome.broken.unwrap().violation.what, "n1 logged \"restarted\"");
    }
}
