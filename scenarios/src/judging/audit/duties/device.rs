//! What a replica has asked of its devices. An idle journal gets its mark after `Config::rest`, and a replica knows for how
//! long it has been waiting for its device.

use super::turn::DutyTurn;
use crate::oracles::Verdict;
use seedfast_core::journal::frame::{Header, RecordKind};
use seedfast_core::paxos::timer::Timer;
use seedfast_core::storage::{Durability, Step};
use seedfast_core::{Completion, DeviceId, Duration, Input, Instant, OperationId, Output};

/// The purpose of an operation, as its shape and its bytes show it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DeviceWork {
    Records,
    Mark,
    Piece,
    Sync,
    Checkpoint,
    Read,
    Region,
}

/// The operations of one incarnation, since it read its journal.
#[derive(Default)]
pub(super) struct DeviceActivity {
    in_flight: Vec<(OperationId, DeviceWork)>,
    /// What was submitted in this turn.
    pub(super) begun: Vec<DeviceWork>,
    /// The records and pieces among that.
    pub(super) written: Vec<Header>,
    /// Whether an operation has failed. A write to a full device waits without being in flight, and is repeated.
    pub(super) has_failed: bool,
    /// The end of the first burst after which the journal has had operations in flight, and completed none.
    waiting_since: Option<Instant>,
    /// The longest such wait that has ended.
    pub(super) longest_wait: Duration,
    /// Whether durable records lack a mark. That is unknown after a restart.
    lacks_mark: Option<bool>,
}

impl DeviceActivity {
    pub(super) fn has(&self, work: DeviceWork) -> bool {
        self.count(work) > 0
    }

    pub(super) fn count(&self, work: DeviceWork) -> usize {
        self.in_flight.iter().filter(|(_, other)| *other == work).count()
    }

    pub(super) fn is_idle(&self) -> bool {
        self.in_flight.is_empty() && !self.has_failed
    }

    pub(super) fn update(&mut self, now: Instant, input: &Input, outputs: &[Output]) {
        self.begun.clear();
        self.written.clear();
        if let Input::Completed { op, result } = input {
            let work = self.in_flight.extract_if(.., |(other, _)| other == op).next().map(|(_, work)| work);
            if work != Some(DeviceWork::Region) {
                self.has_failed |= matches!(result, Completion::Failed(_)) && work != Some(DeviceWork::Read);
                self.longest_wait =
                    self.longest_wait.max(now.since(self.waiting_since.take().unwrap_or(now)));
            }
            match work {
                Some(DeviceWork::Records) => self.lacks_mark = Some(true),
                // The metadata has a mark too.
                Some(DeviceWork::Checkpoint) => self.lacks_mark = None,
                _ => {}
            }
        }
        for output in outputs {
            let (op, work) = match output {
                Output::Submit { op, chain, durability, .. } => (op, self.classify(chain, *durability)),
                Output::Read { op, device: DeviceId(0), .. } => (op, DeviceWork::Read),
                Output::Read { op, .. }
                | Output::Grant { op, .. }
                | Output::Revoke { op, .. }
                | Output::RemoteWrite { op, .. } => (op, DeviceWork::Region),
                _ => continue,
            };
            self.in_flight.push((*op, work));
            self.begun.push(work);
        }
        if matches!(input, Input::EndOfBurst)
            && self.in_flight.len() > self.count(DeviceWork::Region) + self.begun_after_records()
        {
            self.waiting_since.get_or_insert(now);
        }
    }

    /// Number of operations that began after the records of the burst, and so count from the next one on.
    fn begun_after_records(&self) -> usize {
        self.begun.iter().filter(|work| !matches!(work, DeviceWork::Records | DeviceWork::Region)).count()
    }

    fn classify(&mut self, chain: &[Step], durability: Durability) -> DeviceWork {
        let [Step::Write { buffer, .. }] = chain else {
            return if chain.is_empty() { DeviceWork::Sync } else { DeviceWork::Checkpoint };
        };
        let (mut bytes, earlier) = (&buffer[..], self.written.len());
        while let Ok(header) = Header::peek(bytes) {
            bytes = bytes.get(header.padded() as usize..).unwrap_or_default();
            self.written.push(header);
        }
        match self.written.get(earlier) {
            Some(header) if header.kind == RecordKind::Piece as u8 => DeviceWork::Piece,
            _ if durability == Durability::Durable => DeviceWork::Records,
            _ => {
                self.lacks_mark = Some(false);
                DeviceWork::Mark
            }
        }
    }

    pub(super) fn judge(&self, turn: &DutyTurn<'_>) -> Verdict {
        if self.has_failed {
            return Ok(());
        }
        let rest = turn.config.rest;
        let is_time_for_mark =
            if rest == Duration::ZERO { turn.ends_burst() } else { turn.is_timer(Timer::Rest) };
        let is_writing = self.has(DeviceWork::Records) || self.has(DeviceWork::Mark);
        require!(
            "I43",
            is_time_for_mark || !self.begun.contains(&DeviceWork::Mark),
            "a mark is written before the journal has been idle for {rest}"
        );
        if self.lacks_mark == Some(true) && !is_writing {
            let is_planned = !turn.ends_burst() || turn.timers.is_due_by(Timer::Rest, turn.now + rest);
            require!("I42", is_planned && !is_time_for_mark, "an idle journal gets no mark");
        }
        if turn.sets(Timer::Rest) {
            let is_needed =
                self.lacks_mark != Some(false) && !is_writing && !turn.timers_before.is_set(Timer::Rest);
            require!("I43", is_needed, "the timer for a mark is set without a cause");
        }
        if matches!(turn.input, Input::Timer { .. }) {
            let waited = self.waiting_since.map(|since| turn.now.since(since));
            let is_known = turn.replica.is_stalled(waited.unwrap_or_default()) == waited.is_some();
            require!("I28", is_known, "the replica misjudges its wait for the device, which is {waited:?}");
        }
        Ok(())
    }
}
