//! Stores that stop working or only pretend to, beside correct ones that resemble them.

use crate::workloads::{OK, adapter, perform};
use crate::{calm, run, sleep};
use seedfast_host::prelude::*;
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};
use std::io::{Write, stdin};
use std::net::TcpListener;
use std::time::Instant;

/// How the store behaves from its second second on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StoreBehaviour {
    Correct,
    ReadOnly,
    DropsWrites,
    LosesFirstKey,
    FailsReads,
    FailsEveryCas,
    EmptyDequeues,
    /// It behaves so for the first adapter, as its replica might.
    DeadReplica,
    EmptyReplica,
    ReadOnlyReplica,
    /// The first adapter could never write.
    Follower,
    /// At first only the first adapter can write, and then only the others.
    Failover,
    /// The first adapter reads what was true five seconds ago.
    LaggingReplica,
    /// From the start, a `cas` of an absent key succeeds.
    IgnoresAbsence,
    AnswersOtherRequest,
}
use StoreBehaviour::*;

fn store(kind: &str, behaviour: StoreBehaviour) {
    let began = Instant::now();
    let mut lists = BTreeMap::new();
    let mut past = VecDeque::new();
    let mut first_adapter = None;
    for mut client in TcpListener::bind("0.0.0.0:1").unwrap().incoming().flatten() {
        let Ok(request) = serde_json::from_reader::<_, Value>(&client) else { continue };
        let (f, key, value) = (request["f"].as_str().unwrap(), &request["key"], &request["value"]);
        let address = client.peer_addr().unwrap().ip();
        let is_first = *first_adapter.get_or_insert(address) == address;
        let is_late = began.elapsed() > Duration::from_secs(1);
        let is_write = match f {
            "txn" => value.as_array().unwrap().iter().any(|step| step[0] != "r"),
            _ => !matches!(f, "setup" | "read" | "poll"),
        };
        if f != "setup" {
            past.push_back((Instant::now(), lists.clone()));
        }
        if is_late && behaviour == LosesFirstKey {
            lists.remove(&0);
        }
        past.retain(|(at, _)| at.elapsed() < Duration::from_secs(5));
        let result = match behaviour {
            Follower if is_first && is_write => None,
            Failover if is_first == is_late && is_write => None,
            IgnoresAbsence if f == "cas" && lists.get(&key.as_u64().unwrap()).is_none_or(Vec::is_empty) => {
                perform(&mut lists, kind, "write", key, &value[1])
            }
            _ if !is_late => perform(&mut lists, kind, f, key, value),
            ReadOnly if is_write => None,
            ReadOnlyReplica if is_first && is_write => None,
            FailsReads if !is_write => None,
            FailsEveryCas if f == "cas" => None,
            DeadReplica if is_first => None,
            EmptyDequeues if f == "dequeue" => Some(Value::Null),
            DropsWrites if f != "dequeue" => perform(&mut lists.clone(), kind, f, key, value),
            EmptyReplica if is_first && (!is_write || f == "dequeue") => {
                perform(&mut BTreeMap::new(), kind, f, key, value)
            }
            LaggingReplica if is_first && !is_write => perform(&mut past[0].1.clone(), kind, f, key, value),
            AnswersOtherRequest if !is_write => Some(json!([7])),
            _ => perform(&mut lists, kind, f, key, value),
        };
        let result = json!({ "type": if result.is_some() { "ok" } else { "fail" }, "value": result });
        let _ = client.write_all(result.to_string().as_bytes());
    }
}

fn workload(name: &str) -> ReadyWorkload {
    let (_, kind) = WorkloadKind::NAMED.iter().find(|(own, _)| *own == name).unwrap();
    ReadyWorkload::new(*kind).operations(100)
}

fn server(kind: &'static str, behaviour: StoreBehaviour) -> Cluster {
    calm().faults_for(Duration::from_secs(2)).programs("db", 1, move || store(kind, behaviour))
}

fn cluster(kind: &'static str, behaviour: StoreBehaviour) -> Cluster {
    server(kind, behaviour).clients("user", 3, adapter).workload(workload(kind))
}

const WITH_READS: [&str; 8] =
    ["register", "cas-register", "list-append", "rw-register", "set", "counter", "bank", "stream"];

