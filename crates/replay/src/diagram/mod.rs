//! Draws the recordings of a cluster in one diagram.
//!
//! A recording has no outputs, so it is replayed, and twice: first for a sample of its messages, from which [`clocks`]
//! puts all recordings on one axis, and then for the turns in the [`window`]. [`order`] matches sends to receives and
//! merges the turns, and [`events`] converts them to the events of a trace, which the simulator's picture draws.

mod clocks;
mod events;
mod order;
mod window;

use crate::session::{Ending, RecordingReplay};
use crate::subject::{RecordingFormat, RecordingOrigin};
use crate::watch::{Reporter, watched};
use clocks::MessageSample;
use seedfast_boundary::Now;
use seedfast_campaign::text::{Console, count};
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{files, recorded_page};
use seedfast_runtime::recording::Unreadable;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use window::TurnWindow;

/// What to draw.
pub struct DiagramRequest {
    /// The name of the protocol.
    pub name: &'static str,
    /// The recordings.
    pub paths: Vec<PathBuf>,
    /// The start of the window, since the earliest recorded turn. Without it, the last turns are drawn.
    pub from: Option<Duration>,
    /// The end of the window.
    pub until: Option<Duration>,
    /// The file to write.
    pub out: PathBuf,
}

/// What the first replay of a recording has found. Times are in nanoseconds.
struct SurveyedRecording {
    path: PathBuf,
    origin: RecordingOrigin,
    /// The clocks of its first turn.
    first: Now,
    /// The time of that turn: by the wall clock at first, and on the diagram's axis once the clocks are aligned.
    start: i128,
    /// How far its wall clock is behind that axis.
    lag: i128,
    duration: i128,
    turns: u64,
    ending: Ending,
}

impl SurveyedRecording {
    fn end(&self) -> i128 {
        self.start + self.duration
    }

    fn end_reason(&self) -> String {
        match &self.ending {
            Ending::Marked(why) => why.to_string(),
            Ending::Open | Ending::Stopped | Ending::Unreadable(Unreadable::Torn { .. }) => {
                "the replica was killed, or still runs".into()
            }
            Ending::Panicked { why, also_there: true } => format!("the replica panicked: {why}"),
            Ending::Panicked { .. } | Ending::Differs(_) => {
                format!("turn {} DIFFERS in this code, so the rest is not drawn: see `replay`", self.turns)
            }
            Ending::Unfinished | Ending::Skipped(_) => {
                "the replica hung or crashed in its next turn: see `replay`".into()
            }
            Ending::Unreadable(why) => why.to_string(),
        }
    }
}

/// Writes the diagram and prints what it contains.
///
/// # Errors
/// The recordings do not belong together or to this program, the window is empty, or the file cannot be written.
pub fn show(
    format: Arc<dyn RecordingFormat>,
    request: DiagramRequest,
    watchdog: Duration,
    console: &mut Console<'_>,
) -> Result<(), UserError> {
    let report = watched(watchdog, console, move |reporter| draw(&*format, &request, reporter))?;
    console.print(&report.map_err(|turn| {
        UserError::new(format!(
            "turn {turn} of a recording does not end: see `replay`, or use a longer --watchdog"
        ))
    })??)
}

fn draw(
    format: &dyn RecordingFormat,
    request: &DiagramRequest,
    reporter: &Reporter,
) -> Result<String, UserError> {
    let recordings = survey(format, &request.paths, reporter)?;
    let end = recordings.iter().map(SurveyedRecording::end).max();
    let end =
        end.ok_or_else(|| UserError::new("the recordings have no turns, so there is nothing to draw"))?;
    let mut window = TurnWindow::new(request.from, request.until);
    let mut sessions = Vec::new();
    for (index, recording) in recordings.iter().enumerate() {
        let open = || {
            let truncated =
                || UserError::new(format!("{} was truncated meanwhile", recording.path.display()));
            RecordingReplay::open(format, &recording.path, true, reporter)?.ok_or_else(truncated)
        };
        window.collect(index, recording, open()?)?;
        // A process that has not started describes the messages, so that only one state is in memory at a time.
        sessions.push(open()?.replay);
    }
    let is_cut = window.is_cut;
    let turns = order::causal_order(window.into_turns());
    let (Some(first), Some(last)) = (turns.first(), turns.last()) else {
        let end = seconds(end);
        return Err(UserError::new(format!(
            "no turn lies between --from and --until: the recordings cover 0s to {end}"
        )));
    };
    let (events, nodes) = events::convert(&turns, &recordings, &sessions);
    let amount = count(recordings.len() as u64, "recording");
    let span =
        format!("{} from {} to {}", count(events.len() as u64, "event"), seconds(first.at), seconds(last.at));
    // The page has the clients' data, like the recording.
    files::write_private(
        &request.out,
        recorded_page(request.name, &amount, &span, nodes, &events).as_bytes(),
    )?;

    let mut text = format!("RECORDED  {}, {amount}\n\n", request.name);
    for recording in &recordings {
        let (path, start, end) =
            (recording.path.display(), seconds(recording.start), seconds(recording.end()));
        let _ = writeln!(text, "  {path}  {start} to {end}: {}", recording.end_reason());
    }
    let _ = writeln!(text, "\n  the picture  {} ({span})", request.out.display());
    if is_cut {
        text.push_str("  left out     what does not fit in a page: move the window with --from or --until\n");
    }
    Ok(text)
}

/// Replays each recording, and returns those that have turns, with aligned clocks.
fn survey(
    format: &dyn RecordingFormat,
    paths: &[PathBuf],
    reporter: &Reporter,
) -> Result<Vec<SurveyedRecording>, UserError> {
    let mut recordings: Vec<SurveyedRecording> = Vec::new();
    let mut sample = MessageSample::default();
    for path in paths {
        let Some(mut session) = RecordingReplay::open(format, path, false, reporter)? else { continue };
        let origin = session.origin.clone();
        for other in &recordings {
            let problem = if other.origin.cluster != origin.cluster {
                "are of different clusters: draw one cluster at a time"
            } else if (other.origin.node, other.origin.incarnation) == (origin.node, origin.incarnation) {
                "have the same node and incarnation: leave one out"
            } else {
                continue;
            };
            return Err(UserError::new(format!("{} and {} {problem}", other.path.display(), path.display())));
        }
        let mut first = None;
        let ending = session.run(|session| {
            if let Some(turn) = session.replay.turn() {
                first.get_or_insert(turn.now);
                sample.add(origin.node, (recordings.len(), session.elapsed().as_nanos().into()), turn);
            }
            Ok(())
        })?;
        let Some(last) = session.replay.turn() else { continue };
        let first = first.unwrap_or(last.now);
        recordings.push(SurveyedRecording {
            path: path.clone(),
            origin,
            first,
            start: first.wall.0.into(),
            lag: 0,
            duration: session.elapsed().as_nanos().into(),
            turns: last.number,
            ending,
        });
    }
    sample.align(&mut recordings);
    Ok(recordings)
}

/// Formats a time as `--from` and `--until` accept it.
fn seconds(nanos: i128) -> String {
    format!("{:.3}s", nanos as f64 / 1e9)
}
