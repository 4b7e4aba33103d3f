//! A group of `RawNode`s whose messages a test delivers by hand.

use protobuf::Message as _;
use raft::eraftpb::{
    ConfChange, ConfChangeType, ConfChangeV2, Entry, EntryType, HardState, Message, MessageType,
};
use raft::storage::MemStorage;
use raft::{Config, RawNode, StateRole};
use std::ops::{Index, IndexMut};

pub(crate) type Node = RawNode<MemStorage>;

pub(crate) struct Group {
    nodes: Vec<Node>,
    /// The entries that each node applied.
    applied: Vec<Vec<Entry>>,
    /// The last `HardState` of each node that had to be synced.
    pub(crate) synced: Vec<HardState>,
}

pub(crate) fn start(config: Config, storage: MemStorage) -> Node {
    RawNode::new(&config, storage, &slog::Logger::root(slog::Discard, slog::o!())).unwrap()
}

pub(crate) fn change(change_type: ConfChangeType, node_id: u64) -> ConfChange {
    ConfChange { change_type, node_id, ..Default::default() }
}

/// Returns the messages of one type to one node.
pub(crate) fn only(messages: &[Message], to: u64, kind: MessageType) -> Vec<Message> {
    messages.iter().filter(|message| message.to == to && message.msg_type == kind).cloned().collect()
}

impl Group {
    /// Starts voters from id 1 on, and learners behind them.
    pub(crate) fn new(voters: u64, learners: u64, config: Config) -> Self {
        let all = voters + learners;
        let storage = || MemStorage::new_with_conf_state((1..=voters, voters + 1..=all));
        let nodes = (1..=all).map(|id| start(Config { id, ..config.clone() }, storage())).collect();
        Group { nodes, applied: vec![vec![]; all as usize], synced: vec![HardState::default(); all as usize] }
    }

    /// Starts voters, of which node 1 is elected.
    pub(crate) fn led(voters: u64, config: Config) -> Self {
        let mut group = Group::new(voters, 0, config);
        group.elect(1, &Vec::from_iter(1..=voters));
        group
    }

    pub(crate) fn elect(&mut self, id: u64, among: &[u64]) {
        self[id].campaign().unwrap();
        self.settle(id, among);
        assert_eq!(self[id].raft.state, StateRole::Leader);
    }

    /// Handles all readies of a node in the documented order, and returns its messages.
    pub(crate) fn work(&mut self, id: u64) -> Vec<Message> {
        let mut messages = vec![];
        while self[id].has_ready() {
            let mut ready = self[id].ready();
            messages.extend(ready.take_messages());
            if !ready.snapshot().is_empty() {
                self[id].store().wl().apply_snapshot(ready.snapshot().clone()).unwrap();
            }
            self.apply(id, ready.take_committed_entries());
            self[id].store().wl().append(ready.entries()).unwrap();
            if let Some(hard_state) = ready.hs() {
                if ready.must_sync() {
                    self.synced[id as usize - 1] = hard_state.clone();
                }
                self[id].store().wl().set_hardstate(hard_state.clone());
            }
            messages.extend(ready.take_persisted_messages());
            let mut light = self[id].advance(ready);
            if let Some(commit) = light.commit_index() {
                self[id].store().wl().mut_hard_state().commit = commit;
            }
            messages.extend(light.take_messages());
            self.apply(id, light.take_committed_entries());
            self[id].advance_apply();
        }
        messages
    }

    pub(crate) fn apply(&mut self, id: u64, entries: Vec<Entry>) {
        for entry in entries {
            let members = match entry.entry_type {
                EntryType::EntryNormal => None,
                EntryType::EntryConfChange => {
                    Some(self[id].apply_conf_change(&ConfChange::parse_from_bytes(&entry.data).unwrap()))
                }
                EntryType::EntryConfChangeV2 => {
                    Some(self[id].apply_conf_change(&ConfChangeV2::parse_from_bytes(&entry.data).unwrap()))
                }
            };
            if let Some(members) = members {
                self[id].store().wl().set_conf_state(members.unwrap());
            }
            self.applied[id as usize - 1].push(entry);
        }
    }

    /// Delivers each message, and returns the messages that the receivers send.
    pub(crate) fn deliver(&mut self, messages: impl IntoIterator<Item = Message>) -> Vec<Message> {
        let deliver = |message: Message| {
            let to = message.to;
            // A message from a removed node is refused.
            _ = self[to].step(message);
            self.work(to)
        };
        messages.into_iter().flat_map(deliver).collect()
    }

    /// Delivers the messages of node `id` and all that follow, between the nodes of `among` only.
    pub(crate) fn settle(&mut self, id: u64, among: &[u64]) {
        let mut messages = self.work(id);
        while !messages.is_empty() {
            messages.retain(|message| among.contains(&message.to));
            messages = self.deliver(messages);
        }
    }

    /// Proposes an entry, and returns the messages that the node sends.
    pub(crate) fn propose(&mut self, id: u64, data: &str) -> Vec<Message> {
        self[id].propose(vec![], data.into()).unwrap();
        self.work(id)
    }

    /// Returns the last entry that a node applied, and so acknowledged to its client.
    pub(crate) fn last_applied(&self, id: u64) -> Entry {
        self.applied[id as usize - 1].last().unwrap().clone()
    }

    /// Elects node 2 without node 1, and asserts that it overwrites the last entry that node 1 applied.
    pub(crate) fn assert_lost_with_node_1(&mut self, data: &str) {
        let acknowledged = self.last_applied(1);
        assert_eq!(acknowledged.data, data);
        self.elect(2, &[2, 3]);
        let log = self[2].raft.raft_log.all_entries();
        assert!(log.iter().all(|entry| entry.data != data), "the next leader has the entry");
        assert!(self[2].raft.raft_log.term(acknowledged.index).unwrap() > acknowledged.term);
    }
}

impl Index<u64> for Group {
    type Output = Node;

    fn index(&self, id: u64) -> &Node {
        &self.nodes[id as usize - 1]
    }
}

impl IndexMut<u64> for Group {
    fn index_mut(&mut self, id: u64) -> &mut Node {
        &mut self.nodes[id as usize - 1]
    }
}
