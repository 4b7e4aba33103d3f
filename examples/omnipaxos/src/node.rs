//! A server, which runs the `OmniPaxos` of the newest configuration.
//!
//! OmniPaxos expects a write to be durable when its `Storage` returns. Here writes are asynchronous, so messages and
//! responses wait until all earlier writes are durable. Other nodes and clients cannot see a difference.

use crate::OmniDefect;
use crate::storage::{OmniChange, OmniCommand, OmniValues, RecordingStorage, UnwrittenCalls};
use omnipaxos::messages::Message;
use omnipaxos::messages::sequence_paxos::{AcceptSync, PaxosMessage, PaxosMsg, Promise};
use omnipaxos::storage::Storage;
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;
use seedfast::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const TICK: TimerId = TimerId(0);
const TICK_INTERVAL: Duration = Duration::from_millis(50);

/// A configuration, and the values at the stop-sign that began it. It is the checkpoint of the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct OmniEpoch {
    number: u32,
    members: PeerSet,
    values: OmniValues,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum OmniMessage<const S: bool> {
    /// OmniPaxos leaves it to the application to start the next configuration on its members.
    Begin(OmniEpoch),
    /// A message in the epoch with this number.
    Paxos(u32, Message<OmniCommand<S>>),
}

#[derive(Debug, Serialize, Deserialize)]
pub enum OmniRequest {
    Put(u64, u64),
    Get(u64),
    Reconfigure(PeerSet),
    TakeOver,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum OmniResponse {
    Done,
    Value(Option<u64>),
    TooFewMembers,
    TryAnother,
    LostLeadership,
}

/// One incarnation of a node.
pub struct OmniNode<const S: bool> {
    config: NodeConfig,
    exposed: Option<OmniDefect>,
    log: TypedLog<Vec<OmniChange<S>>, OmniEpoch>,
    unwritten: UnwrittenCalls<S>,
    epoch: OmniEpoch,
    /// It is absent during the recovery, and while this node is no member.
    paxos: Option<OmniPaxos<OmniCommand<S>, RecordingStorage<S>>>,
    /// The number of this epoch's entries that were applied to `values`.
    applied: usize,
    values: OmniValues,
    /// The clients that wait for commands, by their ids.
    proposals: BTreeMap<u64, ReplyTo>,
}

/// The ids of OmniPaxos begin at 1, for nodes and for configurations.
fn pid(node: NodeId) -> u64 {
    u64::from(node.0) + 1
}

fn node_id(pid: u64) -> NodeId {
    NodeId(pid as u8 - 1)
}

fn configuration(epoch: u32, members: PeerSet) -> ClusterConfig {
    let nodes = members.iter().map(pid).collect();
    ClusterConfig { configuration_id: epoch + 1, nodes, flexible_quorum: None }
}

impl<const S: bool> OmniNode<S> {
    pub(crate) fn new(config: &NodeConfig, exposed: Option<OmniDefect>) -> Self {
        OmniNode {
            config: config.clone(),
            exposed: exposed.filter(|_| config.setting("workaround") == 0),
            log: TypedLog::default(),
            unwritten: UnwrittenCalls::default(),
            epoch: OmniEpoch { number: 0, members: config.nodes, values: OmniValues::new() },
            paxos: None,
            applied: 0,
            values: OmniValues::new(),
            proposals: BTreeMap::new(),
        }
    }

    fn run(&mut self, epoch: OmniEpoch, memory: MemoryStorage<OmniCommand<S>>, cx: &mut Context<'_, Self>) {
        let server = ServerConfig {
            pid: pid(cx.node),
            election_tick_timeout: 3,
            resend_message_tick_timeout: 2,
            flush_batch_tick_timeout: 1,
            buffer_size: 16,
            batch_size: self.config.setting("batch-size") as usize,
            ..ServerConfig::default()
        };
        self.unwritten.take();
        self.paxos = epoch.members.contains(cx.node).then(|| {
            let storage = RecordingStorage { memory, unwritten: self.unwritten.clone() };
            let built = configuration(epoch.number, epoch.members).build_for_server(server, storage);
            built.expect("OmniPaxos needs two members, and a batch size above 0")
        });
        for node in epoch.members.or(self.epoch.members).iter() {
            self.log.send_when_durable(node, &OmniMessage::Begin(epoch.clone()), cx);
        }
        cx.set_timer(TICK, TICK_INTERVAL);
        self.applied = 0;
        self.values = epoch.values.clone();
        self.epoch = epoch;
    }

