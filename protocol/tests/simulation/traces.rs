//! `show --otlp` for the seeds and the bundles of a protocol.

use crate::commands::command;
use crate::primary::{Bug, with_registers};
use crate::run;
use seedfast_protocol::prelude::*;
use seedfast_protocol::{BrokenRule, RuleChecker, Specification};
use seedfast_sim::NamedOperation;
use seedfast_testkit::otlp::{ExportedSpan, ExportedTrace, read_traces};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;

const START_OF_2026: u64 = 1_767_225_600_000_000_000;

#[derive(Clone, Debug, Serialize, Deserialize)]
enum RelayRequest {
    Store { id: u64, password: String },
}

#[derive(Debug, Serialize, Deserialize)]
enum RelayMessage {
    Copy(u64),
    Copied(u64),
}

#[derive(Debug, Serialize, Deserialize)]
enum RelayStep {
    Relays(u64),
}

#[derive(Clone)]
struct AnyRelay;

impl Specification for AnyRelay {
    const NAME: &'static str = "relay";
    const RULES: &'static [&'static str] = &["any"];
    type Step = RelayStep;

    fn step(&mut self, _: RelayStep, _: &mut RuleChecker<'_>) -> Result<(), BrokenRule> {
        Ok(())
    }
}

/// Responds with the id of a request, once the other node has synced it.
#[derive(Default)]
struct RelayNode {
    log: TypedLog<u64>,
    waiting: BTreeMap<u64, ReplyTo>,
}

impl TypedProcess for RelayNode {
    type Message = RelayMessage;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn receive(&mut self, from: NodeId, message: RelayMessage, cx: &mut Context<'_, Self>) {
        match message {
            RelayMessage::Copy(id) if self.log.append(id).is_ok() => {
                self.log.send_when_durable(from, &RelayMessage::Copied(id), cx);
            }
            RelayMessage::Copied(id) if let Some(reply) = self.waiting.remove(&id) => {
                cx.respond(reply, &id);
                cx.log(format_args!("has stored {id} at https://admin:hunter2@backup"));
            }
            _ => {}
        }
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        self.log.input(&input, cx.out);
    }
}

impl TypedService for RelayNode {
    type Request = RelayRequest;
    type Response = u64;

    fn request(
        &mut self,
        RelayRequest::Store { id, .. }: RelayRequest,
        reply: ReplyTo,
        cx: &mut Context<'_, Self>,
    ) {
        cx.step(|| RelayStep::Relays(id));
        self.waiting.insert(id, reply);
        cx.send(NodeId(1 - cx.node.0), &RelayMessage::Copy(id));
    }

    fn is_idempotent(_: &RelayRequest) -> bool {
        true
    }
}

fn relay(full_stack_percent: u8) -> Protocol<RelayNode> {
    let store = |draw: &mut RequestDraw<'_, u64>| RelayRequest::Store {
        id: draw.unique,
        password: "a\"hunter2".into(),
    };
    Protocol::new("relay", 2, |_| RelayNode::default())
        .clients(3, ClientWorkload::unchecked(store).operations(30))
        .specification(AnyRelay)
        .full_stack_percent(full_stack_percent)
}

/// Returns the report, the text and the traces of an export.
fn export(protocol: impl Scenario + 'static, run: &str) -> (String, String, Vec<ExportedTrace>) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("traces.jsonl");
    let report = command(protocol, &format!("show {run} --otlp"), path.to_str().unwrap(), 0);
    (report, fs::read_to_string(&path).unwrap(), read_traces(&path))
}

/// Checks the traces of some seeds of the relay.
fn check_relay(full_stack_percent: u8) {
    let (mut answered, mut whole, mut with_faults, mut unanswered) = (0, 0, 0, 0);
    for seed in 0..12 {
        let (_, text, traces) = export(relay(full_stack_percent), &format!("relay {seed}"));
        assert!(!text.contains("hunter2") && !text.contains("TCP ack"), "seed {seed}");
        for trace in &traces {
            assert!(trace.root.service.starts_with('c') && trace.root.name == "Store", "{trace:?}");
            with_faults += usize::from(trace.root.get("faults").is_some());
            if trace.root.get("outcome") == Some("no response") {
                unanswered += 1;
                continue;
            }
            answered += 1;
            let id = trace.root.get("response").unwrap();
            assert_eq!(
                trace.root.get("request").unwrap(),
                format!("Store {{ id: {id}, password: \"***\" }}")
            );
            let server = &trace.spans[0];
            assert!(trace.root.start <= server.start && server.end <= trace.root.end, "{trace:?}");
            assert!(
                trace.spans.iter().all(|span| server.start <= span.start && span.end <= server.end),
                "{trace:?}"
            );
            let events = trace.events();
            assert!(events.contains(&&*format!("has stored {id} at https://admin:***@backup")), "{trace:?}");
            let (own, other) = (&server.service, if server.service == "n0" { "n1" } else { "n0" });
            let path = ["Store", &format!("Copy from {own}"), "sync", &format!("Copied from {other}")];
            whole += usize::from(trace.names() == path && events.contains(&&*format!("Relays({id})")));
        }
    }
    assert!(whole * 2 > answered && answered > 200, "{whole} of {answered} have only their own work");
    assert!(with_faults > 0 && unanswered > 0, "{with_faults} have faults, and {unanswered} no response");
}

