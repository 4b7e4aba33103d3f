//! A reference copy of the service that executes the decided log: every reply to a client has to equal the copy's.
//!
//! The copy executes the log in the world's total order, each slot as soon as the first replica applies it. That order
//! is a witness of linearizability for everything that goes through the log, whatever the command and however many keys
//! it accesses: a command takes effect between its invocation and its response, and its reply is that of a store that
//! executes one command at a time (I14). A read outside the log returns a state that the copy had while the read was in
//! flight (I16). Lists and registers are also judged without the log, by [`crate::linearizable`].
//!
//! - I24, sessions: `table`
//! - I25, time: the time passed to the state machine never steps back, even when the leader changes
//! - I35, expiry: without faults and with exact clocks, no read shows a key that had expired when it was sent
//! - I57, relative deadlines: `elapsed`

use super::by_slot::BySlot;
use super::clocks::TimeBound;
use super::elapsed::ElapsedTime;
use super::reference::{ModelledStore, ReferenceMachine};
use super::table::SessionTable;
use super::{By, ProtocolStep, Verdict, broken};
use crate::builds::initial_store;
use crate::client::call::is_in_session;
use crate::client::{Answered, SentRequest, rejection};
use crate::old_device;
use crate::paxos_scene::{least_session_bytes, store_limits};
use crate::words::short;
use crate::workload::Workload;
use seedfast_core::client::{Status, Verb};
use seedfast_core::machine::TimeStep;
use seedfast_core::paxos::observe::{CommandSeen, TIME_STEP, VERSION_DECIDED};
use seedfast_core::paxos::{Slot, ValueId};
use seedfast_core::{Duration, Instant, ObservationKind, SessionId, WallTime};
use seedfast_sim::{BTreeMap, RejectedRequest, Schedule, Violation};

/// A request, and the responses that the log allows for it.
struct TrackedRequest {
    sent: SentRequest,
    client: u8,
    /// The replies that are correct for it, or the session ids if it is a request for a session.
    replies: Vec<Vec<u8>>,
    opened: Vec<SessionId>,
    /// Whether a slot of the log contains the command although its session was not in the table at that slot.
    unknown: bool,
    /// Whether it is a command that cannot be decoded, and so is answered without a slot.
    is_invalid: bool,
    /// When the request was sent, if the leader's clock is known to be exact.
    time: Option<WallTime>,
    /// When it was first sent, in true time.
    sent_at: Instant,
}

/// The reference copy of the state machine and of the session table.
pub struct ReferenceStore {
    pub(crate) machine: Box<dyn ReferenceMachine>,
    table: SessionTable,
    time: WallTime,
    time_bound: Option<TimeBound>,
    elapsed: ElapsedTime,
    /// The elapsed time of the last slot that a replica began to apply, if the group counts it.
    step: Option<TimeStep>,
    /// The true time of the requests that are recorded next.
    pub(crate) now: Instant,
    /// The number of their client.
    pub(crate) client: u8,
    /// The first slot that the copy has not executed.
    next: Slot,
    batches: BySlot<Vec<(ValueId, Vec<CommandSeen>)>>,
    /// The values that were decided in slots from `next` on.
    decided: Vec<(Slot, ValueId)>,
    requests: BTreeMap<CommandSeen, TrackedRequest>,
    /// Reads outside the log that are in flight.
    reads: Vec<CommandSeen>,
    /// Responses received before their slot was observed as applied: the leader can crash between the two.
    early: Vec<Answered>,
    /// The first request whose response differed from the copy's.
    pub(crate) rejected: Option<RejectedRequest>,
    /// The last value with settings that a replica began to apply, and their version.
    upgrade: Option<(ValueId, u8)>,
    workload: Workload,
    /// The bytes of all replies so far.
    bytes: u64,
}

/// A reply larger than this fraction (one in `SHARE`) of `session_bytes` is not kept.
const SHARE: u64 = 16;

