//! `replay` of recordings that the flight recorder of a replica wrote on a real machine (`docs/operating/recording.md`).

mod files;
mod lines;
mod other_build;
mod redact;
mod watch;

pub(crate) use files::find;
use lines::TurnFormatter;
use redact::{MACHINE as REDACTED, Secret};
use seedfast_campaign::duration::human;
use seedfast_campaign::options::{ReplayArgs, Until};
use seedfast_campaign::panics::quietly;
use seedfast_campaign::text::{Console, Paint, count};
use seedfast_campaign::user_error::UserError;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::Replica;
use seedfast_core::recording::{
    RecordingEnd, RecordingEntry, RecordingHeader, RecordingReader, Replay, ReplayDifference, ReplayedTurn,
    Unreadable,
};
use seedfast_core::{Duration, Instant};
use seedfast_scenarios::recorded;
use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use watch::{Reporter, watched};

/// Replays recordings one after the other and returns the exit code of the worst of them.
pub(crate) fn replay(
    paths: &[PathBuf],
    options: &ReplayArgs,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    let exports = [
        ("--trace", &options.trace),
        ("--history", &options.history),
        ("--events", &options.events),
        ("--pcap", &options.pcap),
        ("--files", &options.files),
    ];
    if let Some((flag, _)) = exports.iter().find(|(_, path)| path.is_some()) {
        return Err(UserError::new(format!(
            "a recording has no data for {flag}: it contains only the inputs of one replica"
        )));
    }
    if options.at.is_some() || options.gdb {
        return Err(UserError::new("--at and --gdb apply to simulated runs; stop a recording with --until"));
    }
    if options.seed.is_some() || !options.node.is_empty() {
        return Err(UserError::new("a recording is of one replica, and has neither a seed nor other nodes"));
    }
    if options.check {
        return Err(UserError::new(
            "a recording is compared with what the replica did when it was recorded, turn by turn; leave out --check",
        ));
    }
    if let Some(to) = &options.redact {
        if options.until.is_some() {
            return Err(UserError::new("a recording is redacted to its end; leave out --until"));
        }
        let redacted = redact(paths, options, to, console)?;
        return replay_all(&redacted, options, console);
    }
    replay_all(paths, options, console)
}

/// Redacts all recordings with one secret, so that they stay consistent with each other, and prints where they are.
fn redact(
    paths: &[PathBuf],
    options: &ReplayArgs,
    to: &Path,
    console: &mut Console<'_>,
) -> Result<Vec<PathBuf>, UserError> {
    let secret = Arc::new(Secret::draw());
    let mut redacted = Vec::new();
    let is_directory = Path::new(&options.what).is_dir();
    if is_directory {
        let cannot = |error: io::Error| {
            UserError::new(format!(
                "cannot create {}: {}",
                to.display(),
                seedfast_campaign::files::plain(&error)
            ))
        };
        std::fs::create_dir_all(to).map_err(cannot)?;
    }
    for path in paths {
        let name = path.file_name().unwrap_or_default();
        let to = if is_directory || to.is_dir() { to.join(name) } else { to.to_path_buf() };
        if to.exists() && to.canonicalize().ok() == path.canonicalize().ok() {
            return Err(UserError::new(format!(
                "{} would be overwritten by its redacted copy; give another path",
                path.display()
            )));
        }
        let (from, into, of_all) = (path.clone(), to.clone(), secret.clone());
        let work = move |reporter: &Reporter| redact::redact(&from, &into, &of_all, reporter);
        watched(options.watchdog, console, work)?.unwrap_or_else(|turn| {
            Err(UserError::new(format!(
                "{} cannot be redacted: turn {turn} has been running for {}; use a longer --watchdog",
                path.display(),
                human(options.watchdog.as_nanos())
            )))
        })?;
        redacted.push(to);
    }
    Ok(redacted)
}

