//! One incarnation of a journal on a recording machine: recovery first, then the operations of the sequence.

use super::ledger::{BrokenRule, Demand, JournalModel, RecordChecker, RecoverySummary, Rule, fill, wrong};
use super::machine::{ExploredDevice, IoEvent};
use super::quick::{piece_id, setting};
use super::sequence::{AppendKind, Shape};
use seedfast_core::journal::frame::HEADER;
use seedfast_core::journal::{
    Checkpoint, Journal, JournalEvent, Record, RecordKind, Recovery, RecoveryStatus as Stage, Snapshot,
};
use seedfast_core::{Completion, OperationId, Outbox, Output, Range};
use seedfast_sim::draw::KeyedDraws;

/// The phase of an incarnation.
pub(super) enum RunPhase {
    /// Not started.
    None,
    Recovering(Box<Recovery>),
    Running(Box<Journal>),
    /// The device failed. The journal must do nothing more.
    Dead,
}

/// A snapshot in progress.
#[derive(Clone, Debug)]
struct SnapshotInProgress {
    slot: u64,
    digest: u64,
    pieces: Vec<u32>,
    /// Number of pieces submitted to the journal. `written` is the number of pieces written.
    handed: usize,
    written: usize,
    syncing: bool,
    durable: Option<Snapshot>,
}

/// The result of one step, as far as the explorer has to react to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RunEvent {
    /// Nothing changed that a crash could reveal.
    Nothing,
    /// A word was stored.
    Stored,
    /// Cache lines were flushed. This is the last point before a fence.
    Flushed,
    /// The set of images that a power loss may leave changed, or the demand on them rose.
    Changed,
    /// Only a process crash could reveal the change.
    Landed,
    /// Recovery succeeded.
    Recovered(RecoverySummary),
    /// The device failed, and this incarnation has to end.
    Died,
}

/// One incarnation of a journal with its machine.
pub(super) struct JournalRun {
    pub(super) machine: ExploredDevice,
    pub(super) phase: RunPhase,
    shape: Shape,
    out: Outbox,
    outputs: Vec<Output>,
    found: RecordChecker,
    taking: Option<SnapshotInProgress>,
    configure: Option<(u32, Vec<u8>)>,
    decided: u64,
    scratch: Vec<u8>,
    /// Number of completions delivered so far. It keys the draw that decides whether a burst ends.
    completions: u64,
    /// Whether the log is never idle long enough for an idle mark to be written.
    pub(super) is_busy: bool,
}

impl JournalRun {
    pub(super) fn new(shape: Shape) -> Self {
        JournalRun {
            machine: ExploredDevice::new(shape.model, super::sequence::CAPACITY as usize),
            phase: RunPhase::None,
            shape,
            out: Outbox::new(false),
            outputs: Vec::new(),
            found: RecordChecker::default(),
            taking: None,
            configure: None,
            decided: 0,
            scratch: Vec::new(),
            completions: 0,
            is_busy: false,
        }
    }

    /// Resets the state but keeps the allocated memory.
    pub(super) fn clear(&mut self) {
        self.machine.clear();
        (self.completions, self.decided) = (0, 0);
        self.is_busy = false;
        self.phase = RunPhase::None;
    }

    /// Starts a new incarnation from the contents of the machine's device.
    pub(super) fn start(&mut self) {
        self.taking = None;
        self.configure = None;
        self.found.clear();
        let recovery = Recovery::begin(setting(&self.shape), &mut self.out);
        self.phase = RunPhase::Recovering(Box::new(recovery));
        self.carry_out();
    }

    /// Submits the operations in the outbox to the machine.
    fn carry_out(&mut self) {
        self.out.swap(&mut self.outputs);
        for output in self.outputs.drain(..) {
            match output {
                Output::Submit { op, chain, durability, .. } => self.machine.submit(op, chain, durability),
                Output::Read { op, range, .. } => self.machine.read(op, range),
                _ => {}
            }
        }
    }

