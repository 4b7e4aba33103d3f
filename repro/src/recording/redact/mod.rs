//! Removes from a recording every byte that clients sent or received or that was stored for them; the result still
//! replays (`docs/operating/recording.md`).
//!
//! There are two passes. The first one replays the recording and collects what the inputs alone do not contain: the
//! lengths of the state machine's replies, and which bytes belong to which snapshot. The second one replays the
//! recording once more, passes each input, with other payloads in it, to a twin whose state machine returns replies of
//! the same lengths, and records the twin. After each turn the outputs of both must be equal, sizes and offsets
//! included; otherwise nothing is written.

mod device;
mod inputs;
mod played;
mod secret;
mod shape;
mod stream;

pub(super) use played::{MACHINE, ReplayedMachine};
pub(super) use secret::Secret;

use super::replica::open;
use device::InitialImage;
use played::{CallResults, ResultRecorder};
use seedfast_campaign::panics::quietly;
use seedfast_campaign::user_error::UserError;
use seedfast_core::journal::{Identity, Layout};
use seedfast_core::paxos::Replica;
use seedfast_core::recording::{
    MAGIC, Recorder, RecordingEnd, RecordingEntry, RecordingHeader, Replay, Sink, Unreadable, rescue, seal,
    was_running,
};
use seedfast_core::runtime::drive::Tap;
use seedfast_core::{Completion, Input, Now, OperationId, Outbox, Output, Process, Range, Step};
use seedfast_replay::Reporter;
use seedfast_scenarios::recorded;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::rc::Rc;
use stream::SnapshotStream;

/// Upper bound of the length of the encoded results: the length of the largest block of a recording, which contains
/// them.
const MOST: usize = 1 << 30;

/// Everything that the passes have collected about a recording and that redacting an input needs.
pub(super) struct Learned<'a> {
    secret: &'a Secret,
    image: InitialImage,
    /// The identity of the journal that is read, and its layout.
    journal: Option<(Identity, Layout)>,
    /// The new checksum of each frame, by its old one.
    checksums: BTreeMap<u64, u64>,
    /// The new id of each value that a record holds, by its old one.
    names: BTreeMap<u64, u64>,
    /// By a piece's checksum: the slot of its snapshot, and the offset in it at which the next piece begins.
    pieces: BTreeMap<u64, (u64, u64)>,
    /// The snapshots, by slot.
    streams: BTreeMap<u64, SnapshotStream>,
    out: Outbox,
}

/// Pending reads, and whether anything was written; used by both passes.
#[derive(Default)]
struct PendingReads {
    reads: BTreeMap<OperationId, Range>,
    /// Whether anything was written. Data that is read after that may be what was written.
    wrote: bool,
}

impl PendingReads {
    fn note(&mut self, outputs: &[Output]) {
        for output in outputs {
            match output {
                Output::Read { op, range, .. } => {
                    self.reads.insert(*op, *range);
                }
                Output::Submit { .. } => self.wrote |= writes(output).next().is_some(),
                _ => {}
            }
        }
    }

    /// Returns the range whose bytes a completion returns, and whether nothing had been written before.
    fn complete(&mut self, input: &Input) -> Option<(Range, bool)> {
        let Input::Completed { op, .. } = input else { return None };
        self.reads.remove(op).map(|range| (range, !self.wrote))
    }
}

fn writes(output: &Output) -> impl Iterator<Item = &[u8]> {
    let chain = if let Output::Submit { chain, .. } = output { chain.as_slice() } else { &[] };
    chain.iter().filter_map(|step| if let Step::Write { buffer, .. } = step { Some(&**buffer) } else { None })
}