fn replay_all(paths: &[PathBuf], options: &ReplayArgs, console: &mut Console<'_>) -> Result<u8, UserError> {
    let paint = console.paint();
    let mut worst = 0;
    for path in paths {
        let (name, selection) = (path.clone(), Selection::of(options));
        let ended =
            watched(options.watchdog, console, move |reporter| one(&name, selection, reporter, paint))?;
        let (code, text) = match ended {
            Ok(report) => report?,
            Err(turn) => (1, stuck(path, turn, options.watchdog, paint)),
        };
        console.print(&text)?;
        // A recording that differs is worse than one whose turn loops, and that is worse than one that cannot be read.
        let weight = |code: &u8| [0, 2, 1, 3].iter().position(|one| one == code);
        worst = [worst, code].into_iter().max_by_key(weight).unwrap_or(code);
    }
    Ok(worst)
}

/// The parts of a recording that are printed.
struct Selection {
    until: Option<Until>,
    is_verbose: bool,
    words: Vec<String>,
}

impl Selection {
    fn of(options: &ReplayArgs) -> Self {
        Selection { until: options.until, is_verbose: options.verbose, words: options.kind.clone() }
    }
}

/// How a replay ended.
enum Ending {
    /// At the recording's end mark, which gives the reason.
    Marked(RecordingEnd),
    /// At the end of a file without an end mark.
    Open,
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

/// A recording that is being replayed.
struct RecordingReplay<'a, M> {
    reading: RecordingReader<files::FileSource>,
    replay: Replay<Replica<M>>,
    formatter: Option<TurnFormatter>,
    selection: Selection,
    reporter: &'a Reporter,
}

/// Replays one recording. Returns the exit code and the report.
fn one(
    path: &Path,
    selection: Selection,
    reporter: &Reporter,
    paint: Paint,
) -> Result<(u8, String), UserError> {
    let name = path.display();
    let unusable = |why: &dyn std::fmt::Display| {
        reporter.note(format!("error: {name}: {why}\n"))?;
        Ok((2, String::new()))
    };
    let reading = match files::open(path) {
        Ok(reading) => reading,
        Err(why) => return unusable(&why),
    };
    let header = reading.header().clone();
    if !recorded::same_sources(&header.build) {
        reporter.note(format!(
            "warning: {name}: another build recorded this, so its turns may differ here:\n  recorded by {}\n  \
             this is {}\n  {} reproduces it\n",
            header.build,
            recorded::BUILD,
            recorded::commit_of(&header.build)
        ))?;
    }
    let replayed = if header.machine.starts_with(REDACTED) {
        redact::replica(&header)
            .map(|replica| replay_with(path, reading, replica, selection, reporter, paint))
    } else {
        recorded::replica(&header)
            .map(|replica| replay_with(path, reading, replica, selection, reporter, paint))
    };
    replayed.unwrap_or_else(|why| unusable(&why))
}

/// Replays one recording with the replica that was created from its header.
fn replay_with<M: ChunkedMachine>(
    path: &Path,
    reading: RecordingReader<files::FileSource>,
    replica: Replica<M>,
    selection: Selection,
    reporter: &Reporter,
    paint: Paint,
) -> Result<(u8, String), UserError> {
    let header = reading.header().clone();
    let mut session =
        RecordingReplay { reading, replay: Replay::new(replica), formatter: None, selection, reporter };
    let ending = match quietly(|| session.run()) {
        Ok(ending) => ending?,
        Err(why) => {
            let also_there = matches!(session.reading.record(), Ok(None) | Err(Unreadable::Torn { .. }));
            Ending::Panicked { why, also_there }
        }
    };
    let mut text = session.summary(&path.display().to_string(), &header, &ending, paint);
    let differs = matches!(ending, Ending::Differs(_) | Ending::Panicked { also_there: false, .. });
    if differs && !recorded::same_sources(&header.build) {
        text = format!("{}\n{}", text.trim_end(), session.read_rest(path)?);
    }
    let code = match ending {
        Ending::Marked(_) | Ending::Open | Ending::Stopped => 0,
        Ending::Unreadable(Unreadable::Torn { .. }) => 0,
        // The recording ends in this turn: the replica panicked when it was recorded too.
        Ending::Panicked { also_there: true, .. } => 0,
        Ending::Differs(_) | Ending::Panicked { .. } => 3,
        Ending::Unreadable(_) => 2,
    };
    Ok((code, text))
}

