//! `serve --record`, and `replay` and `show` of what it writes.

use crate::connections::{framed, send};
use crate::monitoring::{METRICS, metric, wait_until_has, when_ready};
use crate::processes::{Request, Site, Tally, wait_for};
use base64::prelude::{BASE64_STANDARD, Engine};
use seedfast_boundary::{
    ClusterId, Geometry, GroupId, Incarnation, Input, Instant, Kind, NodeId, Now, Outbox, PeerSet, Process,
    Start, TimerId, WallTime,
};
use seedfast_node::launcher::PATIENCE;
use seedfast_runtime::recording::{
    MAGIC, ProtocolHeader, RecordingEnd, RecordingEntry, Sink, TurnReader, TurnRecorder, seal,
};
use seedfast_runtime::runtime::drive::Tap;
use seedfast_typed::{Typed, encode};
use serde_json::Value;
use std::fs;

const MILLISECOND: i64 = 1_000_000;
/// Length of the head of a block.
const HEAD: usize = 24;

pub(crate) struct VectorSink<'a>(pub(crate) &'a mut Vec<u8>, pub(crate) u32);

impl Sink for VectorSink<'_> {
    fn take(&mut self, block: &mut Vec<u8>) -> Result<(), RecordingEnd> {
        self.last(std::mem::take(block));
        Ok(())
    }

    fn last(&mut self, mut block: Vec<u8>) {
        seal(&mut block, self.1);
        self.1 += 1;
        self.0.extend(block);
    }
}

fn header(node: u8) -> ProtocolHeader {
    ProtocolHeader {
        protocol: "tally".into(),
        release: "0.1.5".into(),
        cluster: ClusterId(7),
        node: NodeId(node),
        incarnation: 1,
        nodes: PeerSet::first(3),
        present_members: PeerSet::first(3),
        has_lost_data: false,
        refounding: None,
        has_deep_values: true,
        settings: [("factor".into(), 10)].into(),
    }
}

/// Records node 0 or 1, which sends a heartbeat every 100 ms, and receives that of the other one 4 ms later.
fn heartbeats(node: u8, rounds: i64, clock_ahead: i64) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    let mut recorder = TurnRecorder::new(&header(node).encode(), VectorSink(&mut bytes, 0));
    let mut process = Typed::new(Tally::default(), PeerSet::first(3));
    let mut start = Some(Input::Start(Start {
        incarnation: Incarnation(1),
        entropy: [node; 32],
        cluster: ClusterId(7),
        node: NodeId(node),
        devices: vec![Geometry::disk(1 << 20)],
        queue_depth: 64,
        frame_limit: 1 << 20,
    }));
    let frame = encode(&(), Outbox::new(false).buffer());
    let receive = Input::Receive { from: NodeId(1 - node), kind: Kind(frame[0]), group: GroupId(0), frame };
    for round in 0..rounds {
        let tick = start.take().unwrap_or(Input::Timer { id: TimerId(0) });
        for (delay, input) in [(0, tick), (4, receive.clone())] {
            let at = (round * 100 + delay) * MILLISECOND;
            let now = Now { monotonic: Instant::from_nanos(at as u64), wall: WallTime(at + clock_ahead) };
            let mut out = Outbox::new(false);
            recorder.input(now, &input);
            process.turn(now, input, &mut out);
            recorder.outputs(out.outputs());
            recorder.burst();
        }
    }
    drop(recorder);
    bytes
}

fn with_header(recording: &[u8], header: &[u8]) -> Vec<u8> {
    let turns = MAGIC.len() + HEAD + TurnReader::open(recording).unwrap().header().len();
    let mut block = [&[0; HEAD], header].concat();
    seal(&mut block, 0);
    [&MAGIC, &block[..], &recording[turns..]].concat()
}

/// Returns the data of the page that `show` wrote.
pub(crate) fn page(site: &Site) -> Value {
    let page = fs::read_to_string(site.path("tally-recordings.html")).unwrap();
    let data = page.split_once("id=\"data\"").unwrap().1.split(['>', '<']).nth(1).unwrap();
    let json = miniz_oxide::inflate::decompress_to_vec(&BASE64_STANDARD.decode(data).unwrap()).unwrap();
    serde_json::from_slice(&json).unwrap()
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "no {part:?} in\n{text}"));
}

