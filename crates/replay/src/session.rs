//! Replays recordings one after the other, and reports how each replay ended.

use crate::files;
use crate::lines::TurnFormatter;
use crate::subject::{ObservedProcess, RecordingFormat, RecordingOrigin, ReplaySubject, was_bounded};
use crate::watch::{Reporter, watched_until};
use seedfast_boundary::{Duration, Input, Instant, Now, Outbox, one_line};
use seedfast_campaign::duration::human;
use seedfast_campaign::options::Until;
use seedfast_campaign::panics::quietly;
use seedfast_campaign::text::{Console, Paint, count, shell_path};
use seedfast_campaign::user_error::UserError;
use seedfast_runtime::recording::{
    RecordingEnd, RecordingEntry, Replay, ReplayDifference, ReplayedTurn, TurnReader, Unreadable,
};
use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Replays recordings and returns the exit code of the worst of them.
///
/// # Errors
/// No recording has a turn, or the report cannot be printed.
pub fn replay_all(
    format: &Arc<dyn RecordingFormat>,
    paths: &[PathBuf],
    selection: &Selection,
    watchdog: std::time::Duration,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    let paint = console.paint();
    let (mut worst, mut differing) = (None, 0);
    // An unfinished turn may end this program, and with it the results of the other recordings.
    let runs_unfinished = paths.len() == 1;
    for path in paths {
        let (shared, name, selection) = (format.clone(), path.clone(), selection.clone());
        let interceptor = format.intercept_crashes();
        let signal = || interceptor.as_ref()?.signal();
        let ended = watched_until(watchdog, &|| signal().is_some(), console, move |reporter| {
            one(&*shared, &name, selection, runs_unfinished, reporter, paint)
        })?;
        let (code, text) = match ended {
            Ok(report) => report?,
            Err(turn) => match signal() {
                Some(signal) => crashed(&**format, path, turn, signal, paint),
                None => (Some(1), stuck(&**format, path, turn, watchdog, paint)),
            },
        };
        console.print(&text)?;
        // Only now, so that the crash still ends the program if the report waits for a lock of that thread.
        if let Some(interceptor) = &interceptor
            && interceptor.signal().is_some()
        {
            interceptor.abandon_thread();
        }
        // A recording that differs is worse than one whose turn loops, and that is worse than one that cannot be read.
        let weight = |code: &u8| [0, 2, 1, 3].iter().position(|one| one == code);
        worst = worst.into_iter().chain(code).max_by_key(weight);
        differing += usize::from(code == Some(3));
    }
    // The last recording may be the same although others are not.
    if differing > 0 && paths.len() > 1 {
        console.print(&format!("\n{differing} of {} recordings did not replay the same\n", paths.len()))?;
    }
    worst.ok_or_else(|| UserError::new("the recordings have no turns, so there is nothing to replay"))
}

/// The parts of a recording that are printed.
#[derive(Clone, Default)]
pub struct Selection {
    /// Where the replay stops.
    pub until: Option<Until>,
    /// Whether every turn is printed.
    pub is_verbose: bool,
    /// Only lines that contain one of these words are printed; all if it is empty.
    pub words: Vec<String>,
}

/// How a replay ended.
pub(crate) enum Ending {
    /// At the recording's end mark, which gives the reason.
    Marked(RecordingEnd),
    /// At the end of a file without an end mark.
    Open,
    /// In a turn that was still running when the recording ended.
    Unfinished,
    /// Before such a turn, whose input this line describes.
    Skipped(String),
    /// `--until` was reached.
    Stopped,
    Differs(Box<ReplayDifference>),
    Panicked {
        why: String,
        /// Whether the recording ends in that turn, so that the recorded replica panicked there as well.
        also_there: bool,
    },
    Unreadable(Unreadable<io::Error>),
}

type NextRecord = Result<Option<RecordingEntry>, Unreadable<io::Error>>;

fn is_end(record: &NextRecord) -> bool {
    matches!(record, Ok(None) | Err(Unreadable::Torn { .. }))
}

