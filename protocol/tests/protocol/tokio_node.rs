//! A `TokioNode` as a real process, and within an application on Tokio.

#[path = "../program/adder.rs"]
mod adder;
#[path = "../program/echo.rs"]
mod echo;

use crate::processes::{Site, wait_for};
use adder::{TokioAdder, adder};
use seedfast_node::launcher::PATIENCE;
use seedfast_protocol::prelude::*;
use seedfast_protocol::{Client, FormatOptions, NodeError, ServeOptions, TokioNode};

fn client(site: &Site) -> Client<TokioNode<TokioAdder>> {
    Client::new("tally", &format!("0=127.0.0.1:{}", site.port)).unwrap().with_timeout(PATIENCE)
}

#[test]
fn a_real_tokio_node_keeps_its_log_and_its_recordings_replay() {
    let site = Site::new();
    site.start_build("adder", "format --id 0 --cluster CLUSTER --size 1MiB --absent 1,2")
        .ends(0, "of cluster");
    for sums in [[1, 3], [4, 6]] {
        let mut node = site.serve_build("adder", 0, "--record recordings");
        assert_eq!([1, 2].map(|amount| client(&site).call(&amount).unwrap()), sums);
        drop(node.process.stdin.take());
        node.ends(0, "");
    }
    let replay = site.start_build("adder", "replay recordings --verbose").ends(0, "SAME");
    assert_eq!(replay.matches("SAME").count(), 2, "{replay}");
}

#[test]
fn real_nodes_have_streams_that_end_with_a_restart_and_their_recordings_replay() {
    use echo::EchoCommand::{Connect, Exchange};
    let site = Site::new();
    for (id, absent) in [(0, "1,2"), (1, "0,2")] {
        let format = format!("format --id {id} --cluster CLUSTER --size 1MiB --absent {absent}");
        site.start_build("echo", &format).ends(0, "of cluster");
    }
    let mut caller = site.serve_build("echo", 0, "--record recordings");
    let server = site.serve_build("echo", 1, "");
    let call = |command| {
        let client = Client::<TokioNode<echo::EchoNode>>::new("tally", &format!("0=127.0.0.1:{}", site.port));
        client.unwrap().with_timeout(PATIENCE).call(&command).unwrap()
    };
    let connect = || wait_for("a connection", || call(Connect("second:7".into())).ok());

    call(Connect("localhost:7".into())).unwrap();
    call(Exchange(1000)).unwrap();
    connect();
    // This is several windows.
    call(Exchange(1 << 20)).unwrap();
    assert!(call(Connect("second:8".into())).unwrap_err().contains("connection refused"));

    drop(server);
    let _server = site.serve_build("echo", 1, "");
    call(Exchange(1)).unwrap_err();
    connect();
    call(Exchange(1000)).unwrap();

    drop(caller.process.stdin.take());
    caller.ends(0, "");
    site.start_build("echo", "replay recordings").ends(0, "SAME");
}

const TASK_PANIC: &str = "as requested (at protocol/tests/";

#[test]
fn a_real_tokio_node_stops_at_the_panic_of_a_task_and_sends_no_reply_of_that_turn() {
    for request in [1_000_003, 1_000_004] {
        let site = Site::new();
        site.start_build("adder", "format --id 0 --cluster CLUSTER --size 1MiB --absent 1,2")
            .ends(0, "of cluster");
        let node = site.serve_build("adder", 0, "--record recordings");
        client(&site).call(&request).unwrap_err();
        node.ends(3, TASK_PANIC);
        let recording = std::fs::read_dir(site.path("recordings")).unwrap().next().unwrap().unwrap().path();
        site.start_build("adder", &format!("replay {}", recording.display())).ends(0, "PANICKED");
    }
}

#[test]
fn an_embedded_tokio_node_stops_at_the_panic_of_a_task() {
    let site = Site::new();
    let data = site.path("node-0");
    adder()
        .format_node(
            &FormatOptions::new(NodeId(0), &data)
                .cluster(&site.cluster)
                .size(1 << 20)
                .flags(["--absent=1,2"]),
        )
        .unwrap();
    let node = adder().start_node(&ServeOptions::new(data)).unwrap();
    client(&site).call(&1_000_003).unwrap_err();
    let error = node.stop().unwrap_err();
    assert!(matches!(&error, NodeError::Panicked(why) if why.contains(TASK_PANIC)), "{error}");
}

#[test]
fn a_real_tokio_node_that_allows_caught_panics_logs_them_and_still_refuses_a_thread() {
    let site = Site::new();
    site.start_build("adder", "format --id 0 --cluster CLUSTER --size 1MiB --absent 1,2")
        .ends(0, "of cluster");
    let mut node = site.serve_build("tolerant-adder", 0, "--record recordings");
    client(&site).call(&1_000_003).unwrap();
    drop(node.process.stdin.take());
    node.ends(0, "");
    // A recording that continues after a panic also replays without the statement.
    site.start_build("adder", "replay recordings").ends(0, "SAME");

    let node = site.serve_build("tolerant-adder", 0, "");
    client(&site).call(&1_000_001).unwrap();
    node.prints(
        "a task has panicked, and the node continues: as requested (at protocol/tests/program/adder.rs",
    );
    client(&site).call(&1_000_002).unwrap_err();
    node.prints("seedfast-host");
}

#[test]
#[cfg(feature = "tokio")]
fn a_tokio_node_runs_within_an_application_on_tokio() {
    let site = Site::new();
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let data = site.path("node-0");
        adder()
            .format_node(
                &FormatOptions::new(NodeId(0), &data)
                    .cluster(&site.cluster)
                    .size(1 << 20)
                    .flags(["--absent=1,2"]),
            )
            .unwrap();
        let node = adder().start_node(&ServeOptions::new(data)).unwrap();
        assert_eq!(client(&site).into_tokio().call(&5).await.unwrap(), 5);
        // The application keeps its threads.
        tokio::task::spawn_blocking(move || node.stop()).await.unwrap().unwrap();
    });
}
