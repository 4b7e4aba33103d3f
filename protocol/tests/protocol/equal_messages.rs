//! The picture and the export of recordings give an arrival the same send, also among equal messages.

use crate::processes::Site;
use crate::recording::{VectorSink, page};
use seedfast_boundary::{
    Buffer, ClusterId, ConnectionId, GroupId, Input, Instant, Kind, NodeId, Now, ObservationKind, Outbox,
    PeerSet, Process, SessionId, TimerId, WallTime,
};
use seedfast_campaign::text::Console;
use seedfast_replay::{
    DiagramRequest, RecordingFormat, RecordingOrigin, ReplaySubject, TraceRequest, export_traces, show,
};
use seedfast_runtime::recording::{MAGIC, TurnRecorder};
use seedfast_runtime::runtime::drive::Tap;
use seedfast_sim::otlp::{ExportDecoder, RequestKey, StreamBytes, StreamValue};
use seedfast_testkit::otlp::read_traces;
use std::sync::Arc;
use std::time::Duration;

const MILLISECOND: u64 = 1_000_000;

/// Node 1 sends a heartbeat at each timer. Node 0 responds to a request when it receives the next heartbeat.
#[derive(Default)]
struct Follower(Option<ConnectionId>);

impl Process for Follower {
    fn turn(&mut self, _: Now, input: Input, out: &mut Outbox) {
        match input {
            Input::Timer { .. } => {
                out.send(PeerSet::one(NodeId(0)), Kind(0), GroupId(0), Buffer::copy_from(b"beat"))
            }
            Input::Request { connection, .. } => self.0 = Some(connection),
            _ if let Some(connection) = self.0.take() => out.respond(connection, Buffer::copy_from(b"done")),
            _ => {}
        }
    }
}

/// The header of such a recording is its node, and no value has a description.
struct FollowerRecordings;

impl RecordingFormat for FollowerRecordings {
    fn subject(&self, header: &[u8]) -> Result<ReplaySubject, String> {
        let origin = RecordingOrigin {
            cluster: ClusterId(7),
            node: NodeId(header[0]),
            incarnation: 1,
            rows: Vec::new(),
            warning: None,
            other_commit: None,
        };
        let process = Box::new(Follower::default());
        Ok(ReplaySubject { process, origin, take_fatal_panic: || None, likely_causes: Box::new(Vec::new) })
    }

    fn is_protocol(&self) -> bool {
        true
    }
}

impl ExportDecoder for FollowerRecordings {
    fn response_key(&self, _: &[u8]) -> Option<RequestKey> {
        None
    }

    fn describe_step(&self, _: ObservationKind, _: &[u8]) -> Option<String> {
        None
    }

    fn is_name(&self, _: &str) -> bool {
        false
    }

    fn has_streams(&self) -> bool {
        false
    }

    fn first_value(&self, _: StreamBytes<'_>) -> Option<StreamValue> {
        None
    }
}

/// Records inputs, each after its time in milliseconds.
fn record(node: u8, inputs: Vec<(u64, Input)>) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    let mut recorder = TurnRecorder::new(&[node], VectorSink(&mut bytes, 0));
    let mut process = Follower::default();
    for (at, input) in inputs {
        let at = at * MILLISECOND;
        let now = Now { monotonic: Instant::from_nanos(at), wall: WallTime(at.cast_signed()) };
        let mut out = Outbox::new(false);
        recorder.input(now, &input);
        process.turn(now, input, &mut out);
        recorder.outputs(out.outputs());
        recorder.burst();
    }
    drop(recorder);
    bytes
}

/// Heartbeats are sent at 100, 200, 300 and 400 ms, and a request arrives at 150 ms. Returns the times in milliseconds of
/// the send and the arrival of each heartbeat in the picture, and those of the one that the request waits for in its trace.
fn pairs(arrivals: &[u64]) -> (Vec<[u64; 2]>, [u64; 2]) {
    let heartbeat = Input::Receive {
        from: NodeId(1),
        kind: Kind(0),
        group: GroupId(0),
        frame: Buffer::copy_from(b"beat"),
    };
    let request = Input::Request {
        connection: ConnectionId(1),
        group: GroupId(0),
        session: SessionId::NONE,
        sequence: 1,
        bytes: Buffer::copy_from(b"read"),
    };
    let mut inputs: Vec<_> = arrivals.iter().map(|at| (*at, heartbeat.clone())).collect();
    inputs.insert(1, (150, request));
    let sends = [100, 200, 300, 400];
    let site = Site::new();
    let paths = vec![site.path("0.rec"), site.path("1.rec")];
    std::fs::write(&paths[0], record(0, inputs)).unwrap();
    std::fs::write(&paths[1], record(1, sends.map(|at| (at, Input::Timer { id: TimerId(0) })).into()))
        .unwrap();

    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut console = Console { out: &mut out, err: &mut err, colour: false, live: false };
    let (name, watchdog) = ("tally", Duration::from_secs(60));
    let out = site.path("tally-recordings.html");
    let diagram = DiagramRequest { name, paths: paths.clone(), from: None, until: None, out };
    show(Arc::new(FollowerRecordings), diagram, watchdog, &mut console).unwrap();
    let decoder = Box::new(FollowerRecordings);
    let traces =
        TraceRequest { name, paths, out: site.path("traces.jsonl"), options: Default::default(), decoder };
    export_traces(Arc::new(FollowerRecordings), traces, watchdog, &mut console).unwrap();

    let messages = page(&site)["messages"].take();
    let column = |name: &str| messages[name].as_array().unwrap().iter();
    let delays =
        column("from").zip(column("due")).filter(|(from, _)| **from == 1).map(|(_, due)| due.as_u64());
    let drawn =
        sends.into_iter().zip(delays).filter_map(|(sent, delay)| Some([sent, sent + delay? / MILLISECOND]));
    let traces = read_traces(site.path("traces.jsonl"));
    let span = traces[0].spans.iter().find(|span| span.name == "message from n1").unwrap();
    (drawn.collect(), [span.start, span.end].map(|at| at / MILLISECOND))
}

#[test]
fn the_heartbeats_before_an_outage_are_lost_in_both() {
    assert_eq!(pairs(&[104, 404]), (vec![[100, 104], [400, 404]], [400, 404]));
}

#[test]
fn the_heartbeats_for_a_paused_node_arrive_in_order_in_both() {
    let drawn = vec![[100, 104], [200, 450], [300, 451], [400, 452]];
    assert_eq!(pairs(&[104, 450, 451, 452]), (drawn, [200, 450]));
}
