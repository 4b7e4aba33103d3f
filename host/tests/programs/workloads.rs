//! Ready workloads, with functions as the adapters of one small database that has every kind of object.

use crate::{calm, execute, run, sleep};
use seedfast_host::prelude::*;
use seedfast_sim::RunRequest;
use seedfast_sim::trace::NoTrace;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{Read, Write, stdin};
use std::net::{Shutdown, TcpListener, TcpStream};

const OK: &str = r#"{"type":"ok","value":null}"#;

/// Performs an operation on lists, of which a register is the last element. Returns `None` if it fails.
pub(crate) fn perform(
    lists: &mut BTreeMap<u64, Vec<i64>>,
    kind: &str,
    f: &str,
    key: &Value,
    value: &Value,
) -> Option<Value> {
    let list = lists.entry(key.as_u64().unwrap_or_default()).or_default();
    match (f, kind) {
        ("txn", _) => {
            let steps = value.as_array()?.iter().map(|step| {
                Some(json!([step[0], step[1], perform(lists, kind, step[0].as_str()?, &step[1], &step[2])?]))
            });
            return steps.collect();
        }
        ("read" | "r", "set" | "bank" | "list-append") => return Some(json!(list)),
        ("read", "counter") => return Some(json!(list.iter().sum::<i64>())),
        ("read" | "r", _) => return Some(json!(list.last())),
        ("dequeue", _) => return Some(json!((!list.is_empty()).then(|| list.remove(0)))),
        ("poll", _) => {
            let records = (1..).zip(list.iter()).skip(value.as_u64().unwrap_or_default() as usize);
            return Some(json!(Vec::from_iter(records.take(3))));
        }
        ("generate" | "acquire", _) => {
            list.push(0);
            return Some(json!(list.len()));
        }
        ("write" | "release", "fenced-lock") => return (*value == list.len()).then_some(Value::Null),
        ("setup", _) => *list = serde_json::from_value(value.clone()).unwrap_or_default(),
        ("cas", _) => list.push(value[1].as_i64().filter(|_| json!(list.last()) == value[0])?),
        ("transfer", _) => {
            let [from, to, amount] = ["from", "to", "amount"].map(|name| value[name].as_i64().unwrap());
            *list.get_mut(from as usize).filter(|balance| **balance >= amount)? -= amount;
            list[to as usize] += amount;
        }
        _ => list.push(value.as_i64()?),
    }
    Some(value.clone())
}

/// Serves a request on each connection, and loses all data after each `period` of them.
fn database(kind: &str, period: usize) {
    let mut lists = BTreeMap::new();
    for (count, mut client) in TcpListener::bind("0.0.0.0:1").unwrap().incoming().flatten().enumerate() {
        if count % period == 0 {
            lists.clear();
        }
        client.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
        let text = std::io::read_to_string(&client).unwrap_or_default();
        let Ok(request) = serde_json::from_str::<Value>(&text) else { continue };
        let value =
            perform(&mut lists, kind, request["f"].as_str().unwrap(), &request["key"], &request["value"]);
        let result = json!({ "type": if value.is_some() { "ok" } else { "fail" }, "value": value });
        let _ = client.write_all(result.to_string().as_bytes());
    }
}

/// It has no timeout, and ends after any error.
pub(crate) fn adapter() -> std::io::Result<()> {
    for line in stdin().lines() {
        let mut database = TcpStream::connect("db:1")?;
        database.write_all(line?.as_bytes())?;
        database.shutdown(Shutdown::Write)?;
        let mut result = String::new();
        database.read_to_string(&mut result)?;
        println!("{result}");
    }
    Ok(())
}

fn with_database(name: &'static str, kind: WorkloadKind, period: usize) -> Cluster {
    calm()
        .faults_for(Duration::from_secs(2))
        .programs("db", 1, move || database(name, period))
        .clients("user", 3, adapter)
        .workload(ReadyWorkload::new(kind).operations(60).timeout(Duration::from_millis(50)))
}

/// Returns a register with one adapter, which answers `setup`, and passes all other operations to `answer`.
fn answering(answer: fn(&str)) -> Cluster {
    let adapter = move || {
        for line in stdin().lines().map_while(Result::ok) {
            if line.contains("setup") { println!("{OK}") } else { answer(&line) }
        }
    };
    calm().clients("user", 1, adapter).workload(ReadyWorkload::new(WorkloadKind::Register).operations(10))
}

