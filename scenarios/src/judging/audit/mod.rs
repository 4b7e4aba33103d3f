//! Judges one replica by its inputs and outputs, in the turn in which a rule applies.
//!
//! The [oracles](super::oracles) compare what all nodes report, and see a broken rule once it has a consequence: a lease
//! that lasts too long needs a successor and a read for that. An audit needs no coincidence, because it requires every
//! output to be justified by the frames that the replica has received and sent. It uses only the replica's own clock,
//! so it also applies under pauses and clock faults. It adds no output to a correct run.
//!
//! - [`voter`]: promises, votes and grants; [`follower`]: hints, elections and reads at followers
//! - [`term`]: a leader's reads, leases, transfers and one-sided writes; [`changes`]: its stop-signs and upgrades

/// Returns a violation of `$invariant` unless the condition holds.
macro_rules! require {
    ($invariant:literal, $holds:expr, $($what:tt)+) => {
        let holds: bool = $holds;
        if !holds {
            return $crate::oracles::broken($invariant, format!($($what)+));
        }
    };
}

mod changes;
mod follower;
mod term;
mod voter;

use crate::oracles::Verdict;
use follower::FollowerAudit;
use seedfast_core::client::Response;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::wire::{Address, Message, kind, newest_of};
use seedfast_core::paxos::{Config, Members, Replica, ReplicaStatus};
use seedfast_core::process::Room;
use seedfast_core::{
    Buffer, GroupId, Input, Instant, Kind, NodeId, Now, ObservationKind, Outbox, Output, PeerSet, Process,
};
use term::TermAudit;
use voter::VoterAudit;