/// A recording that is being replayed.
pub(crate) struct RecordingReplay<'a> {
    reading: TurnReader<files::FileSource>,
    /// The next record, if it was read ahead.
    ahead: Option<NextRecord>,
    take_fatal_panic: fn() -> Option<String>,
    pub(crate) likely_causes: Box<dyn Fn() -> Vec<String>>,
    /// Whether an unfinished turn is executed, although it may hang or crash.
    runs_unfinished: bool,
    pub(crate) origin: RecordingOrigin,
    pub(crate) replay: Replay<ObservedProcess>,
    pub(crate) formatter: Option<TurnFormatter>,
    pub(crate) selection: Selection,
    pub(crate) reporter: &'a Reporter,
}

/// Replays one recording. Returns the exit code, which a protocol's recording without turns lacks, and the report.
fn one(
    format: &dyn RecordingFormat,
    path: &Path,
    selection: Selection,
    runs_unfinished: bool,
    reporter: &Reporter,
    paint: Paint,
) -> Result<(Option<u8>, String), UserError> {
    let name = path.display().to_string();
    let empty = || {
        let why = "it has no turns: the replica was killed before it wrote any, or its disk was full";
        format!("{}  {name}\n\n  {why}\n\n", paint.bold("EMPTY"))
    };
    let mut session = match RecordingReplay::open(format, path, format.is_protocol(), reporter) {
        Ok(Some(session)) => RecordingReplay { selection, runs_unfinished, ..session },
        Ok(None) => return Ok((None, empty())),
        Err(why) => {
            reporter.note(format!("error: {why}\n"))?;
            return Ok((Some(2), String::new()));
        }
    };
    if let Some(warning) = &session.origin.warning {
        reporter.note(format!("warning: {name}: {warning}\n"))?;
    }
    let ending = session.run(|session| session.print_turn())?;
    let is_cut = matches!(ending, Ending::Open | Ending::Unreadable(Unreadable::Torn { .. }));
    if format.is_protocol() && is_cut && session.replay.turn().is_none() {
        return Ok((None, empty()));
    }
    let mut text = session.summary(&name, &ending, paint);
    let differs = matches!(ending, Ending::Differs(_) | Ending::Panicked { also_there: false, .. });
    if differs && let Some(commit) = &session.origin.other_commit {
        text = format!("{}\n{}", text.trim_end(), session.read_rest(path, commit)?);
    } else if differs && format.is_protocol() {
        text = format!("{}\n{}", text.trim_end(), session.explain_difference(path));
    }
    let code = match ending {
        Ending::Marked(_) | Ending::Open | Ending::Unfinished | Ending::Stopped => 0,
        Ending::Skipped(_) | Ending::Unreadable(Unreadable::Torn { .. }) => 0,
        // The recording ends in this turn: the replica panicked when it was recorded too.
        Ending::Panicked { also_there: true, .. } => 0,
        Ending::Differs(_) | Ending::Panicked { .. } => 3,
        Ending::Unreadable(_) => 2,
    };
    Ok((Some(code), text))
}

/// Reports a recording whose turn `number` does not end. The replica is busy in that turn, so the file is read again.
pub fn stuck(
    format: &dyn RecordingFormat,
    path: &Path,
    number: u64,
    patience: std::time::Duration,
    paint: Paint,
) -> String {
    let (verdict, patience) = (paint.bad("STUCK"), human(patience.as_nanos()));
    let mut text = format!("{verdict}  {}\n\n", path.display());
    if number == 0 {
        // The file may be unreadable.
        let _ = writeln!(text, "  no turn has begun for {patience}\n");
        return text;
    }
    let _ = writeln!(
        text,
        "  turn {number} has been running for {patience}, so the watchdog assumes that it loops forever\n  \
         (--watchdog TIME sets a longer limit)\n"
    );
    add_endless_turn(&mut text, format, path, number);
    text
}

/// Reports a recording whose turn `number` has crashed. Returns the exit code, which is that of a panic, and the report.
fn crashed(
    format: &dyn RecordingFormat,
    path: &Path,
    number: u64,
    signal: &str,
    paint: Paint,
) -> (Option<u8>, String) {
    let mut text =
        format!("{}  {}\n\n  turn {number} ends with {signal}\n\n", paint.bad("CRASHED"), path.display());
    let also_there = add_endless_turn(&mut text, format, path, number);
    (Some(if also_there { 0 } else { 3 }), text)
}