#[test]
fn every_kind_holds_on_a_correct_database_despite_timeouts() {
    for (name, kind) in WorkloadKind::NAMED {
        let cluster =
            with_database(name, *kind, usize::MAX).faults([FaultFamily::Partitions, FaultFamily::Pauses]);
        let lines = Vec::from_iter((0..3).map(|seed| run(&cluster, seed).printed().concat())).concat();
        assert!(lines.contains("no result within 50ms"), "{name}");
    }
}

#[test]
fn every_kind_finds_a_loss_of_data() {
    for (name, kind) in WorkloadKind::NAMED {
        let cluster = with_database(name, *kind, 25);
        let mut broken = (0..6).filter_map(|seed| run(&cluster, seed).broken);
        // Registers that are empty in the end are serializable, but they lack the final writes.
        let expected = if *name == "rw-register" { "final read" } else { kind.models()[0].name() };
        assert!(broken.any(|broken| broken.invariant == expected), "{name}");
    }
}

#[test]
fn a_plan_keeps_a_part_of_the_operations_of_its_seed() {
    let cluster =
        with_database("bank", WorkloadKind::Bank, usize::MAX).boot_once().warm_up_until_ready().unwrap();
    let operations = |seed, drawn, kept| {
        let mut plan = cluster.plan(seed);
        plan.workload
            .extend([("operations-drawn.user".into(), drawn), ("operations-kept.user".into(), kept)]);
        let ran = execute(&cluster, seed, &plan);
        Vec::from_iter(ran.printed().iter().filter_map(|line| Some(line.split_once("invoke")?.1.to_owned())))
    };
    let all = operations(1, 60, 60);
    assert_eq!(operations(1, 40, 10)[..10], all[30..40]);
    assert_eq!(operations(1, 40, 10).len() + 50, all.len());
    assert_ne!(operations(2, 60, 60), all);
}

#[test]
fn an_adapter_that_hangs_or_ends_continues_as_a_new_process() {
    for answer in [|_: &str| sleep(100_000), |_: &str| std::process::exit(0)] {
        let ran = run(&answering(answer), 1);
        assert!(ran.failure().starts_with("final write: user-0: "), "{}", ran.failure());
        assert!(ran.lines.concat().contains(r#""process":9,"type":"info""#));
    }
}

#[test]
fn a_mistake_of_an_adapter_is_named() {
    let check = |answer: fn(&str), sentence| {
        let failure = run(&answering(answer), 1).failure();
        assert!(failure.contains(sentence), "{failure}");
    };
    check(|_| println!(r#"{{"type":"error"}}"#), r#""type" has to be "ok""#);
    check(|_| println!(r#"{{"type":"ok","value":"7"}}"#), "a whole number without quotes");
    check(|_| println!("{OK}\n{OK}"), "print one result for each line");
    check(|_| println!("{{'type': 'ok'}}"), "is no JSON object");
    check(|_| println!(r#"{{"type":"fail","error":"wrong port"}}"#), "faults had ended: wrong port");

    let unflushed = || stdin().lines().for_each(|_| print!("{OK}"));
    let cluster = calm().clients("user", 2, unflushed).workload(ReadyWorkload::new(WorkloadKind::Set));
    let refusal = cluster.warm_up_until_ready().err().unwrap();
    assert!(refusal.starts_with("an adapter does not work") && refusal.contains("and flush"), "{refusal}");
}

#[test]
fn only_a_doubtful_adapter_has_warnings() {
    let warnings = |cluster: Cluster| {
        let plan = cluster.plan(1);
        let outcome =
            cluster.executor().unwrap().execute(RunRequest::whole(1, &plan), &mut NoTrace).unwrap().outcome;
        assert!(outcome.broken.is_none());
        Vec::from_iter(outcome.evidence.warnings().map(|warning| warning.kind.as_str())).join(" ")
    };
    assert_eq!(warnings(with_database("set", WorkloadKind::Set, usize::MAX)), "");
    let chatty = || {
        for line in stdin().lines().map_while(Result::ok) {
            let token = std::time::UNIX_EPOCH.elapsed().unwrap().as_micros() as u64;
            let outcome = if line.contains("release") { "fail" } else { "ok" };
            println!("{line}\n{}", json!({ "type": outcome, "value": token }));
        }
    };
    let found =
        warnings(calm().clients("user", 1, chatty).workload(ReadyWorkload::new(WorkloadKind::FencedLock)));
    assert!(found.contains("no-successful-release stray-output"), "{found}");
}
