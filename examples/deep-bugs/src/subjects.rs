//! The list of subjects, and the rule that sets a third of them aside.

use crate::paxos;
use crate::raft::{self, RaftBug, SmallRaft};
use crate::{examples, full_raft, leaderless, naive, protocols, vr, zab};
use seedfast_boundary::checksum::xxh3_64_with_seed;
use seedfast_boundary::{PeerSet, Process};
use seedfast_sim::trace::NoTrace;
use seedfast_sim::{RunRequest, Scenario, World, run_plan};
use seedfast_typed::{Typed, TypedProcess};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// The name of the variant without a bug, in each family.
pub const CORRECT: &str = "correct";
/// These bugs prompted the work on the search, so they cannot test whether it generalises.
const NEVER_SET_ASIDE: [&str; 3] = ["old-term-commit", "stale-flush", "reused-read-id"];
/// The suite that runs the bugs of `raft` on another simulator.
pub const BASELINES: &str = "baselines";

/// Creates one of three nodes, given the maximum number of entries in a message.
pub type SubjectNodes = Arc<dyn Fn(usize) -> Box<dyn Process> + Send + Sync>;
pub type SeedRunner = Arc<dyn Fn(&mut World, u64) -> SeedResult + Send + Sync>;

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
    let suites = [
        ("assumptions", with_assumptions(has_specifications)),
        ("ported", ported(has_specifications)),
        ("unseen", unseen(has_specifications)),
        ("examples", examples::all()),
        (BASELINES, baselines()),
    ];
    let mut all = Vec::new();
    for (suite, subjects) in suites {
        all.extend(subjects.into_iter().map(|subject| BenchSubject { suite, ..subject }));
    }
    all
}

/// These bugs prompted the assumptions, so none of them is set aside.
fn with_assumptions(has_specifications: bool) -> Vec<BenchSubject> {
    let mut all = planted("vr", &vr::BUGS, |bug| on_seedfast(protocols::vr(bug)));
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
    all.iter_mut().for_each(|subject| subject.is_set_aside = false);
    all
}

/// The small protocols, as a user would test them.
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

/// The search was not tuned on these bugs, and must not be.
fn unseen(has_specifications: bool) -> Vec<BenchSubject> {
    let mut all = planted("leaderless", &leaderless::BUGS, |bug| {
        on_seedfast(protocols::leaderless(bug, has_specifications))
    });
    all.iter_mut().for_each(|subject| subject.is_set_aside = !subject.is_control());
    all
}

fn baselines() -> Vec<BenchSubject> {
    let mut all = planted("naive", &raft::BUGS, |bug| on_baseline(naive::run, raft_nodes(bug)));
    // Without time there is no check of liveness.
    all.retain(|subject| subject.variant != "commit-stall");
    #[cfg(feature = "turmoil")]
    all.extend(planted("turmoil", &raft::BUGS, |bug| on_baseline(crate::on_turmoil::run, raft_nodes(bug))));
    #[cfg(feature = "moonpool")]
    all.extend(planted("moonpool", &raft::BUGS, |bug| on_baseline(crate::on_moonpool::run, raft_nodes(bug))));
    all
}

#[cfg(test)]
pub fn paxos_nodes(bug: paxos::PaxosBug) -> SubjectNodes {
    factory(move |batch| paxos::SmallPaxos::new(bug, batch))
}

pub fn raft_nodes(bug: RaftBug) -> SubjectNodes {
    factory(move |batch| SmallRaft::new(bug, batch))
}

pub fn factory<P: TypedProcess + 'static>(new: impl Fn(usize) -> P + Send + Sync + 'static) -> SubjectNodes {
    Arc::new(move |batch| Box::new(Typed::new(new(batch), PeerSet::first(3))))
}

/// Returns the family of a protocol whose default variant is correct.
pub fn planted<B: Copy + Default>(
    name: &'static str,
    bugs: &[(&'static str, B)],
    runner: impl Fn(B) -> SeedRunner,
) -> Vec<BenchSubject> {
    let variants = bugs.iter().copied().chain([(CORRECT, B::default())]);
    family(name, variants.map(|(variant, bug)| (variant, runner(bug))).collect())
}

/// Sets aside the third of the bugs whose names have the lowest hashes.
pub fn family(family: &'static str, variants: Vec<(&'static str, SeedRunner)>) -> Vec<BenchSubject> {
    let mut aside: Vec<_> = variants.iter().map(|(name, _)| *name).filter(|name| *name != CORRECT).collect();
    let third = (aside.len() + 1) / 3;
    aside.retain(|name| !NEVER_SET_ASIDE.contains(name));
    aside.sort_by_key(|name| xxh3_64_with_seed(name.as_bytes(), 0));
    aside.truncate(third);
    let subject = |(variant, run)| BenchSubject {
        // `all` names the suite.
        suite: "",
        family,
        variant,
        is_set_aside: aside.contains(&variant),
        run,
    };
    variants.into_iter().map(subject).collect()
}

pub fn on_seedfast(scenario: impl Scenario + Send + 'static) -> SeedRunner {
    Arc::new(move |world, seed| run_seed(&scenario, world, seed))
}

/// Runs a seed as a campaign does.
fn run_seed(scenario: &dyn Scenario, world: &mut World, seed: u64) -> SeedResult {
    let plan = scenario.plan(seed);
    let mut scene = scenario.scene(&plan, seed).expect("a scenario accepts its own plans");
    let outcome = run_plan(world, RunRequest::whole(seed, &plan), None, &mut *scene, &mut NoTrace).outcome;
    let violation =
        outcome.broken.map(|broken| format!("{}: {}", broken.violation.invariant, broken.violation.what));
    SeedResult { violation, events: outcome.events }
}

/// Wraps a simulator that panics at a violation.
fn on_baseline(run: fn(u64, SubjectNodes), factory: SubjectNodes) -> SeedRunner {
    Arc::new(move |_, seed| {
        let panic = catch_unwind(AssertUnwindSafe(|| run(seed, factory.clone()))).err();
        SeedResult { violation: panic.map(|panic| format!("panic: {}", panic_message(&*panic))), events: 0 }
    })
}

pub fn panic_message(panic: &dyn std::any::Any) -> &str {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    formatted.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default()
}