#[test]
fn a_kill_and_a_panic_are_replayed_and_drawn_and_a_change_is_named() {
    let site = Site::new();
    let node = site.serve(0, "--record all --set factor=10");
    site.client().call(&Request::Add { amount: 2 }).unwrap();
    wait_for("the recorded response", || {
        let output = site.command("replay -v all").output().unwrap();
        String::from_utf8_lossy(&output.stdout).contains("Number(20)").then_some(())
    });
    drop(node);
    let node = site.serve(0, "--record all");
    site.client().call(&Request::Panic).unwrap_err();
    node.ends(3, "as requested");

    // The node did not evaluate its log line, so for the replay it is as good as newly added.
    let words = ["Add { amount: 2 }", "write 20", "the sum is 20", "Number(20)", "as requested"];
    assert_contains(
        &site.expect("replay all -v", 0, "SAME  all/n0-000001.rec  (its end may be missing)"),
        &words,
    );
    assert!(!site.expect("replay all -v --kind log", 0, "the sum is 20").contains("Number(20)"));
    let panic = site.expect("replay all/n0-000002.rec", 0, "the recording ends in this turn too");
    assert_contains(&panic, &["PANICKED", ", Panic\n", "incarnation 2"]);
    site.expect("show all", 0, "2 recordings");
    let texts = page(&site)["texts"].to_string();
    assert_contains(&texts, &words);
    assert_contains(&texts, &["\"the replica was killed\""]);

    let recording = fs::read(site.path("all/n0-000001.rec")).unwrap();
    let without_setting = ProtocolHeader { settings: [].into(), ..header(0) };
    fs::write(site.path("old.rec"), with_header(&recording, &without_setting.encode())).unwrap();
    assert_contains(
        &site.expect("replay old.rec", 3, "DIFFERS"),
        &["write 2;", "factor=1 (the default", "--until", "likely cause another build"],
    );
    site.expect("replay old.rec all/n0-000001.rec", 3, "1 of 2 recordings did not replay the same");
    site.expect("show old.rec", 0, "DIFFERS in this code");
    let stopped = |flag| site.expect(&format!("replay all/n0-000001.rec {flag} 1"), 0, "turn");
    assert_eq!(stopped("--at"), stopped("--until"));
}

/// Whether the last record of a file is a turn that was still running.
fn ends_in_turn(site: &Site, name: &str) -> Option<()> {
    let bytes = fs::read(site.path(name)).ok()?;
    let mut reader = TurnReader::open(&bytes[..]).ok()?;
    let mut is_running = false;
    while let Ok(Some(record)) = reader.record() {
        is_running = reader.was_running()
            && matches!(record, RecordingEntry::Turn { input: Input::Request { .. }, .. });
    }
    is_running.then_some(())
}

#[test]
fn the_input_of_a_crash_is_recorded_and_reported() {
    let site = Site::new();
    for (request, directory) in
        [(Request::Recurse, "all"), (Request::Allocate, "all"), (Request::Exit, "exit")]
    {
        let mut node = site.serve(0, &format!("--record {directory}"));
        site.client().call(&request).unwrap_err();
        assert!(!node.process.wait_for(PATIENCE).unwrap().success());
    }
    let report = site.expect("replay all", 0, "UNFINISHED  all/n0-000001.rec");
    assert_contains(&report, &[", Recurse\n", "`replay all/n0-000002.rec`", ", Allocate\n"]);
    let report = site.expect("replay all/n0-000001.rec", 0, "CRASHED");
    assert_contains(&report, &["stack overflow", ", Recurse\n"]);
    assert_contains(&site.expect("replay all/n0-000002.rec", 0, "CRASHED"), &[", Allocate\n"]);
    site.expect("show all", 0, "hung or crashed");
    site.expect("replay exit", 9, ", Exit\n");
}

#[test]
fn the_input_of_a_turn_that_is_killed_is_recorded_and_reported() {
    let site = Site::new();
    let node = site.serve(0, "--record all");
    let _stream = send(site.port + 1000, &framed(&[Request::Spin]));
    wait_for("the input", || ends_in_turn(&site, "all/n0-000001.rec"));
    drop(node);
    assert_contains(&site.expect("replay all --watchdog 1s", 1, "STUCK"), &[", Spin\n", "did not end when"]);
}

#[test]
fn a_long_turn_is_the_same_although_the_next_block_does_not_fit() {
    let site = Site::new();
    let node = site.serve(0, "--record all --record-limit 1MiB");
    let requests = [Request::Sleep(300), Request::Length("x".repeat(1 << 20)), Request::Halt];
    let _stream = send(site.port + 1000, &framed(&requests));
    node.ends(3, "halted");
    site.expect("replay all", 0, "SAME  all/n0-000001.rec  (its end is missing)");
}

