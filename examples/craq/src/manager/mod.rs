//! A manager: a Paxos replica inside a typed process, which turns heartbeats and their absence into commands.

mod machine;

use crate::chain::{ChainTable, PublicState};
use crate::messages::{CraqEvent, CraqMessage};
use crate::{FAILURE_TIMEOUT, TICK, managers, members};
use machine::{ManagerCommand, ManagerState};
use seedfast::prelude::*;
use seedfast::{decode, encode};
use seedfast_core::client::{Request, Response, Status, Verb};
use seedfast_core::machine::Buffered;
use seedfast_core::paxos::{Config, Replica};
use seedfast_core::{ConnectionId, GroupId, Kind, Outbox, Output, Process, SessionId};
use std::collections::BTreeMap;

/// The group of the replicas' frames. Typed messages have group 0.
pub(crate) const GROUP: GroupId = GroupId(1);
/// The timer that checks the leases. A replica numbers its own from 0.
const LEASE_CHECK: TimerId = TimerId(u16::MAX);

/// A member's number of renewals, and when this manager first saw it. The member sent that heartbeat earlier.
#[derive(Clone, Copy)]
struct LastRenewal {
    renewals: u64,
    seen: Instant,
}

pub(crate) struct ChainManager {
    replica: Replica<Buffered<ManagerState>>,
    replica_out: Outbox,
    /// Empty unless this manager leads.
    last_renewals: BTreeMap<NodeId, LastRenewal>,
}

impl TypedProcess for ChainManager {
    type Message = CraqMessage;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        cx.set_timer(LEASE_CHECK, TICK);
        self.run_replica(Input::Start(start.clone()), cx);
    }

    fn receive(&mut self, member: NodeId, message: CraqMessage, cx: &mut Context<'_, Self>) {
        if let CraqMessage::Heartbeat { chain, id, local } = message
            && self.replica.leader() == Some(cx.node)
        {
            self.propose(&ManagerCommand::Heartbeat { member, chain, local }, member, id, cx);
        }
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        match id {
            LEASE_CHECK => self.check_leases(cx),
            _ => self.run_replica(Input::Timer { id }, cx),
        }
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        self.run_replica(input, cx);
    }

    fn receive_embedded(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        self.run_replica(input, cx);
    }

    fn describe_embedded(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        self.replica.describe(kind, frame)
    }

    fn describe_state(&self) -> Option<String> {
        Some(format!("{}, leader {:?}", self.table(), self.replica.leader()))
    }
}

impl ChainManager {
    pub(crate) fn new(config: &NodeConfig) -> Self {
        // Commands and the state are tiny and there are no sessions, so that a journal of 256 KiB suffices.
        let paxos = Config {
            heartbeat: TICK,
            batch_bytes: 1024,
            snapshot_slots: 64,
            tail_slots: 16,
            sessions: 1,
            session_bytes: 1024,
            ..Config::new(GROUP, managers(config.nodes))
        };
        let state = ManagerState::new(ChainTable::new(members(config.nodes).iter()));
        ChainManager {
            replica: Replica::new(paxos, Buffered::new(state)).expect("the settings are valid"),
            replica_out: Outbox::new(false),
            last_renewals: BTreeMap::new(),
        }
    }

    fn table(&self) -> &ChainTable {
        &self.replica.machine().get().table
    }

    fn check_leases(&mut self, cx: &mut Context<'_, Self>) {
        cx.set_timer(LEASE_CHECK, TICK);
        if self.replica.leader() != Some(cx.node) {
            // No lease can be renewed during an election, so a new leader allows each member a whole timeout.
            return self.last_renewals.clear();
        }
        let table = self.table().clone();
        for member in table.write_path().chain(table.members(PublicState::Waiting)) {
            let renewals = self.replica.machine().get().renewals(member);
            let current = LastRenewal { renewals, seen: cx.now.monotonic };
            let last = self.last_renewals.entry(member).or_insert(current);
            if last.renewals != renewals {
                *last = current;
            } else if cx.now.monotonic.since(last.seen) >= FAILURE_TIMEOUT {
                cx.out.sometimes(true, "lease-expired");
                self.propose(&ManagerCommand::Expire { member, renewals }, cx.node, 1, cx);
            }
        }
    }

    /// Passes a command to the replica, as request `id` on a connection that stands for the node `origin`.
    fn propose(&mut self, command: &ManagerCommand, origin: NodeId, id: u64, cx: &mut Context<'_, Self>) {
        let payload = encode(command, cx.out.buffer());
        let mut bytes = cx.out.buffer();
        Request { verb: Verb::Once, acknowledged_below: 0, payload: &payload }.encode(&mut bytes);
        let request = Input::Request {
            group: GROUP,
            connection: ConnectionId(origin.0.into()),
            session: SessionId::NONE,
            sequence: id,
            bytes: bytes.freeze(),
        };
        self.run_replica(request, cx);
    }

    /// Runs one turn of the replica. Its responses become messages, and its other outputs pass through.
    fn run_replica(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        let before = self.table().version;
        self.replica.turn(cx.now, input, &mut self.replica_out);
        if self.table().version != before {
            cx.observe(|| CraqEvent::Decided(self.table().clone()));
        }
        for output in self.replica_out.outputs_mut().drain(..) {
            match output {
                Output::Respond { connection, bytes } => grant_lease(NodeId(connection.0 as u8), &bytes, cx),
                output => cx.out.push(output),
            }
        }
    }
}

/// Confirms a heartbeat that was decided. One that failed needs no reply, because the next one follows.
fn grant_lease(origin: NodeId, response: &[u8], cx: &mut Context<'_, ChainManager>) {
    if origin != cx.node
        && let Ok(Response { status: Status::Done, sequence: id, payload, .. }) = Response::decode(response)
        && let Ok(table) = decode(payload)
    {
        cx.send(origin, &CraqMessage::Lease { id, table });
    }
}