    fn begin(&mut self, epoch: OmniEpoch, cx: &mut Context<'_, Self>) {
        self.log.checkpoint(&epoch).expect("the values fit on the device");
        self.run(epoch, MemoryStorage::default(), cx);
    }

    fn is_leader(&self) -> bool {
        self.paxos.as_ref().is_some_and(|paxos| paxos.get_current_leader() == Some((paxos.get_pid(), true)))
    }

    /// Passes a message to OmniPaxos, with the workarounds.
    fn step(&mut self, mut message: Message<OmniCommand<S>>, cx: &mut Context<'_, Self>) {
        let Some(paxos) = &mut self.paxos else { return };
        if cx.random.below(100) < self.config.setting("reconnects") {
            paxos.reconnected(message.get_sender());
        }
        if let Message::SequencePaxos(PaxosMessage { msg, .. }) = &mut message
            && let PaxosMsg::AcceptSync(AcceptSync { log_sync: sync, .. })
            | PaxosMsg::Promise(Promise { log_sync: Some(sync), .. }) = msg
        {
            if let Some(before) = sync.sync_idx.checked_sub(1)
                && matches!(paxos.read(before), Some(LogEntry::StopSign(..)))
                && sync.decided_snapshot.is_none()
                && self.exposed != Some(OmniDefect::StopSign)
            {
                // The sync brings the stop-sign again, so it has to begin before it.
                sync.sync_idx = before;
            }
            let is_outdated =
                sync.sync_idx < paxos.get_decided_idx() && matches!(msg, PaxosMsg::AcceptSync(_));
            if is_outdated && self.exposed != Some(OmniDefect::OldPromise) {
                // The follower repeats its newest promise.
                return;
            }
        }
        paxos.handle_incoming(message);
    }

    /// Appends the changes of the storage, queues the messages behind them, and applies the decided entries.
    fn flush(&mut self, cx: &mut Context<'_, Self>) {
        let Some(paxos) = &mut self.paxos else { return };
        for changes in self.unwritten.take() {
            self.log.append(changes).expect("the log of one configuration fits on the device");
        }
        let number = self.epoch.number;
        let mut messages = Vec::new();
        paxos.take_outgoing_messages(&mut messages);
        for message in messages {
            let to = node_id(message.get_receiver());
            self.log.send_when_durable(to, &OmniMessage::Paxos(number, message), cx);
        }
        for entry in paxos.read_decided_suffix(self.applied).unwrap_or_default() {
            match entry {
                LogEntry::Decided(OmniCommand { id, key, value }) => {
                    self.applied += 1;
                    self.values.extend(value.map(|value| (key, value)));
                    if let Some(reply) = self.proposals.remove(&id) {
                        let read = OmniResponse::Value(self.values.get(&key).copied());
                        let response = if value.is_some() { OmniResponse::Done } else { read };
                        self.log.respond_when_durable(reply, &response, cx);
                    }
                }
                LogEntry::Snapshotted(entry) => {
                    self.applied = entry.trimmed_idx;
                    self.values = self.epoch.values.clone().into_iter().chain(entry.snapshot).collect();
                }
                LogEntry::StopSign(stop_sign, true) => {
                    cx.log(format_args!("stops at index {number}.{}", self.applied + 1));
                    let members = stop_sign.next_config.nodes.into_iter().map(node_id).collect();
                    let values = self.values.clone();
                    return self.begin(OmniEpoch { number: number + 1, members, values }, cx);
                }
                other => panic!("a decided entry is read as {other:?}"),
            }
            cx.log(format_args!("has {:?} at index {number}.{}", self.values, self.applied));
        }
        let decided = paxos.get_decided_idx();
        invariant!("readable", self.applied == decided, "{} of {decided} decided entries", self.applied);
    }
}

impl<const S: bool> TypedProcess for OmniNode<S> {
    type Message = OmniMessage<S>;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn message_kind(message: &OmniMessage<S>) -> Option<u8> {
        let OmniMessage::Paxos(_, Message::SequencePaxos(message)) = message else { return None };
        // An encoded enum begins with its variant. The kinds 0 and 1 remain for `Begin` and for heartbeats.
        Some(2 + seedfast::encode(&message.msg, Default::default())[0])
    }

