//! Deeply nested values and stack overflows on every kind of thread. These tests begin on a stack of 2 MiB.

#[path = "../program/chain.rs"]
#[expect(dead_code, reason = "some protocols run only as programs")]
mod chain;

use crate::processes::{Running, Site};
use chain::{Chain, ChainRequest, Chained, Wide, chained};
use seedfast_boundary::BufferMut;
use seedfast_node::launcher::{PATIENCE, signal};
use seedfast_protocol::bundle::Bundle;
use seedfast_protocol::prelude::*;
use seedfast_protocol::{Client, FormatOptions, ServeOptions, judge_bundle};
use seedfast_sim::{PlanKey, Scenario};
use seedfast_typed::{decode, encode};
use std::os::unix::process::ExitStatusExt;

/// The longest chains that a message may have, without and with the statement.
const MAX_LINKS: u32 = 2048 / 2 - 1;
const MAX_DEEP_LINKS: u32 = 32_768 / 2 - 1;
const NAMES_STATEMENT: &str = "over 2048 levels of nesting: add the statement `deep_values()`";

fn client(site: &Site, node: u16) -> Client<Chained> {
    Client::new("tally", &format!("{node}=127.0.0.1:{}", site.port + node)).unwrap().with_timeout(PATIENCE)
}

fn stop(node: Running) {
    signal(&node.process, "TERM").unwrap();
    node.ends(0, "");
}

fn assert_limit_holds(site: &Site, max: u32) {
    let mut client = client(site, 0);
    for (sent, received) in [(600, 600), (max + 1, 600), (max, max), (12 * max, max)] {
        client.call(&ChainRequest::Send(sent)).unwrap();
        let (links, response) = client.call(&ChainRequest::Received(5000)).unwrap();
        assert_eq!(links, received);
        assert_eq!(response.links(), 5000);
    }
}

#[test]
fn a_served_node_accepts_messages_up_to_its_limit_and_every_build_replays_it_with_that() {
    for (build, max, warning) in
        [("chained", MAX_LINKS, NAMES_STATEMENT), ("deep-chained", MAX_DEEP_LINKS, "over 32768 levels")]
    {
        let site = Site::new();
        let node = site.serve_build(build, 0, "--record all");
        assert_limit_holds(&site, max);
        node.prints(warning);
        site.start_build(build, &format!("call --cluster CLUSTER --id 0 --json Received({max})"))
            .ends(0, "[0,[0,");
        stop(node);
        // With the statement, a node writes the header of 0.1.7.
        for replaying in ["chained", "deep-chained"] {
            let report = site.start_build(replaying, "replay all --verbose").ends(0, "SAME  all");
            assert!(report.contains("Chain(0, Some(Chain(0, "));
            site.start_build(replaying, "show all").ends(0, "1 recording");
        }
    }
}

#[test]
fn an_embedded_node_accepts_messages_up_to_its_limit() {
    let protocol = chained("tally", 1);
    for (protocol, max) in [(protocol.clone(), MAX_LINKS), (protocol.deep_values(), MAX_DEEP_LINKS)] {
        let site = Site::new();
        let data = site.path("data");
        let options = FormatOptions::new(NodeId(0), &data).cluster(&format!("0=127.0.0.1:{}", site.port));
        protocol.format_node(&options.size(1 << 20)).unwrap();
        let _node = protocol.start_node(&ServeOptions::new(data)).unwrap();
        assert_limit_holds(&site, max);
    }
}

#[test]
fn a_deep_message_breaks_an_ordered_link_at_the_end_that_lacks_the_statement() {
    for (sender, receiver, refusing) in
        [("deep-ordered-chained", "ordered-chained", 1), ("ordered-chained", "deep-ordered-chained", 0)]
    {
        let site = Site::new();
        (0..2).for_each(|node| site.format_with(node, "--absent 2"));
        let nodes =
            [site.serve_build(sender, 0, "--log debug"), site.serve_build(receiver, 1, "--log debug")];
        client(&site, 0).call(&ChainRequest::Broadcast(600)).unwrap();
        nodes[1].prints(" 1 links");
        client(&site, 0).call(&ChainRequest::Broadcast(MAX_LINKS + 1)).unwrap();
        nodes[refusing].prints(NAMES_STATEMENT);
        nodes[refusing].prints("down (a message is nested too deeply)");
        nodes[0].prints("link to n1 up");
        client(&site, 0).call(&ChainRequest::Broadcast(700)).unwrap();
        nodes[1].prints("700 links");
        let output = nodes[1].output();
        let before = output.split_once("700 links").unwrap().0;
        assert_eq!(before.matches(" 1 links").count(), 1, "a message has followed the gap:\n{output}");
    }
}

