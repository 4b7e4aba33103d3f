//! Exports of turns that are written by hand.

use super::*;
use seedfast_boundary::Incarnation;
use serde_json::Value;
use std::cell::RefCell;
use std::rc::Rc;

const CHANNEL: RequestChannel = RequestChannel { node: 0, connection: 1, stream: 0 };
const OP: OperationId = OperationId { incarnation: Incarnation(1), number: 1 };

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

struct HandWrittenRun {
    exporter: TraceExporter,
    file: SharedFile,
}

impl HandWrittenRun {
    fn new() -> Self {
        let policy = LabelPolicy::Values(str::to_owned);
        let run = ExportedRun { id: 7, resource: Vec::new(), faults: Vec::new(), policy };
        let file = SharedFile::default();
        HandWrittenRun { exporter: TraceExporter::new(run, Box::new(file.clone())), file }
    }

    fn label(&self, text: &str) -> SpanLabel {
        self.exporter.label(Some(text.to_owned()), "value")
    }

    fn turn(&mut self, node: u8, at: u64, trigger: TurnTrigger) {
        self.exporter.begin_turn(node, at, trigger).unwrap();
    }

    fn request(&mut self, at: u64, sequence: u64, text: &str) {
        self.turn(0, at, TurnTrigger::External("request"));
        let key = RequestKey { session: 0, sequence };
        let attempt = self.exporter.begin_attempt(CHANNEL, key, self.label(text), None);
        self.exporter.receive_request(attempt);
        self.turn(0, at, TurnTrigger::EndOfBurst);
    }

    fn respond(&mut self, at: u64, sequence: Option<u64>) -> Result<Option<AttemptHandle>, ExportError> {
        let key = sequence.map(|sequence| RequestKey { session: 0, sequence });
        self.exporter.respond(CHANNEL, key, at, self.label("Done"))
    }

    fn message(&mut self, (from, sent_at): (u8, u64), (to, at): (u8, u64), text: &str) {
        let sent = self.exporter.send(from, sent_at);
        self.turn(to, at, TurnTrigger::Message { from, sent, label: self.label(text) });
    }

    fn spans(self) -> Vec<Value> {
        self.exporter.finish(u64::MAX).unwrap();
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
    run.turn(1, received, TurnTrigger::EndOfBurst);
    run.exporter.submit(1, received, OP, run.label("sync"));
    run.turn(1, received + 30, TurnTrigger::Completion(OP));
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
    run.exporter.submit(0, 100, OP, run.label("sync"));
    run.request(110, 2, "Second");
    run.turn(0, 150, TurnTrigger::Completion(OP));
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
    assert!(matches!(run.respond(100, None), Ok(Some(_))));
    assert!(matches!(run.respond(100, Some(1)), Ok(None)), "a second response has no request");
    run.request(110, 2, "Second");
    run.request(120, 3, "Third");
    assert!(matches!(run.respond(120, None), Err(ExportError::AmbiguousResponse(0))));
}

#[test]
fn long_paths_texts_and_logs_are_bounded() {
    let mut run = HandWrittenRun::new();
    run.request(1, 1, "Put");
    let line = "\"\u{1}é".repeat(1000);
    for at in 1..=1000 {
        run.message((1 - at as u8 % 2, at), (at as u8 % 2, at + 1), "Ping");
        let lines = if at > 990 { 130 } else { 0 };
        (0..lines).for_each(|_| run.exporter.log(at as u8 % 2, line.as_bytes()));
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
    for sequence in 1..=3 {
        run.turn(0, 100, TurnTrigger::External("request"));
        let attempt =
            run.exporter.begin_attempt(CHANNEL, RequestKey { session: 0, sequence }, run.label("Put"), None);
        run.exporter.receive_request(attempt);
    }
    run.turn(0, 100, TurnTrigger::EndOfBurst);
    run.exporter.submit(0, 100, OP, run.label("sync"));
    run.turn(0, 150, TurnTrigger::Completion(OP));
    (0..20).for_each(|index| {
        run.exporter.observe(0, ObservationKind(1), &[], || Some(format!("Commits({index})")))
    });
    (1..=3).for_each(|sequence| _ = run.respond(150, Some(sequence)).unwrap());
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
    run.turn(0, 10_001, TurnTrigger::Timer(0, None));
    assert!(!run.exporter.has_waiting_request());
    assert!(run.file.0.borrow().len() > 3 << 20);
    assert_eq!(run.spans().len(), 10_000);
}