/// One thing that happened in a turn. Frames are intact, and belong to the configuration in which the turn began.
enum AuditEvent<'a> {
    Received {
        from: NodeId,
        newest: u8,
        message: &'a Message,
    },
    Sent {
        to: PeerSet,
        message: &'a Message,
    },
    Observed(&'a Observation),
    Probe(&'a [u8]),
    Responded(Response<'a>),
    /// Any other input.
    Input(&'a Input),
    /// Any other output.
    Output(&'a Output),
    End,
}

/// The turn that is judged.
struct AuditedTurn<'a, M> {
    now: Now,
    me: NodeId,
    input: &'a Input,
    config: &'a Config,
    /// The configuration before the turn.
    members: &'a Members,
    /// The replica after the turn.
    replica: &'a Replica<M>,
}

impl<M: ChunkedMachine> AuditedTurn<'_, M> {
    fn status(&self) -> ReplicaStatus {
        self.replica.status().expect("only running replicas are audited")
    }

    /// Whether less than the shortest election timeout has passed since `at`.
    fn is_recent(&self, at: Instant) -> bool {
        self.now.monotonic < at + self.config.election_min
    }

    /// Whether this node and `peers` include a majority of `voters`.
    fn is_quorum(&self, peers: PeerSet, voters: PeerSet) -> bool {
        2 * peers.with(self.me).and(voters).len() > voters.len()
    }

    /// The rates of the slowest and of the fastest clock that leases allow for.
    fn clock_rates(&self) -> (u128, u128) {
        let drift = u128::from(self.config.clock_drift);
        (1_000_000 - drift, 1_000_000 + drift)
    }

    fn decode(&self, sender: NodeId, kind: Kind, frame: &Buffer) -> Option<Message> {
        // Long frames would cost a second checksum, and the oracles judge the values in them.
        if matches!(kind, kind::ACCEPT | kind::LEARN | kind::PIECE | kind::FETCH) {
            return None;
        }
        let Members { cluster, epoch, .. } = *self.members;
        Message::decode(&Address { cluster, group: self.config.group, epoch }, sender, kind, frame).ok()
    }
}

/// The audits of all roles.
#[derive(Default)]
struct RoleAudits {
    voter: VoterAudit,
    follower: FollowerAudit,
    term: Option<TermAudit>,
}

impl RoleAudits {
    fn judge(&mut self, turn: &AuditedTurn<'_, impl ChunkedMachine>, outputs: &[Output]) -> Verdict {
        match turn.input {
            Input::Receive { from, kind, frame, .. } => {
                if let Some(message) = &turn.decode(*from, *kind, frame) {
                    self.see(turn, &AuditEvent::Received { from: *from, newest: newest_of(frame), message })?;
                }
            }
            input => self.see(turn, &AuditEvent::Input(input))?,
        }
        for output in outputs {
            match output {
                Output::Send { to, kind, frame, .. } => {
                    if let Some(message) = &turn.decode(turn.me, *kind, frame) {
                        self.see(turn, &AuditEvent::Sent { to: *to, message })?;
                    }
                }
                Output::Observe { kind: ObservationKind::PROBE, bytes } => {
                    self.see(turn, &AuditEvent::Probe(bytes))?
                }
                Output::Observe { kind, bytes } => {
                    if let Ok(Some(observed)) = &Observation::decode(*kind, bytes) {
                        self.see(turn, &AuditEvent::Observed(observed))?;
                    }
                }
                Output::Respond { bytes, .. } => {
                    if let Ok(response) = Response::decode(bytes) {
                        self.see(turn, &AuditEvent::Responded(response))?;
                    }
                }
                Output::Timer { .. } | Output::Submit { .. } | Output::Read { .. } => {}
                output => self.see(turn, &AuditEvent::Output(output))?,
            }
        }
        self.see(turn, &AuditEvent::End)
    }

    fn see(&mut self, turn: &AuditedTurn<'_, impl ChunkedMachine>, event: &AuditEvent<'_>) -> Verdict {
        match event {
            AuditEvent::Observed(Observation::Leader { ballot } | Observation::Propose { ballot, .. }) => {
                self.term.get_or_insert_with(|| TermAudit::new(*ballot, turn.now.monotonic));
            }
            AuditEvent::Observed(Observation::StepDown { .. }) => self.term = None,
            _ => {}
        }
        self.voter.see(turn, event)?;
        match &mut self.term {
            Some(term) => term.see(turn, event),
            None => self.follower.see(turn, event),
        }
    }
}

/// A replica whose turns are audited. A violation is reported like a broken contract.
pub(crate) struct Audited<M> {
    pub(crate) replica: Replica<M>,
    config: Config,
    /// The replica's number and configuration, from its start on.
    identity: Option<(NodeId, Members)>,
    audits: RoleAudits,
}

impl<M: ChunkedMachine> Audited<M> {
    /// Creates a replica with a configuration that was checked.
    pub(crate) fn new(config: Config, machine: M) -> Self {
        let replica = Replica::new(config.clone(), machine).expect("the configuration was checked");
        Audited { replica, config, identity: None, audits: RoleAudits::default() }
    }
}

impl<M: ChunkedMachine> Process for Audited<M> {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if !out.observing() {
            return self.replica.turn(now, input, out);
        }
        if let Input::Start(start) = &input {
            self.identity = Some((start.node, Members::initial(start.cluster, self.config.voters)));
            self.audits.voter.started = now.monotonic;
            self.audits.follower.has_region = start.devices.len() > 1;
        }
        let earlier = out.outputs().len();
        self.replica.turn(now, input.clone(), out);
        let outputs = &out.outputs()[earlier..];
        if outputs.is_empty() && matches!(input, Input::EndOfBurst) {
            return;
        }
        let (Some((me, members)), Some(current)) = (&mut self.identity, self.replica.members()) else {
            return;
        };
        let turn = AuditedTurn {
            now,
            me: *me,
            input: &input,
            config: &self.config,
            members,
            replica: &self.replica,
        };
        let mut verdict = self.audits.judge(&turn, outputs);
        if current.epoch != members.epoch {
            verdict = verdict.and_then(|()| changes::judge_connections(current, outputs));
            members.clone_from(current);
        }
        if let Err(violation) = verdict {
            out.observe(ObservationKind::CONTRACT, |text| {
                text.extend(format!("{} {}", violation.invariant, violation.what).bytes());
            });
        }
    }

    fn room(&self, group: GroupId) -> Room {
        self.replica.room(group)
    }

    fn response_size(&self, group: GroupId, request: &[u8]) -> usize {
        self.replica.response_size(group, request)
    }

    fn describe_state(&self) -> Option<String> {
        self.replica.describe_state()
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        self.replica.describe(kind, frame)
    }
}
