//! Judges one replica by its inputs and outputs, in the turn in which a rule applies.
//!
//! The [oracles](super::oracles) compare what all nodes report, and see a broken rule once it has a consequence: a lease
//! that lasts too long needs a successor and a read for that. An audit needs no coincidence, because it requires every
//! output to be justified by the frames that the replica has received and sent. It uses only the replica's own clock,
//! so it also applies under pauses and clock faults. It adds no output to a correct run.
//!
//! - [`voter`]: promises, votes and grants; [`follower`]: hints, elections and reads at followers
//! - [`term`]: a leader's reads, leases, transfers and one-sided writes; [`changes`]: its stop-signs and upgrades
//! - [`proposals`], [`remote`]: what a leader sends and decides; [`tenure`]: why it resigns; [`room`], [`quota`]: which requests it refuses
//! - [`stored`], [`ring`], [`timestamps`]: the bytes on the devices; [`excuses`]: doubts and halts
//! - [`exchange`]: what an input obliges to, in [`replies`], [`timers`], [`election`] and [`catch_up`]
//! - [`clocks`]: the time and the alarms that follow from the clocks of the voters
//! - [`duties`]: that no request and no peer waits in vain
//!
//! A rule states a property, or a bound that leaves [`SLACK`] to the core's heuristics. It never repeats their formulas.

/// Returns a violation of the rule `$name` of `$invariant` unless the condition holds.
macro_rules! require {
    ($invariant:literal, $name:literal, $holds:expr, $($what:tt)+) => {
        let holds: bool = $holds;
        if !holds {
            $crate::judging::audit::broken_rule($invariant, $name, format!($($what)+))?;
        }
    };
}

mod catch_up;
mod changes;
mod clocks;
mod duties;
mod election;
mod exchange;
mod excuses;
mod follower;
mod proposals;
mod quota;
mod remote;
mod replies;
mod ring;
mod room;
mod stored;
mod tenure;
mod term;
#[cfg(test)]
mod tests;
mod timers;
mod timestamps;
mod voter;

pub(crate) use quota::TRUE_LEN;

use crate::oracles::{Verdict, broken};
use clocks::ClockAudit;
use duties::DutyAudit;
use exchange::{ExchangeAudits, TurnMessages};
use excuses::ExcuseAudit;
use follower::FollowerAudit;
use room::RoomAudit;
use seedfast_core::client::{Request, Response};
use seedfast_core::machine::{ChunkedMachine, CommandSupport, TimeStep};
use seedfast_core::paxos::__private::time_step;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::DigestPurpose::{Conflict, Different, Forked, Quarantined};
use seedfast_core::paxos::wire::{Address, ClockFrame, DigestFrame, HEADER, Message, kind, newest_of};
use seedfast_core::paxos::{Config, Members, Replica, ReplicaStatus, Slot};
use seedfast_core::process::Room;
use seedfast_core::{
    Buffer, Duration, GroupId, Input, Instant, Kind, NodeId, Now, ObservationKind, Outbox, Output, PeerSet,
    Process, WallTime,
};
use stored::StorageAudit;
use term::TermAudit;
use voter::VoterAudit;

/// The factor by which a replica may deviate from a time or a window of its `Config`, where that only guides a heuristic.
const SLACK: u64 = 4;
/// Number of the longest election timeouts after which any wait has ended, and any evidence is out of date.
const PATIENCE: u64 = 16;

/// Returns the verdict that a rule is violated. Campaigns group failures by the name at the end of the sentence.
#[cold]
pub fn broken_rule(invariant: &str, name: &str, what: String) -> Verdict {
    broken(invariant, what + " [rule " + name + "]")
}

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
    /// Its wall clock is the replica's time, which [`clocks`] judges.
    now: Now,
    /// What its own wall clock shows.
    wall: WallTime,
    me: NodeId,
    input: &'a Input,
    config: &'a Config,
    frame_limit: u32,
    /// The configuration before the turn.
    members: &'a Members,
    /// The replica after the turn.
    replica: &'a Replica<M>,
}