/// Reports a recording whose turn `number` does not end. The replica is busy in that turn, so the file is read again.
fn stuck(path: &Path, number: u64, patience: std::time::Duration, paint: Paint) -> String {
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
    let Ok(mut reading) = files::open(path) else { return text };
    let header = reading.header().clone();
    let (mut turns, mut formatter) = (0, None);
    while turns < number {
        let Ok(Some(record)) = reading.record() else { break };
        let RecordingEntry::Turn { now, input } = record else { continue };
        turns += 1;
        let (node, incarnation) = (header.node, header.incarnation.0);
        let formatter = formatter.get_or_insert(TurnFormatter { node, incarnation, began: now.monotonic });
        if turns == number {
            let turn = ReplayedTurn { number, now, input, outputs: Vec::new() };
            let line = match (redact::replica(&header), recorded::replica(&header)) {
                (Ok(replica), _) if header.machine.starts_with(REDACTED) => {
                    formatter.format_turn(&turn, &replica, &[])
                }
                (_, Ok(replica)) => formatter.format_turn(&turn, &replica, &[]),
                _ => String::new(),
            };
            let _ = writeln!(text, "{line}");
        }
    }
    text.push_str(&about(&header));
    let there = match reading.record() {
        Ok(None) | Err(Unreadable::Torn { .. }) => "and it did not end when it was recorded",
        _ => "but it ended when it was recorded",
    };
    let _ = writeln!(text, "  the end      was not reached: turn {number} does not end here, {there}\n");
    text
}

/// Describes the replica and the build that a recording belongs to.
fn about(header: &RecordingHeader) -> String {
    let (node, incarnation, build) = (header.node, header.incarnation.0, &header.build);
    let cluster = header.cluster.0;
    let mut text = format!("  replica      {node} of cluster {cluster:032x}, incarnation {incarnation}\n");
    let _ = writeln!(text, "  recorded by  {build}");
    if header.machine.starts_with(REDACTED) {
        let what = "the protocol is replayed; the data of clients is replaced";
        let _ = writeln!(text, "  redacted     {what}");
    }
    text
}

