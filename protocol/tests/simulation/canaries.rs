//! A sound setup catches a canary, and a weak one is doubtful.

use crate::commands::command;
use crate::gossip::{Gossip, Quirk, gossip, unjudged_gossip};
use crate::primary::Request::{self, *};
use crate::primary::{Bug, Database, Primary, Response, primary, returned, with_registers};
use seedfast_protocol::NoClients;
use seedfast_protocol::prelude::*;
use seedfast_sim::{Canary, CanaryRun};
use serde_json::{Value, json};

/// Runs a campaign, which must write no bundle.
#[track_caller]
fn report(protocol: impl Scenario + 'static, flags: &str, code: u8) -> String {
    let folder = tempfile::tempdir().unwrap();
    let text = command(protocol, &format!("run {flags} --out"), folder.path().to_str().unwrap(), code);
    let mut files = std::fs::read_dir(&folder).unwrap().map(|file| file.unwrap().path());
    assert!(files.all(|path| path.extension().is_none_or(|ending| ending != "repro")));
    text
}

fn object(output: &str) -> Value {
    serde_json::from_str(output.lines().next().unwrap()).unwrap()
}

fn catcher(protocol: &dyn Scenario, canary: Canary) -> Option<String> {
    (0..30).find_map(|seed| match protocol.run_canary(canary, seed) {
        CanaryRun::Caught(catch) => Some(catch.judge),
        CanaryRun::NotApplied | CanaryRun::Survived => None,
    })
}

fn load(draw: &mut RequestDraw<'_, Response>) -> Request {
    if draw.random.below(2) == 0 { Put(0, draw.unique) } else { Get(0) }
}

fn with_tautology(bug: Bug) -> Protocol<Primary> {
    let workload = ClientWorkload::unchecked(load).operations(20);
    primary(bug).clients(2, workload).invariant("always", |_: &[&Primary]| true)
}

#[test]
fn a_report_names_the_judge_that_caught_each_canary() {
    let text = report(with_registers(Bug::None), "--seeds 0..40", 0);
    let line = text.lines().find(|line| line.starts_with("  canaries ")).unwrap();
    assert!(line.contains("lost disks: caught by linearizable"), "{text}");
    assert!(line.contains("an earlier response: caught by linearizable"), "{text}");
    assert!(!text.contains("no judge noticed"), "{text}");

    let json = object(&report(with_registers(Bug::None), "--seeds 0..40 --json", 0));
    for (canary, name) in json["canaries"].as_array().unwrap().iter().zip(["lost-disks", "earlier-response"])
    {
        assert_eq!((&canary["canary"], &canary["caught"]["judge"]), (&json!(name), &json!("linearizable")));
        // It stops at its first catch.
        assert_eq!(canary["seeds"].as_u64().unwrap(), canary["caught"]["seed"].as_u64().unwrap() + 1);
    }
}

#[test]
fn every_ready_workload_catches_an_earlier_response() {
    let transaction = |steps: Vec<TxnStep>| Txn(steps.iter().map(|step| (step.key, step.write)).collect());
    let is_current = |token| Cas(0, token, token);
    let registers = || ClientWorkload::registers(Put, Get, returned);
    let workloads = [
        registers().consistency(ConsistencyModel::Causal),
        ClientWorkload::cas_registers(Put, Get, Cas, returned),
        ClientWorkload::list_append(transaction, returned).operations(100),
        ClientWorkload::set(Push, || List, returned),
        ClientWorkload::set(Push, || List, returned).consistency(ConsistencyModel::Set),
        ClientWorkload::queue(Push, || Pop, returned),
        ClientWorkload::stream(Push, Poll, returned),
        ClientWorkload::counter(Add, || Get(0), returned),
        ClientWorkload::unique_ids(|| Add(1), returned),
        ClientWorkload::fenced_lock(|| Add(1), is_current, is_current, returned),
        ClientWorkload::modelled(Database::default(), load),
    ];
    for (number, workload) in workloads.into_iter().enumerate() {
        let protocol = primary(Bug::None).clients(3, workload);
        assert!(catcher(&protocol, Canary::EarlierResponse).is_some(), "workload {number}");
    }
}

