//! Draws the recordings of a cluster in one diagram.
//!
//! The [`window`] selects among their turns, and [`clients`] completes those for the simulator's picture.

mod clients;
mod window;

use crate::reader::{self, RecordedModel, SurveyedRecording};
use crate::session::Ending;
use crate::subject::RecordingFormat;
use crate::watch::Reporter;
use seedfast_campaign::text::{Console, count};
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{RecordedPicture, files};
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

fn end_reason(recording: &SurveyedRecording) -> String {
    match &recording.ending {
        Ending::Marked(why) => why.to_string(),
        Ending::Open | Ending::Stopped | Ending::Unreadable(Unreadable::Torn { .. }) => {
            "the replica was killed, or still runs".into()
        }
        Ending::Panicked { why, also_there: true } => format!("the replica panicked: {why}"),
        Ending::Panicked { .. } | Ending::Differs(_) => {
            format!("turn {} DIFFERS in this code, so the rest is not drawn: see `replay`", recording.turns)
        }
        Ending::Unfinished | Ending::Skipped(_) => {
            "the replica hung or crashed in its next turn: see `replay`".into()
        }
        Ending::Unreadable(why) => why.to_string(),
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
    let report =
        reader::with_watchdog(watchdog, console, move |reporter| draw(&*format, &request, reporter))?;
    console.print(&report)
}

fn draw(
    format: &dyn RecordingFormat,
    request: &DiagramRequest,
    reporter: &Reporter,
) -> Result<String, UserError> {
    let recordings = reader::survey(format, &request.paths, reporter, |_| Ok(()))?;
    let end = recordings.iter().map(SurveyedRecording::end).max();
    let end =
        end.ok_or_else(|| UserError::new("the recordings have no turns, so there is nothing to draw"))?;
    let mut window = TurnWindow::new(request.from, request.until);
    let mut merged = reader::read_turns(format, &recordings, true, reporter)?;
    // The time that each recording has reached.
    let mut reached: Vec<i128> = recordings.iter().map(|recording| recording.start).collect();
    while reached.iter().any(|at| *at <= window.until)
        && let Some(turn) = merged.next_turn()?
    {
        reached[turn.recording] = if turn.is_last { i128::MAX } else { turn.at };
        window.add(turn);
    }
    drop(merged);
    let is_cut = window.is_cut;
    let turns = window.into_turns();
    let (Some(first), Some(last)) = (turns.first(), turns.last()) else {
        let end = seconds(end);
        return Err(UserError::new(format!(
            "no turn lies between --from and --until: the recordings cover 0s to {end}"
        )));
    };
    let mut model = RecordedModel::new(format, &recordings, RecordedPicture::WIDTH);
    let picture = clients::draw(&turns, &recordings, &mut model);
    let amount = count(recordings.len() as u64, "recording");
    let span = format!("{} from {} to {}", count(model.events, "event"), seconds(first.at), seconds(last.at));
    // The page has the clients' data, like the recording.
    files::write_private(&request.out, picture.page(request.name, &amount, &span).as_bytes())?;

    let mut text = format!("RECORDED  {}, {amount}\n\n", request.name);
    for recording in &recordings {
        let (path, start, end) =
            (recording.path.display(), seconds(recording.start), seconds(recording.end()));
        let _ = writeln!(text, "  {path}  {start} to {end}: {}", end_reason(recording));
    }
    let _ = writeln!(text, "\n  the picture  {} ({span})", request.out.display());
    if is_cut {
        text.push_str("  left out     what does not fit in a page: move the window with --from or --until\n");
    }
    Ok(text)
}

/// Formats a time as `--from` and `--until` accept it.
fn seconds(nanos: i128) -> String {
    format!("{:.3}s", nanos as f64 / 1e9)
}