impl<M: ChunkedMachine> AuditedTurn<'_, M> {
    /// The time that the replica has measured since its applied slots, if the group counts elapsed time.
    fn time_step(&self) -> Option<TimeStep> {
        time_step(self.replica, Now { wall: self.wall, ..self.now })
    }

    /// Whether the state machine needs a slot with the present time, for a query or for itself.
    fn is_outdated(&self, query: Option<&[u8]>) -> bool {
        match self.time_step() {
            Some(step) => self.replica.machine().is_outdated_after(step, query),
            None => self.replica.machine().is_outdated(self.now.wall, query),
        }
    }

    /// Whether a deadline depends on elapsed time, of which `millis` are not logged, or none is yet.
    fn has_unlogged_time(&self, millis: u64) -> bool {
        self.time_step().is_some_and(|step| {
            let forever = TimeStep::new(Duration::from_nanos(u64::MAX), None);
            (step.elapsed == Duration::ZERO || step.elapsed >= Duration::from_millis(millis))
                && self.replica.machine().is_outdated_after(forever, None)
        })
    }

    fn status(&self) -> ReplicaStatus {
        self.replica.status().expect("only running replicas are audited")
    }

    fn has_state(&self) -> bool {
        self.replica.progress(self.now.monotonic).is_some_and(|progress| progress.applied.is_some())
    }

    fn is_timer(&self, timer: Timer) -> bool {
        matches!(self.input, Input::Timer { id } if *id == timer.id())
    }

    fn ends_configuration(&self) -> bool {
        self.replica.members().is_some_and(|current| current.epoch != self.members.epoch)
    }

    /// Whether `at` is so recent that no heuristic may treat it as past.
    fn is_recent(&self, at: Instant) -> bool {
        self.now.monotonic < at + self.config.election_min.over(SLACK)
    }

    /// Whether less than `timeouts` of the longest election timeouts have passed since `at`.
    fn is_within(&self, at: Instant, timeouts: u64) -> bool {
        self.now.monotonic < at + self.config.election_max.times(timeouts)
    }

    /// Whether a replica with the decided prefix `slot` would keep clients waiting until it reaches `goal`.
    fn is_far_behind(&self, slot: Slot, goal: Slot) -> bool {
        slot.plus(SLACK * u64::from(self.config.window)) < goal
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

    /// Decodes a frame of any configuration.
    fn decode(&self, sender: NodeId, kind: Kind, frame: &Buffer) -> Option<Message> {
        let address =
            Address { cluster: self.members.cluster, group: self.config.group, epoch: epoch_of(frame)? };
        Message::decode(&address, sender, kind, frame).ok()
    }

    /// Whether a frame counts in the configuration of this turn. Decided values and snapshots do in all.
    fn is_current(&self, kind: Kind, frame: &[u8]) -> bool {
        is_about_decisions(kind) || epoch_of(frame) == Some(self.members.epoch)
    }
}

/// Whether these are the outputs for a frame that was refused, and so justifies nothing.
fn is_refusal(outputs: &[Output]) -> bool {
    matches!(outputs.first(), Some(Output::Observe { kind: ObservationKind::PROBE, bytes }) if bytes[..] == *b"frame-refused")
}

/// Whether the version of the group or that of the state machine lacks the command of a request.
fn is_too_new(replica: &Replica<impl ChunkedMachine>, request: &[u8]) -> bool {
    let machine = replica.machine();
    Request::decode(request).is_ok_and(|Request { payload, .. }| {
        machine.version_of(payload) > replica.version()
            || machine.support_of(payload) != CommandSupport::Enabled
    })
}

fn is_about_decisions(kind: Kind) -> bool {
    (kind::CATCH_UP..=kind::PIECE).contains(&kind)
}

fn epoch_of(frame: &[u8]) -> Option<u32> {
    frame.get(..HEADER)?.last_chunk().copied().map(u32::from_le_bytes)
}

/// The audits of all roles.
#[derive(Default)]
struct RoleAudits {
    voter: VoterAudit,
    stored: StorageAudit,
    excuses: ExcuseAudit,
    follower: FollowerAudit,
    clocks: ClockAudit,
    term: Option<TermAudit>,
}