/// Appends the input of a turn that does not end here. Returns whether the recording ends in that turn too.
fn add_endless_turn(text: &mut String, format: &dyn RecordingFormat, path: &Path, number: u64) -> bool {
    let Ok(mut reading) = files::open(path) else { return false };
    let Ok(ReplaySubject { process, origin, .. }) = format.subject(reading.header()) else { return false };
    let (mut turns, mut formatter) = (0, None);
    while turns < number {
        let Ok(Some(record)) = reading.record() else { break };
        let RecordingEntry::Turn { now, input } = record else { continue };
        turns += 1;
        let (node, incarnation) = (origin.node, origin.incarnation);
        let formatter = formatter.get_or_insert(TurnFormatter { node, incarnation, began: now.monotonic });
        if turns == number {
            let turn = ReplayedTurn { number, now, input, outputs: Vec::new() };
            let line = formatter.format_turn(&turn, &process, &[], &[]);
            let _ = writeln!(text, "{line}");
        }
    }
    text.push_str(&origin.about());
    let also_there = is_end(&reading.record());
    let there = if also_there {
        "and it did not end when it was recorded"
    } else {
        "but it ended when it was recorded"
    };
    let _ = writeln!(text, "  the end      was not reached: turn {number} does not end here, {there}\n");
    also_there
}

impl<'a> RecordingReplay<'a> {
    /// Opens a recording and creates its process. Returns `None` if a protocol's recording ends before its header.
    pub(crate) fn open(
        format: &dyn RecordingFormat,
        path: &Path,
        is_observing: bool,
        reporter: &'a Reporter,
    ) -> Result<Option<Self>, UserError> {
        let unusable = |why: String| UserError::new(format!("{}: {why}", path.display()));
        let reading = match files::open(path) {
            Err(Unreadable::Torn { .. }) if format.is_protocol() => return Ok(None),
            opened => opened.map_err(|why| unusable(why.to_string()))?,
        };
        let ReplaySubject { process, origin, take_fatal_panic, likely_causes } =
            format.subject(reading.header()).map_err(unusable)?;
        let replay = Replay::new(ObservedProcess {
            process,
            is_bounded: was_bounded(reading.header()),
            out: Outbox::new(is_observing),
            writes: Vec::new(),
            describes_only_timers: false.into(),
        });
        let selection = Selection::default();
        Ok(Some(RecordingReplay {
            reading,
            ahead: None,
            runs_unfinished: false,
            take_fatal_panic,
            likely_causes,
            origin,
            replay,
            formatter: None,
            selection,
            reporter,
        }))
    }

    /// Passes the recorded turns to the process, and calls `visit` before the first one and after each that has ended.
    pub(crate) fn run(
        &mut self,
        visit: impl FnMut(&mut Self) -> Result<(), UserError>,
    ) -> Result<Ending, UserError> {
        quietly(|| self.run_turns(visit)).unwrap_or_else(|why| {
            let also_there = is_end(&self.next_record());
            Ok(Ending::Panicked { why: one_line(&why), also_there })
        })
    }

    fn next_record(&mut self) -> NextRecord {
        self.ahead.take().unwrap_or_else(|| self.reading.record())
    }

    /// Whether the recording ends while the turn that was just read is running.
    fn is_unfinished(&mut self) -> bool {
        self.reading.was_running() && is_end(self.ahead.insert(self.reading.record()))
    }

    /// Names the input of an unfinished turn, which may end this program as it ended the replica.
    fn announce(&self, now: Now, input: &Input) -> Result<(), UserError> {
        let number = self.replay.so_far().0 + 1;
        self.reporter.last_note(format!(
            "note: the replica hung, crashed or was killed in turn {number}, whose input is:\n"
        ))?;
        self.reporter.last_note(self.next_input(now, input))
    }