    fn journal(&mut self) -> Option<&mut Journal> {
        match &mut self.phase {
            RunPhase::Running(journal) => Some(journal),
            _ => None,
        }
    }

    /// The newest group on the device, if no idle mark confirms it.
    pub(super) fn unmarked(&self) -> Option<Range> {
        match &self.phase {
            RunPhase::Running(journal) if self.is_busy => Some(journal.newest()),
            _ => None,
        }
    }

    pub(super) fn is_running(&self) -> bool {
        matches!(self.phase, RunPhase::Running(_))
    }

    /// Whether the log is full, so that further records need not become durable.
    pub(super) fn is_full(&self) -> bool {
        matches!(&self.phase, RunPhase::Running(journal) if !journal.has_room(0))
    }

    /// Appends a record to the open group, if there is room for it.
    pub(super) fn append(
        &mut self,
        ledger: &mut JournalModel,
        what: AppendKind,
        (slot, ballot, epoch): (u64, u64, u32),
        bytes: u32,
        id: u64,
    ) -> Result<(), BrokenRule> {
        let mut value = std::mem::take(&mut self.scratch);
        fill(id, bytes as usize, &mut value);
        let name = id.to_le_bytes();
        let (kind, parts): (RecordKind, &[&[u8]]) = match what {
            AppendKind::Promise => (RecordKind::Promise, &[]),
            AppendKind::Vote => (RecordKind::Vote, &[&name, &value]),
            AppendKind::Learned => (RecordKind::Learned, &[&name, &value]),
            AppendKind::Configuration => (RecordKind::Configuration, &[&value]),
        };
        let length: usize = parts.iter().map(|part| part.len()).sum();
        let RunPhase::Running(journal) = &mut self.phase else { return Ok(()) };
        let may = what == AppendKind::Promise || (length <= journal.largest() && journal.has_room(length));
        if may {
            let number = journal.append(kind, slot, ballot, epoch, parts, &mut self.out);
            ledger.append(kind, (slot, ballot, epoch), parts.concat());
            if number != ledger.last() {
                return wrong(
                    Rule::GoesOn,
                    format!("record {} of this journal got the number {number}", ledger.last()),
                );
            }
        }
        self.scratch = value;
        Ok(())
    }

    /// Ends a burst: commits the open group.
    pub(super) fn burst(
        &mut self,
        ledger: &mut JournalModel,
        decided: u64,
        even_empty: bool,
    ) -> Result<(), BrokenRule> {
        let decided = decided.max(self.decided);
        self.decided = decided;
        ledger.decided(decided);
        let RunPhase::Running(journal) = &mut self.phase else { return Ok(()) };
        // If the log is full, the group waits for the next checkpoint.
        let _ = journal.commit(decided, even_empty, &mut self.out);
        if !self.is_busy {
            journal.rest(&mut self.out);
        }
        match journal.position() - ledger.last() {
            0 => {}
            1 => ledger.append(RecordKind::Note, (0, 0, 0), Vec::new()),
            more => {
                return wrong(
                    Rule::Appended,
                    format!("the journal appended {more} records that were not requested"),
                );
            }
        }
        self.carry_out();
        Ok(())
    }

    /// Begins a snapshot, unless one is in progress.
    pub(super) fn snapshot(&mut self, ledger: &mut JournalModel, slot: u64, pieces: &[u32], digest: u64) {
        if self.taking.is_some() {
            return;
        }
        let Some(journal) = self.journal() else { return };
        if journal.begin_snapshot(slot, 1).is_ok() {
            ledger.piece(slot, 0);
            self.taking = Some(SnapshotInProgress {
                slot,
                digest,
                pieces: pieces.to_vec(),
                handed: 0,
                written: 0,
                syncing: false,
                durable: None,
            });
            self.go_on(ledger);
        }
    }

    /// Requests an update of the metadata with a new configuration.
    pub(super) fn configure(&mut self, ledger: &mut JournalModel, epoch: u32, bytes: u32) {
        let mut configuration = Vec::new();
        fill(u64::from(epoch), bytes as usize, &mut configuration);
        self.configure = Some((epoch, configuration));
        self.go_on(ledger);
    }

