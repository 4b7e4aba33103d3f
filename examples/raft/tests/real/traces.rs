//! `show --otlp` for the recordings of three real nodes under pipelined load.

use crate::nodes::RealNodes;
use crate::{PATIENCE, RAFT, connect, repeat_until};
use raft::StoreRequest::{self, Get, Put};
use raft::StoreResponse::{self, Written};
use seedfast::prelude::BufferMut;
use seedfast::{decode, encode};
use seedfast_node::launcher::{POLL_INTERVAL, poll, run_to_success};
use seedfast_testkit::otlp::{ExportedTrace, read_traces};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::time::{SystemTime, UNIX_EPOCH};

const CONNECTIONS: u64 = 16;
const DEPTH: u64 = 8;
const ROUNDS: u64 = 5;
/// The sequence numbers of this load begin here, so that they differ from those of the ordinary client.
const FIRST_SEQUENCE: u64 = 1 << 40;
const GREETING_BYTES: usize = 19;

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_nanos() as u64
}

fn send(stream: &mut TcpStream, sequence: u64, request: StoreRequest) {
    let bytes = encode(&request, BufferMut::new());
    let length = (bytes.len() as u32 + 16).to_le_bytes();
    stream.write_all(&[&length[..], &[0; 8], &sequence.to_le_bytes(), &bytes].concat()).unwrap();
}

fn receive(stream: &mut TcpStream) -> (u64, StoreResponse) {
    let mut length = [0; 4];
    stream.read_exact(&mut length).unwrap();
    let mut bytes = vec![0; u32::from_le_bytes(length) as usize];
    stream.read_exact(&mut bytes).unwrap();
    decode(&bytes).unwrap()
}

/// Returns each request and its response as the clients have seen them, by sequence number. Reads overtake writes.
fn pipelined_load(address: &str) -> BTreeMap<u64, [String; 2]> {
    let open = |_| {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream.read_exact(&mut [0; GREETING_BYTES]).unwrap();
        stream
    };
    let mut streams: Vec<_> = (0..CONNECTIONS).map(open).collect();
    let mut seen = BTreeMap::new();
    for _ in 0..ROUNDS {
        for (key, stream) in (0..).zip(&mut streams) {
            for place in 0..DEPTH {
                let sequence = FIRST_SEQUENCE + seen.len() as u64;
                let request = if place % 2 == 0 { Put(key, sequence) } else { Get(key) };
                send(stream, sequence, request);
                seen.insert(sequence, [format!("{request:?}"), String::new()]);
            }
        }
        for stream in &mut streams {
            for _ in 0..DEPTH {
                let (sequence, response) = receive(stream);
                seen.get_mut(&sequence).unwrap()[1] = format!("{response:?}");
            }
        }
    }
    seen
}

fn of_load(traces: &[ExportedTrace]) -> BTreeMap<u64, [String; 2]> {
    let exchange = |ExportedTrace { root, .. }: &ExportedTrace| {
        let sequence = root.get("sequence")?.parse().ok().filter(|sequence| *sequence >= FIRST_SEQUENCE)?;
        Some((sequence, [root.get("request")?.to_owned(), root.get("response")?.to_owned()]))
    };
    traces.iter().filter_map(exchange).collect()
}

fn crosses_nodes(trace: &ExportedTrace) -> bool {
    let has = |start| trace.names().iter().any(|name| name.starts_with(start));
    has("Append from n") && has("Appended from n")
}

#[test]
fn every_pipelined_response_is_in_the_trace_of_its_request() {
    let began = now();
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let mut nodes = RealNodes::new(RAFT, directory.path(), 3);
    let mut client = connect(&nodes);
    repeat_until(&mut client, Put(0, 0), Written);
    let (_, port) = nodes.addresses[&client.node().0].split_once('/').unwrap();
    let seen = pipelined_load(&format!("127.0.0.1:{port}"));

    let path = directory.path().join("traces.jsonl");
    let show =
        |nodes: &RealNodes, flags| nodes.command(&format!("show recordings {flags}--otlp traces.jsonl"));
    // A node writes its recording a little after its turns.
    let is_whole =
        |traces: &Vec<ExportedTrace>| of_load(traces).len() == seen.len() && traces.iter().any(crosses_nodes);
    let recorded = || {
        let status = show(&nodes, "--values ").output().unwrap().status;
        status.success().then(|| read_traces(&path)).filter(is_whole)
    };
    poll(PATIENCE, POLL_INTERVAL, recorded).expect("every response is exported");
    nodes.kill(&[0, 1, 2]);

    run_to_success(&mut show(&nodes, "--values ")).unwrap();
    let traces = read_traces(&path);
    assert_eq!(of_load(&traces), seen);
    assert!(traces.iter().all(|trace| began <= trace.root.start && trace.root.end <= now()));
    assert!(traces.iter().any(crosses_nodes));
    assert!(
        traces.iter().any(|trace| trace.events().iter().any(|step| step.starts_with("Commits { index: ")))
    );

    std::fs::set_permissions(&path, PermissionsExt::from_mode(0o644)).unwrap();
    run_to_success(&mut show(&nodes, "")).unwrap();
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let names = std::fs::read_to_string(&path).unwrap();
    let variant = |text: &String| text.split('(').next().unwrap().to_owned();
    let variants = seen.iter().map(|(sequence, texts)| (*sequence, texts.each_ref().map(variant)));
    assert_eq!(of_load(&read_traces(&path)), variants.collect());
    assert!(!names.contains('(') && !names.contains("description") && names.contains("\"Commits\""));
    run_to_success(&mut show(&nodes, "")).unwrap();
    assert!(std::fs::read_to_string(&path).unwrap() == names, "a second export has other bytes");
}