    /// Formats the input of the turn that was just read.
    fn next_input(&self, now: Now, input: &Input) -> String {
        let Some(formatter) = &self.formatter else { return String::new() };
        let number = self.replay.so_far().0 + 1;
        let turn = ReplayedTurn { number, now, input: input.clone(), outputs: Vec::new() };
        formatter.format_turn(&turn, &self.replay.process().process, &[], &[])
    }

    fn run_turns(
        &mut self,
        mut visit: impl FnMut(&mut Self) -> Result<(), UserError>,
    ) -> Result<Ending, UserError> {
        loop {
            let record = match self.next_record() {
                Ok(Some(record)) => record,
                Ok(None) => {
                    visit(self)?;
                    return Ok(Ending::Open);
                }
                Err(why) => {
                    visit(self)?;
                    return Ok(Ending::Unreadable(why));
                }
            };
            // A turn is visited when the next one begins, because only then its outputs have been compared.
            if !matches!(record, RecordingEntry::Outputs { .. }) {
                visit(self)?;
            }
            let mut is_unfinished = false;
            if let RecordingEntry::Turn { now, input } = &record {
                // A turn that was not compared had outputs here and none in the recording; the next step reports that.
                if self.has_reached(self.replay.so_far().0, now.monotonic) && self.replay.compared() {
                    // Several recordings are read turn by turn, so the next call has to begin with this record.
                    self.ahead = Some(Ok(Some(record)));
                    return Ok(Ending::Stopped);
                }
                if self.formatter.is_none() {
                    let (node, incarnation) = (self.origin.node, self.origin.incarnation);
                    self.formatter = Some(TurnFormatter { node, incarnation, began: now.monotonic });
                }
                self.reporter.turn(self.replay.so_far().0 + 1);
                is_unfinished = self.replay.compared() && self.is_unfinished();
                if is_unfinished && !self.runs_unfinished {
                    return Ok(Ending::Skipped(self.next_input(*now, input)));
                }
                if is_unfinished {
                    self.announce(*now, input)?;
                }
            }
            let end = match &record {
                RecordingEntry::End { why, .. } => Some(*why),
                _ => None,
            };
            if let Err(difference) = self.replay.take(record) {
                return Ok(Ending::Differs(difference));
            }
            // Nodes of 0.1.7 continued after such a panic, so it counts only where the recording ends.
            if let Some(why) = (self.take_fatal_panic)()
                && is_end(self.ahead.get_or_insert_with(|| self.reading.record()))
            {
                return Ok(Ending::Panicked { why, also_there: true });
            }
            if let Some(why) = end {
                return Ok(Ending::Marked(why));
            }
            if is_unfinished {
                return visit(self).map(|()| Ending::Unfinished);
            }
        }
    }

    /// Whether a turn at `now`, which follows `turns` others, is past the limit of `--until`.
    pub(crate) fn has_reached(&self, turns: u64, now: Instant) -> bool {
        match (self.selection.until, &self.formatter) {
            (Some(Until::Turn(turn)), _) => turns >= turn,
            (Some(Until::Time(until)), Some(formatter)) => {
                u128::from(now.since(formatter.began).as_nanos()) > until.as_nanos()
            }
            _ => false,
        }
    }

    /// Prints the last turn if `--verbose` asks for every turn.
    fn print_turn(&self) -> Result<(), UserError> {
        if self.selection.is_verbose { self.reporter.add(&self.last(&self.selection.words)) } else { Ok(()) }
    }

    /// Returns the last turn, with its observations if there are any.
    pub(crate) fn observed_turn(&self) -> Option<ReplayedTurn> {
        let (mut turn, out) = (self.replay.turn()?.clone(), &self.replay.process().out);
        if out.observing() {
            turn.outputs = out.outputs().to_vec();
        }
        Some(turn)
    }

    /// Returns the time from the first turn to the last one.
    pub(crate) fn elapsed(&self) -> Duration {
        match (&self.formatter, self.replay.turn()) {
            (Some(formatter), Some(turn)) => formatter.since(turn),
            _ => Duration::ZERO,
        }
    }

    fn last(&self, words: &[String]) -> String {
        let ObservedProcess { process, writes, .. } = self.replay.process();
        match (&self.formatter, self.observed_turn()) {
            (Some(formatter), Some(turn)) => formatter.format_turn(&turn, process, writes, words),
            _ => String::new(),
        }
    }

