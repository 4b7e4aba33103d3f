//! What the world would enforce, if it saw the turns and the messages within the loops of the nodes.

use seedfast_boundary::checksum::xxh3_64;
use seedfast_boundary::{Input, Instant, NodeId, Output};
use seedfast_sim::{BTreeMap, FailureName, FailureRecord, Nanos};

/// Number of turns after which a run ends early. Whether so many messages are a storm is left to the other seeds.
const MAX_TURNS: u64 = 500_000;
/// Number of turns at one instant that are a livelock.
const MAX_TURNS_PER_INSTANT: u64 = 400_000;

#[derive(Default)]
pub(crate) struct InnerTurns {
    /// The true time.
    pub(crate) now: Instant,
    pub(crate) max_message_delay: Option<Nanos>,
    /// A sender and a receiver between which a full queue has dropped a message.
    pub(crate) overflow: Option<(NodeId, NodeId)>,
    /// Whether the front ends introduce their nodes, as the real client requires.
    pub(crate) has_real_client: bool,
    /// With a maximum delay: when each message was last sent, by its sender, its receiver and its hash.
    sent: BTreeMap<(NodeId, NodeId, u64), Instant>,
    turns: u64,
    /// The latest instant with a turn, and the number of turns before it.
    latest: (Instant, u64),
}

impl InnerTurns {
    /// Whether a connection has retransmitted a message for longer than the protocol assumes. It then counts as lost.
    pub(super) fn is_too_late(&self, node: NodeId, input: &Input) -> bool {
        let (Some(longest), Input::Receive { from, frame, .. }) = (self.max_message_delay, input) else {
            return false;
        };
        self.sent
            .get(&(*from, node, xxh3_64(frame)))
            .is_some_and(|at| self.now.since(*at).as_nanos() > longest)
    }

    /// Counts a turn, and returns the livelock that it completes.
    pub(crate) fn add(&mut self, node: NodeId, outputs: &[Output]) -> Option<FailureRecord> {
        for output in outputs.iter().filter(|_| self.max_message_delay.is_some()) {
            if let Output::Send { to, frame, .. } = output {
                let hash = xxh3_64(frame);
                self.sent.extend(to.iter().map(|peer| ((node, peer, hash), self.now)));
            }
        }
        if self.latest.0 != self.now {
            self.latest = (self.now, self.turns);
        }
        self.turns += 1;
        (self.turns - self.latest.1 > MAX_TURNS_PER_INSTANT).then(|| {
            FailureRecord::new(
                FailureName::Livelock,
                format!("{node} took more than {MAX_TURNS_PER_INSTANT} turns while no time passed"),
            )
        })
    }

    pub(crate) fn is_cut_short(&self) -> bool {
        self.latest.1 >= MAX_TURNS
    }
}
