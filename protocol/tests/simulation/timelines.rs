//! The timeline of a stale read shows the votes that decided it.

use crate::commands::command;
use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Serialize, Deserialize)]
enum QuorumRequest {
    Get(u64),
    Put(u64, u64),
}

#[derive(Debug, Serialize, Deserialize)]
enum QuorumMessage {
    Query { id: u64, key: u64 },
    Found { id: u64, value: Option<u64> },
    Noise(u64),
}

/// Reads from a majority, but writes only to itself.
#[derive(Default)]
struct QuorumNode {
    values: BTreeMap<u64, u64>,
    reads: BTreeMap<u64, (ReplyTo, Vec<Option<u64>>)>,
}

impl TypedProcess for QuorumNode {
    type Message = QuorumMessage;

    fn start(&mut self, _: &Start, _: &mut Context<'_, Self>) {}

    fn receive(&mut self, from: NodeId, message: QuorumMessage, cx: &mut Context<'_, Self>) {
        match message {
            QuorumMessage::Query { id, key } => {
                cx.send(from, &QuorumMessage::Found { id, value: self.values.get(&key).copied() });
                (0..20).for_each(|number| cx.broadcast(&QuorumMessage::Noise(number)));
            }
            QuorumMessage::Found { id, value } if let Some((reply, votes)) = self.reads.get_mut(&id) => {
                votes.push(value);
                if votes.len() == cx.nodes.majority() {
                    cx.respond(*reply, &Some(votes.iter().flatten().max().copied()));
                }
            }
            _ => {}
        }
    }
}

impl TypedService for QuorumNode {
    type Request = QuorumRequest;
    /// The value that was read, or `None` after a put.
    type Response = Option<Option<u64>>;

    fn request(&mut self, request: QuorumRequest, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        match request {
            QuorumRequest::Put(key, value) => {
                self.values.insert(key, value);
                cx.respond(reply, &None);
            }
            QuorumRequest::Get(key) => {
                let id = cx.random.next();
                self.reads.insert(id, (reply, Vec::new()));
                cx.nodes.iter().for_each(|node| cx.send(node, &QuorumMessage::Query { id, key }));
            }
        }
    }
}

fn quorum() -> Protocol<QuorumNode> {
    let workload = ClientWorkload::registers(
        QuorumRequest::Put,
        QuorumRequest::Get,
        |response: &Option<Option<u64>>| response.map_or(Returned::Done, Returned::Value),
    );
    Protocol::new("quorum", 3, |_| QuorumNode::default()).clients(3, workload)
}

#[test]
fn a_stale_read_has_the_votes_of_a_peer_and_of_its_own_node() {
    let protocol = quorum().faults(&[]);
    let folder = tempfile::tempdir().unwrap();
    let report = command(protocol, "run --seeds 0..20 --no-shrink --out", folder.path().to_str().unwrap(), 1);

    let (_, own) = report.rsplit_once("receives its own Found").expect(&report);
    let (id, _) = own.split_once(',').unwrap();
    assert!(report.contains(&format!("sends Found{id},")), "{report}");
}

#[test]
fn a_message_that_a_partition_stops_is_cut_and_not_lost() {
    let reports: String = (0..10)
        .map(|seed| {
            command(quorum().faults(&[FaultFamily::Partitions]), "replay quorum", &seed.to_string(), 1)
        })
        .collect();
    assert!(reports.contains(": cut") && !reports.contains(": lost"), "{reports}");
}

#[test]
fn faults_after_the_contradicting_operations_are_not_listed() {
    let time = |line: &str| line.split_whitespace().next()?.strip_suffix('s')?.parse::<f64>().ok();
    let mut listed = 0;
    for seed in 0..10 {
        let protocol = quorum().faults(&[FaultFamily::Partitions]);
        let report = command(protocol, "replay quorum", &seed.to_string(), 1);
        let Some((faults, _)) = report.split_once("the operations that it names have ended") else {
            continue;
        };
        let times: Vec<f64> = faults.lines().filter_map(time).collect();
        assert!(times.is_sorted(), "{report}");
        listed += times.len() - 1;
    }
    assert!(listed > 0);
}