    /// Formats the result of the replay.
    fn summary(&self, name: &str, ending: &Ending, paint: Paint) -> String {
        let (turns, hash) = self.replay.so_far();
        let mut text = String::new();
        let verdict = match ending {
            Ending::Differs(_) => paint.bad("DIFFERS"),
            Ending::Unreadable(Unreadable::Torn { .. }) => paint.good("SAME"),
            Ending::Unreadable(Unreadable::Version(_)) => paint.bad("UNKNOWN"),
            Ending::Unreadable(_) => paint.bad("DAMAGED"),
            Ending::Panicked { .. } => paint.bad("PANICKED"),
            Ending::Unfinished | Ending::Skipped(_) => paint.bold("UNFINISHED"),
            _ => paint.good("SAME"),
        };
        let caveat = match ending {
            Ending::Open | Ending::Unreadable(Unreadable::Torn { .. }) => "  (its end may be missing)",
            Ending::Marked(RecordingEnd::Full | RecordingEnd::TooSlow | RecordingEnd::Failed) => {
                "  (its end is missing)"
            }
            _ => "",
        };
        let _ = writeln!(text, "{verdict}  {name}{caveat}\n");
        let mut shows_turn = matches!(ending, Ending::Panicked { .. } | Ending::Unfinished | Ending::Stopped);
        if let Ending::Differs(difference) = ending {
            shows_turn = difference.end.is_none();
            let colon = if shows_turn { ":" } else { "\n" };
            let _ = writeln!(text, "  {difference}{colon}");
        }
        if let Ending::Panicked { why, also_there } = ending {
            let there = if *also_there {
                ", and the recording ends in this turn too"
            } else {
                ", but did not panic when it was recorded"
            };
            let _ = writeln!(text, "  turn {turns} panics here{there}: {why}");
        }
        if shows_turn {
            let _ = writeln!(text, "{}", self.last(&[]));
        }
        if let Ending::Skipped(input) = ending {
            let path = shell_path(Path::new(name));
            let _ = writeln!(text, "  `replay {path}` also executes the last turn:\n{input}");
        }
        text.push_str(&self.origin.about());
        let time = self.elapsed();
        let _ = writeln!(text, "  replayed     {} in {time} of its clock", count(turns, "turn"));
        let _ = writeln!(text, "  outputs      hash {hash:016x}{}", self.verdict_on_hash(ending));
        // A turn that panicked may have left a state whose description panics too.
        if let Ok(Some(state)) = quietly(|| self.replay.process().process.describe_state()) {
            let _ = writeln!(text, "  then         {}", one_line(&state));
        }
        let _ = writeln!(text, "  the end      {}\n", self.end(ending));
        text
    }

    fn verdict_on_hash(&self, ending: &Ending) -> &'static str {
        match ending {
            Ending::Differs(_) => ", which differs from the recorded one",
            Ending::Panicked { .. } | Ending::Unfinished => ", as recorded up to the turn before",
            _ if self.replay.compared() => ", as recorded",
            _ => ", as recorded up to the turn before: the last one had not ended when it was recorded",
        }
    }

    pub(crate) fn end(&self, ending: &Ending) -> String {
        let turns = self.replay.so_far().0;
        match ending {
            Ending::Marked(why) => why.to_string(),
            Ending::Open => "is not marked: the replica was killed, panicked, or still runs".into(),
            Ending::Unfinished => {
                format!("is in turn {turns}, which ends here and did not when it was recorded")
            }
            Ending::Skipped(_) => format!("is in turn {}, which did not end when it was recorded", turns + 1),
            Ending::Stopped => format!("was not reached: --until stopped the replay after turn {turns}"),
            Ending::Differs(difference) if difference.end.is_some() => {
                "is marked, but the mark does not match the turns before it".into()
            }
            Ending::Differs(_) => format!("was not reached: turn {turns} is the first that differs"),
            Ending::Panicked { .. } => format!("was not reached: turn {turns} panics"),
            Ending::Unreadable(why) => why.to_string(),
        }
    }
}