const STORES: [fn(u32) -> ChainRequest; 3] =
    [ChainRequest::Append, ChainRequest::Checkpoint, ChainRequest::Part];

#[test]
fn a_deep_stored_value_halts_a_node_and_opens_with_the_statement() {
    for (store, links) in STORES.into_iter().zip([MAX_LINKS + 1, 2 * MAX_DEEP_LINKS, MAX_DEEP_LINKS]) {
        let site = Site::new();
        let node = site.serve_build("deep-chained", 0, "");
        client(&site, 0).call(&store(links)).unwrap();
        stop(node);
        let output = site.start_build("chained", "serve --with-parent --id 0").ends(3, NAMES_STATEMENT);
        assert!(output.contains("the log is intact"), "{output}");
        site.start_build("chained", "grow --data tally-data/node-0 --size 2MiB").ends(0, "");
        let _node = site.serve_build("deep-chained", 0, "");
        assert_eq!(client(&site, 0).call(&ChainRequest::Received(0)).unwrap().0, links);
    }
}

#[test]
fn a_node_stores_no_value_that_it_could_not_read_again() {
    for store in STORES {
        let site = Site::new();
        let node = site.serve_build("chained", 0, "");
        client(&site, 0).call(&store(MAX_LINKS)).unwrap();
        let _call =
            site.start_build("chained", &format!("call --cluster CLUSTER --id 0 {:?}", store(MAX_LINKS + 1)));
        node.ends(3, NAMES_STATEMENT);
        let _node = site.serve_build("chained", 0, "");
        assert_eq!(client(&site, 0).call(&ChainRequest::Received(0)).unwrap().0, MAX_LINKS);
    }
}

fn sending(links: u32) -> Protocol<Chained> {
    chained("chained", 1)
        .clients(1, ClientWorkload::unchecked(move |_| ChainRequest::Send(links)).operations(1))
        .faults(&[])
}

#[test]
fn a_campaign_and_a_directed_test_accept_messages_up_to_the_limit() {
    for (protocol, max) in
        [(sending(MAX_LINKS), MAX_LINKS), (sending(MAX_DEEP_LINKS).deep_values(), MAX_DEEP_LINKS)]
    {
        let judged =
            protocol.clone().converges("it arrives", |nodes: &[&Chained]| nodes[0].received.is_some());
        seedfast_campaign::check(judged).seeds(2).jobs(1).run();
        protocol.directed().run(|cluster| {
            cluster.call(ChainRequest::Send(max));
            assert_eq!(cluster.call(ChainRequest::Received(max)).0, max);
            assert_eq!(cluster.events::<Chain>()[0].1.links(), max);
        });
    }
}

#[test]
#[should_panic = "over 2048 levels of nesting: add the statement `deep_values()`"]
fn a_deeper_message_fails_its_seed() {
    seedfast_campaign::check(sending(MAX_LINKS + 1)).seeds(1).shrink_for(std::time::Duration::ZERO).run();
}

#[test]
#[should_panic = "over 32768 levels"]
fn a_message_that_is_too_deep_for_the_statement_fails_its_seed() {
    let protocol = sending(MAX_DEEP_LINKS + 1).deep_values();
    seedfast_campaign::check(protocol).seeds(1).shrink_for(std::time::Duration::ZERO).run();
}

#[test]
#[should_panic = "the log is intact, but has refused a value"]
fn a_deeper_record_fails_its_seed() {
    let workload = ClientWorkload::unchecked(|_| ChainRequest::Append(MAX_LINKS + 1));
    let protocol = chained("chained", 1).clients(1, workload).faults(&[]);
    seedfast_campaign::check(protocol).seeds(1).shrink_for(std::time::Duration::ZERO).run();
}

