//! One replica of the group on a device in memory, and the judge of each of its turns.

use super::super::CaseVerdict;
use super::super::driver::{HOME, first_start};
use super::store::FaultyStore;
use super::{DAMAGE, EVIDENCE, QUARANTINE, require};
use seedfast_core::blocking::BlockingDevice;
use seedfast_core::client::{Response, Status};
use seedfast_core::journal::{DeviceOrigin, Identity, Options, format};
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::wire::DigestPurpose::{Ahead, Area, Conflict, Copy, Doubt, Log, Vote};
use seedfast_core::paxos::wire::{DigestFrame, DigestPurpose, kind};
use seedfast_core::paxos::{Config, QuarantineCause, Replica, Slot, founding};
use seedfast_core::{
    Buffer, ConnectionId, ControlCommand, Geometry, Incarnation, Input, Instant, Kind, NodeId, Now, Outbox,
    Output, PeerSet, Process, Start, TimerId,
};
use seedfast_sim::BTreeMap;

/// A journal that only long cases fill by half. No case reaches its quota, even with the shortest pieces.
const LAYOUT: Options = Options { copy: 512, area: 96 << 10, segment: 16 << 10, segments: 6 };
const CAPACITY: u64 = 3 * LAYOUT.copy + 2 * LAYOUT.area + LAYOUT.segment * LAYOUT.segments as u64;
/// The connection of the requests whose responses a case awaits, and that of all reads.
pub(super) const AWAITED: ConnectionId = ConnectionId(1);
pub(super) const READER: ConnectionId = ConnectionId(2);
/// The connection on which repairs are permitted.
const DRIVER: ConnectionId = ConnectionId(3);

/// What a replica has done so far.
#[derive(Default)]
pub(super) struct MemberConduct {
    /// The frames that are not delivered yet.
    pub(super) sent: Vec<(PeerSet, Kind, Buffer)>,
    pub(super) response: Option<Status>,
    pub(super) halted: Option<String>,
    /// The causes for which it has been quarantined, or for which a case has given a reason.
    pub(super) causes: Vec<QuarantineCause>,
    /// Whether it has reported its present quarantine to its peers.
    pub(super) has_announced: bool,
    /// Whether its driver cannot preserve a state, and so permits no repair.
    pub(super) withholds_repair: bool,
    /// Whether its driver has permitted the repair of the present quarantine, in this incarnation.
    may_repair: bool,
    /// Whether its log may differ from that of a peer.
    pub(super) may_conflict: bool,
    /// Number of writes to its device.
    pub(super) writes: u64,
    /// The first slot that this incarnation has not applied.
    applied: Slot,
}

pub(super) struct GroupMember {
    pub(super) replica: Replica<FaultyStore>,
    pub(super) is_up: bool,
    /// Whether its device completes no operation.
    pub(super) is_stalled: bool,
    /// Whether its next incarnation stands for release 0.1.3.
    pub(super) is_old: bool,
    pub(super) inbox: Vec<Input>,
    pub(super) record: MemberConduct,
    config: Config,
    pub(super) device: Vec<u8>,
    /// Between turns it holds only the operations in flight.
    out: Outbox,
    timers: BTreeMap<TimerId, Instant>,
}

impl GroupMember {
    /// Formats the device of a replica that has not started.
    pub(super) fn new(node: NodeId, config: &Config, origin: DeviceOrigin) -> Self {
        let identity = Identity { origin, ..founding(HOME.cluster, HOME.group, node) };
        let mut device = vec![0; CAPACITY as usize];
        for (at, bytes) in format(&identity, &Geometry::nvm(CAPACITY), &LAYOUT).expect("the journal fits") {
            device[at as usize..][..bytes.len()].copy_from_slice(&bytes);
        }
        let store = FaultyStore::new(node, 0, false);
        GroupMember {
            replica: Replica::new(config.clone(), store).expect("the configuration is valid"),
            is_up: false,
            is_stalled: false,
            is_old: false,
            inbox: Vec::new(),
            record: MemberConduct::default(),
            config: config.clone(),
            device,
            out: Outbox::new(false),
            timers: BTreeMap::new(),
        }
    }