impl ReferenceStore {
    /// Creates the copy for a group that serves this workload.
    pub fn new(workload: &Workload) -> Self {
        let (old, generation) = (old_device::sessions(workload), workload.session_generation);
        let has_old_builds = workload.old_builds_millis > 0;
        let version = if has_old_builds { workload.old_version } else { workload.version };
        let store = initial_store(workload, store_limits(workload));
        ReferenceStore {
            machine: Box::new(ModelledStore::new(store, version as u8)),
            upgrade: None,
            table: SessionTable::new(workload.sessions as usize, old, generation),
            time: WallTime(i64::MIN),
            time_bound: None,
            elapsed: ElapsedTime::default(),
            step: None,
            now: Instant::ZERO,
            client: 0,
            next: Slot(0),
            batches: BySlot::default(),
            decided: Vec::new(),
            requests: BTreeMap::new(),
            reads: Vec::new(),
            early: Vec::new(),
            rejected: None,
            workload: *workload,
            bytes: 0,
        }
    }

    /// Also judges the time of each slot by the clocks of `schedule`.
    pub(crate) fn with_clocks(self, schedule: &Schedule) -> Self {
        ReferenceStore {
            time_bound: TimeBound::of(schedule, &self.workload),
            elapsed: ElapsedTime::of(schedule, &self.workload),
            ..self
        }
    }

    /// Records a request that a client sends for the first time. `time` is given in runs that I35 applies to.
    ///
    /// # Errors
    /// I14 if the store's reply to a read differs from the model's.
    pub fn sent(&mut self, sent: SentRequest, time: Option<WallTime>) -> Verdict {
        // With a bound of the drift, relative deadlines pass late on purpose.
        let time = time.filter(|_| self.workload.clock_drift == 0);
        let (command, is_read) = (sent.command, sent.verb == Verb::Query);
        let is_command = matches!(sent.verb, Verb::Command | Verb::Once);
        let replies = Vec::from_iter(is_command.then(|| self.machine.refusal_of(&sent.payload)).flatten());
        let is_invalid = !replies.is_empty();
        let mut request = TrackedRequest {
            sent,
            client: self.client,
            replies,
            is_invalid,
            opened: Vec::new(),
            unknown: false,
            time,
            sent_at: self.now,
        };
        self.elapsed.is_exact = time.is_some();
        if is_read {
            request.look(&mut *self.machine)?;
            self.reads.push(command);
        }
        self.requests.insert(command, request);
        Ok(())
    }

    /// Whether the request of that name is a command that needs a slot.
    pub fn is_command(&self, name: CommandSeen) -> bool {
        let request = self.requests.get(&name).filter(|request| !request.is_invalid);
        request.is_some_and(|request| matches!(request.sent.verb, Verb::Command | Verb::Once))
    }

    /// The size of the command of that name in bytes; 0 if it is unknown.
    pub fn length(&self, name: CommandSeen) -> u64 {
        self.requests.get(&name).map_or(0, |request| request.sent.payload.len() as u64)
    }

    /// Judges a response that a client accepted, now or once its slot has been applied.
    ///
    /// # Errors
    /// I14, I16 or I24 if it differs from the copy's.
    pub fn answered(&mut self, answered: Answered) -> Verdict {
        self.reads.retain(|read| *read != answered.command);
        match self.judge(&answered) {
            Some(verdict) => verdict.inspect_err(|violation| self.reject(answered.command, violation)),
            None => {
                self.early.push(answered);
                Ok(())
            }
        }
    }

    fn reject(&mut self, command: CommandSeen, violation: &Violation) {
        if let Some(request) = self.requests.get(&command) {
            self.rejected.get_or_insert(rejection(request.client, command, violation));
        }
    }

