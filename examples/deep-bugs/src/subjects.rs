//! The list of subjects, and the rule that sets a third of them aside.

use crate::clients::WithClients;
use crate::paxos::{self, PaxosBug, SmallPaxos};
use crate::raft::{self, RaftBug, SmallRaft};
use crate::zab::{self, SmallZab};
use crate::{full_raft, leaderless, naive, protocols, vr};
use seedfast_boundary::checksum::xxh3_64_with_seed;
use seedfast_boundary::{PeerSet, Process};
use seedfast_harness::judges::Judged;
use seedfast_harness::process_cluster::ProcessCluster;
use seedfast_sim::trace::NoTrace;
use seedfast_sim::{Outcome, Scenario, World};
use seedfast_typed::{Typed, TypedProcess};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// The name of the variant without a bug, in each family.
const CORRECT: &str = "correct";
/// These bugs prompted the work on the search, so they cannot test whether it generalises.
const NEVER_SET_ASIDE: [&str; 3] = ["old-term-commit", "stale-flush", "reused-read-id"];
/// The families that run the bugs of `raft` on another simulator.
pub const BASELINES: [&str; 2] = ["naive", "turmoil"];

/// Creates one of three nodes, given the maximum number of entries in a message.
pub type SubjectNodes = Arc<dyn Fn(usize) -> Box<dyn Process> + Send + Sync>;
type SeedRunner = Box<dyn Fn(&mut World, u64) -> SeedResult>;

pub struct SeedResult {
    /// The violated invariant, followed by a colon and the details.
    pub violation: Option<String>,
    pub events: u64,
}

/// One variant of a protocol on one simulator.
pub struct BenchSubject {
    pub suite: &'static str,
    pub family: &'static str,
    pub variant: &'static str,
    pub is_set_aside: bool,
    pub run: SeedRunner,
}

impl BenchSubject {
    pub fn name(&self) -> String {
        format!("{}/{}", self.family, self.variant)
    }

    pub fn is_control(&self) -> bool {
        self.variant == CORRECT
    }
}

pub fn all(has_specifications: bool) -> Vec<BenchSubject> {
    let mut all = planted("raft", &raft::BUGS, |bug| on_seedfast(WithClients(raft_nodes(bug))));
    all.extend(planted("raft-logs", &raft::BUGS, |bug| {
        on_seedfast(without_clients(move |batch| SmallRaft::new(bug, batch, true)))
    }));
    all.extend(planted("naive", &raft::BUGS, |bug| on_baseline(naive::run, raft_nodes(bug))));
    #[cfg(feature = "turmoil")]
    all.extend(planted("turmoil", &raft::BUGS, |bug| on_baseline(crate::on_turmoil::run, raft_nodes(bug))));
    all.extend(planted("paxos", &paxos::BUGS, |bug| on_seedfast(WithClients(paxos_nodes(bug)))));
    all.extend(planted("zab", &zab::BUGS, |bug| {
        on_seedfast(without_clients(move |batch| SmallZab::new(bug, batch)))
    }));
    #[cfg(feature = "raft-rs")]
    all.extend(raft_rs());
    #[cfg(feature = "omnipaxos")]
    all.extend(omnipaxos());
    #[cfg(feature = "craq")]
    all.extend(craq());
    // Without clients there are no reads, and without time there is no check of liveness.
    let undetectable = ["raft-logs/local-read", "raft-logs/reused-read-id", "naive/commit-stall"];
    all.retain(|subject| !undetectable.contains(&subject.name().as_str()));
    all.extend(with_assumptions(has_specifications).into_iter().map(|subject| BenchSubject {
        suite: "assumptions",
        is_set_aside: false,
        ..subject
    }));
    all.extend(
        ported(has_specifications).into_iter().map(|subject| BenchSubject { suite: "ported", ..subject }),
    );
    let unseen = planted("leaderless", &leaderless::BUGS, |bug| {
        on_seedfast(protocols::leaderless(bug, has_specifications))
    });
    all.extend(unseen.into_iter().map(|subject| BenchSubject {
        suite: "unseen",
        is_set_aside: !subject.is_control(),
        ..subject
    }));
    #[cfg(feature = "examples")]
    all.extend(examples().into_iter().map(|subject| BenchSubject { suite: "examples", ..subject }));
    all
}