impl<M: ChunkedMachine> RecordingReplay<'_, M> {
    /// Passes the recorded turns to the replica, one after the other.
    fn run(&mut self) -> Result<Ending, UserError> {
        loop {
            let record = match self.reading.record() {
                Ok(Some(record)) => record,
                Ok(None) => {
                    self.print_turn()?;
                    return Ok(Ending::Open);
                }
                Err(why) => {
                    self.print_turn()?;
                    return Ok(Ending::Unreadable(why));
                }
            };
            // A turn is printed when the next one begins, because only then its outputs have been compared.
            if !matches!(record, RecordingEntry::Outputs { .. }) {
                self.print_turn()?;
            }
            if let RecordingEntry::Turn { now, .. } = &record {
                // A turn that was not compared had outputs here and none in the recording; the next step reports that.
                if self.has_reached(self.replay.so_far().0, now.monotonic) && self.replay.compared() {
                    return Ok(Ending::Stopped);
                }
                if self.formatter.is_none() {
                    let header = self.reading.header();
                    let (node, incarnation) = (header.node, header.incarnation.0);
                    self.formatter = Some(TurnFormatter { node, incarnation, began: now.monotonic });
                }
                self.reporter.turn(self.replay.so_far().0 + 1);
            }
            let end = match &record {
                RecordingEntry::End { why, .. } => Some(*why),
                _ => None,
            };
            if let Err(difference) = self.replay.take(record) {
                return Ok(Ending::Differs(difference));
            }
            if let Some(why) = end {
                return Ok(Ending::Marked(why));
            }
        }
    }

    /// Whether a turn at `now`, which follows `turns` others, is past the limit of `--until`.
    fn has_reached(&self, turns: u64, now: Instant) -> bool {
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

    fn last(&self, words: &[String]) -> String {
        match (&self.formatter, self.replay.turn()) {
            (Some(formatter), Some(turn)) => formatter.format_turn(turn, self.replay.process(), words),
            _ => String::new(),
        }
    }

    /// Formats the result of the replay.
    fn summary(&self, name: &str, header: &RecordingHeader, ending: &Ending, paint: Paint) -> String {
        let (turns, hash) = self.replay.so_far();
        let mut text = String::new();
        let verdict = match ending {
            Ending::Differs(_) => paint.bad("DIFFERS"),
            Ending::Unreadable(Unreadable::Torn { .. }) => paint.good("SAME"),
            Ending::Unreadable(Unreadable::Version(_)) => paint.bad("UNKNOWN"),
            Ending::Unreadable(_) => paint.bad("DAMAGED"),
            Ending::Panicked { .. } => paint.bad("PANICKED"),
            _ => paint.good("SAME"),
        };
        let _ = writeln!(text, "{verdict}  {name}\n");
        let mut shows_turn = matches!(ending, Ending::Panicked { .. } | Ending::Stopped);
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
        text.push_str(&about(header));
        let is_redacted = header.machine.starts_with(REDACTED);
        let time = match (&self.formatter, self.replay.turn()) {
            (Some(formatter), Some(turn)) => formatter.since(turn),
            _ => Duration::ZERO,
        };
        let _ = writeln!(text, "  replayed     {} in {time} of its clock", count(turns, "turn"));
        let _ = writeln!(text, "  outputs      hash {hash:016x}{}", self.verdict_on_hash(ending));
        if let Some(status) = self.replay.process().status() {
            let role = if status.leads.is_some() { "leads" } else { "follows" };
            let (promised, decided, applied) = (status.promised, status.decided.0, status.applied.0);
            // The machine that replays lengths has no state.
            let digest = if is_redacted { String::new() } else { format!(", digest {:016x}", status.digest) };
            let _ = writeln!(
                text,
                "  then         {role}, promised {promised}, decided below {decided}, applied below {applied}{digest}"
            );
        }
        let _ = writeln!(text, "  the end      {}\n", self.end(ending));
        text
    }

    fn verdict_on_hash(&self, ending: &Ending) -> &'static str {
        match ending {
            Ending::Differs(_) => ", which differs from the recorded one",
            Ending::Panicked { .. } => ", as recorded up to the turn before",
            _ if self.replay.compared() => ", as recorded",
            _ => ", as recorded up to the turn before: the last one had not ended when it was recorded",
        }
    }

    fn end(&self, ending: &Ending) -> String {
        let turns = self.replay.so_far().0;
        match ending {
            Ending::Marked(why) => why.to_string(),
            Ending::Open => "is not marked: the replica was killed, panicked, or still runs".into(),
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

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::paxos::Config;
    use seedfast_core::runtime::drive::Tap;
    use seedfast_core::{ClusterId, Geometry, GroupId, Incarnation, Input, NodeId, Now, PeerSet, Start};

    #[test]
    fn a_turn_that_does_not_end_is_printed_with_its_input() {
        let start = Start {
            incarnation: Incarnation(4),
            entropy: [7; 32],
            cluster: ClusterId(9),
            node: NodeId(1),
            devices: vec![Geometry::disk(1 << 30)],
            queue_depth: 8,
            frame_limit: 1 << 20,
        };
        let shelf = recorded::Recordings::default();
        let mut recorder = shelf.record(&Config::new(GroupId(1), PeerSet::first(3)), &start);
        recorder.input(Now::default(), &Input::Start(start));
        recorder.input(Now::default(), &Input::EndOfBurst);
        drop(recorder);
        let temporary = tempfile::tempdir().expect("a temporary directory");
        let path = temporary.path().join("stuck.rec");
        std::fs::write(&path, &shelf.take()[0]).expect("a writable directory");
        let shown = |turn| stuck(&path, turn, std::time::Duration::from_secs(60), Paint(false));
        for (turn, line, end) in [
            (1, "n1  /4  start         1 devices, Disk of 1073741824\n", "but it ended when it was recorded"),
            (2, "n1  /4  end-of-burst\n", "and it did not end when it was recorded"),
        ] {
            let text = shown(turn);
            assert!(
                text.starts_with("STUCK  ") && text.contains(&format!("  turn {turn} has been")),
                "{text}"
            );
            assert!(text.contains(line) && text.contains(end) && text.contains("of cluster"), "{text}");
        }
        assert!(shown(0).contains("no turn has begun"), "{}", shown(0));
    }
}
