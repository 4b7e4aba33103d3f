//! A replica: a process that reads its journal, takes part in the protocol, and serves clients.
//!
//! | part | owns |
//! |---|---|
//! | [`Paxos`] | the role, the promises, the votes and the decided values |
//! | [`Storage`](super::storage::Storage) | the journal, and the replies that wait until their records are durable |
//! | [`Snapshots`](super::snapshots::Snapshots) | the snapshot task, and transfers between replicas |
//! | [`Service`] | the state machine, the sessions, and the requests that wait for a response |

use super::clocks::ClockStatus;
use super::config::{Config, ConfigError};
use super::ended::HaltReason;
use super::member_limits::MemberLimits;
use super::protocol::{Paxos, Role};
use super::quota::{Quota, QuotaStatus};
use super::restart::Restart;
use super::running::Running;
use super::service::{Service, Waiter};
use super::sessions::Sessions;
use super::standing::stored_area;
use super::{Ballot, Members, QuarantineCause, Slot, control, wire};
use crate::client::{REQUEST_HEADER, RESPONSE_HEADER, Status};
use crate::id::{GroupId, Kind, NodeId, PeerSet};
use crate::input::Input;
use crate::machine::{ChunkedMachine, TimeStep};
use crate::outbox::Outbox;
use crate::process::{Process, Room};
use crate::time::{Duration, Instant, Now, WallTime};
use alloc::boxed::Box;
use alloc::string::String;

/// One member of a replicated group, driven by inputs alone.
pub struct Replica<M> {
    config: Config,
    pub(super) service: Service<M>,
    state: ReplicaState,
    has_quota: bool,
    smallest_area: u64,
}

enum ReplicaState {
    /// The first input has not arrived.
    Created,
    /// The journal is being read.
    Restarting(Box<Restart>),
    Running(Box<Running>),
    /// The replica stopped by itself.
    Halted,
}

/// The status of a replica at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// The ballot under which the replica leads, or `None`.
    pub leads: Option<Ballot>,
    /// The leader that the replica follows, or the replica itself if it leads.
    pub leader: Option<NodeId>,
    /// What an operator has set or requested.
    pub steering: SteeringStatus,
    /// The highest ballot promised.
    pub promised: Ballot,
    /// The first slot that is not known to be decided.
    pub decided: Slot,
    /// The first slot that is not applied.
    pub applied: Slot,
    /// The digest of the state.
    pub digest: u64,
    /// Whether its device replaced a lost one, so that the replica only learns (I20).
    pub amnesiac: bool,
    /// The slot of its durable snapshot, which covers all slots below; 0 without one.
    pub snapshot: Slot,
    /// The first slot that is still in the log.
    pub first: Slot,
    /// Number of bytes of the journal's log that are in use, from its oldest segment on.
    pub log_used: u64,
    /// Size of the journal's log in bytes.
    pub log_bytes: u64,
}

/// The effects of an operator's [commands](super::control::Control) on a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SteeringStatus {
    /// The priority with which it is preferred as leader.
    pub priority: u8,
    /// Whether it leads only if no other replica can.
    pub is_drained: bool,
    /// Whether it leads and is handing over, or is about to lead.
    pub is_transferring: bool,
}

/// How far a replica is behind its group at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicaProgress {
    /// The first slot that is not applied, or `None` while the replica is [quarantined](Replica::quarantine).
    pub applied: Option<Slot>,
    /// When the leader last reported the decided prefix, and the highest prefix that was reported up to then. A leader
    /// reports its own at any time. `None` without a leader, and on a leader that has yet to decide the slots of its
    /// predecessors.
    pub reported: Option<(Instant, Slot)>,
    /// Whether a snapshot of a peer is being fetched or installed.
    pub is_fetching: bool,
    /// Whether the replica cannot help to elect a leader yet, because a lease from before its start may be valid.
    pub is_bound_by_restart: bool,
}

impl<M: ChunkedMachine> Replica<M> {
    /// Creates a replica that has not started; its first input is [`Start`](crate::Start). `machine` must be in its
    /// initial state, which is the same on all replicas and in all incarnations: without a snapshot, the log is applied
    /// to it from slot 0 on.
    ///
    /// # Errors
    /// The first invalid setting in `config`.
    pub fn new(config: Config, machine: M) -> Result<Self, ConfigError> {
        config.validate()?;
        let mut sessions = Sessions::new(config.sessions, config.session_window, config.session_bytes_in(0));
        if machine.is_legacy() {
            sessions.make_legacy();
        }
        Ok(Replica {
            config,
            service: Service::new(machine, sessions),
            state: ReplicaState::Created,
            has_quota: true,
            smallest_area: u64::MAX,
        })
    }