#[test]
fn a_store_that_stops_working_is_broken_in_every_seed() {
    let all = Vec::from_iter(WorkloadKind::NAMED.iter().map(|(name, _)| *name));
    let with_queue = [&WITH_READS[..], &["queue"]].concat();
    for (behaviour, kinds, sentence) in [
        (ReadOnly, &all[..], "no adapter completed its final write"),
        (DeadReplica, &all, "user-0: "),
        (ReadOnlyReplica, &["set", "register", "queue"], "the final write of another adapter succeeded"),
        (FailsReads, &WITH_READS, "never succeeded after the faults had ended"),
        (FailsEveryCas, &["cas-register"], r#"{"f":"cas""#),
        (EmptyDequeues, &["queue"], "returned nothing, although an `enqueue` was acknowledged"),
        (DropsWrites, &all, ""),
        (EmptyReplica, &with_queue, ""),
        (AnswersOtherRequest, &["counter"], "wrong answer: "),
    ] {
        for (kind, seed) in kinds.iter().flat_map(|kind| [(kind, 0), (kind, 1)]) {
            let broken = run(&cluster(kind, behaviour), seed).broken;
            let broken = broken.unwrap_or_else(|| panic!("{behaviour:?} held as {kind} in seed {seed}"));
            let failure = format!("{}: {}", broken.invariant, broken.what);
            assert!(failure.contains(sentence), "{behaviour:?}, {kind}: {failure}");
            assert!(!["adapter", "clients finish"].contains(&&*broken.invariant), "{kind}: {failure}");
        }
    }
}

#[test]
fn a_correct_store_may_have_replicas_that_refuse_writes_or_lag() {
    let eventual = ["set", "stream", "bank"];
    for (behaviour, kinds) in
        [(Follower, &WITH_READS[..]), (Failover, &WITH_READS), (LaggingReplica, &eventual)]
    {
        for (kind, seed) in kinds.iter().flat_map(|kind| [(kind, 0), (kind, 1)]) {
            assert_eq!(run(&cluster(kind, behaviour), seed).broken, None, "{behaviour:?}, {kind}");
        }
    }
}

#[test]
fn a_loss_that_the_model_permits_is_found_by_the_final_read() {
    let workload = workload("rw-register").model(ConsistencyModel::ReadCommitted);
    let cluster = server("rw-register", LosesFirstKey).clients("user", 3, adapter).workload(workload);
    let failure = run(&cluster, 0).failure();
    assert!(failure.starts_with("durability: user-0: the final read of key 0 lacks"), "{failure}");
}

#[test]
fn a_cas_meets_absent_keys() {
    let broken = cluster("cas-register", IgnoresAbsence);
    assert!(
        (0..5).any(|seed| run(&broken, seed).broken.is_some_and(|broken| broken.invariant == "linearizable"))
    );
    for from_null in [false, true] {
        let workload = workload("cas-register").cas_from_null(from_null);
        let correct = server("cas-register", Correct).clients("user", 3, adapter).workload(workload);
        let lines = String::from_iter((0..5).map(|seed| run(&correct, seed).printed().concat()));
        assert_eq!(lines.contains("[null,"), from_null);
    }
}

#[test]
fn an_adapter_that_panics_at_an_absent_key_is_excused() {
    let naive = || {
        for line in stdin().lines().map_while(Result::ok) {
            let request: Value = serde_json::from_str(&line).unwrap();
            let (file, value) = (format!("register-{}", request["key"]), &request["value"]);
            let stored = std::fs::read_to_string(&file).ok();
            match request["f"].as_str().unwrap() {
                "read" => println!(r#"{{"type":"ok","value":{}}}"#, stored.as_deref().unwrap_or("null")),
                "cas" if stored.unwrap().parse::<i64>().unwrap() != value[0] => {
                    println!(r#"{{"type":"fail"}}"#)
                }
                _ => {
                    std::fs::write(&file, value.get(1).unwrap_or(value).to_string()).unwrap();
                    println!("{OK}");
                }
            }
        }
    };
    let cluster = calm().clients("user", 1, naive).workload(workload("cas-register"));
    let lines = String::from_iter((0..5).map(|seed| run(&cluster, seed).printed().concat()));
    assert!(lines.contains("the adapter ended without a result"));
}

#[test]
fn a_server_that_hangs_is_named() {
    let hung = || {
        let _listener = TcpListener::bind("0.0.0.0:1").unwrap();
        sleep(9_999_000);
    };
    let cluster = calm().programs("db", 1, hung).clients("user", 1, adapter).workload(workload("set"));
    let refusal = cluster.warm_up_until_ready().err().unwrap();
    assert!(refusal.starts_with("a server does not reply"), "{refusal}");
    assert!(refusal.contains("waits for a reply of db-0") && !refusal.contains("flush"), "{refusal}");
}