    /// Judges a response. Returns `None` if its command was not yet observed as applied.
    fn judge(&self, answered: &Answered) -> Option<Verdict> {
        let Answered { command, status, session, reply } = answered;
        let Some(request) = self.requests.get(command) else { return Some(Ok(())) };
        let (verb, notation) = (request.sent.verb, self.machine.notation());
        match status {
            Status::Done if verb == Verb::OpenSession => match request.opened.contains(session) {
                true => Some(Ok(())),
                false if request.opened.is_empty() || self.is_to_come(command) => None,
                false => Some(broken(
                    "I24",
                    format!(
                        "a client was given session {:x}, and the log gives it {:x}: another session was evicted than the \
                         one unused for longest, or an id was given out twice",
                        session.0, request.opened[0].0
                    ),
                )),
            },
            // The commands of RESP clients have no name, so the copy lacks their effects.
            Status::Done if self.workload.resp > 0 && !request.sent.is_exclusive => Some(Ok(())),
            Status::Done if request.replies.contains(reply) => Some(Ok(())),
            Status::Done if verb == Verb::Query && request.replies.is_empty() => {
                let read = short(&notation.command(&request.sent.payload));
                Some(broken("I35", format!("{read} was served at a time in the log from before it was sent")))
            }
            Status::Done if request.replies.is_empty() || self.is_to_come(command) => None,
            Status::Done => Some(broken(
                if verb == Verb::Query { "I16" } else { "I14" },
                format!(
                    "the reply to {} was {}, but a single copy that executes the log replies {}",
                    short(&notation.command(&request.sent.payload)),
                    short(&notation.reply(reply)),
                    short(&notation.reply(&request.replies[0]))
                ),
            )),
            Status::SessionUnknown if !request.unknown => None,
            Status::Stale => {
                let length = request.replies.first()?.len() as u64;
                let most = least_session_bytes(&self.workload);
                let may_be_gone = length > most / SHARE || self.bytes > most;
                Some(if may_be_gone {
                    Ok(())
                } else {
                    broken(
                        "I24",
                        format!(
                            "the reply to command {} of session {:x} was lost despite room for its {length} bytes",
                            command.sequence, command.session.0
                        ),
                    )
                })
            }
            _ => Some(Ok(())),
        }
    }

    /// Whether the command was proposed in a slot that the copy has not executed. A request that was sent several
    /// times can be in several slots, and a leader may crash after its response and before it was observed to apply
    /// the last of them.
    fn is_to_come(&self, command: &CommandSeen) -> bool {
        let mut batches = self.batches.from(self.next).flat_map(|(_, batches)| batches);
        batches.any(|(_, commands)| commands.contains(command))
    }

    /// Records the settings of a value or the elapsed time of a slot, if the observation is of them.
    pub(crate) fn see_version(&mut self, kind: ObservationKind, bytes: &[u8]) {
        if kind == TIME_STEP
            && let [elapsed, wall @ ..] = bytes.as_chunks().0
        {
            let wall = wall.first().map(|wall| WallTime(i64::from_le_bytes(*wall)));
            self.step = Some(TimeStep::new(Duration::from_nanos(u64::from_le_bytes(*elapsed)), wall));
        }
        if kind == VERSION_DECIDED
            && let Some((value, &[version])) = bytes.split_first_chunk()
        {
            self.upgrade = Some((ValueId(u64::from_le_bytes(*value)), version));
        }
    }

