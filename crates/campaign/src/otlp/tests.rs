//! Exports of turns that are written by hand.

use super::*;
use crate::model::RunReader;
use seedfast_boundary::{
    Incarnation, Input, Instant, Kind, Now, ObservationKind, OperationId, Outbox, Process, WallTime,
};
use seedfast_sim::otlp::{RequestKey, StreamBytes, StreamValue};
use seedfast_sim::trace::{Actor, Event, EventKind, SendOutcome, TurnCause, UNNUMBERED};
use serde_json::Value;
use std::cell::RefCell;
use std::rc::Rc;

const OP: OperationId = OperationId { incarnation: Incarnation(1), number: 1 };
const SYNCED: TurnCause<'_> = TurnCause::Completed { op: OP, result: "done", data: None };

#[derive(Clone, Default)]
struct SharedFile(Rc<RefCell<Vec<u8>>>);

impl Write for SharedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.borrow_mut().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// All values are their own descriptions, and a response that is a number has that sequence number.
struct PlainText;

fn text(bytes: &[u8]) -> Option<String> {
    String::from_utf8(bytes.into()).ok()
}

impl Process for PlainText {
    fn turn(&mut self, _: Now, _: Input, _: &mut Outbox) {}

    fn describe(&self, _: Kind, frame: &[u8]) -> Option<String> {
        text(frame)
    }

    fn describe_request(&self, request: &[u8]) -> Option<String> {
        text(request)
    }
}

impl ExportDecoder for PlainText {
    fn response_key(&self, response: &[u8]) -> Option<RequestKey> {
        Some(RequestKey { session: 0, sequence: text(response)?.parse().ok()? })
    }

    fn describe_step(&self, _: ObservationKind, bytes: &[u8]) -> Option<String> {
        text(bytes)
    }

    fn is_name(&self, _: &str) -> bool {
        true
    }

    fn has_streams(&self) -> bool {
        false
    }

    fn first_value(&self, _: StreamBytes<'_>) -> Option<StreamValue> {
        None
    }
}

struct HandWrittenRun {
    reader: RunReader,
    words: Descriptions,
    exporter: TraceExporter,
    file: SharedFile,
    events: u64,
}

impl HandWrittenRun {
    fn new() -> Self {
        let policy = LabelPolicy::Values(str::to_owned);
        let run = ExportedRun { id: 7, resource: Vec::new(), faults: Vec::new(), policy };
        let file = SharedFile::default();
        HandWrittenRun {
            reader: RunReader::of_recordings(),
            words: Descriptions::of_processes(vec![(0, Box::new(PlainText))], MAX_UNMASKED_TEXT),
            exporter: TraceExporter::new(run, Some(Rc::new(PlainText)), Box::new(file.clone())),
            file,
            events: 0,
        }
    }

    fn add(&mut self, node: u8, at: u64, what: EventKind<'_>, received: &str) -> Result<(), ExportError> {
        self.events += 1;
        let at = Instant::from_nanos(at);
        let record =
            Event { index: self.events, offset: 0, at, who: Actor::Node(node), incarnation: 1, what };
        self.exporter.add(&self.reader.read(record, Some(received.as_bytes())), &self.words)
    }

    fn receive(&mut self, node: u8, at: u64, reason: TurnCause<'_>, received: &str) {
        let local = Now { monotonic: Instant::ZERO, wall: WallTime(0) };
        self.add(node, at, EventKind::Turn { local, reason }, received).unwrap();
    }

    fn turn(&mut self, node: u8, at: u64, reason: TurnCause<'_>) {
        self.receive(node, at, reason, "");
    }

    fn request_in_burst(&mut self, at: u64, sequence: u64, text: &str) {
        self.receive(
            0,
            at,
            TurnCause::Request { message: UNNUMBERED, connection: 1, session: 0, sequence },
            text,
        );
    }