    /// Makes a replica that has not started admit commands whatever the size of the state. The caller then has to keep
    /// the state within the snapshot area, or the log fills for good.
    pub fn disable_quota(&mut self) {
        self.has_quota = false;
    }

    /// States, before the start, the smallest [`area_capacity`](crate::journal::Layout::area_capacity) of a group whose
    /// journals differ in their options or sectors. The quota presumes it of each member whose area is not reported,
    /// such as one that has never been up. A capacity of 0, that of a journal without areas, is ignored.
    pub fn set_smallest_area(&mut self, capacity: u64) {
        self.smallest_area = if capacity == 0 { u64::MAX } else { capacity };
    }

    /// States, before the start, whether the journal was filled from the backups of another cluster. A snapshot of an
    /// earlier release may then lack that cluster's version, and the replica halts at a command that depends on it.
    pub fn set_restored(&mut self, is_restored: bool) {
        self.service.definition.is_restored = is_restored;
    }

    /// Returns how much of its quota the state uses, or `None` if the replica does not run or has no quota. A journal
    /// without snapshot areas has none.
    pub fn quota(&self) -> Option<QuotaStatus> {
        let ReplicaState::Running(running) = &self.state else { return None };
        running.snapshots.quota.status(&self.service)
    }

    /// Its state machine.
    pub fn machine(&self) -> &M {
        &self.service.machine
    }

    fn paxos(&self) -> Option<&Paxos> {
        let ReplicaState::Running(running) = &self.state else { return None };
        Some(&running.paxos)
    }

    /// The current configuration, or `None` before the replica has read its journal and after it halted.
    pub fn members(&self) -> Option<&Members> {
        Some(&self.paxos()?.acceptor.members)
    }

    /// The leader that the replica follows, or the replica itself if it leads.
    pub fn leader(&self) -> Option<NodeId> {
        self.paxos()?.leader
    }

    /// The version of the group as of the applied slots.
    pub fn version(&self) -> u8 {
        self.service.version()
    }

    /// The newest version that a peer supports according to its last frame. Only the leader has recent ones of all.
    pub fn version_of(&self, peer: NodeId) -> Option<u8> {
        self.paxos()?.versions.of(peer)
    }

    /// The members whose state machines had another digest after the same slots, at the last comparison. All members
    /// are compared at every 20th heartbeat. After a restart in a dispute, those that are not known to agree count too.
    pub fn differing_peers(&self) -> PeerSet {
        self.paxos().map_or(PeerSet::EMPTY, |paxos| paxos.digests.standing.differing(&paxos.acceptor))
    }

    /// Whether the replica has [differing peers](Self::differing_peers), and no majority has confirmed its state. It then
    /// refuses all requests of clients, and a driver must not serve them from its [`machine`](Self::machine) either. It
    /// still votes, leads, compares its state and executes [control commands](control).
    pub fn withholds_data(&self) -> bool {
        self.paxos().is_some_and(|paxos| paxos.digests.standing.withholds_data(&paxos.acceptor))
    }

    /// Why the replica has no state, if it runs and has none. Its [`machine`](Self::machine) must not be used then.
    pub fn quarantine(&self) -> Option<QuarantineCause> {
        let paxos = self.paxos().filter(|paxos| !paxos.acceptor.has_state)?;
        Some(paxos.digests.standing.quarantine.unwrap_or(QuarantineCause::DamagedSnapshot))
    }

    /// Whether the replica is quarantined, and keeps its stored state until it gets [the command](control) `repair`.
    ///
    /// An outvoted replica whose log agrees with the leader's waits for a minute at most, unless it gets `repair manually`.
    /// After a restart in quarantine, only logs that were never trimmed can show that.
    pub fn awaits_repair(&self) -> bool {
        self.paxos().is_some_and(|paxos| paxos.digests.standing.is_held)
    }

    /// The other voters that have asked for a state, and have reported none since. They vote until their logs are full.
    pub fn stateless_peers(&self) -> PeerSet {
        self.paxos()
            .map_or(PeerSet::EMPTY, |paxos| paxos.digests.stateless.and(paxos.acceptor.members.voters))
    }

    /// The last peer whose log differed from this one at a decided slot, and when this incarnation found that.
    pub fn log_conflict(&self) -> Option<(NodeId, Instant)> {
        self.paxos()?.digests.logs.conflict
    }