/// A step of a replay.
enum ReplayStep<'a> {
    /// A turn with this input is about to run.
    Input(Now, &'a Input),
    /// The turn has run and produced these outputs.
    Outputs(&'a [Output]),
    /// The turn panicked when it was recorded, and panics here too.
    Panicked,
    /// The turn did not end when it was recorded. It does not run, because it may hang or crash.
    Unfinished,
    /// The recording contains the turn's outputs, so they were compared.
    Compared,
}

fn is_end(record: &Result<Option<RecordingEntry>, Unreadable<io::Error>>) -> bool {
    matches!(record, Ok(None) | Err(Unreadable::Torn { .. }))
}

/// Replays a recording with the process that `make` creates, and calls `each` for every step.
///
/// # Errors
/// The recording cannot be replayed to its end by this build, or `each` returned an error.
fn walk<P: Process>(
    path: &Path,
    reporter: &Reporter,
    make: impl FnOnce(&RecordingHeader) -> Result<P, String>,
    each: &mut dyn FnMut(ReplayStep<'_>) -> Result<(), String>,
) -> Result<Option<RecordingEnd>, UserError> {
    let problem = |why: String| UserError::new(format!("{} cannot be redacted: {why}", path.display()));
    let failed = |why: Unreadable<io::Error>| problem(why.to_string());
    let mut reading = open(path).map_err(failed)?;
    if reading.header().machine.starts_with(MACHINE) {
        return Err(problem("it is redacted already".into()));
    }
    let mut replay = Replay::new(make(reading.header()).map_err(problem)?);
    let (mut turns, commit) = (0, recorded::commit_of(&reading.header().build));
    let mut ahead = None;
    loop {
        let record = match ahead.take().unwrap_or_else(|| reading.record()) {
            Ok(Some(record)) => record,
            Ok(None) | Err(Unreadable::Torn { .. }) => return Ok(None),
            Err(why) => return Err(failed(why)),
        };
        let (mut is_turn, mut has_outputs, mut end) = (false, false, None);
        match &record {
            RecordingEntry::Turn { now, input } => {
                is_turn = true;
                turns += 1;
                reporter.turn(turns);
                each(ReplayStep::Input(*now, input)).map_err(problem)?;
                if replay.compared() && was_running(&reading) && is_end(ahead.insert(reading.record())) {
                    each(ReplayStep::Unfinished).map_err(problem)?;
                    return Ok(None);
                }
            }
            RecordingEntry::Outputs { .. } => has_outputs = true,
            RecordingEntry::End { why, .. } => end = Some(*why),
        }
        match quietly(|| replay.take(record)) {
            Ok(Ok(())) => {}
            Ok(Err(difference)) => {
                return Err(problem(format!(
                    "it does not replay here ({difference}); redact it with {commit}"
                )));
            }
            Err(why) => {
                if !is_end(&ahead.take().unwrap_or_else(|| reading.record())) {
                    return Err(problem(format!(
                        "a turn panics here that did not panic when it was recorded: {why}"
                    )));
                }
                each(ReplayStep::Panicked).map_err(problem)?;
                return Ok(None);
            }
        }
        if is_turn {
            let outputs = replay.turn().map_or(&[][..], |turn| &turn.outputs);
            each(ReplayStep::Outputs(outputs)).map_err(problem)?;
        }
        if has_outputs {
            each(ReplayStep::Compared).map_err(problem)?;
        }
        if end.is_some() {
            return Ok(end);
        }
    }
}

/// Writes the recording `from` to `to` without the data of clients, and reports each turn to `reporter`.
///
/// # Errors
/// The recording cannot be read, replayed or written, or the outputs of its twin differ. Then `to` is not created.
pub(super) fn redact(from: &Path, to: &Path, secret: &Secret, reporter: &Reporter) -> Result<(), UserError> {
    let (learned, answers) = learn(from, secret, reporter)?;
    let name = to.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    let temporary = to.with_file_name(format!(".{name}.{}.draft", std::process::id()));
    // The draft keeps this mode when it is filled.
    seedfast_campaign::files::write_private(&temporary, &[])?;
    let result = record(from, &temporary, learned, &answers, reporter)
        .and_then(|()| File::open(&temporary).map_err(|error| cannot_write(to, &error)))
        .and_then(|redacted| seedfast_campaign::files::write_private_from(to, redacted));
    let _ = std::fs::remove_file(&temporary);
    result
}

fn cannot_write(path: &Path, error: &io::Error) -> UserError {
    let why = seedfast_campaign::files::plain(error);
    UserError::new(format!("cannot write {}: {why}; free some space or give another path", path.display()))
}

/// Runs the first pass.
fn learn<'a>(
    from: &Path,
    secret: &'a Secret,
    reporter: &Reporter,
) -> Result<(Learned<'a>, CallResults), UserError> {
    let mut learned = Learned {
        secret,
        image: InitialImage::default(),
        journal: None,
        checksums: BTreeMap::new(),
        names: BTreeMap::new(),
        pieces: BTreeMap::new(),
        streams: BTreeMap::new(),
        out: Outbox::new(false),
    };
    let answers = Rc::new(RefCell::new(CallResults::default()));
    let results = answers.clone();
    let make = |header: &RecordingHeader| {
        recorded::replica_of(header, ResultRecorder::new(recorded::store(header)?, results))
    };
    let mut pending = PendingReads::default();
    walk(from, reporter, make, &mut |step| {
        match step {
            ReplayStep::Input(_, input) => {
                let read = pending.complete(input);
                if let (Some((range, true)), Input::Completed { result: Completion::Data(bytes), .. }) =
                    (read, input)
                {
                    learned.image.read(range.at, bytes);
                }
                learned.note_input(input);
            }
            ReplayStep::Outputs(outputs) => {
                let before = pending.wrote;
                pending.note(outputs);
                if pending.wrote && !before {
                    learned.survey();
                }
                outputs.iter().flat_map(writes).for_each(|bytes| learned.note_write(bytes));
            }
            ReplayStep::Panicked | ReplayStep::Unfinished | ReplayStep::Compared => {}
        }
        Ok(())
    })?;
    if !pending.wrote {
        learned.survey();
    }
    learned.redact_image();
    let answers = answers.take();
    Ok((learned, answers))
}

/// A replica that runs the same turns with redacted inputs.
struct Twin<'a> {
    replica: Replica<ReplayedMachine>,
    learned: Learned<'a>,
    recorder: Recorder<ToFile>,
    pending: PendingReads,
    out: Outbox,
    /// The time and the redacted input of this turn; below, the turn's outputs.
    current: (Now, Input),
    outputs: Vec<Output>,
    turns: u64,
}