    fn request(&mut self, at: u64, sequence: u64, text: &str) {
        self.request_in_burst(at, sequence, text);
        self.turn(0, at, TurnCause::EndOfBurst);
    }

    fn outcome(&self, to: u8) -> SendOutcome {
        SendOutcome { message: self.events, to, at: None, copy: None, fate: "" }
    }

    fn respond(&mut self, at: u64, sequence: Option<u64>) -> Result<(), ExportError> {
        let text = sequence.map_or_else(String::new, |sequence| sequence.to_string());
        self.add(
            0,
            at,
            EventKind::Respond { connection: 1, sent: self.outcome(255), bytes: text.as_bytes() },
            "",
        )
    }

    fn message(&mut self, (from, sent_at): (u8, u64), (to, at): (u8, u64), text: &str) {
        let sent = self.outcome(to);
        let send = EventKind::Send { kind: 0, group: 0, frame: text.as_bytes(), messages: vec![sent] };
        self.add(from, sent_at, send, "").unwrap();
        self.receive(
            to,
            at,
            TurnCause::Receive { message: sent.message, from, kind: 0, changed: None },
            text,
        );
    }

    fn sync(&mut self, node: u8, at: u64) {
        self.add(node, at, EventKind::Submit { op: OP, device: 0, durable: true, steps: Vec::new() }, "")
            .unwrap();
    }

    fn observe(&mut self, node: u8, at: u64, kind: ObservationKind, text: &str) {
        self.add(node, at, EventKind::Observe { kind: kind.0, bytes: text.as_bytes() }, "").unwrap();
    }

    fn spans(self) -> Vec<Value> {
        self.exporter.finish().unwrap();
        let text = String::from_utf8(self.file.0.take()).unwrap();
        let mut spans = Vec::new();
        for line in text.lines() {
            assert!(line.len() < 4 << 20);
            let data: Value = serde_json::from_str(line).unwrap();
            for service in data["resourceSpans"].as_array().unwrap() {
                spans.extend(service["scopeSpans"][0]["spans"].as_array().unwrap().iter().cloned());
            }
        }
        spans
    }
}

fn outline(spans: &[Value]) -> Vec<String> {
    let text = |span: &Value, key: &str| span[key].as_str().unwrap().to_owned();
    let line = |span| {
        format!(
            "{}..{} {}",
            text(span, "startTimeUnixNano"),
            text(span, "endTimeUnixNano"),
            text(span, "name")
        )
    };
    let mut lines: Vec<_> = spans.iter().map(line).collect();
    lines.sort();
    lines
}

/// Returns the trace of a write that a follower syncs, whose clock reads `received` when the message arrives.
fn replicated_write(received: u64) -> Vec<String> {
    let mut run = HandWrittenRun::new();
    run.request(500, 1, "Put(1, 2)");
    run.message((0, 500), (1, received), "Append { id: 1 }");
    run.turn(1, received, TurnCause::EndOfBurst);
    run.sync(1, received);
    run.turn(1, received + 30, SYNCED);
    run.message((1, received + 30), (0, 550), "Appended");
    run.respond(550, Some(1)).unwrap();
    outline(&run.spans())
}

#[test]
fn a_trace_has_the_messages_and_the_syncs_between_its_request_and_its_response() {
    let expected = ["500..510 Append from n0", "500..550 Put", "510..540 sync", "540..550 Appended from n1"];
    assert_eq!(replicated_write(510), expected);
}

#[test]
fn the_turns_of_a_node_with_a_wrong_clock_keep_their_durations_within_the_request() {
    let behind = ["500..500 Append from n0", "500..530 sync", "500..550 Put", "530..550 Appended from n1"];
    assert_eq!(replicated_write(10), behind);
    let ahead = ["500..520 Append from n0", "500..550 Put", "520..550 sync", "550..550 Appended from n1"];
    assert_eq!(replicated_write(90_000), ahead);
}

