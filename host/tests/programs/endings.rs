//! Stores that stop working or only pretend to, beside correct ones that resemble them.

use crate::workloads::{adapter, perform};
use crate::{calm, run, sleep};
use seedfast_host::prelude::*;
use seedfast_sim::RunRequest;
use seedfast_sim::trace::NoTrace;
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};
use std::io::Write;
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
    /// The first adapter reads what was true in the first second.
    FrozenReplica,
    /// Likewise, and it could never write.
    FrozenFollower,
    /// Each drawn `dequeue` is in doubt and has no effect, and later enqueues are dropped.
    DropsFinalEnqueues,
    /// Only one adapter gets elements, until it has not asked for 20 s.
    SingleConsumer,
    /// Every read finds nothing, and returns that as this JSON.
    PrintsNothingAs(&'static str),
}
use StoreBehaviour::*;

fn store(kind: &str, behaviour: StoreBehaviour) {
    let began = Instant::now();
    let mut lists = BTreeMap::new();
    let mut past = VecDeque::new();
    let mut first_adapter = None;
    let mut frozen = BTreeMap::new();
    let mut consumer = None;
    let mut operations = 0;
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
            operations += 1;
        }
        if !is_late {
            frozen.clone_from(&lists);
        }
        if f == "dequeue"
            && consumer.is_none_or(|(own, at): (_, Instant)| own == address || at.elapsed().as_secs() >= 20)
        {
            consumer = Some((address, Instant::now()));
        }
        if behaviour == DropsFinalEnqueues && f == "dequeue" && operations <= 100 {
            let _ = client.write_all(br#"{"type":"info"}"#);
            continue;
        }
        if is_late && behaviour == LosesFirstKey {
            lists.remove(&0);
        }
        past.retain(|(at, _)| at.elapsed() < Duration::from_secs(5));
        let result = match behaviour {
            Follower | FrozenFollower if is_first && is_write => None,
            DropsFinalEnqueues if f == "enqueue" && operations > 100 => Some(Value::Null),
            SingleConsumer if f == "dequeue" && consumer.is_some_and(|(own, _)| own != address) => {
                Some(Value::Null)
            }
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
            FrozenReplica | FrozenFollower if is_first && !is_write => {
                perform(&mut frozen, kind, f, key, value)
            }
            PrintsNothingAs(nothing) if !is_write => {
                let result = perform(&mut BTreeMap::new(), kind, f, key, value).unwrap();
                serde_json::from_str(&result.to_string().replace("null", nothing)).ok()
            }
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
    for (behaviour, kinds, sentence) in [
        (ReadOnly, &all[..], "no adapter completed its final write"),
        (DeadReplica, &all, "user-0: "),
        (ReadOnlyReplica, &["queue"], "the final write of another adapter succeeded"),
        (FailsReads, &WITH_READS, "never succeeded after the faults had ended"),
        (FailsEveryCas, &["cas-register"], r#"{"f":"cas""#),
        (EmptyDequeues, &["queue"], "was never delivered"),
        (DropsFinalEnqueues, &["queue"], "dequeues in doubt explain only"),
        (FrozenReplica, &["bank"], "although a `transfer` was acknowledged"),
        (FrozenFollower, &["bank"], "and that of another adapter"),
        (DropsWrites, &all, ""),
        (EmptyReplica, &WITH_READS, ""),
        (
            AnswersOtherRequest,
            &["counter"],
            "has to be a whole number without quotes, or null if there is none; earlier",
        ),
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
fn a_peer_that_stays_read_only_is_broken() {
    for kind in ["set", "register", "cas-register"] {
        let cluster = server(kind, ReadOnlyReplica)
            .clients("user", 3, adapter)
            .workload(workload(kind).operations(400));
        let failure = run(&cluster, 0).failure();
        assert!(failure.ends_with("the final write of another adapter succeeded"), "{kind}: {failure}");
    }
}

#[test]
fn an_excused_adapter_is_counted_and_warns_if_it_had_written() {
    for (behaviour, warns) in [(Follower, false), (Failover, true)] {
        let cluster = cluster("set", behaviour);
        let plan = cluster.plan(0);
        let executed = cluster.executor().unwrap().execute(RunRequest::whole(0, &plan), &mut NoTrace);
        let evidence = executed.unwrap().outcome.evidence;
        assert_eq!(evidence.subjects()["workload user"].counts()["adapters without a final write"], 1);
        assert_eq!(evidence.warnings().any(|warning| warning.kind.as_str() == "no-final-write"), warns);
    }
}

#[test]
fn a_queue_may_have_a_single_active_consumer() {
    let workload = workload("queue").final_read_after(Duration::from_secs(25));
    let cluster = server("queue", SingleConsumer).clients("user", 8, adapter).workload(workload);
    assert_eq!(run(&cluster, 0).broken, None);
}

#[test]
fn a_wrong_form_of_nothing_is_a_mistake_of_the_adapter() {
    for (kind, nothing) in
        [("register", r#""""#), ("register", "[]"), ("rw-register", r#""None""#), ("rw-register", "{}")]
    {
        let failure = run(&cluster(kind, PrintsNothingAs(nothing)), 0).failure();
        assert!(failure.starts_with("adapter: ") && failure.contains("or null"), "{failure}");
    }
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
