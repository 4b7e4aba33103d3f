//! The judges: Raft's safety properties, and progress where a scenario asks for it.

use crate::clients::RaftClients;
use crate::node::RaftProcess;
use crate::options::Options;
use crate::storage::FIRST_INDEX;
use seedfast_boundary::{Duration, Geometry, Instant, NodeId, ObservationKind, Outbox, Output, Process};
use seedfast_sim::{ClientId, ClientInput, ClientOutbox, Formatted, Progress, Scene, Seen, Violation};
use seedfast_typed::{decode, encode};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Time without a new applied entry after which a group counts as stalled: five of the longest election timeouts.
const STALL: Duration = Duration::from_secs(1);

/// What a node reports to the judges.
#[derive(Serialize, Deserialize)]
pub(crate) enum RaftEvent {
    /// The node became leader. This directs clients and faults, and is not judged.
    Elected {
        term: u64,
    },
    /// The node sends its first append of a term.
    Leads {
        term: u64,
    },
    /// The node ticks as a leader although it is no member.
    LeadsAfterRemoval {
        term: u64,
    },
    Sent {
        index: u64,
        term: u64,
        hash: u64,
    },
    Applied {
        index: u64,
        term: u64,
        digest: u64,
    },
    /// The node starts from a snapshot or installs one.
    Restored {
        index: u64,
        digest: u64,
    },
    ChangeRefused {
        index: u64,
        why: String,
    },
}

impl RaftEvent {
    pub(crate) fn report(&self, out: &mut Outbox) {
        let bytes = encode(self, out.buffer());
        out.push(Output::Observe { kind: ObservationKind(1), bytes });
    }
}

/// What all nodes have reported so far.
#[derive(Default)]
struct RaftHistory {
    /// The newest term with a leader, and that leader.
    elected: Option<(u64, NodeId)>,
    leaders: BTreeMap<u64, NodeId>,
    /// The hash of the entry at each index and term.
    entries: BTreeMap<(u64, u64), u64>,
    /// The term and the digest at each applied index.
    applied: BTreeMap<u64, (u64, u64)>,
    /// The applied index of each node.
    reached: BTreeMap<NodeId, u64>,
    /// The last time at which a new index was applied.
    progressed: Instant,
}

pub(crate) struct RaftScene {
    options: Options,
    clients: RaftClients,
    history: RaftHistory,
    /// Whether entries must be applied at the end of a run that has healed.
    pub(crate) judges_progress: bool,
    /// Whether a removed leader that stalls the group is a violation.
    pub(crate) judges_removed_leader: bool,
    healed: Option<Instant>,
    /// A violation that a client found, which ends the run.
    stale_read: Option<Violation>,
}

fn require(holds: bool, invariant: &str, what: impl FnOnce() -> String) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation { invariant: invariant.into(), what: what() }) }
}

impl RaftScene {
    pub(crate) fn new(options: Options, clients: RaftClients) -> Self {
        RaftScene {
            options,
            clients,
            history: RaftHistory::default(),
            judges_progress: false,
            judges_removed_leader: false,
            healed: None,
            stale_read: None,
        }
    }
}

impl Scene for RaftScene {
    fn process(&mut self, _node: NodeId) -> Box<dyn Process> {
        Box::new(RaftProcess::new(self.options))
    }

    fn devices(&mut self, _node: NodeId) -> Formatted {
        vec![(Geometry::disk(8 << 20), Vec::new())]
    }

    fn focus(&self) -> Option<NodeId> {
        self.history.elected.map(|(_, node)| node)
    }

    fn client(&mut self, client: ClientId, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox) {
        if let Err(violation) = self.clients.turn(client, self.focus(), now, input, out) {
            self.stale_read = Some(violation);
        }
    }

    fn observe(&mut self, seen: Seen<'_>) -> Result<(), Violation> {
        let (node, history) = (seen.node, &mut self.history);
        match decode(seen.bytes).expect("nodes report only events") {
            RaftEvent::Elected { term } => {
                history.elected = history.elected.max(Some((term, node)));
                Ok(())
            }
            RaftEvent::Leads { term } => {
                let first = *history.leaders.entry(term).or_insert(node);
                require(first == node, "one-leader", || format!("{node} leads term {term}, as did {first}"))
            }
            RaftEvent::LeadsAfterRemoval { term } => {
                let stalls =
                    history.elected == Some((term, node)) && seen.at.since(history.progressed) > STALL;
                require(!(self.judges_removed_leader && stalls), "removed-leader", || {
                    format!(
                        "{node} is no member and still leads term {term}; nothing was applied for {STALL}"
                    )
                })
            }
            RaftEvent::Sent { index, term, hash } => {
                let first = *history.entries.entry((index, term)).or_insert(hash);
                require(first == hash, "log-matching", || {
                    format!("{node} sends another entry {index} of term {term}")
                })
            }
            RaftEvent::Applied { index, term, digest } => {
                let before = history.reached.insert(node, index).unwrap_or_default();
                require(index == before + 1, "order", || format!("{node} applied {index} after {before}"))?;
                let first = *history.applied.entry(index).or_insert_with(|| {
                    history.progressed = seen.at;
                    (term, digest)
                });
                require(first == (term, digest), "agreement", || {
                    format!(
                        "{node} applied an entry of term {term} at index {index}, where another of term {} was applied",
                        first.0
                    )
                })
            }
            RaftEvent::Restored { index, digest } => {
                history.reached.insert(node, index);
                let is_known = history.applied.get(&index).is_some_and(|first| first.1 == digest);
                require(index <= FIRST_INDEX || is_known, "agreement", || {
                    format!("{node} restored a state at index {index} that no node had")
                })
            }
            RaftEvent::ChangeRefused { index, why } => {
                require(!self.options.empty_changes, "applicable", || {
                    format!("{node} cannot apply the committed change at index {index}: {why}")
                })
            }
        }
    }

    fn healed(&mut self, at: Instant) {
        self.healed = Some(at);
    }

    fn progress(&self) -> Progress {
        if self.stale_read.is_some() { Progress::Done } else { Progress::Continue }
    }

    fn finish(&mut self, at: Instant) -> Result<(), Violation> {
        self.stale_read.take().map_or(Ok(()), Err)?;
        let idle =
            self.healed.map(|healed| at.since(healed.max(self.history.progressed))).unwrap_or_default();
        require(!self.judges_progress || idle <= STALL, "progress", || {
            format!("nothing new was applied for {idle} without a fault")
        })
    }

    fn effects(&self) -> BTreeMap<&'static str, u64> {
        let RaftHistory { applied, leaders, .. } = &self.history;
        [("raft.applied", applied.len() as u64), ("raft.leaders", leaders.len() as u64)].into()
    }
}