    fn accepts_links(&self) -> bool {
        self.log.is_ready()
    }

    fn on_link_up(&mut self, peer: NodeId, cx: &mut Context<'_, Self>) {
        self.log.send_when_durable(peer, &OmniMessage::Begin(self.epoch.clone()), cx);
        if let Some(paxos) = self.paxos.as_mut().filter(|_| self.epoch.members.contains(peer)) {
            paxos.reconnected(pid(peer));
        }
    }

    fn receive(&mut self, from: NodeId, message: OmniMessage<S>, cx: &mut Context<'_, Self>) {
        if let OmniMessage::Begin(epoch) = &message
            && epoch.number >= self.epoch.number
            && epoch.members.contains(from)
        {
            // A new member has stored the values, so an operator may now switch the former ones off.
            cx.set_members(epoch.number.into(), epoch.members);
        }
        match message {
            OmniMessage::Begin(epoch) if epoch.number > self.epoch.number => self.begin(epoch, cx),
            OmniMessage::Paxos(number, message) if number == self.epoch.number => self.step(message, cx),
            _ => {}
        }
    }

    fn timer(&mut self, _: TimerId, cx: &mut Context<'_, Self>) {
        if let Some(paxos) = &mut self.paxos {
            paxos.tick();
            cx.set_timer(TICK, TICK_INTERVAL);
        }
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        if input == Input::EndOfBurst {
            self.flush(cx);
            if !self.is_leader() {
                for reply in std::mem::take(&mut self.proposals).into_values() {
                    cx.respond(reply, &OmniResponse::LostLeadership);
                }
            }
        }
        if let Some(event) = self.log.input(&input, cx.out).filter(|event| event.is_recovery) {
            let mut memory = MemoryStorage::default();
            let ops = event.records.into_iter().flatten().map(|change| change.0).collect();
            memory.write_atomically(ops).expect("memory does not fail");
            self.run(event.checkpoint.unwrap_or_else(|| self.epoch.clone()), memory, cx);
        }
    }
}

impl<const S: bool> TypedService for OmniNode<S> {
    type Request = OmniRequest;
    type Response = OmniResponse;

    fn request(&mut self, request: OmniRequest, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        let is_leader = self.is_leader();
        let Some(paxos) = &mut self.paxos else { return cx.respond(reply, &OmniResponse::TryAnother) };
        let (key, value) = match request {
            OmniRequest::TakeOver => {
                paxos.try_become_leader();
                return cx.respond(reply, &OmniResponse::Done);
            }
            _ if !is_leader => return cx.respond(reply, &OmniResponse::TryAnother),
            OmniRequest::Reconfigure(members) => {
                let response = match paxos.reconfigure(configuration(self.epoch.number + 1, members), None) {
                    Ok(()) => OmniResponse::Done,
                    Err(_) if members.len() < 2 => OmniResponse::TooFewMembers,
                    Err(_) => OmniResponse::TryAnother,
                };
                return cx.respond(reply, &response);
            }
            OmniRequest::Put(key, value) => (key, Some(value)),
            OmniRequest::Get(key) => (key, None),
        };
        let id = cx.random.next();
        match paxos.append(OmniCommand { id, key, value }) {
            Ok(()) => _ = self.proposals.insert(id, reply),
            Err(_) => cx.respond(reply, &OmniResponse::TryAnother),
        }
    }

    fn disposition(response: &OmniResponse) -> Disposition {
        match response {
            OmniResponse::TryAnother => Disposition::Redirect(None),
            OmniResponse::LostLeadership => Disposition::InDoubt,
            _ => Disposition::Completed,
        }
    }

    fn is_idempotent(request: &OmniRequest) -> bool {
        matches!(request, OmniRequest::Get(_))
    }

    fn is_administrative(request: &OmniRequest) -> bool {
        matches!(request, OmniRequest::Reconfigure(_) | OmniRequest::TakeOver)
    }
}