#[test]
fn only_a_recording_that_has_begun_is_reported_as_ended() {
    let plain = Site::new();
    let node = plain.serve(0, METRICS);
    assert_eq!(metric(&when_ready(&node), "seedfast_recording_ended"), 0.0);

    let site = Site::new();
    let node = site.serve(0, &format!("{METRICS} --record all --record-limit 1MiB"));
    let address = when_ready(&node);
    assert_eq!(metric(&address, "seedfast_recording_ended"), 0.0);
    let _stream = send(site.port + 1000, &framed(&[Request::Length("x".repeat(1 << 20))]));
    wait_until_has(&address, "/metrics", "\nseedfast_recording_ended 1");
}

#[test]
fn a_halt_is_the_last_turn_and_its_text_forges_no_line() {
    let site = Site::new();
    let node = site.serve(0, "--record all --log debug");
    let requests = [Request::Complain("a\nforged\r\u{2028}".into()), Request::Panic];
    let _stream = send(site.port + 1000, &framed(&requests));
    let log = node.ends(3, r"halted: a\nforged\r\u{2028}");
    let replay = site.expect("replay all -v", 0, "SAME  all/n0-000001.rec\n");
    for text in [log, replay] {
        assert!(text.matches(r" a\nforged\r").count() == 2 && !text.contains("\nforged"), "{text}");
    }
}

#[test]
fn a_full_recording_is_renewed_within_the_limit() {
    let site = Site::new();
    let _others = [1, 2].map(|node| site.serve(node, ""));
    let node = site.serve(0, "--record all --record-limit 1MiB --record-restart=1");
    for next in ["n0-000002.rec", "n0-000003.rec"] {
        // This waits for the end of recovery. A recording that is full before that is not renewed.
        site.client().call(&Request::Add { amount: 1 }).unwrap();
        let mut client = site.client();
        // Only the third request exceeds the limit. It is in doubt if it meets the restart.
        (0..3).for_each(|_| drop(client.call(&Request::Length("x".repeat(400_000)))));
        node.prints(next);
    }
    wait_for("its first turns", || {
        site.command("replay all/n0-000003.rec").output().unwrap().status.success().then_some(())
    });
    drop(node);
    let sizes = fs::read_dir(site.path("all")).unwrap().map(|file| file.unwrap().metadata().unwrap().len());
    assert!(sizes.sum::<u64>() <= 1 << 20);
    site.expect("replay all", 0, "SAME  all/n0-000003.rec");
}

#[test]
fn each_arrow_points_forward_although_a_clock_is_an_hour_ahead() {
    let site = Site::new();
    fs::write(site.path("a.rec"), heartbeats(0, 20, 0)).unwrap();
    fs::write(site.path("b.rec"), heartbeats(1, 20, 3_600_000 * MILLISECOND)).unwrap();
    site.expect("show a.rec b.rec --from 450ms --until 1450ms", 0, "from 0.500s to 1.406s");
    let delays: Vec<i64> = serde_json::from_value(page(&site)["messages"]["due"].take()).unwrap();
    let arrived = delays.iter().filter(|delay| (1..8 * MILLISECOND).contains(delay));
    assert_eq!(arrived.count(), 20, "{delays:?}");
}

#[test]
fn of_a_long_recording_the_end_is_drawn() {
    let site = Site::new();
    fs::write(site.path("a.rec"), heartbeats(0, 9000, 0)).unwrap();
    let report = site.expect("show a.rec", 0, "to 899.904s)\n  left out");
    assert!(page(&site)["head"]["events"].as_u64().unwrap() < 33_000, "{report}");
}