    /// Advances the snapshot and the checkpoint as far as is possible now.
    fn go_on(&mut self, ledger: &mut JournalModel) {
        let RunPhase::Running(journal) = &mut self.phase else { return };
        if let Some(taking) = &mut self.taking {
            while taking.handed < taking.pieces.len() {
                let number = taking.handed as u32 + 1;
                let room = journal.piece_room();
                let wanted = taking.pieces[taking.handed] as usize;
                // The last piece must fit whatever length was requested, and pieces are aligned to units.
                let length = journal.layout().padded((HEADER + wanted) as u64) as usize;
                let last = number as usize == taking.pieces.len() || length > room;
                fill(piece_id(taking.digest, number), wanted.min(room), &mut self.scratch);
                ledger.piece(taking.slot, number);
                if journal.write_piece(&[&self.scratch], last, &mut self.out).is_err() {
                    break;
                }
                taking.handed += 1;
                if last {
                    taking.pieces.truncate(taking.handed);
                }
            }
            if taking.written == taking.pieces.len() && !taking.syncing {
                taking.syncing = journal.finish_snapshot(taking.digest, &mut self.out).is_ok();
            }
        }
        let durable = self.taking.as_ref().and_then(|taking| taking.durable);
        if durable.is_some() || self.configure.is_some() {
            // A configuration may be stored in a segment that is about to be released, so it is copied to the metadata,
            // as promises are.
            let recorded = ledger.configuration().map(|(epoch, bytes)| (epoch, bytes.to_vec()));
            let newest = self.configure.clone().max(recorded);
            let configuration = newest.as_ref().map(|(epoch, bytes)| (*epoch, &bytes[..]));
            let covered = durable.map_or(0, |snapshot| snapshot.slot);
            let promised = ledger.promised();
            let checkpoint =
                Checkpoint { promised, decided: self.decided, snapshot: durable, covered, configuration };
            if journal.checkpoint(&checkpoint, &mut self.out).is_ok() {
                ledger.checkpoint((promised, self.decided), durable.as_ref(), covered, configuration);
                self.configure = None;
                if durable.is_some() {
                    self.taking = None;
                }
            }
        }
        self.carry_out();
    }

    /// Executes one step. Returns `None` if no operation is in progress.
    pub(super) fn tick(
        &mut self,
        ledger: &mut JournalModel,
        demand: &mut Demand,
        draws: KeyedDraws,
    ) -> Result<Option<RunEvent>, BrokenRule> {
        let Some(did) = self.machine.step(draws) else { return Ok(None) };
        Ok(Some(match did {
            IoEvent::Stored => RunEvent::Stored,
            IoEvent::Flushed => RunEvent::Flushed,
            IoEvent::Launched | IoEvent::Fenced | IoEvent::Synced => RunEvent::Changed,
            IoEvent::Landed => RunEvent::Landed,
            IoEvent::Passed => RunEvent::Nothing,
            IoEvent::Completed(op, completion) => self.completed(op, completion, ledger, demand, draws)?,
        }))
    }

    fn completed(
        &mut self,
        op: OperationId,
        completion: Completion,
        ledger: &mut JournalModel,
        demand: &mut Demand,
        draws: KeyedDraws,
    ) -> Result<RunEvent, BrokenRule> {
        self.completions += 1;
        match std::mem::replace(&mut self.phase, RunPhase::None) {
            RunPhase::Recovering(recovery) => self.recovering(recovery, op, &completion, ledger, demand),
            RunPhase::Running(mut journal) => {
                let happened = journal.completed(op, completion, &mut self.out);
                self.phase = RunPhase::Running(journal);
                self.carry_out();
                self.running(&happened, ledger, demand, draws)
            }
            other => {
                self.phase = other;
                Ok(RunEvent::Nothing)
            }
        }
    }