    /// Judges one step, in the world's total order.
    ///
    /// # Errors
    /// I24 or I25 if the slot violates them.
    pub fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        match *step {
            ProtocolStep::Propose { slot, value, commands, .. } if !commands.is_empty() => {
                let batches = self.batches.at(slot);
                if batches.iter().all(|(known, _)| *known != value) {
                    batches.push((value, commands.iter().collect()));
                }
                Ok(())
            }
            ProtocolStep::Decide { slot, value } if slot >= self.next => {
                self.decided.push((slot, value));
                Ok(())
            }
            ProtocolStep::Apply { slot, value, time, executed, .. } if slot == self.next => {
                if time < self.time {
                    let back = self.time.0.abs_diff(time.0);
                    return broken(
                        "I25",
                        format!(
                            "{} applies slot {slot}, and its time is {back} ns before that of an earlier slot",
                            by.node
                        ),
                    );
                }
                self.time_bound.iter().try_for_each(|bound| bound.judge(by, time))?;
                self.time = time;
                match self.step.take() {
                    Some(step) => {
                        self.elapsed.judge(by, slot, step)?;
                        self.machine.advance_by(time, step);
                    }
                    None => self.machine.advance(time),
                }
                self.next = slot.next();
                self.decided.retain(|(decided, _)| *decided != slot);
                self.upgrade.take_if(|(with_settings, _)| *with_settings != value);
                let batches = std::mem::take(self.batches.at(slot));
                let batch = batches.into_iter().find(|(known, _)| *known == value);
                self.execute(slot, batch.map(|(_, batch)| batch).unwrap_or_default(), &mut executed.iter())
            }
            _ => Ok(()),
        }
    }

    fn execute(
        &mut self,
        slot: Slot,
        batch: Vec<CommandSeen>,
        executed: &mut dyn Iterator<Item = CommandSeen>,
    ) -> Verdict {
        let mut next = executed.next();
        for command in batch {
            let Some(request) = self.requests.get_mut(&command) else { continue };
            match request.sent.verb {
                Verb::OpenSession => request.opened.push(self.table.open(slot)),
                Verb::Query | Verb::QueryAnywhere | Verb::QueryInLog => request.look(&mut *self.machine)?,
                Verb::Command | Verb::Once if request.is_invalid && self.workload.old_builds_millis == 0 => {
                    return broken("I38", format!("slot {slot} has a command that its leader cannot decode"));
                }
                Verb::Command | Verb::Once => {
                    let is_known = !is_in_session(command) || self.table.touch(command.session, slot);
                    request.unknown |= !is_known;
                    if next != Some(command) {
                        continue;
                    }
                    next = executed.next();
                    if !is_known {
                        return broken(
                            "I24",
                            format!(
                                "command {} of the evicted session {:x} took effect at slot {slot}",
                                command.sequence, command.session.0
                            ),
                        );
                    }
                    let mut reply = Vec::new();
                    self.machine.apply(self.time, &request.sent.payload, &mut reply)?;
                    self.elapsed.executed(request.sent_at);
                    self.bytes += reply.len() as u64;
                    request.replies.push(reply);
                }
            }
        }
        if let Some((_, version)) = self.upgrade.take() {
            self.machine.upgrade(version);
        }
        for read in &self.reads {
            if let Some(request) = self.requests.get_mut(read) {
                request.look(&mut *self.machine)?;
            }
        }
        for answered in std::mem::take(&mut self.early) {
            self.answered(answered)?;
        }
        Ok(())
    }

    /// Whether the command was decided in a slot that no replica has applied. A leader can crash right after its
    /// response, and a group that then loses its quorum for good never applies the slot.
    fn is_only_decided(&self, command: &CommandSeen) -> bool {
        self.batches.from(self.next).any(|(slot, batches)| {
            batches
                .iter()
                .any(|(value, commands)| self.decided.contains(&(slot, *value)) && commands.contains(command))
        })
    }

    /// Judges the responses that are left at the end of the run, when the replicas have converged.
    ///
    /// # Errors
    /// I24 if no slot of the log explains a response.
    pub fn finish(&mut self) -> Verdict {
        let unexplained = self.early.iter().find(|answered| !self.is_only_decided(&answered.command));
        let Some(&Answered { command, status, .. }) = unexplained else { return Ok(()) };
        let what = format!(
            "the response to command {} of session {:x} was {status:?}, which no slot of the log explains",
            command.sequence, command.session.0
        );
        broken("I24", what).inspect_err(|violation| self.reject(command, violation))
    }
}

impl TrackedRequest {
    /// Adds the machine's current reply to the correct ones.
    fn look(&mut self, machine: &mut dyn ReferenceMachine) -> Verdict {
        // Later states are allowed in any case: their deadlines come from writes that were concurrent with this read.
        if self.replies.is_empty() && self.time.is_some_and(|time| machine.is_stale(time, &self.sent.payload))
        {
            return Ok(());
        }
        let mut reply = Vec::new();
        machine.query(&self.sent.payload, &mut reply);
        if self.replies.last() != Some(&reply) {
            machine.check_query(&self.sent.payload, &reply)?;
            self.replies.push(reply);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