    /// Starts the next incarnation and lets it read its journal. The operations in flight are lost.
    pub(super) fn start(&mut self, now: Now, entropy: [u8; 32]) -> CaseVerdict {
        let (node, incarnation) = (self.replica.machine().node, self.replica.machine().incarnation + 1);
        let store = FaultyStore::new(node, incarnation, self.is_old);
        self.replica = Replica::new(self.config.clone(), store).expect("it was valid before");
        (self.inbox, self.timers, self.record.applied, self.record.halted) = Default::default();
        (self.is_up, self.is_stalled) = (true, false);
        self.record.may_repair = false;
        self.out.outputs_mut().clear();
        let (incarnation, has_announced) = (Incarnation(incarnation.into()), self.record.has_announced);
        let start = Start { incarnation, node, entropy, ..first_start(Geometry::nvm(CAPACITY)) };
        self.turn(now, Input::Start(start))?;
        while let Some((op, result)) = self.device.complete_next(&mut self.out) {
            self.turn(now, Input::Completed { op, result })?;
        }
        self.turn(now, Input::EndOfBurst)?;
        require(DAMAGE, self.is_up, "a replica starts from what it has stored")?;
        require(QUARANTINE, !has_announced || self.is_quarantined(), "a quarantine outlasts a restart")
    }

    /// Runs a burst with the completions, the timers and the inputs that are due.
    pub(super) fn burst(&mut self, now: Now) -> CaseVerdict {
        let mut inputs = std::mem::take(&mut self.inbox);
        while !self.is_stalled
            && let Some((op, result)) = self.device.complete_next(&mut self.out)
        {
            inputs.push(Input::Completed { op, result });
        }
        if self.replica.awaits_repair() && !self.record.withholds_repair {
            self.record.may_repair = true;
            inputs.push(Input::Control(ControlCommand {
                connection: DRIVER,
                bytes: Buffer::copy_from(b"repair"),
            }));
        }
        let mut is_idle = inputs.is_empty();
        inputs.into_iter().try_for_each(|input| self.turn(now, input))?;
        while let Some((&id, _)) = self.timers.iter().find(|(_, at)| **at <= now.monotonic) {
            self.timers.remove(&id);
            self.turn(now, Input::Timer { id })?;
            is_idle = false;
        }
        if is_idle { Ok(()) } else { self.turn(now, Input::EndOfBurst) }
    }

    pub(super) fn turn(&mut self, now: Now, input: Input) -> CaseVerdict {
        if let Input::Receive { kind: DigestFrame::KIND, frame, .. } = &input
            && self.replica.machine().is_old
        {
            self.compare_as_old_release(frame);
            return Ok(());
        }
        let (before, in_flight) = (self.replica.quarantine(), self.out.outputs().len());
        let withheld_data = self.replica.withholds_data();
        self.replica.turn(now, input, &mut self.out);
        let is_unconfirmed = withheld_data && self.replica.withholds_data();
        let lasting = before.and(self.replica.quarantine());
        for output in self.out.outputs_mut().split_off(in_flight) {
            match output {
                Output::Send { to, kind, frame, .. } => self.send(lasting, to, kind, frame)?,
                Output::Timer { id, at } => _ = self.timers.insert(id, at.unwrap_or(Instant::FAR_FUTURE)),
                Output::Respond { connection, bytes } => {
                    let status = Response::decode(&bytes).expect("responses are valid").status;
                    if connection == AWAITED {
                        self.record.response = Some(status);
                    } else if status == Status::Done && connection != DRIVER {
                        require(QUARANTINE, lasting.is_none(), "a quarantined replica serves no client")?;
                        require(QUARANTINE, !is_unconfirmed, "a disputed state is served to no client")?;
                    }
                }
                Output::Halt { why } => {
                    self.record.halted = Some(String::from_utf8_lossy(&why).into_owned());
                    self.is_up = false;
                }
                Output::Submit { .. } | Output::Read { .. } => {
                    self.record.writes += u64::from(matches!(output, Output::Submit { .. }));
                    self.out.push(output);
                }
                _ => {}
            }
        }
        self.judge_state(now, before)
    }

    /// Judges a frame of a turn throughout which the replica was in this quarantine, and sends it.
    fn send(
        &mut self,
        quarantine: Option<QuarantineCause>,
        to: PeerSet,
        kind: Kind,
        frame: Buffer,
    ) -> CaseVerdict {
        let purpose = purpose_of(kind, &frame);
        let (is_allowed, what) = match kind {
            _ if purpose == Some(DigestPurpose::Quarantined) => {
                self.record.has_announced = true;
                (self.is_quarantined(), "only a quarantined replica reports a quarantine")
            }
            _ if matches!(purpose, Some(Area | Doubt | Log | Conflict | Ahead)) => (true, ""),
            DigestFrame::KIND => (quarantine.is_none(), "a quarantined replica reports no digest"),
            kind::PRE_VOTE | kind::PREPARE | kind::ACCEPT | kind::HEARTBEAT => {
                (quarantine.is_none(), "a quarantined replica neither campaigns nor leads")
            }
            kind::SNAPSHOT | kind::PIECE => (
                quarantine.is_none_or(|cause| cause == QuarantineCause::DamagedMemory),
                "a quarantined replica supplies no snapshot of its state",
            ),
            _ => (true, ""),
        };
        if !self.replica.machine().is_old || !matches!(purpose, Some(Vote | Copy | Log)) {
            self.record.sent.push((to, kind, frame));
        }
        require(QUARANTINE, is_allowed, what)
    }