    /// The first slot that this incarnation applied with a command that the group's version still lacks, and that
    /// release 0.1.2 would execute. It was refused.
    pub fn first_refused_slot(&self) -> Option<Slot> {
        self.service.definition.gate.first_refused()
    }

    /// The time with which the replica would stamp a batch: its wall clock, or that of its peers if they outvote it. It
    /// is 0 while the replica waits for a reading of their clocks.
    pub fn time(&self, now: Now) -> WallTime {
        self.paxos().map_or(WallTime(0), |paxos| paxos.acceptor.time(now))
    }

    /// The highest timestamp of all batches that the replica has stored, proposed or begun.
    pub fn last_timestamp(&self) -> WallTime {
        self.paxos().map_or(WallTime(0), |paxos| paxos.acceptor.clock.last)
    }

    /// Compares the clocks of the voters. Returns `None` before the replica has read its journal and after it halted.
    pub fn clocks(&self, now: Now) -> Option<ClockStatus> {
        Some(self.paxos()?.acceptor.clock_status(now))
    }

    /// For how long another voter has not replied to this replica, or `None` if this replica does not lead.
    pub fn silence_of(&self, voter: NodeId, now: Now) -> Option<Duration> {
        let Role::Leader(leader) = &self.paxos()?.role else { return None };
        Some(now.monotonic.since(leader.last_reply(voter)?))
    }

    /// Number of frames that were refused because they belong to another cluster or group.
    pub fn foreign_frames(&self) -> u64 {
        self.paxos().map_or(0, |paxos| paxos.foreign_frames)
    }

    /// Whether the replica leads and may serve reads at `now` without asking its peers.
    pub fn has_lease(&self, now: Now) -> bool {
        let ReplicaState::Running(running) = &self.state else { return false };
        matches!(&running.paxos.role, Role::Leader(leader) if leader.has_lease(&running.paxos.acceptor, now))
    }

    /// Returns the status of the replica, or `None` before it has read its journal and after it halted.
    pub fn status(&self) -> Option<ReplicaStatus> {
        let ReplicaState::Running(running) = &self.state else { return None };
        let Running { paxos, storage, snapshots, .. } = &**running;
        let acceptor = &paxos.acceptor;
        let (log_used, log_bytes) = storage.journal.log_used();
        Some(ReplicaStatus {
            leads: paxos.leads(),
            leader: paxos.leader,
            steering: SteeringStatus {
                priority: paxos.steering.priority,
                is_drained: paxos.steering.drained_since.is_some(),
                is_transferring: match &paxos.role {
                    Role::Leader(leader) => leader.is_transferring(),
                    Role::Candidate(_) => true,
                    Role::Follower | Role::PreVote(_) => false,
                },
            },
            promised: acceptor.promised,
            decided: acceptor.log.decided(),
            applied: self.service.applied(),
            digest: self.service.digest(),
            amnesiac: acceptor.amnesiac,
            snapshot: snapshots.durable(),
            first: acceptor.log.first(),
            log_used,
            log_bytes,
        })
    }

    /// Returns how far the replica is behind at `now`, or `None` before it has read its journal and after it halted.
    pub fn progress(&self, now: Instant) -> Option<ReplicaProgress> {
        let ReplicaState::Running(running) = &self.state else { return None };
        let Running { paxos, snapshots, .. } = &**running;
        let acceptor = &paxos.acceptor;
        let reported = match &paxos.role {
            Role::Leader(leader) => leader.has_caught_up(acceptor).then_some((now, acceptor.log.decided())),
            _ => paxos.leader.and(paxos.election.last_contact).map(|at| (at, paxos.repair.reported())),
        };
        let applied = acceptor.has_state.then(|| self.service.applied());
        let is_bound_by_restart = paxos.grantor.is_bound_by_restart(now);
        Some(ReplicaProgress { applied, reported, is_fetching: snapshots.is_fetching(), is_bound_by_restart })
    }

    /// Whether the journal has waited for its device for at least `time`, so that the replica's votes do not count.
    pub fn is_stalled(&self, now: Now, time: Duration) -> bool {
        matches!(&self.state, ReplicaState::Running(running) if running.storage.is_stalled(now, time))
    }