/// These bugs prompted the assumptions, so none of them is set aside.
fn with_assumptions(has_specifications: bool) -> Vec<BenchSubject> {
    let mut all = planted("vr", &vr::BUGS, |bug| {
        let runner = on_seedfast(protocols::vr(bug));
        // Without `max_down`, two crashes rightly stall it.
        if cfg!(feature = "assumptions") {
            runner
        } else {
            counting_only(&["panic", "linearizable", "one operation"], runner)
        }
    });
    let rafts: [(_, &[_], _, _); 4] = [
        ("full-raft", &full_raft::BUGS, false, false),
        ("leases", &full_raft::LEASE_BUGS, true, false),
        ("members", &full_raft::MEMBER_BUGS, false, true),
        ("operator", &full_raft::OPERATOR_BUGS, false, true),
    ];
    for (name, bugs, leases, changes) in rafts {
        all.extend(planted(name, bugs, |bug| {
            on_seedfast(protocols::full_raft(full_raft::Options { bug, leases, changes }, has_specifications))
        }));
    }
    all
}

/// The small protocols once more, as a user would test them.
fn ported(has_specifications: bool) -> Vec<BenchSubject> {
    let mut all = planted("ported-raft", &raft::BUGS, |bug| {
        on_seedfast(protocols::small_raft(bug, has_specifications))
    });
    all.extend(planted("ported-paxos", &paxos::BUGS, |bug| {
        on_seedfast(protocols::small_paxos(bug, has_specifications))
    }));
    all.extend(planted("ported-zab", &zab::BUGS, |bug| on_seedfast(protocols::small_zab(bug))));
    all
}

/// The examples of this tree, which have no bugs.
#[cfg(feature = "examples")]
fn examples() -> Vec<BenchSubject> {
    let runners = [
        ("example-raft", on_seedfast(::raft::simulation::simulated(::raft::protocol()))),
        ("example-craq", on_seedfast(example_craq::simulation::unsteered())),
    ];
    runners.into_iter().flat_map(|(name, runner)| family(name, vec![(CORRECT, runner)])).collect()
}

#[cfg(feature = "raft-rs")]
fn raft_rs() -> Vec<BenchSubject> {
    let defects: [(_, &[_]); 10] = [
        ("batch-append", &["agreement", "log-matching"]),
        ("request-snapshot", &["agreement", "log-matching"]),
        ("lost-commit", &["one-leader", "agreement", "log-matching"]),
        ("term-twice", &["one-leader", "agreement", "log-matching"]),
        ("stale-read", &["read"]),
        ("removed-leader-panics", &["panic"]),
        ("removed-leader-stays", &["removed-leader"]),
        ("slow-snapshot", &["panic"]),
        ("slow-entries", &["panic"]),
        ("empty-change", &["applicable"]),
    ];
    let runner = |name| -> SeedRunner {
        let scenario =
            imported::example_raft_rs::scenarios().into_iter().find(|scenario| scenario.name() == name);
        Box::new(move |world, seed| run_seed(scenario.expect("the example has it"), world, seed))
    };
    let bugs = defects.map(|(name, invariants)| (name, counting_only(invariants, runner(name))));
    family("raft-rs", bugs.into_iter().chain([(CORRECT, runner("careful"))]).collect())
}

/// There is no correct variant, because no setting avoids `old-promise`.
#[cfg(feature = "omnipaxos")]
fn omnipaxos() -> Vec<BenchSubject> {
    let defects = [
        ("delta-snapshot", "snapshots", &["state"]),
        ("stop-sign", "reconfigure", &["agreement"]),
        ("old-promise", "log", &["panic"]),
    ];
    let bugs = defects.map(|(variant, name, invariants)| {
        let scenario =
            imported::example_omnipaxos::scenarios().into_iter().find(|scenario| scenario.name() == name);
        (variant, counting_only(invariants, on_seedfast(scenario.expect("the example has it"))))
    });
    family("omnipaxos", bugs.into())
}

#[cfg(feature = "craq")]
fn craq() -> Vec<BenchSubject> {
    let bugs: Vec<_> = imported::CRAQ_MUTANTS.iter().copied().zip(1..).collect();
    planted("craq", &bugs, |number| {
        Box::new(move |world, seed| {
            imported::CRAQ_MUTANT.set(number);
            run_seed(imported::CRAQ, world, seed)
        })
    })
}

/// Ignores violations of other invariants, because a library has all its defects at once.
fn counting_only(invariants: &'static [&str], runner: SeedRunner) -> SeedRunner {
    Box::new(move |world, seed| {
        let mut result = runner(world, seed);
        result.violation.take_if(|violation| !invariants.iter().any(|name| violation.starts_with(name)));
        result
    })
}