#[test]
fn torn_recordings_replay_and_all_other_bad_input_gets_a_sentence() {
    let site = Site::new();
    let good = heartbeats(0, 5, 0);
    let (mut damaged, mut newer) = (good.clone(), header(0).encode());
    damaged[good.len() - 1] ^= 1;
    newer[4] = 6;
    let changed = |header: ProtocolHeader| with_header(&good, &header.encode());
    fs::write(site.path("good.rec"), &good).unwrap();
    for (bytes, command, code, sentence) in [
        (good[..good.len() - 1].to_vec(), "replay", 0, "is incomplete"),
        (good[..20].to_vec(), "replay good.rec", 0, "EMPTY  other.rec"),
        (heartbeats(0, 0, 0), "replay", 2, "nothing to replay"),
        (Vec::new(), "replay", 2, "nothing to replay"),
        (Vec::new(), "show", 2, "nothing to draw"),
        (Vec::new(), "show good.rec", 0, "1 recording\n"),
        (damaged, "replay", 2, "it is damaged at byte"),
        (b"some text".to_vec(), "replay", 2, "it is not a recording"),
        (with_header(&good, &newer), "replay", 2, "has version 6, and this build reads up to version 5"),
        (with_header(&good, b"\x05\0\0\0build"), "replay", 2, "a recording of seedfast-kv"),
        (
            changed(ProtocolHeader { protocol: "raft".into(), ..header(0) }),
            "replay",
            2,
            "`raft`, not of `tally`",
        ),
        (changed(ProtocolHeader { nodes: PeerSet::first(5), ..header(0) }), "replay", 2, "has 5 nodes"),
        (
            changed(ProtocolHeader { cluster: ClusterId(8), ..header(1) }),
            "show good.rec",
            2,
            "different clusters",
        ),
        (good.clone(), "show good.rec", 2, "the same node and incarnation"),
        (good.clone(), "show good.rec --out", 2, "name another file"),
        (good.clone(), "show --from 1h", 2, "cover 0s to 0.404s"),
        (good.clone(), "shrink", 2, "needs a simulated run"),
        (good.clone(), "why", 2, "needs a simulated run"),
    ] {
        fs::write(site.path("other.rec"), bytes).unwrap();
        site.expect(&format!("{command} other.rec"), code, sentence);
    }
    fs::create_dir(site.path("empty")).unwrap();
    site.expect("replay empty", 2, "is a directory without a recording");
}

#[test]
fn a_recording_of_version_1_is_read() {
    let mut reader = TurnReader::open(&include_bytes!("../fixtures/recording-1.rec")[..]).unwrap();
    let expected = ProtocolHeader { cluster: ClusterId(0xe5a472ec29f6fed4929100fd9138a79c), ..header(0) };
    assert_eq!(ProtocolHeader::decode(reader.header()), Ok(Some(expected.clone())));
    assert_eq!(expected.encode(), reader.header());
    let entries: Vec<_> = std::iter::from_fn(|| reader.record().unwrap()).collect();
    let count = entries.iter().filter(|entry| matches!(entry, RecordingEntry::Turn { .. })).count() as u64;
    assert!(
        matches!(entries.last(), Some(&RecordingEntry::End { why: RecordingEnd::Stopped, turns, .. }) if turns == count)
    );
}

#[test]
fn a_recording_of_version_2_is_read() {
    let reader = TurnReader::open(&include_bytes!("../fixtures/recording-2.rec")[..]).unwrap();
    let header = ProtocolHeader::decode(reader.header()).unwrap().unwrap();
    assert_eq!((header.node, header.nodes, header.has_lost_data), (NodeId(3), PeerSet::first(3), true));
    assert_eq!(header.encode(), reader.header());
}

#[test]
fn a_recording_of_version_3_is_read() {
    let reader = TurnReader::open(&include_bytes!("../fixtures/recording-3.rec")[..]).unwrap();
    let header = ProtocolHeader::decode(reader.header()).unwrap().unwrap();
    assert_eq!((header.nodes, header.refounding), (PeerSet::first(1), Some((1, NodeId(0)))));
    assert_eq!(header.encode(), reader.header());
}

#[test]
fn a_recording_of_version_5_is_read() {
    let reader = TurnReader::open(&include_bytes!("../fixtures/recording-5.rec")[..]).unwrap();
    let header = ProtocolHeader::decode(reader.header()).unwrap().unwrap();
    assert_eq!((header.nodes, header.has_deep_values), (PeerSet::first(3), false));
    assert_eq!(header.encode(), reader.header());
}

#[test]
fn a_recording_of_version_4_is_read() {
    let reader = TurnReader::open(&include_bytes!("../fixtures/recording-4.rec")[..]).unwrap();
    let header = ProtocolHeader::decode(reader.header()).unwrap().unwrap();
    assert_eq!(
        (header.nodes, header.present_members, header.refounding),
        (PeerSet(0b1), PeerSet(0b11), None)
    );
    assert_eq!(header.encode(), reader.header());
}
