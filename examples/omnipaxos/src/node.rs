//! A server: its instances, their log, and the workload.
//!
//! OmniPaxos expects a write to be durable when its `Storage` returns. Here writes are asynchronous, so messages and
//! decisions wait until all earlier writes are durable. Other nodes and the judges cannot see a difference.

use crate::instance::OmniInstance;
use crate::links::{FifoLinks, FrameOrder, SessionStamp};
use crate::storage::{InsertKey, OmniChange};
use omnipaxos::messages::Message;
use omnipaxos::util::FlexibleQuorum;
use omnipaxos::{ClusterConfig, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;
use seedfast::prelude::*;
use seedfast_boundary::BufferMut;
use seedfast_typed::{decode, encode};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::fmt;

const TICK: TimerId = TimerId(0);
const TICK_INTERVAL: Duration = Duration::from_millis(20);

/// The messages of one instance to one peer. A new member starts its instance from `config`.
#[derive(Serialize, Deserialize)]
pub(crate) struct OmniBatch<const S: bool> {
    config: ClusterConfig,
    messages: Vec<Message<InsertKey<S>>>,
}

impl<const S: bool> fmt::Debug for OmniBatch<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "config {}:", self.config.configuration_id)?;
        self.messages.iter().try_for_each(|message| match message {
            Message::SequencePaxos(message) => write!(f, " {:?}", message.msg),
            Message::BLE(_) => f.write_str(" heartbeat"),
        })
    }
}

/// A record of the log: one call of the storage of one configuration.
type OmniRecord<const S: bool> = (ClusterConfig, Vec<OmniChange<S>>);

/// The outputs that wait until a record is durable.
#[derive(Default)]
struct HeldOutputs<const S: bool> {
    record: u64,
    lines: Vec<String>,
    batches: BTreeMap<NodeId, Vec<OmniBatch<S>>>,
}

pub(crate) struct OmniNode<const S: bool> {
    setup: ProcessSetup,
    wal: Option<Wal>,
    is_recovered: bool,
    links: FifoLinks,
    /// The instances by configuration id. Stopped ones keep running, so that their members learn the stop-sign.
    instances: BTreeMap<u32, OmniInstance<S>>,
    held: VecDeque<HeldOutputs<S>>,
    /// Numbers of the last appended record and of the last durable one.
    appended: u64,
    durable: u64,
}

/// The ids of OmniPaxos begin at 1.
fn pid(node: NodeId) -> u64 {
    u64::from(node.0) + 1
}

impl<const S: bool> OmniNode<S> {
    pub(crate) fn new(setup: &ProcessSetup) -> Self {
        let (links, instances, held) = Default::default();
        OmniNode {
            setup: setup.clone(),
            wal: None,
            is_recovered: false,
            links,
            instances,
            held,
            appended: 0,
            durable: 0,
        }
    }

    fn configuration(&self, configuration_id: u32, nodes: Vec<u64>) -> ClusterConfig {
        let quorums =
            FlexibleQuorum { read_quorum_size: nodes.len().saturating_sub(1), write_quorum_size: 2 };
        let is_flexible = self.setup.setting("flexible-quorums") == 1 && nodes.len() > 3;
        ClusterConfig { configuration_id, nodes, flexible_quorum: is_flexible.then_some(quorums) }
    }

    /// Starts the instance of a configuration, unless it runs already or this node is no member.
    fn join(&mut self, config: ClusterConfig, memory: MemoryStorage<InsertKey<S>>, node: NodeId) {
        if config.nodes.len() < 2 || !config.nodes.contains(&pid(node)) {
            return;
        }
        let server = || ServerConfig {
            pid: pid(node),
            election_tick_timeout: 3,
            resend_message_tick_timeout: 5,
            flush_batch_tick_timeout: 2,
            buffer_size: 16,
            batch_size: self.setup.setting("batch-size") as usize,
            leader_priority: (self.setup.setting("priorities") * pid(node) % 3) as u32,
        };
        self.instances
            .entry(config.configuration_id)
            .or_insert_with(|| OmniInstance::new(config, server(), memory));
    }

    fn recover(&mut self, records: &[seedfast_boundary::Buffer], cx: &mut Context<'_, Self>) {
        let members = cx.nodes.iter().take(self.setup.setting("members") as usize).map(pid).collect();
        let mut stored = BTreeMap::from([(1, (self.configuration(1, members), MemoryStorage::default()))]);
        for record in records {
            let (config, changes): OmniRecord<S> = decode(record).expect("the log returns what was appended");
            let (_, memory) =
                stored.entry(config.configuration_id).or_insert((config, MemoryStorage::default()));
            changes.into_iter().try_for_each(|change| change.apply(memory)).expect("memory does not fail");
        }
        stored.into_values().for_each(|(config, memory)| self.join(config, memory, cx.node));
        self.is_recovered = true;
        let phase = Duration::from_nanos(cx.random.below(TICK_INTERVAL.as_nanos()));
        cx.set_timer(TICK, phase);
    }

