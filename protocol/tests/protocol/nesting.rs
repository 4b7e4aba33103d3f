//! Deeply nested values on every kind of thread. These tests begin on a stack of 2 MiB.

#[path = "../program/chain.rs"]
mod chain;

use crate::processes::Site;
use chain::{Chain, ChainRequest, Chained, chained};
use seedfast_boundary::BufferMut;
use seedfast_node::launcher::{PATIENCE, signal};
use seedfast_protocol::prelude::*;
use seedfast_protocol::{Client, FormatOptions, ServeOptions};
use seedfast_typed::{decode, encode};
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::hint::black_box;

/// The longest chain that a message may have.
const MAX_LINKS: u32 = 32_768 / 2 - 1;

fn assert_limit_holds(site: &Site) {
    let cluster = format!("0=127.0.0.1:{}", site.port);
    let mut client = Client::<Chained>::new("chained", &cluster).unwrap().with_timeout(PATIENCE);
    for (sent, received) in [(600, 600), (MAX_LINKS + 1, 600), (MAX_LINKS, MAX_LINKS), (200_000, MAX_LINKS)] {
        client.call(&ChainRequest::Send(sent)).unwrap();
        let (links, response) = client.call(&ChainRequest::Received(5000)).unwrap();
        assert_eq!(links, received);
        assert_eq!(response.links(), 5000);
    }
}

#[test]
fn a_served_node_and_its_replay_accept_messages_up_to_the_limit() {
    let site = Site::new();
    let start = |line: &str| site.start_build("chained", line);
    start(&format!("format --id 0 --port {} --size 1MiB", site.port)).ends(0, "of cluster");
    let node = start("serve --with-parent --id 0 --record all");
    node.prints("listening");
    assert_limit_holds(&site);
    node.prints("over 32768 levels");
    start(&format!("call --port {} --json Received({MAX_LINKS})", site.port)).ends(0, "[0,[0,");
    signal(&node.process, "TERM").unwrap();
    node.ends(0, "");
    start("replay all --verbose").ends(0, "Chain(0, Some(Chain(0, ");
}

#[test]
fn an_embedded_node_accepts_messages_up_to_the_limit() {
    let site = Site::new();
    let data = site.path("data");
    let options = FormatOptions::new(NodeId(0), &data).cluster(&format!("0=127.0.0.1:{}", site.port));
    chained().format_node(&options.size(1 << 20)).unwrap();
    let _node = chained().start_node(&ServeOptions::new(data)).unwrap();
    assert_limit_holds(&site);
}

fn sending(links: u32) -> Protocol<Chained> {
    chained()
        .clients(1, ClientWorkload::unchecked(move |_| ChainRequest::Send(links)).operations(1))
        .faults(&[])
}

#[test]
fn a_campaign_and_a_directed_test_accept_messages_up_to_the_limit() {
    let protocol =
        sending(MAX_LINKS).converges("it arrives", |nodes: &[&Chained]| nodes[0].received.is_some());
    seedfast_campaign::check(protocol).seeds(2).jobs(1).run();
    chained().directed().run(|cluster| {
        cluster.call(ChainRequest::Send(MAX_LINKS));
        assert_eq!(cluster.call(ChainRequest::Received(MAX_LINKS)).0, MAX_LINKS);
        assert_eq!(cluster.events::<Chain>()[0].1.links(), MAX_LINKS);
    });
}

#[test]
#[should_panic = "over 32768 levels"]
fn a_deeper_message_fails_its_seed() {
    seedfast_campaign::check(sending(MAX_LINKS + 1)).seeds(1).shrink_for(std::time::Duration::ZERO).run();
}

/// A list whose decoding takes 16 KiB of stack for each link, as that of a wide type does without optimisation.
struct Wide;

thread_local!(static DECODED_LINKS: Cell<u32> = const { Cell::new(0) });

impl<'de> Deserialize<'de> for Wide {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let frame = std::mem::MaybeUninit::<[u8; 16 << 10]>::uninit();
        black_box(&frame);
        Option::<Wide>::deserialize(deserializer)?;
        black_box(&frame);
        DECODED_LINKS.set(DECODED_LINKS.get() + 1);
        Ok(Wide)
    }
}

#[test]
fn decoding_continues_on_further_stacks() {
    // Each 1 is a `Some`. The frames take more than one stack of a protocol.
    const LINKS: usize = 20_000;
    let bytes = encode(&Bytes([vec![1; LINKS], vec![0]].concat()), BufferMut::new());
    assert!(decode::<Wide>(&bytes).is_ok());
    assert_eq!(DECODED_LINKS.get() as usize, LINKS + 1);
}

/// Bytes that are encoded without their length.
struct Bytes(Vec<u8>);

impl Serialize for Bytes {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        use serde::ser::SerializeTuple;
        let mut tuple = serializer.serialize_tuple(self.0.len())?;
        self.0.iter().try_for_each(|byte| tuple.serialize_element(byte))?;
        tuple.end()
    }
}