impl Twin<'_> {
    fn take(&mut self, step: ReplayStep<'_>) -> Result<(), String> {
        match step {
            ReplayStep::Input(now, input) => {
                if self.current.1 == Input::EndOfBurst {
                    self.recorder.burst();
                }
                let read = self.pending.complete(input);
                let redacted = self.learned.redact(input, read);
                self.recorder.input(now, &redacted);
                (self.current, self.turns) = ((now, redacted), self.turns + 1);
            }
            ReplayStep::Outputs(outputs) => {
                self.pending.note(outputs);
                self.turn().map_err(|why| format!("turn {} panics only when redacted: {why}", self.turns))?;
                self.compare(outputs)?;
            }
            ReplayStep::Panicked => {
                if self.turn().is_ok() {
                    return Err(format!("turn {} panicked, but does not when redacted", self.turns));
                }
            }
            ReplayStep::Unfinished => rescue(&mut self.recorder),
            ReplayStep::Compared => self.recorder.outputs(&self.outputs),
        }
        Ok(())
    }

    /// Runs the turn. The error is the message of a panic.
    fn turn(&mut self) -> Result<(), String> {
        let (now, input) = self.current.clone();
        self.outputs.clear();
        quietly(|| self.replica.turn(now, input, &mut self.out))?;
        self.out.swap(&mut self.outputs);
        self.outputs.retain(|output| !matches!(output, Output::Observe { .. }));
        Ok(())
    }

    /// Fails unless the recorded outputs `was` and those of the twin have the same shape.
    fn compare(&mut self, was: &[Output]) -> Result<(), String> {
        if let Some(place) = shape::difference(was, &self.outputs) {
            let turn = self.turns;
            return Err(format!(
                "output {} of turn {turn} depends on the data of clients and differs without it",
                place + 1
            ));
        }
        for (was, is) in was.iter().zip(&self.outputs) {
            writes(was).zip(writes(is)).for_each(|(was, is)| self.learned.note_twins(was, is));
        }
        Ok(())
    }
}