    /// Draws what the application asks of its newest instance in this tick.
    fn work(&mut self, cx: &mut Context<'_, Self>) {
        let [append, compact, reconfigure, take_over] =
            ["appends", "compactions", "reconfigurations", "takeovers"]
                .map(|rate| cx.random.below(1_000) < self.setup.setting(rate));
        let Some(&id) = self.instances.keys().next_back() else { return };
        let members = cx.nodes.iter().filter(|_| cx.random.below(3) > 0).map(pid).collect();
        let next = self.configuration(id + 1, members);
        let instance = self.instances.get_mut(&id).expect("it was just found");
        // An error means that the request is not possible now, which an application has to expect.
        if append {
            let key = cx.random.below(1 << 20);
            instance.proposed.insert(key);
            _ = instance.paxos.append(InsertKey(key));
        }
        if compact && S {
            let index = cx.random.below(instance.paxos.get_decided_idx() as u64 + 1) as usize;
            _ = instance.paxos.snapshot(Some(index), cx.random.below(2) == 0);
        } else if compact {
            _ = instance.paxos.trim(None);
        }
        if reconfigure {
            _ = instance.paxos.reconfigure(next, None);
        }
        if take_over {
            instance.paxos.try_become_leader();
        }
    }

    /// Moves the writes of all instances into the log, and holds their outputs back behind them.
    fn collect(&mut self, node: NodeId) {
        let (mut held, mut next) = (HeldOutputs::default(), Vec::new());
        let wal = self.wal.as_mut().expect("it is opened at the start");
        for instance in self.instances.values_mut() {
            for changes in instance.unwritten.take() {
                self.appended = wal.append(&encode(&(&instance.config, changes), BufferMut::new()));
                if self.setup.setting("split-writes") == 1 {
                    wal.barrier();
                }
            }
            next.extend(instance.apply(&mut held.lines));
            let mut messages = Vec::new();
            instance.paxos.take_outgoing_messages(&mut messages);
            while let Some(to) = messages.first().map(Message::get_receiver) {
                let messages = messages.extract_if(.., |message| message.get_receiver() == to).collect();
                let batch = OmniBatch { config: instance.config.clone(), messages };
                held.batches.entry(NodeId(to as u8 - 1)).or_default().push(batch);
            }
        }
        if !held.lines.is_empty() || !held.batches.is_empty() {
            self.held.push_back(HeldOutputs { record: self.appended, ..held });
        }
        next.into_iter().for_each(|config| self.join(config, MemoryStorage::default(), node));
    }

    /// Releases the outputs whose writes are durable, in one frame for each peer.
    fn release(&mut self, cx: &mut Context<'_, Self>) {
        let mut frames = BTreeMap::<NodeId, Vec<_>>::new();
        while let Some(held) = self.held.pop_front_if(|held| held.record <= self.durable) {
            held.lines.iter().for_each(|line| cx.log(line));
            held.batches.into_iter().for_each(|(to, batches)| frames.entry(to).or_default().extend(batches));
        }
        for (to, batches) in frames {
            cx.send(to, &(batches, self.links.stamp(to)));
        }
    }

    fn try_input(&mut self, input: Input, cx: &mut Context<'_, Self>) -> Result<(), WalError> {
        if input == Input::EndOfBurst {
            self.collect(cx.node);
            self.release(cx);
        }
        let wal = self.wal.as_mut().expect("it is opened at the start");
        match input {
            Input::Completed { op, result } => match wal.completed(op, &result, cx.out)? {
                Some(WalEvent::Recovered(records)) => self.recover(&records, cx),
                Some(WalEvent::Durable(record)) => self.durable = record,
                None => {}
            },
            Input::EndOfBurst => wal.flush(cx.out)?,
            _ => {}
        }
        Ok(())
    }
}

impl<const S: bool> TypedProcess for OmniNode<S> {
    type Message = (Vec<OmniBatch<S>>, SessionStamp);

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.links.incarnation = start.incarnation.0;
        self.wal = Some(Wal::open(start, DeviceId(0), cx.out).expect("every node has a disk"));
    }

    fn receive(&mut self, from: NodeId, (batches, stamp): Self::Message, cx: &mut Context<'_, Self>) {
        if !self.is_recovered {
            return;
        }
        match self.links.receive(from, stamp) {
            // A node that shares no instance with the sender has no other reason to send it a frame.
            FrameOrder::OtherIncarnation => return cx.send(from, &(Vec::new(), self.links.stamp(from))),
            FrameOrder::Discard => return,
            FrameOrder::Reconnected => {
                let shared =
                    self.instances.values_mut().filter(|instance| instance.config.nodes.contains(&pid(from)));
                shared.for_each(|instance| instance.paxos.reconnected(pid(from)));
            }
            FrameOrder::Next => {}
        }
        for OmniBatch { config, messages } in batches {
            let id = config.configuration_id;
            self.join(config, MemoryStorage::default(), cx.node);
            let instance = self.instances.get_mut(&id).expect("messages are sent to members");
            messages.into_iter().for_each(|message| instance.paxos.handle_incoming(message));
        }
    }

    fn timer(&mut self, _: TimerId, cx: &mut Context<'_, Self>) {
        self.instances.values_mut().for_each(|instance| instance.paxos.tick());
        self.work(cx);
        cx.set_timer(TICK, TICK_INTERVAL);
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        if let Err(error) = self.try_input(input, cx) {
            cx.out.halt(&error.to_string());
        }
    }
}
