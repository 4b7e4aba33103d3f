//! noraft 0.7.1.

use noraft::{Action, Message, Node, NodeId};

/// Delivers the messages that `passes` permits for a receiver, until there are none. Returns the others.
fn settle(nodes: &mut [Node], passes: impl Fn(usize, &Message) -> bool) -> Vec<Message> {
    let mut held = Vec::new();
    while let Some(from) = nodes.iter().position(|node| !node.actions().is_empty()) {
        let (receivers, message) = match nodes[from].actions_mut().next().unwrap() {
            Action::BroadcastMessage(message) => (nodes[from].peers().collect(), message),
            Action::SendMessage(to, message) => (vec![to], message),
            _ => continue,
        };
        for to in receivers.iter().map(|id| id.get() as usize) {
            match passes(to, &message) {
                true => nodes[to].handle_message(&message).unwrap(),
                false => held.push(message.clone()),
            }
        }
    }
    held
}

/// Returns a cluster whose leader is node 0.
fn cluster(size: u64) -> Vec<Node> {
    let ids: Vec<_> = (0..size).map(NodeId::new).collect();
    let mut nodes: Vec<_> = ids.iter().copied().map(Node::start).collect();
    nodes[0].create_cluster(&ids);
    settle(&mut nodes, |_, _| true);
    assert!(nodes[0].role().is_leader());
    nodes
}

#[test]
fn defect_33_no_node_is_elected_after_an_uncommitted_removal() {
    let mut nodes = cluster(2);
    let joint = nodes[0].config().to_joint_consensus(&[], &[NodeId::new(0)]);
    let at = nodes[0].propose_config(joint);
    // The joint configuration is committed, and the message with the final one is lost.
    settle(
        &mut nodes,
        |_, message| !matches!(message, Message::AppendEntriesCall { entries, .. } if entries.last_position() > at),
    );
    for round in 1..1000 {
        nodes[round % 2].handle_election_timeout();
        settle(&mut nodes, |_, _| true);
        assert!(nodes.iter().all(|node| !node.role().is_leader()));
    }
}

/// To see the loss, pass `--config profile.dev.debug-assertions=false` to Cargo.
#[test]
#[cfg_attr(debug_assertions, should_panic = "self.contains(entries.prev_position)")]
fn defect_34_merged_actions_acknowledge_an_entry_that_they_do_not_store() {
    let mut nodes = cluster(3);
    nodes[0].propose_command();
    settle(&mut nodes, |_, _| false);
    let mut stored = nodes[0].log().entries().clone();
    nodes[1].handle_election_timeout();
    let append = settle(&mut nodes, |to, _| to != 0).pop().unwrap();

    // The former leader gets a command and the new leader's entry in one batch.
    nodes[0].propose_command();
    nodes[0].handle_message(&append).unwrap();
    let actions = nodes[0].actions();
    let new = actions.append_log_entries.as_ref().unwrap();
    assert!(stored.append_suffix(&noraft::LogEntries::from_iter(new.prev_position(), new.iter())));
    let Message::AppendEntriesReply { last_position, .. } = actions.send_messages[&NodeId::new(1)] else {
        panic!("there is no acknowledgement");
    };
    assert_eq!(last_position, nodes[1].log().last_position());
    assert!(!stored.contains(last_position));
}