/// Runs the second pass.
fn record(
    from: &Path,
    to: &Path,
    learned: Learned<'_>,
    answers: &CallResults,
    reporter: &Reporter,
) -> Result<(), UserError> {
    let settings = answers.encode(learned.secret.mask());
    let problem = |why: &str| UserError::new(format!("{} cannot be redacted: {why}", from.display()));
    if settings.len() >= MOST {
        return Err(problem("the results of its state machine do not fit into one block"));
    }
    let file = File::create(to).map_err(|error| cannot_write(to, &error))?;
    let output_file =
        Rc::new(RefCell::new(OutputFile { file: BufWriter::new(file), number: 0, failed: None }));
    output_file.borrow_mut().put(&MAGIC);
    let mut header = open(from).map_err(|why| problem(&why.to_string()))?.header().clone();
    header.machine = header.machine.replacen(recorded::machine_of(&header), MACHINE, 1);
    header.limits = settings;
    let replica = replica(&header).map_err(|why| problem(&why))?;
    let mut twin = Twin {
        replica,
        learned,
        recorder: Recorder::new(&header, ToFile(output_file.clone())),
        pending: PendingReads::default(),
        out: Outbox::new(false),
        current: (Now::default(), Input::EndOfBurst),
        outputs: Vec::new(),
        turns: 0,
    };
    let end = walk(from, reporter, recorded::replica, &mut |step| twin.take(step))?;
    let Twin { recorder, .. } = twin;
    match end {
        Some(end) => recorder.finish(end),
        // If the recording has no end, neither has the redacted one.
        None => drop(recorder),
    }
    let result = output_file.borrow_mut().finish();
    result.map_err(|error| cannot_write(to, &error))
}

/// Creates the replica of a redacted recording, before its start.
///
/// # Errors
/// The replica cannot be created; the text is the reason, in one sentence.
pub(super) fn replica(header: &RecordingHeader) -> Result<Replica<ReplayedMachine>, String> {
    let played = ReplayedMachine::new(&header.limits)
        .map_err(|_| String::from("the recorded results of its state machine cannot be decoded"))?;
    recorded::replica_of(header, played)
}

/// The file that is written, and the first error that occurred.
struct OutputFile {
    file: BufWriter<File>,
    number: u32,
    failed: Option<io::Error>,
}

impl OutputFile {
    fn put(&mut self, bytes: &[u8]) {
        if self.failed.is_none() {
            self.failed = self.file.write_all(bytes).err();
        }
    }

    fn finish(&mut self) -> io::Result<()> {
        match self.failed.take() {
            Some(error) => Err(error),
            None => self.file.flush().and_then(|()| self.file.get_ref().sync_all()),
        }
    }
}

/// Writes the recorder's blocks to the file.
struct ToFile(Rc<RefCell<OutputFile>>);

impl Sink for ToFile {
    fn take(&mut self, block: &mut Vec<u8>) -> Result<(), RecordingEnd> {
        self.last(std::mem::take(block));
        Ok(())
    }

    fn last(&mut self, mut block: Vec<u8>) {
        let output_file = &mut *self.0.borrow_mut();
        seal(&mut block, output_file.number);
        output_file.number += 1;
        output_file.put(&block);
    }
}
