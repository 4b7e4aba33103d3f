//! Names and messages of users that have the words of the engine's own failures and warnings.

use crate::commands::command;
use seedfast_protocol::prelude::*;
use seedfast_sim::evidence::SubjectKind;
use serde_json::Value;

type Tick = fn(u64);

/// It calls a function with a random number at each tick.
struct Ticking(Tick);

impl TypedProcess for Ticking {
    type Message = ();

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        cx.set_timer(TimerId(0), Duration::from_millis(100));
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        (self.0)(cx.random.below(1_000_000));
        cx.broadcast(&());
        cx.set_timer(id, Duration::from_millis(100));
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
}

type Ticks = Protocol<NoClients<Ticking>>;

fn ticks(tick: Tick) -> Ticks {
    Protocol::without_clients("ticks", 2, move |_| Ticking(tick)).faults(&[])
}

/// Returns the kinds of the failures of a few seeds.
#[track_caller]
fn kinds(protocol: Ticks) -> Vec<String> {
    let folder = tempfile::tempdir().unwrap();
    let line = "run --jobs 1 --seeds 0..4 --keep-going --no-shrink --json --out";
    let text = command(protocol, line, folder.path().to_str().unwrap(), 1);
    let json = text.lines().find(|line| line.starts_with('{')).expect(&text);
    let summary: Value = serde_json::from_str(json).unwrap();
    let signatures = summary["signatures"].as_array().unwrap();
    signatures.iter().map(|signature| signature["kind"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn a_panic_is_one_kind_whatever_its_words() {
    let panics: [(Tick, &str); 4] = [
        (|number| panic!("order {number} has no owner"), "order # has no owner"),
        (|number| panic!("contract {number} has no owner"), "contract # has no owner"),
        (|number| panic!("contract {number} (requires): an owner"), "contract # (requires): an owner"),
        (|number| panic!("n0: contract {number} has no owner"), "contract # has no owner"),
    ];
    for (tick, error) in panics {
        let kinds = kinds(ticks(tick));
        assert!(
            matches!(&kinds[..], [kind] if kind.starts_with("panic: ") && kind.contains(error)),
            "{kinds:?}"
        );
    }
}

#[test]
fn a_contract_is_one_kind_under_its_name() {
    assert_eq!(
        kinds(ticks(|number| requires!("owned", number == u64::MAX, "{number} has no owner"))),
        ["owned"]
    );
}

/// Returns a protocol whose only judge has this name, and fails at once with this message.
fn judged(name: &'static str, message: &'static str) -> Ticks {
    ticks(|_| ()).invariant(name, move |_: &[&Ticking]| Err::<(), _>(message.to_owned()))
}

#[test]
fn a_judge_is_an_ordinary_one_whatever_its_name_and_its_message() {
    for name in ["nondeterminism", "panic", "storm", "spin", "progress", "does not end", "user(panic)"] {
        assert_eq!(kinds(judged(name, "n0: contract 17 (node.rs:3) [rule lost]")), [name]);
    }
}

#[test]
fn a_contract_is_an_ordinary_one_whatever_its_name() {
    assert_eq!(
        kinds(ticks(|number| requires!("nondeterminism", number == u64::MAX, "it is {number}"))),
        ["nondeterminism"]
    );
    assert_eq!(kinds(ticks(|number| requires!("panic", number == u64::MAX, "it is {number}"))), ["panic"]);
}

#[test]
fn a_judge_with_a_name_of_the_engine_is_shrunk_replayed_merged_and_known() {
    for name in ["nondeterminism", "spin"] {
        let folder = tempfile::tempdir().unwrap();
        let out = folder.path().to_str().unwrap();
        let protocol = judged(name, "it is false");
        let report = command(protocol.clone(), "run --jobs 1 --seeds 0..1 --out", out, 1);
        assert!(report.contains("if known") && !report.contains("thread that spins"), "{report}");
        command(protocol.clone(), "replay", &format!("{out}/ticks-0.repro"), 1);
        command(protocol.clone(), "merge", out, 1);

        let known = protocol.known("a ticket", name).allow_warning("mostly-known");
        command(known, "run --jobs 1 --seeds 0..1 --out", &format!("{out}/known"), 0);
    }
}

#[test]
fn a_judge_is_listed_as_a_property_whatever_its_name() {
    for name in ["note on orders", "rule of three", "client retries", "faults"] {
        let protocol = ticks(|_| ()).invariant(name, |nodes: &[&Ticking]| nodes.len() <= 2);
        assert_eq!(crate::run(&protocol, 0).evidence.subjects()[name].kind(), SubjectKind::Property);
        let report = command(protocol, "replay ticks", "0", 0);
        assert!(report.contains(name), "{report}");
    }
}
