//! Directed tests: what a script can do, and in `failures` how it fails.

pub(crate) mod failures;
mod relay;

use crate::gossip::{Gossip, Quirk, gossip};
use crate::primary::Request::{Get, Put};
use crate::primary::{Bug, Response, primary};
use relay::RelayRequest::{SetMembers, Spread};
use relay::{RelayEvent, relay};
use seedfast_protocol::prelude::*;
use seedfast_sim::{Fault, Impairment, Target};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn cuts_add_up_until_the_heal() {
    relay().directed().nodes(4).run(|cluster| {
        cluster.isolate(3);
        cluster.cut_one_way([0], [1]);
        cluster.call_at(0, Spread(10));
        cluster.call_at(1, Spread(11));
        cluster.call_at(3, Spread(13));
        cluster.heal();
        cluster.call_at(0, Spread(20));

        let received = [0, 1, 2, 3].map(|node| cluster.node(node).received.clone());
        assert_eq!(received, [vec![11], vec![20], vec![10, 11, 20], vec![20]]);
    });
}

#[test]
fn a_lasting_fault_outlasts_the_heal() {
    let protocol = gossip(Quirk::None, 100).tolerates(NodeLimit::Minority, LastingFault::ALL);
    protocol.directed().run(|cluster| {
        let how = Impairment::CannotReceive;
        cluster.inject(Fault::Impair { target: Target::Node(1), how, lasts: None });
        cluster.heal();
        cluster.call_at(0, 7);
        cluster.run_for(SECOND);
        assert_eq!([0, 1, 2].map(|node| cluster.node(node).highest), [7, 0, 7]);
    });
}

#[test]
fn held_messages_arrive_late_or_never() {
    relay().directed().run(|cluster| {
        let even = cluster.hold(|_, to, number| to == NodeId(1) && number % 2 == 0);
        let high = cluster.hold(|_, _, number| *number > 2);
        (1..=4).for_each(|number| cluster.call(Spread(number)));
        cluster.isolate(1);
        cluster.heal();
        assert_eq!(cluster.held(&even), [(NodeId(0), NodeId(1), 2), (NodeId(0), NodeId(1), 4)]);

        cluster.discard(high);
        cluster.send(0, Spread(5));
        let next = cluster.hold_next(|_, _, _| true);
        assert_eq!(cluster.node(1).received, [1]);
        cluster.release(next);
        cluster.release(even);
        cluster.run_for(SECOND);
        assert_eq!(cluster.node(1).received, [1, 5, 2, 4]);
        assert_eq!(cluster.node(2).received, [1, 2, 5]);
    });
}

#[test]
fn an_ordered_link_waits_for_a_held_message_and_resends_a_dropped_one() {
    for end in [DirectedCluster::release, DirectedCluster::discard] {
        relay().ordered_links().directed().run(|cluster| {
            cluster.run_for(SECOND);
            cluster.send(0, Spread(1));
            let first = cluster.hold_next(|_, to, _| to == NodeId(1));
            cluster.call(Spread(2));
            cluster.run_for(SECOND);
            assert_eq!(cluster.held(&first), [(NodeId(0), NodeId(1), 1)]);
            assert!(cluster.node(1).received.is_empty());

            end(cluster, first);
            cluster.run_for(SECOND);
            assert_eq!(cluster.node(1).received, [1, 2]);
        });
    }
}

#[test]
fn a_power_loss_keeps_only_durable_records() {
    relay().directed().run(|cluster| {
        cluster.run_for(SECOND);
        cluster.call(Spread(1));
        cluster.run_for(SECOND);
        cluster.call(Spread(2));
        // The write has completed by then, and its sync has not.
        cluster.run_for(Duration::from_micros(320));
        cluster.crash(1);
        cluster.lose_power(2);
        cluster.restart(1);
        cluster.restart(2);
        cluster.run_for(SECOND);

        assert_eq!(cluster.node(1).received, [1, 2]);
        assert_eq!(cluster.node(2).received, [1]);
        assert_eq!(cluster.lines().len(), 5);
        assert_eq!(cluster.events()[0], (NodeId(1), RelayEvent::Received { from: NodeId(0), number: 1 }));
    });
}

#[test]
fn a_call_retries_and_a_sent_request_does_not() {
    primary(Bug::None).directed().run(|cluster| {
        assert_eq!(cluster.call(Put(1, 5)), Response::Done);
        assert_eq!(cluster.call_at(1, Get(1)), Response::NotPrimary);
        cluster.crash(0);
        cluster.restart(0);
        assert_eq!(cluster.call(Put(2, 6)), Response::Done);

        cluster.inject(Fault::Pause {
            target: Target::Node(0),
            lasts: 3 * SECOND.as_nanos(),
            sampled: false,
        });
        let read = cluster.send(0, Get(1));
        cluster.run_for(SECOND);
        assert_eq!(cluster.response(read), None);
        assert_eq!(cluster.wait(read), Response::Value(Some(5)));
    });
}

#[test]
fn a_protocol_without_clients_can_be_directed() {
    Protocol::without_clients("silent", 1, |_| relay::Relay::new(NodeOrigin::Spare, 0)).directed().run(
        |cluster| {
            assert_eq!(cluster.node_as::<relay::Relay>(0).origin, NodeOrigin::Spare);
        },
    );
}

#[test]
fn a_timer_fires_on_demand() {
    gossip(Quirk::None, 500).directed().run(|cluster| {
        cluster.fire_timer(2, TimerId(0));
        assert_eq!(cluster.run_until_node("a node ticks", |node: &Gossip| node.ticks > 0), NodeId(2));
        cluster.run_until("n0 ticks", |cluster| cluster.node(0).ticks > 0);
        assert_eq!(cluster.now(), Instant::from_nanos(500_000_000));
    });
}

#[test]
fn a_spare_replaces_a_node_without_its_disk() {
    relay().changes_members().sizes([3]).directed().spares(1).run(|cluster| {
        assert_eq!(cluster.node(3).origin, NodeOrigin::Spare);
        cluster.call(Spread(1));
        cluster.lose_disk(1);
        let members = PeerSet::first(4).without(NodeId(1));
        // The relay does not replicate its members, so each of them needs the request.
        for member in members.iter() {
            cluster.call_at(member, SetMembers(members));
        }
        cluster.call(Spread(2));

        assert_eq!(cluster.state().members(), members);
        assert_eq!(cluster.node(3).received, [2]);
        assert!(!cluster.is_up(1));
    });
}

#[test]
fn a_node_returns_with_an_empty_disk() {
    relay().recovers_lost_data().directed().run(|cluster| {
        cluster.run_for(SECOND);
        cluster.call(Spread(1));
        cluster.run_for(SECOND);
        cluster.lose_disk(1);
        cluster.restart(1);
        cluster.run_for(SECOND);
        cluster.call(Spread(2));

        assert_eq!(cluster.node(1).origin, NodeOrigin::LostData);
        assert_eq!(cluster.node(1).received, [2]);
    });
}

#[test]
fn the_example_of_the_guide_is_a_test_of_the_template() {
    let page = include_str!("../../../../docs/protocols/directed.md");
    for block in page.split("```rust\n").skip(1).filter_map(|rest| rest.split("```").next()) {
        assert!(include_str!("../../../../crates/new/template/src/simulation.rs").contains(block), "{block}");
    }
}
