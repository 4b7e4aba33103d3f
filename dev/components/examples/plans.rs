//! Checks that every plan that a scenario draws is valid: `plans COUNT [BASE] [SCENARIO..]` draws `COUNT` plans, from
//! seeds that are scattered over all 64 bits, and prints those that are refused. Without `BASE` it takes a random one.
//! `cargo test` runs the same check with a fixed base.

#![allow(clippy::disallowed_types, reason = "the base is random unless it is given")]

use seedfast_core::machine::StateMachine;
use seedfast_core::random::{Random, mix};
use seedfast_core::{Input, Instant, Now, Outbox, Process, WallTime, codec::Malformed};
use seedfast_harness::process_cluster::ProcessCluster;
use seedfast_scenarios::full_stack::servers::ShippedServers;
use seedfast_scenarios::replicated::Replicated;
use seedfast_scenarios::sampler::generic::FaultFamily;
use seedfast_sim::{NoTrace, RunRequest, Scenario, World, run_plan};
use std::hash::{BuildHasher, RandomState};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;

/// Most of the time goes into the names of a plan's settings.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Seeds at which arithmetic on a seed may overflow.
const EDGES: [u64; 8] = [0, 1, (1 << 32) - 1, 1 << 32, (1 << 63) - 1, 1 << 63, u64::MAX - 1, u64::MAX];
/// For one plan in this many, the devices are formatted and the nodes started too, which costs far more than the rest.
const STARTED: u64 = 256;

/// A process that does nothing, and a state machine without state.
struct Idle;

impl Process for Idle {
    fn turn(&mut self, _: Now, _: Input, _: &mut Outbox) {}
}

impl StateMachine for Idle {
    fn apply(&mut self, _: WallTime, _: &[u8], _: &mut Vec<u8>) {}
    fn query(&self, _: &[u8], _: &mut Vec<u8>) {}
    fn snapshot(&self, _: &mut Vec<u8>) {}
    fn restore(_: &[u8]) -> Result<Self, Malformed> {
        Ok(Idle)
    }
    fn digest(&self) -> u64 {
        0
    }
}

/// Returns the scenarios of the command line, and those that draw the plans of users' code.
fn scenarios() -> Vec<&'static dyn Scenario> {
    let request = |_: &mut Random| [0];
    let families = [&FaultFamily::DEFAULT[..], &[FaultFamily::DiskDamage]].concat();
    let processes = |name, nodes| -> &'static dyn Scenario {
        let cluster = ProcessCluster::new(name, nodes, |_| Idle).faults(&families);
        Box::leak(Box::new(cluster.setting("any", 0..=u64::MAX)))
    };
    let mut all = seedfast_components::all();
    all.push(&ShippedServers);
    all.push(Box::leak(Box::new(Replicated::new("replicated", || Idle, request, request))));
    all.extend([processes("one-process", 1), processes("five-processes", 5)]);
    all
}

/// Draws the plan of a seed, and applies every check that precedes a run.
fn check(world: &mut World, scenario: &dyn Scenario, seed: u64, starts: bool) -> Result<(), String> {
    let plan = scenario.plan(seed);
    plan.schedule.check()?;
    let mut scene = scenario.scene(&plan, seed)?;
    if !starts {
        return Ok(());
    }
    let request = RunRequest { until: Some(Instant::from_nanos(0)), ..RunRequest::whole(seed, &plan) };
    let broken = run_plan(world, request, None, &mut *scene, &mut NoTrace).outcome.broken;
    broken.map_or(Ok(()), |broken| Err(broken.violation.what))
}

/// Checks the edges and `count` other plans, which the scenarios draw in turn. Returns a line for each invalid one.
fn invalid(scenarios: &[&'static dyn Scenario], base: u64, count: u64) -> impl Iterator<Item = String> {
    let edges = scenarios.iter().flat_map(|scenario| EDGES.map(|seed| (scenario, seed, true)));
    let scattered = (0..count).zip(scenarios.iter().cycle()).map(move |(index, scenario)| {
        let seed = mix(base.wrapping_add(index));
        (scenario, seed, mix(seed).is_multiple_of(STARTED))
    });
    let mut world = World::new();
    edges.chain(scattered).filter_map(move |(scenario, seed, starts)| {
        let checked = catch_unwind(AssertUnwindSafe(|| check(&mut world, *scenario, seed, starts)));
        let why = checked.unwrap_or_else(|_| Err("it panicked".to_owned())).err()?;
        Some(format!("{}, seed {seed}: {why}", scenario.name()))
    })
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let (numbers, names): (Vec<_>, Vec<_>) = arguments.iter().partition(|word| word.parse::<u64>().is_ok());
    let mut numbers = numbers.iter().flat_map(|word| word.parse());
    let mut scenarios = scenarios();
    scenarios.retain(|scenario| names.is_empty() || names.iter().any(|name| *name == scenario.name()));
    let Some(count) = numbers.next().filter(|_| scenarios.len() >= names.len()) else {
        eprintln!("usage: plans COUNT [BASE] [SCENARIO..]");
        return ExitCode::from(2);
    };
    let base = numbers.next().unwrap_or_else(|| RandomState::new().hash_one(0));
    let refused = invalid(&scenarios, base, count).inspect(|line| println!("{line}")).count();
    println!("{count} plans of {} scenarios from base {base}: {refused} refused", scenarios.len());
    ExitCode::from(u8::from(refused > 0))
}

#[test]
fn every_drawn_plan_is_valid() {
    assert_eq!(invalid(&scenarios(), 0, 20_000).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn the_frame_limit_follows_a_journal_that_grows_after_it_was_drawn() {
    let everything = &seedfast_scenarios::library::EVERYTHING;
    assert_eq!(check(&mut World::new(), everything, 336_468_364_835, true), Ok(()));
}