    /// Processes an input of a replica that does not take part in the protocol, or not yet.
    #[cold]
    fn start_up(&mut self, now: Now, input: Input, out: &mut Outbox) -> Result<(), HaltReason> {
        match (&mut self.state, input) {
            // The driver stops the process only after the burst, whose remaining inputs still arrive here.
            (ReplicaState::Halted, _) => {}
            (_, Input::Start(start)) => {
                let restart = Restart::new(now, start, &self.config, &self.service.machine, out);
                self.state = ReplicaState::Restarting(Box::new(restart));
            }
            (ReplicaState::Restarting(restart), Input::Completed { op, result }) => {
                // `finish` consumes the restart, so another state takes its place meanwhile. If `finish` fails, the
                // replica halts.
                if restart.completed(op, &result, &mut self.service, out)?
                    && let ReplicaState::Restarting(restart) =
                        core::mem::replace(&mut self.state, ReplicaState::Created)
                {
                    let mut running = Box::new(restart.finish(now, &self.config, out)?);
                    let Running { paxos, storage, snapshots, .. } = &mut *running;
                    let (layout, window) = (storage.journal.layout(), storage.reservation.window());
                    paxos.limits = MemberLimits::new(&paxos.acceptor, layout, window, self.smallest_area);
                    paxos.limits.stored = stored_area(storage.journal.metadata().epoch);
                    let areas = paxos.limits.capacities(&paxos.acceptor);
                    paxos.versions.propose_session_bytes(self.config.session_bytes_in(areas.presumed));
                    if self.has_quota && areas.own > 0 {
                        snapshots.quota = Quota::new(areas, &self.service.machine);
                    }
                    // This installs the snapshot, and applies the decided slots after it.
                    running.follow_up(&mut self.service, now, out)?;
                    self.state = ReplicaState::Running(running);
                }
            }
            // A client should not wait until the journal is read, because another node may be able to serve it.
            (_, Input::Request { group, connection, session, sequence, .. }) => {
                let status = if group == self.config.group { Status::NotLeader } else { Status::Malformed };
                Waiter { connection, session, sequence }.respond(status, None, &[], out);
            }
            (_, Input::Control(command)) => control::refuse(&command, out),
            // Messages of peers are dropped until the journal is read, which has the same effect as a loss on the
            // network. To reply, this replica would have to know what it has promised (I4).
            _ => {}
        }
        Ok(())
    }
}

impl<M: ChunkedMachine> Process for Replica<M> {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let result = match &mut self.state {
            ReplicaState::Running(running) => running.turn(&mut self.service, now, input, out),
            _ => self.start_up(now, input, out),
        };
        if let Err(ended) = result {
            self.state = ReplicaState::Halted;
            ended.report(out);
        }
    }

    fn room(&self, _: GroupId) -> Room {
        match &self.state {
            ReplicaState::Running(running) => running.room(self.service.reads()),
            // Requests are rejected immediately until the journal is read, so the driver need not hold them back.
            _ => Room::ANY,
        }
    }

    fn response_size(&self, _: GroupId, request: &[u8]) -> usize {
        let payload = request.get(REQUEST_HEADER..);
        RESPONSE_HEADER + payload.map_or(0, |payload| self.service.machine.reply_size(payload))
    }

    fn describe_state(&self) -> Option<String> {
        self.status().map(|status| alloc::format!("{status:?}"))
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        wire::describe(kind, frame)
    }
}

/// Returns the wall time on which a replica finds the clocks of the voters to agree.
pub fn agreed_time(replica: &Replica<impl ChunkedMachine>, now: Now) -> Option<WallTime> {
    replica.paxos()?.acceptor.agreed_time(now)
}

/// Returns the time that a replica has measured since its applied slots, if its group counts elapsed time.
pub fn time_step(replica: &Replica<impl ChunkedMachine>, now: Now) -> Option<TimeStep> {
    let acceptor = &replica.paxos()?.acceptor;
    Some(acceptor.stamp(acceptor.stopwatch, now)?.step)
}

/// Returns the position of a replica's journal, once it has read that.
pub fn journal_position(replica: &Replica<impl ChunkedMachine>) -> Option<u64> {
    let ReplicaState::Running(running) = &replica.state else { return None };
    Some(seedfast_runtime::durable_position(&running.storage.journal))
}

/// Responds to a client or an operator in place of a replica that does not run.
pub fn refuse_input(input: Input, out: &mut Outbox) {
    match input {
        Input::Request { connection, session, sequence, .. } => {
            Waiter { connection, session, sequence }.respond(Status::NotLeader, None, &[], out);
        }
        Input::Control(command) => control::refuse(&command, out),
        _ => {}
    }
}