impl RoleAudits {
    /// Judges the events of a turn in their order, and collects its `messages`.
    fn judge(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        outputs: &[Output],
        messages: &mut TurnMessages,
    ) -> Verdict {
        match *turn.input {
            Input::Receive { kind: kind::PIECE | DigestFrame::KIND | ClockFrame::KIND, .. } => {}
            Input::Receive { .. } if is_refusal(outputs) => {}
            Input::Receive { from, kind, ref frame, .. } => match turn.decode(from, kind, frame) {
                Some(message) if turn.is_current(kind, frame) => {
                    self.see(
                        turn,
                        &AuditEvent::Received { from, newest: newest_of(frame), message: &message },
                    )?;
                    messages.received = Some((from, message));
                }
                Some(_) => messages.other_epoch = epoch_of(frame).map(|epoch| (from, epoch)),
                None => {
                    return broken_rule(
                        "I17",
                        "frame-refused",
                        format!(
                            "a frame of {from} is not refused, although it is damaged or of another group"
                        ),
                    );
                }
            },
            ref input => self.see(turn, &AuditEvent::Input(input))?,
        }
        for output in outputs {
            match output {
                Output::Send { kind: DigestFrame::KIND, frame, .. } => {
                    let is_calm = DigestFrame::decode(frame).is_ok_and(|sent| {
                        !matches!(sent.purpose, Different | Quarantined | Conflict | Forked)
                    });
                    require!(
                        "I15",
                        "digest-alarm",
                        is_calm,
                        "a replica reports that its state or its log differs from a peer's, or that it is quarantined"
                    );
                }
                Output::Send { kind: ClockFrame::KIND, .. } => {}
                // These long frames would cost a second checksum, and the oracles judge the values in them.
                Output::Send { kind: kind::PIECE, .. } => {}
                Output::Send { kind: kind::ACCEPT, .. } if matches!(turn.input, Input::EndOfBurst) => {
                    self.see(turn, &AuditEvent::Output(output))?
                }
                Output::Send { to, kind, frame, .. } => {
                    let Some(message) = turn.decode(turn.me, *kind, frame) else {
                        return broken_rule(
                            "I43",
                            "valid-frame",
                            format!("a frame of kind {} is sent that its receiver has to refuse", kind.0),
                        );
                    };
                    if turn.is_current(*kind, frame) {
                        self.see(turn, &AuditEvent::Sent { to: *to, message: &message })?;
                        messages.sent.push((*to, message));
                    }
                }
                Output::Observe { kind: ObservationKind::PROBE, bytes } => {
                    self.see(turn, &AuditEvent::Probe(bytes))?;
                    messages.note_probe(bytes);
                }
                Output::Observe { kind, bytes } => {
                    if let Ok(Some(observed)) = Observation::decode(*kind, bytes) {
                        self.see(turn, &AuditEvent::Observed(&observed))?;
                        messages.note(observed);
                    }
                }
                Output::Respond { bytes, .. } => {
                    if let Ok(response) = Response::decode(bytes) {
                        self.see(turn, &AuditEvent::Responded(response))?;
                    }
                }
                Output::Timer { .. } => {}
                output => self.see(turn, &AuditEvent::Output(output))?,
            }
        }
        self.see(turn, &AuditEvent::End)
    }

    // Each caller passes one kind of event, so that most arms of the audits disappear when they are inlined.
    #[inline(always)]
    fn see(&mut self, turn: &AuditedTurn<'_, impl ChunkedMachine>, event: &AuditEvent<'_>) -> Verdict {
        match event {
            AuditEvent::Observed(Observation::Leader { ballot } | Observation::Propose { ballot, .. }) => {
                self.term.get_or_insert_with(|| TermAudit::new(*ballot, turn.now.monotonic));
            }
            AuditEvent::Observed(Observation::StepDown { .. }) => {
                self.term.take().map_or(Ok(()), |term| term.judge_end(turn))?;
                self.follower.forget_reads();
            }
            _ => {}
        }
        self.clocks.see(event);
        self.stored.see(turn, event)?;
        self.voter.see(turn, event)?;
        self.excuses.see(turn, event)?;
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
    frame_limit: u32,
    audits: RoleAudits,
    exchanges: ExchangeAudits,
    room: RoomAudit,
    /// The length of the longest snapshot that fits on every member, if the quota is judged.
    pub(crate) capacity: Option<u64>,
    duties: Option<Box<DutyAudit>>,
    has_halted: bool,
    /// Empty between turns.
    messages: TurnMessages,
}

impl<M: ChunkedMachine> Audited<M> {
    /// Creates a replica with a configuration that was checked.
    pub(crate) fn new(config: Config, machine: M) -> Self {
        let replica = Replica::new(config.clone(), machine).expect("the configuration was checked");
        Audited {
            replica,
            config,
            identity: None,
            frame_limit: 0,
            audits: RoleAudits::default(),
            exchanges: ExchangeAudits::default(),
            room: RoomAudit::default(),
            capacity: None,
            duties: None,
            has_halted: false,
            messages: TurnMessages::default(),
        }
    }