pub fn paxos_nodes(bug: PaxosBug) -> SubjectNodes {
    factory(move |batch| SmallPaxos::new(bug, batch))
}

pub fn raft_nodes(bug: RaftBug) -> SubjectNodes {
    factory(move |batch| SmallRaft::new(bug, batch, false))
}

pub fn factory<P: TypedProcess + 'static>(new: impl Fn(usize) -> P + Send + Sync + 'static) -> SubjectNodes {
    Arc::new(move |batch| Box::new(Typed::new(new(batch), PeerSet::first(3))))
}

/// Returns the scenario of a protocol whose leader proposes by itself.
fn without_clients<P: TypedProcess + 'static>(
    new: impl Fn(usize) -> P + Send + Sync + 'static,
) -> ProcessCluster {
    ProcessCluster::new("logs", 3, move |setup| Typed::new(new(setup.setting("batch") as usize), setup.nodes))
        .setting("batch", 1..=8)
        .unique("one-leader", |line| line.after("leads term "))
        .agree("one-entry", |line| line.after(" at index "))
        .eventually("commits", |log| log.since_heal().iter().any(|line| line.contains("applies")))
        .within(std::time::Duration::from_secs(5))
}

/// Returns the family of a protocol whose default variant is correct.
fn planted<B: Copy + Default>(
    name: &'static str,
    bugs: &[(&'static str, B)],
    runner: impl Fn(B) -> SeedRunner,
) -> Vec<BenchSubject> {
    let variants = bugs.iter().copied().chain([(CORRECT, B::default())]);
    family(name, variants.map(|(variant, bug)| (variant, runner(bug))).collect())
}

/// Sets aside the third of the bugs whose names have the lowest hashes.
fn family(family: &'static str, variants: Vec<(&'static str, SeedRunner)>) -> Vec<BenchSubject> {
    let mut aside: Vec<_> = variants.iter().map(|(name, _)| *name).filter(|name| *name != CORRECT).collect();
    let third = (aside.len() + 1) / 3;
    aside.retain(|name| !NEVER_SET_ASIDE.contains(name));
    aside.sort_by_key(|name| xxh3_64_with_seed(name.as_bytes(), 0));
    aside.truncate(third);
    let subject = |(variant, run)| BenchSubject {
        suite: "scenarios",
        family,
        variant,
        is_set_aside: aside.contains(&variant),
        run,
    };
    variants.into_iter().map(subject).collect()
}

fn on_seedfast(scenario: impl Scenario + 'static) -> SeedRunner {
    Box::new(move |world, seed| run_seed(&scenario, world, seed))
}

/// Runs a seed as a campaign does, without the conversion to a released plan.
#[cfg(feature = "assumptions")]
fn outcome_of(scenario: &dyn Scenario, world: &mut World, seed: u64) -> Outcome {
    use seedfast_sim::__private::{PlanRun, run_plan};
    let plan = scenario.plan_typed(seed);
    let mut scene = scenario.scene_typed(&plan, seed).expect("a scenario accepts its own plans");
    run_plan(world, PlanRun::whole(seed, &plan), None, &mut *scene, &mut NoTrace).outcome
}

#[cfg(not(feature = "assumptions"))]
fn outcome_of(scenario: &dyn Scenario, world: &mut World, seed: u64) -> Outcome {
    let plan = scenario.plan(seed);
    let mut scene = scenario.scene(&plan, seed).expect("a scenario accepts its own plans");
    world.run_plan(seedfast_sim::RunRequest::whole(seed, &plan), &mut *scene, &mut NoTrace).outcome
}

fn run_seed(scenario: &dyn Scenario, world: &mut World, seed: u64) -> SeedResult {
    let outcome = outcome_of(scenario, world, seed);
    let violation =
        outcome.broken.map(|broken| format!("{}: {}", broken.violation.invariant, broken.violation.what));
    SeedResult { violation, events: outcome.events }
}

/// Wraps a simulator that panics at a violation.
fn on_baseline(run: fn(u64, SubjectNodes), factory: SubjectNodes) -> SeedRunner {
    Box::new(move |_, seed| {
        let panic = catch_unwind(AssertUnwindSafe(|| run(seed, factory.clone()))).err();
        SeedResult { violation: panic.map(|panic| format!("panic: {}", panic_message(&*panic))), events: 0 }
    })
}

pub fn panic_message(panic: &dyn std::any::Any) -> &str {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    formatted.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default()
}