    fn recovering(
        &mut self,
        mut recovery: Box<Recovery>,
        op: OperationId,
        completion: &Completion,
        ledger: &JournalModel,
        demand: &Demand,
    ) -> Result<RunEvent, BrokenRule> {
        let found = &mut self.found;
        let mut each = |record: Record<'_>| found.take(ledger, &record);
        let stage = recovery.step(op, completion, &mut each, &mut self.out);
        self.carry_out();
        match stage {
            Stage::Ignored | Stage::More => {
                self.phase = RunPhase::Recovering(recovery);
                if self.machine.is_idle() {
                    return wrong(
                        Rule::NoFalseAlarm,
                        "recovery has not ended, but no operation is in progress",
                    );
                }
                Ok(RunEvent::Nothing)
            }
            Stage::Recovered => {
                let (journal, restored) = recovery.finish();
                let outcome = ledger.judge(&self.found, &restored, demand)?;
                if journal.durable() != restored.last || journal.position() != restored.last {
                    return wrong(
                        Rule::GoesOn,
                        format!(
                            "recovered up to record {}, but durable up to {}",
                            restored.last,
                            journal.durable()
                        ),
                    );
                }
                self.decided = self.decided.max(journal.durable_decided());
                self.phase = RunPhase::Running(Box::new(journal));
                Ok(RunEvent::Recovered(outcome))
            }
            Stage::Refused(refusal) => {
                wrong(Rule::NoFalseAlarm, format!("recovery refused the image of a crash: {refusal}"))
            }
            Stage::Failed(_) => {
                self.phase = RunPhase::Dead;
                Ok(RunEvent::Died)
            }
        }
    }

    fn running(
        &mut self,
        happened: &JournalEvent,
        ledger: &mut JournalModel,
        demand: &mut Demand,
        draws: KeyedDraws,
    ) -> Result<RunEvent, BrokenRule> {
        match happened {
            JournalEvent::Checkpointed => {
                demand.state_from = ledger.newest_state();
            }
            JournalEvent::PieceWritten(_) => {
                if let Some(taking) = &mut self.taking {
                    taking.written += 1;
                }
            }
            JournalEvent::SnapshotDurable(snapshot) => {
                if let Some(taking) = &mut self.taking {
                    taking.durable = Some(*snapshot);
                }
            }
            JournalEvent::NoSpace => {
                if let RunPhase::Running(journal) = &mut self.phase {
                    journal.retry(&mut self.out);
                    self.carry_out();
                }
            }
            JournalEvent::Dead(_) => {
                self.phase = RunPhase::Dead;
                return Ok(RunEvent::Died);
            }
            JournalEvent::PieceUnreadable(number) => {
                return wrong(
                    Rule::Metadata,
                    format!("piece {number} cannot be read, but no fault damaged it"),
                );
            }
            JournalEvent::NotOurs
            | JournalEvent::Nothing
            | JournalEvent::Durable
            | JournalEvent::Piece { .. } => {}
        }
        let raised = self.acknowledge(ledger, demand)? || *happened == JournalEvent::Checkpointed;
        self.go_on(ledger);
        if draws.part(self.completions).chance(0, 700_000) {
            self.burst(ledger, self.decided, false)?;
        }
        Ok(if raised { RunEvent::Changed } else { RunEvent::Nothing })
    }

    /// Acknowledges what the journal reports as durable, because pending replies are sent at this point.
    pub(super) fn acknowledge(
        &mut self,
        ledger: &JournalModel,
        demand: &mut Demand,
    ) -> Result<bool, BrokenRule> {
        demand.state_to = ledger.newest_state();
        let RunPhase::Running(journal) = &self.phase else { return Ok(false) };
        let (durable, decided) = (journal.durable(), journal.durable_decided());
        if durable < demand.acked || durable > ledger.last() {
            return wrong(
                Rule::Acknowledged,
                format!("{durable} is durable, after {} of {} records", demand.acked, ledger.last()),
            );
        }
        let raised = durable > demand.acked || decided > demand.decided;
        demand.acked = durable;
        demand.decided = demand.decided.max(decided);
        Ok(raised)
    }
}