#[test]
fn a_trace_has_its_own_response_and_the_messages_and_the_sync_before_it() {
    check_relay(0);
}

#[test]
fn the_full_stack_has_the_same_traces() {
    check_relay(100);
}

#[test]
fn the_same_input_gives_the_same_bytes_and_a_start_moves_all_times() {
    let (report, text, traces) = export(relay(0), "relay 1");
    assert!(export(relay(0), "relay 1").1 == text);
    assert!((START_OF_2026..START_OF_2026 + 100_000_000_000).contains(&traces[0].root.start));

    let answered = traces.iter().filter(|trace| trace.root.get("outcome").is_none());
    let slowest = answered.max_by_key(|trace| trace.root.end - trace.root.start).unwrap();
    assert!(
        report.contains(&format!("the slowest  {}", slowest.root.json["traceId"].as_str().unwrap())),
        "{report}"
    );

    let (_, _, moved) = export(relay(0), "relay 1 --start 2026-01-02T00:00:00Z");
    let times = |traces: &[ExportedTrace], later: u64| {
        Vec::from_iter(traces.iter().map(|trace| trace.root.start + later))
    };
    assert_eq!(times(&moved, 0), times(&traces, 86_400_000_000_000));
    assert_ne!(moved[0].root.json["traceId"], traces[0].root.json["traceId"]);

    let start_at_age = |age| export(relay(0), &format!("relay 1 --start {age}")).2[0].root.start;
    let (earlier, later) = (start_at_age("24h"), start_at_age("now"));
    assert!(later - earlier >= 86_400_000_000_000 && later > traces[0].root.start);
    for wrong in ["yesterday", "1970-01-01T00:00:00Z", "2500-01-01T00:00:00Z", "99years"] {
        assert!(command(relay(0), "show relay 1 --otlp unused --start", wrong, 2).contains("a time in UTC"));
    }
}

#[test]
fn the_operations_that_a_judge_has_rejected_are_the_errors_of_a_seed_and_of_its_bundle() {
    for percent in [0, 100] {
        let protocol = || with_registers(Bug::StaleRead).full_stack_percent(percent);
        let failure = |seed| Some((seed, run(&protocol(), seed).failures.into_iter().next()?.operations));
        let (seed, operations) = (0..50).find_map(failure).unwrap();
        let (report, _, traces) = export(protocol(), &format!("primary {seed}"));
        assert!(report.starts_with("BROKEN") && report.contains("that a judge has rejected"), "{report}");
        let errors: Vec<_> =
            traces.iter().map(|trace| &trace.root).filter(|root| root.error().is_some()).collect();
        let is_of = |root: &ExportedSpan, operation: &NamedOperation| {
            root.service == format!("c{}", operation.node - 2)
                && (operation.invoked..operation.completed.unwrap()).contains(&(root.start - START_OF_2026))
        };
        assert!(
            operations.iter().all(|operation| errors.iter().any(|root| is_of(root, operation))),
            "{errors:?}"
        );
        assert!(
            errors.iter().all(|root| operations.iter().any(|operation| is_of(root, operation))),
            "{errors:?}"
        );
        assert!(errors.iter().any(|root| root.get("response") == Some("Value(None)")), "{errors:?}");
    }

    let folder = tempfile::tempdir().unwrap();
    let protocol = || with_registers(Bug::StaleRead);
    command(protocol(), "run --seeds 50 --no-shrink --jobs 1 --out", folder.path().to_str().unwrap(), 1);
    let mut files = fs::read_dir(&folder).unwrap().map(|file| file.unwrap().path().display().to_string());
    let bundle = files.find(|path| path.ends_with(".repro")).unwrap();
    assert!(export(protocol(), &bundle).2.iter().any(|trace| trace.root.error().is_some()));
    let stored = fs::read(&bundle).unwrap();
    assert!(command(protocol(), &format!("show {bundle} --otlp"), &bundle, 2).contains("is the bundle"));
    assert_eq!(fs::read(&bundle).unwrap(), stored);
}

#[test]
fn a_run_without_requests_is_refused_and_the_former_file_stays() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("traces.jsonl");
    fs::write(&path, "former").unwrap();
    let protocol = Protocol::new("relay", 2, |_| RelayNode::default());
    let refusal = command(protocol, "show relay 1 --otlp", path.to_str().unwrap(), 2);
    assert!(refusal.contains("no client has sent a request") && refusal.lines().count() == 1, "{refusal}");
    assert_eq!(fs::read_to_string(&path).unwrap(), "former");
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
}