#[test]
fn a_setup_that_catches_nothing_is_doubtful_from_thirty_seeds_on() {
    let text = report(with_tautology(Bug::None), "--seeds 0..40", 1);
    assert!(text.contains("no judge noticed lost disks or an earlier response, in "), "{text}");
    assert!(text.contains(r#".allow_warning("canaries: no-catch")"#) && text.contains("DOUBTFUL"), "{text}");
    report(with_tautology(Bug::None).allow_warning("canaries: no-catch"), "--seeds 0..40", 0);

    let text = report(with_tautology(Bug::None), "--strict --seeds 0..29", 0);
    assert!(text.contains("whether a judge can fail, because canaries changed only 2"), "{text}");
}

#[test]
fn a_survivor_beside_a_catch_is_only_not_tested() {
    let writes = ClientWorkload::unchecked(load).operations(20);
    let keeps_data = primary(Bug::None).clients(2, writes).judge("keeps data", KeepsData::default);
    let json = object(&report(keeps_data, "--seeds 0..100 --json", 0));
    assert!(json["not_tested"].as_str().unwrap().ends_with("; an earlier response, which no judge noticed"));
    assert_eq!(json["canaries"][0]["caught"]["judge"], "keeps data");
    assert_eq!(
        (&json["canaries"][1]["caught"], &json["canaries"][1]["sabotaged_seeds"]),
        (&Value::Null, &json!(30))
    );
}

/// Requires that the primary never responds with fewer keys than before.
#[derive(Default)]
struct KeepsData(usize);

impl StateJudge for KeepsData {
    fn observe(&mut self, event: &ObservedEvent<'_>) -> Result<(), String> {
        let keys: usize = event.value();
        if keys < std::mem::replace(&mut self.0, keys) { Err("a key is lost".to_owned()) } else { Ok(()) }
    }
}

/// Logs one record in its first incarnation, and reacts if a later one lacks it.
struct LossWatcher {
    log: TypedLog<u8>,
    is_first: bool,
    writes: bool,
    on_loss: fn(),
}

impl TypedProcess for LossWatcher {
    type Message = ();

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.is_first = start.incarnation.0 == 1;
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        let Some(event) = self.log.input(&input, cx.out).filter(|event| event.is_recovery) else { return };
        if self.is_first && self.writes {
            self.log.append(1).unwrap();
        } else if self.writes && event.records.is_empty() {
            return (self.on_loss)();
        }
        self.timer(TimerId(0), cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        cx.log("runs");
        cx.set_timer(id, Duration::from_millis(100));
    }
}

fn watched(writes: bool, on_loss: fn()) -> Protocol<NoClients<LossWatcher>> {
    let node =
        move |_: &NodeConfig| LossWatcher { log: TypedLog::default(), is_first: false, writes, on_loss };
    Protocol::without_clients("watched", 1, node)
        .faults(&[FaultFamily::Crashes])
        .eventually("runs", |log| !log.since_heal().is_empty())
        .within(Duration::from_secs(1))
}

#[test]
fn a_stall_or_a_panic_is_no_catch() {
    for on_loss in [(|| ()) as fn(), || panic!("the record is lost")] {
        let protocol = watched(true, on_loss);
        assert!((0..30).any(|seed| protocol.run_canary(Canary::LostDisks, seed) == CanaryRun::Survived));
        assert_eq!(catcher(&protocol, Canary::LostDisks), None);
    }
}

#[test]
fn the_loss_of_a_wal_with_records_is_a_sabotage() {
    let protocol = crate::triggers::counting_protocol().never("none", |line| line.contains("no such line"));
    assert!((0..30).any(|seed| protocol.run_canary(Canary::LostDisks, seed) == CanaryRun::Survived));
}

#[test]
fn the_loss_of_an_empty_log_changes_nothing() {
    let text = report(watched(false, || ()), "--seeds 0..40", 0);
    assert!(text.contains("lost disks: changed nothing in 16 seeds"), "{text}");
}

#[test]
fn a_failure_that_the_seed_has_anyway_is_no_catch() {
    let broken = with_tautology(Bug::None).invariant("never", |nodes: &[&Primary]| {
        nodes.iter().all(|node| node.database.registers.values().all(|value| value % 4 > 0))
    });
    let fails = |seed: &u64| crate::run(&broken, *seed).broken.is_some();
    let runs: Vec<_> =
        (0..20).filter(fails).map(|seed| broken.run_canary(Canary::EarlierResponse, seed)).collect();
    assert!(runs.len() > 10 && runs.iter().all(|run| *run == CanaryRun::NotApplied), "{runs:?}");
}

#[test]
fn a_cut_off_node_distinguishes_a_judge_of_convergence_from_a_tautology() {
    assert_eq!(catcher(&gossip(Quirk::None, 100), Canary::CutOffNode).as_deref(), Some("equal"));
    let weak = unjudged_gossip(Quirk::None, 100).converges("equal", |_: &[&Gossip]| true);
    assert!(report(weak, "--seeds 0..40", 1).contains("no judge noticed a cut-off node"));
}

#[test]
fn the_result_depends_neither_on_jobs_nor_on_shards() {
    for (protocol, code) in [(with_registers as fn(Bug) -> Protocol<Primary>, 0), (with_tautology, 1)] {
        let whole = object(&report(protocol(Bug::None), "--seeds 0..40 --jobs 1 --json", code));
        let parallel = object(&report(protocol(Bug::None), "--seeds 0..40 --jobs 3 --json", code));
        assert_eq!(whole["canaries"], parallel["canaries"]);

        let folder = tempfile::tempdir().unwrap();
        for shard in 1..=2 {
            let out = folder.path().join(shard.to_string());
            command(
                protocol(Bug::None),
                &format!("run --seeds 0..40 --shard {shard}/2 --out"),
                out.to_str().unwrap(),
                0,
            );
        }
        let merged =
            object(&command(protocol(Bug::None), "merge --json", folder.path().to_str().unwrap(), code));
        for key in ["canaries", "not_tested", "trace_hash_sum"] {
            assert_eq!(merged[key], whole[key], "{key}");
        }
    }
}

#[test]
fn unchecked_clients_alone_are_no_judge() {
    let text = report(primary(Bug::None).clients(2, ClientWorkload::unchecked(load)), "--seeds 0..3", 1);
    assert!(text.contains("the clients are `unchecked`") && !text.contains("canaries"), "{text}");
}

#[test]
fn families_that_are_off_are_not_tested() {
    let text = report(with_registers(Bug::None).faults(&FaultFamily::DEFAULT[2..]), "--seeds 0..3", 0);
    assert!(text.contains(" `Messages`, `Partitions`, `DiskDamage`, which `faults` can turn on"), "{text}");
}