    fn judge_state(&mut self, now: Now, before: Option<QuarantineCause>) -> CaseVerdict {
        let Some(progress) = self.replica.progress(now.monotonic) else { return Ok(()) };
        let is_calm = self.record.may_conflict || self.replica.log_conflict().is_none();
        require(EVIDENCE, is_calm, "equal logs raise no alarm")?;
        let Some(cause) = self.replica.quarantine() else {
            require("I11", progress.applied >= Some(self.record.applied), "a state never moves back")?;
            self.record.applied = progress.applied.unwrap_or_default();
            self.record.has_announced = false;
            self.record.may_repair = false;
            return Ok(());
        };
        let is_kept = cause != QuarantineCause::Outvoted || self.record.may_repair || !progress.is_fetching;
        require(EVIDENCE, is_kept, "an outvoted state is replaced only after it was preserved")?;
        if before != Some(cause) {
            let has_state = self.record.applied > Slot(0);
            let has_reason = match cause {
                QuarantineCause::Outvoted if has_state => self.is_wrong(),
                QuarantineCause::DamagedMemory => !self.replica.machine().store.audit(),
                _ => self.record.causes.contains(&cause),
            };
            require(QUARANTINE, has_reason, &format!("a healthy replica is not quarantined as {cause:?}"))?;
            self.record.causes.push(cause);
        }
        require(
            QUARANTINE,
            progress.applied.is_none() && !self.leads(),
            "a quarantined replica is not ready and no leader",
        )
    }

    /// Replies to a leader's digest if it is of the present slot, and draws no conclusion.
    fn compare_as_old_release(&mut self, frame: &[u8]) {
        let mut frame = DigestFrame::decode(frame).expect("a replica sends valid frames");
        if frame.purpose == DigestPurpose::Compare && frame.slot == self.record.applied {
            let (leader, machine) = (PeerSet::one(frame.sender), self.replica.machine());
            let is_equal = frame.digest == machine.digest();
            frame.purpose = if is_equal { DigestPurpose::Equal } else { DigestPurpose::Different };
            (frame.sender, frame.digest) = (machine.node, machine.digest());
            self.record.sent.push((leader, DigestFrame::KIND, frame.encode(&mut self.out)));
        }
    }

    pub(super) fn describe(&self) -> String {
        let (replica, node) = (&self.replica, self.replica.machine().node);
        let state = if self.is_wrong() { "wrong" } else { "right" };
        match replica.quarantine() {
            _ if !self.is_up => format!("{node} is down"),
            Some(cause) => format!("{node} is quarantined, because {cause}"),
            None => format!(
                "{node} is {state} at slot {}, has a snapshot at {} and differs from {:?}",
                self.applied(),
                self.snapshot(),
                replica.differing_peers()
            ),
        }
    }

    pub(super) fn leads(&self) -> bool {
        self.is_up && self.replica.leader() == Some(self.replica.machine().node)
    }

    pub(super) fn applied(&self) -> Slot {
        self.record.applied
    }

    /// The slot of its durable snapshot.
    pub(super) fn snapshot(&self) -> Slot {
        self.replica.status().map_or(Slot(0), |status| status.snapshot)
    }

    pub(super) fn is_wrong(&self) -> bool {
        self.replica.machine().is_wrong()
    }

    pub(super) fn is_quarantined(&self) -> bool {
        self.replica.quarantine().is_some()
    }

    pub(super) fn is_disputed(&self) -> bool {
        !self.replica.differing_peers().is_empty()
    }

    /// Whether it has the right state and raises no alarm.
    pub(super) fn is_healthy(&self) -> bool {
        !self.is_quarantined() && !self.is_disputed() && !self.is_wrong()
    }
}

/// Returns the purpose of a frame with a digest.
pub(super) fn purpose_of(kind: Kind, frame: &[u8]) -> Option<DigestPurpose> {
    (kind == DigestFrame::KIND)
        .then(|| DigestFrame::decode(frame).expect("a replica sends valid frames").purpose)
}