#[test]
fn a_request_that_waits_for_earlier_work_links_to_the_request_that_began_it() {
    let mut run = HandWrittenRun::new();
    run.request(100, 1, "First");
    run.sync(0, 100);
    run.request(110, 2, "Second");
    run.turn(0, 150, SYNCED);
    run.respond(150, Some(2)).unwrap();
    run.respond(150, Some(1)).unwrap();
    let spans = run.spans();
    assert_eq!(
        outline(&spans),
        ["100..150 First", "100..150 sync", "110..150 Second", "110..150 waits for sync"]
    );
    let named = |name: &str| spans.iter().find(|span| span["name"] == name).unwrap();
    assert_eq!(named("waits for sync")["links"][0]["spanId"], named("First")["spanId"]);
    assert_eq!(named("waits for sync")["traceId"], named("Second")["traceId"]);
}

#[test]
fn a_response_without_a_key_is_paired_only_if_one_request_waits() {
    let mut run = HandWrittenRun::new();
    run.request(100, 1, "First");
    run.respond(100, None).unwrap();
    run.respond(105, Some(1)).unwrap();
    run.request(110, 2, "Second");
    run.request(120, 3, "Third");
    assert!(matches!(run.respond(120, None), Err(ExportError::AmbiguousResponse(0))));
    assert_eq!(outline(&run.spans())[0], "100..100 First", "a second response has no request");
}

#[test]
fn long_paths_texts_and_logs_are_bounded() {
    let mut run = HandWrittenRun::new();
    run.request(1, 1, "Put");
    let line = "\"\u{1}é".repeat(1000);
    for at in 1..=1000 {
        run.message((1 - at as u8 % 2, at), (at as u8 % 2, at + 1), "Ping");
        let lines = if at > 990 { 130 } else { 0 };
        (0..lines).for_each(|_| run.observe(at as u8 % 2, at + 1, ObservationKind::LOG, &line));
    }
    run.respond(1001, Some(1)).unwrap();
    let spans = run.spans();
    assert_eq!(spans.len(), 401);
    assert!(outline(&spans).contains(&"1..602 waits for Ping from n0".to_owned()));
    let logged = spans.iter().find(|span| span["droppedEventsCount"] == 2).unwrap();
    let text = logged["events"][127]["attributes"][0]["value"]["stringValue"].as_str().unwrap();
    assert_eq!(text, format!("{}..", &line[..1000]));
}

#[test]
fn each_trace_of_a_batch_has_its_sync_with_the_first_of_its_steps() {
    let mut run = HandWrittenRun::new();
    (1..=3).for_each(|sequence| run.request_in_burst(100, sequence, "Put"));
    run.turn(0, 100, TurnCause::EndOfBurst);
    run.sync(0, 100);
    run.turn(0, 150, SYNCED);
    (0..20).for_each(|index| run.observe(0, 150, ObservationKind(1), &format!("Commits({index})")));
    (1..=3).for_each(|sequence| run.respond(150, Some(sequence)).unwrap());
    let syncs: Vec<_> = run.spans().into_iter().filter(|span| span["name"] == "sync").collect();
    assert!(syncs.len() == 3 && syncs[0]["traceId"] != syncs[2]["traceId"]);
    for sync in syncs {
        assert_eq!(sync["events"].as_array().unwrap().len(), 8);
        assert_eq!(sync["droppedEventsCount"], 12);
    }
}

#[test]
fn attempts_are_written_and_turns_are_discarded_while_the_run_continues() {
    let mut run = HandWrittenRun::new();
    for sequence in 1..=10_000 {
        run.request(sequence, sequence, "Get");
        run.respond(sequence, Some(sequence)).unwrap();
    }
    run.turn(0, 10_001, TurnCause::Timer { id: 0 });
    assert!(!run.exporter.requests.has_waiting_request());
    assert!(run.file.0.borrow().len() > 3 << 20);
    assert_eq!(run.spans().len(), 10_000);
}
