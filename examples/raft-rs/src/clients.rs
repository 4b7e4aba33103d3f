//! The clients: they write, read and change the members, and judge that no read is stale.

use seedfast_boundary::random::Random;
use seedfast_boundary::{Duration, Instant, NodeId, SessionId};
use seedfast_sim::{ClientId, ClientInput, ClientOutbox, Violation};
use seedfast_typed::PendingRequests;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const NEXT_REQUEST: u16 = 1;

/// The names of the workload's numbers that weigh the variants of [`RaftRequest`], in their order.
pub(crate) const WEIGHTS: [&str; 6] =
    ["writes", "reads", "changes", "leaves", "transfers", "snapshot-requests"];

#[derive(Serialize, Deserialize)]
pub(crate) enum RaftRequest {
    /// Appends an entry with this unique number.
    Write(u64),
    /// Reads the applied index, under this unique number.
    Read(u64),
    /// Proposes a change of the members that is drawn from this seed.
    Change(u64),
    LeaveJoint,
    /// Transfers the leadership to the node with this id.
    Transfer(u64),
    RequestSnapshot,
}

pub(crate) struct RaftClients {
    nodes: u64,
    weights: [u64; 6],
    /// Time between two requests of a client that expects no response.
    pace: Duration,
    randoms: BTreeMap<ClientId, Random>,
    /// The requests of all clients. A read has the highest index that was acknowledged when it began.
    pending: PendingRequests<Option<u64>>,
    last_id: u64,
    acknowledged: u64,
}

impl RaftClients {
    pub(crate) fn new(nodes: u64, weights: [u64; 6], pace: Duration) -> Self {
        let (randoms, pending) = Default::default();
        RaftClients { nodes, weights, pace, randoms, pending, last_id: 0, acknowledged: 0 }
    }

    /// Runs a turn of a client, which prefers `leader`.
    pub(crate) fn turn(
        &mut self,
        client: ClientId,
        leader: Option<NodeId>,
        now: Instant,
        input: ClientInput,
        out: &mut dyn ClientOutbox,
    ) -> Result<(), Violation> {
        let pause = match input {
            ClientInput::Start { entropy } => {
                self.randoms.insert(client, Random::new(&entropy));
                self.request(client, leader, out)
            }
            ClientInput::Timer { .. } => self.request(client, leader, out),
            ClientInput::Response { node, bytes, .. } => {
                let Some((floor, index)) = self.pending.finish::<u64>(&bytes) else { return Ok(()) };
                if let Some(floor) = floor.filter(|floor| index < *floor) {
                    let what =
                        format!("{node} served a read at index {index}, after {floor} was acknowledged");
                    return Err(Violation { invariant: "read".into(), what });
                }
                self.acknowledged = self.acknowledged.max(index);
                self.pace.over(8)
            }
            ClientInput::Closed { .. } => return Ok(()),
        };
        out.timer(NEXT_REQUEST, Some(now + pause));
        Ok(())
    }

    /// Sends a request, and returns how long to wait for its response.
    fn request(&mut self, client: ClientId, leader: Option<NodeId>, out: &mut dyn ClientOutbox) -> Duration {
        let random = self.randoms.get_mut(&client).expect("the client has started");
        let mut draw = random.below(self.weights.iter().sum());
        let variant = self
            .weights
            .iter()
            .position(|weight| draw.checked_sub(*weight).map(|rest| draw = rest).is_none());
        self.last_id += 1;
        let (request, floor, patience) = match variant {
            Some(0) => (RaftRequest::Write(self.last_id), None, 8),
            Some(1) => (RaftRequest::Read(self.last_id), Some(self.acknowledged), 8),
            Some(2) => (RaftRequest::Change(random.next()), None, 1),
            Some(3) => (RaftRequest::LeaveJoint, None, 1),
            Some(4) => (RaftRequest::Transfer(1 + random.below(self.nodes)), None, 1),
            _ => (RaftRequest::RequestSnapshot, None, 1),
        };
        let to =
            leader.filter(|_| random.below(3) > 0).unwrap_or_else(|| NodeId(random.below(self.nodes) as u8));
        let (sequence, bytes) = self.pending.begin(&request, floor, out.buffer());
        out.request(to, SessionId::NONE, sequence, bytes);
        self.pace.times(patience)
    }
}