    /// Judges its [`duties`] too.
    pub(crate) fn with_duties(mut self) -> Self {
        (self.duties, self.messages.is_detailed) = (Some(Box::default()), true);
        self
    }

    fn judge(&mut self, now: Now, input: &Input, outputs: &[Output]) -> Verdict {
        let Audited { replica, config, audits, exchanges, messages, .. } = self;
        let (Some((me, members)), Some(current)) = (&mut self.identity, replica.members()) else {
            require!(
                "I19",
                "halt-final",
                !self.has_halted || outputs.is_empty(),
                "a replica goes on after it has halted"
            );
            self.has_halted |= matches!(outputs.last(), Some(Output::Halt { .. }));
            if !self.has_halted {
                DutyAudit::judge_startup(input, outputs)?;
            }
            return audits.excuses.judge_halt(input, outputs);
        };
        let (wall, now) = (now.wall, Now { wall: replica.time(now), ..now });
        let turn = AuditedTurn {
            now,
            wall,
            me: *me,
            input,
            config,
            frame_limit: self.frame_limit,
            members,
            replica,
        };
        exchanges.timers.update(input, outputs);
        let mut verdict =
            audits.judge(&turn, outputs, messages).and_then(|()| exchanges.judge(&turn, messages, audits));
        verdict = verdict.and_then(|()| audits.clocks.judge(&turn, wall, outputs));
        if let Some(duties) = &mut self.duties {
            verdict =
                verdict.and_then(|()| duties.judge(&turn, outputs, messages, &exchanges.timers, audits));
        }
        messages.clear();
        if current.epoch == members.epoch {
            return verdict;
        }
        members.clone_from(current);
        verdict.and_then(|()| changes::judge_connections(current, outputs))
    }
}

impl<M: ChunkedMachine> Process for Audited<M> {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if !out.observing() {
            return self.replica.turn(now, input, out);
        }
        if let Input::Start(start) = &input {
            self.identity = Some((start.node, Members::initial(start.cluster, self.config.voters)));
            self.frame_limit = start.frame_limit;
            self.audits.voter.started = now.monotonic;
            self.audits.follower.has_region = start.devices.len() > 1;
        }
        let is_admitted = self.room.admits(&self.replica, &self.config, &input);
        self.audits.clocks.note_timestamp(self.replica.last_timestamp());
        let earlier = out.outputs().len();
        self.replica.turn(now, input.clone(), out);
        let outputs = &out.outputs()[earlier..];
        let may_owe = self.duties.is_some()
            || self.audits.stored.ring.owes_offer
            || self.audits.term.as_ref().is_some_and(|term| term.record.has_found_expired);
        if outputs.is_empty() && matches!(input, Input::EndOfBurst) && !may_owe {
            return;
        }
        let mut verdict = self.judge(now, &input, outputs);
        verdict = verdict.and_then(|()| self.room.judge_order(&input));
        if is_admitted {
            verdict = verdict.and_then(|()| room::judge_admitted(&self.replica, &input, outputs));
        }
        if let Some(capacity) = self.capacity {
            verdict = verdict.and_then(|()| quota::judge_refusal(&self.replica, capacity, &input, outputs));
        }
        if let Err(violation) = verdict {
            // Nothing after a halt would be observed.
            out.outputs_mut().pop_if(|last| matches!(last, Output::Halt { .. }));
            out.observe(ObservationKind::CONTRACT, |text| {
                text.extend(format!("{} {}", violation.invariant, violation.what).bytes());
            });
        }
    }

    fn room(&self, group: GroupId) -> Room {
        let room = self.replica.room(group);
        self.room.reported.set(Some(room));
        self.room.is_outdated.set(false);
        room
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