#[test]
fn a_bundle_keeps_its_limit_and_one_of_an_earlier_release_has_deep_values() {
    let ordinary: &'static dyn Scenario = Box::leak(Box::new(sending(MAX_DEEP_LINKS)));
    let deep: &'static dyn Scenario = Box::leak(Box::new(sending(MAX_DEEP_LINKS).deep_values()));
    let text = |scenario: &dyn Scenario| {
        Bundle::new("chained", 0, scenario.plan(0), None).unwrap().to_text().unwrap()
    };
    let failure = |scenario, text: &str| {
        judge_bundle(&[scenario], text).unwrap().broken.map(|broken| broken.violation.what)
    };

    assert!(failure(ordinary, &text(ordinary)).unwrap().contains(NAMES_STATEMENT));
    // Adding the statement fixes that failure.
    assert_eq!(failure(deep, &text(ordinary)), None);
    assert_eq!(failure(ordinary, &text(deep)), None);
    // This key marks the typed nodes of an early plan.
    let early = text(ordinary).replace("[plan.settings]\n", "[plan.settings]\nown-disk-draws = 1\n");
    assert_eq!(failure(ordinary, &early.replace("format = 10", "format = 8")), None);
    let released = Bundle::from_text(include_str!("../fixtures/poller-0.1.6.repro"), "the bundle").unwrap();
    assert!(released.plan.has(&PlanKey::DeepValues));
}

fn wide(links: usize) -> Wide {
    (0..links).fold(Wide(None), |inner, _| Wide(Some(Box::new(inner))))
}

#[test]
fn decoding_continues_on_further_stacks() {
    let bytes = encode(&wide(200), BufferMut::new());
    assert_eq!(encode(&decode::<Wide>(&bytes).unwrap(), BufferMut::new()), bytes);
}

#[test]
#[cfg(target_os = "linux")]
fn a_value_is_refused_if_there_is_no_memory_for_a_further_stack() {
    let site = Site::new();
    let node = site.serve_build("wide", 0, "");
    let call = |links| {
        let request = format!("Some({:?})", wide(links));
        site.start_build("wide", &format!("call --cluster CLUSTER --id 0 {request}"))
    };
    call(20).ends(0, "Some");
    let id = node.process.id();
    let status = std::fs::read_to_string(format!("/proc/{id}/status")).unwrap();
    let kib: u64 =
        status.split_once("VmSize:").unwrap().1.split_whitespace().next().unwrap().parse().unwrap();
    let limit = format!("--as={}", (kib << 10) + (20 << 20));
    assert!(
        std::process::Command::new("prlimit")
            .args([format!("--pid={id}"), limit])
            .status()
            .unwrap()
            .success()
    );
    call(20).ends(1, "cannot decode the request");
    call(2).ends(0, "Some");
}

/// Waits for the abort of a program, and returns its output from the report of the overflow on.
#[track_caller]
fn overflow_of(mut program: Running) -> String {
    let status = program.process.wait_for(PATIENCE);
    let output = program.output();
    assert_eq!(status.and_then(|status| status.signal()), Some(6), "{output}");
    let report =
        output.lines().skip_while(|line| !line.contains("stack overflow: ") && !line.contains("overflow in"));
    report.collect::<Vec<_>>().join("\n")
}

#[test]
fn an_overflow_under_serve_is_named_in_the_format_of_the_log() {
    let overflow = |build, flags| {
        let site = Site::new();
        let node = site.serve_build(build, 0, flags);
        let _call = site.start_build(build, "call --cluster CLUSTER --id 0 Recurse");
        overflow_of(node)
    };
    for (build, flags) in [("chained", ""), ("chained", "--record all"), ("deep-chained", "")] {
        let report = overflow(build, flags);
        assert!(
            report.starts_with("ERROR node{id=0}: stack overflow: look for an endless recursion"),
            "{report}"
        );
    }
    let line: serde_json::Value = serde_json::from_str(&overflow("chained", "--log-format json")).unwrap();
    assert_eq!((&line["level"], &line["span"]["id"]), (&"ERROR".into(), &0.into()));
}

#[test]
fn an_overflow_in_a_campaign_is_named_with_the_command_that_replays_its_seed() {
    // The last one already overflows in the run that precedes the first plan.
    for (build, name) in
        [("relapsing", "relapsing"), ("deep-relapsing", "relapsing"), ("recursing", "recursing")]
    {
        let site = Site::new();
        let report = overflow_of(site.start_build(build, "run --seeds 4100..4200 --jobs 2"));
        let seed = report
            .strip_prefix("error: stack overflow in seed ")
            .and_then(|rest| rest.get(..4))
            .expect(&report);
        assert!(
            seed.starts_with("41") && report.contains(&format!(" replay {name} {seed}` reproduces it")),
            "{report}"
        );
        let again = overflow_of(site.start_build(build, &format!("replay {name} {seed}")));
        assert!(
            again.starts_with(&format!("error: stack overflow in a run of `{name}` with seed {seed}")),
            "{again}"
        );
    }
}
