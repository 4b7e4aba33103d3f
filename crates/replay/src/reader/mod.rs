//! Reads the recordings of a cluster as one run, for the diagram and for the export.
//!
//! A recording has no outputs, so it is replayed, and twice: first for a sample of its messages, from which [`clocks`]
//! puts all recordings on one axis, and then side by side with the others. [`merge`] orders those turns, [`links`]
//! finds the send of each arrival, and [`events`] passes the turns to the model of a run.

mod clocks;
mod events;
mod links;
mod merge;
#[cfg(test)]
mod tests;

pub(crate) use events::{RecordedModel, RecordedTurn};

use crate::files;
use crate::session::{Ending, RecordingReplay};
use crate::subject::{RecordingFormat, RecordingOrigin};
use crate::watch::{Reporter, watched};
use clocks::MessageSample;
use merge::MergedTurns;
use seedfast_boundary::{Buffer, Completion, Input, Now, Output};
use seedfast_campaign::options::Until;
use seedfast_campaign::text::Console;
use seedfast_campaign::user_error::UserError;
use seedfast_runtime::recording::RecordingEntry;
use seedfast_sim::sorting::SharedSort;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// What the first replay of a recording has found. Times are in nanoseconds.
pub(crate) struct SurveyedRecording {
    pub(crate) path: PathBuf,
    pub(crate) origin: RecordingOrigin,
    pub(crate) header: Vec<u8>,
    /// The clocks of its first turn, if it has one.
    pub(crate) first: Now,
    /// The time of that turn: by the wall clock at first, and on the common axis once the clocks are aligned.
    pub(crate) start: i128,
    /// How far its wall clock is behind that axis.
    lag: i128,
    duration: i128,
    pub(crate) turns: u64,
    pub(crate) ending: Ending,
}

impl SurveyedRecording {
    pub(crate) fn end(&self) -> i128 {
        self.start + self.duration
    }
}

/// Runs `work`, which replays recordings, under the watchdog.
pub(crate) fn with_watchdog<T: Send + 'static>(
    watchdog: Duration,
    console: &mut Console<'_>,
    work: impl FnOnce(&Reporter) -> Result<T, UserError> + Send + 'static,
) -> Result<T, UserError> {
    watched(watchdog, console, work)?.map_err(|turn| {
        UserError::new(format!(
            "turn {turn} of a recording does not end: see `replay`, or use a longer --watchdog"
        ))
    })?
}

/// Replays each recording, and returns those that have turns, by node and incarnation and with aligned clocks. `check`
/// may refuse any recording.
pub(crate) fn survey(
    format: &dyn RecordingFormat,
    paths: &[PathBuf],
    reporter: &Reporter,
    check: fn(&SurveyedRecording) -> Result<(), UserError>,
) -> Result<Vec<SurveyedRecording>, UserError> {
    let mut recordings = Vec::new();
    let mut sample = MessageSample::default();
    for mut recording in identify(format, paths, reporter)? {
        let mut session = reopen(format, &recording.path, false, reporter)?;
        recording.ending = session.run(|session| {
            if let Some(turn) = session.replay.turn() {
                sample.add(
                    recording.origin.node,
                    (recordings.len(), session.elapsed().as_nanos().into()),
                    turn,
                );
            }
            Ok(())
        })?;
        recording.duration = session.elapsed().as_nanos().into();
        recording.turns = session.replay.turn().map_or(0, |last| last.number);
        check(&recording)?;
        recordings.extend((recording.turns > 0).then_some(recording));
    }
    sample.align(&mut recordings);
    Ok(recordings)
}

/// Returns the recordings that have a header, in an order that does not depend on that of `paths`.
fn identify(
    format: &dyn RecordingFormat,
    paths: &[PathBuf],
    reporter: &Reporter,
) -> Result<Vec<SurveyedRecording>, UserError> {
    // All incarnations of `seedfast-kv` have the same number, so only their starts distinguish them.
    let key = |one: &SurveyedRecording| (one.origin.node, one.origin.incarnation, one.start);
    let mut recordings: Vec<SurveyedRecording> = Vec::new();
    for path in paths {
        let Some(session) = RecordingReplay::open(format, path, false, reporter)? else { continue };
        let mut reading = files::open(path).map_err(|_| truncated(path))?;
        let first = if let Ok(Some(RecordingEntry::Turn { now, .. })) = reading.record() {
            now
        } else {
            Now::default()
        };
        let recording = SurveyedRecording {
            path: path.clone(),
            origin: session.origin,
            header: reading.header().to_vec(),
            first,
            start: first.wall.0.into(),
            lag: 0,
            duration: 0,
            turns: 0,
            ending: Ending::Open,
        };
        for other in &recordings {
            let problem = if other.origin.cluster != recording.origin.cluster {
                "are of different clusters: name those of one cluster"
            } else if key(other) == key(&recording) && other.header == recording.header {
                "have the same node and incarnation: leave one out"
            } else {
                continue;
            };
            return Err(UserError::new(format!("{} and {} {problem}", other.path.display(), path.display())));
        }
        recordings.push(recording);
    }
    recordings.shared_sort_by_key(key);
    Ok(recordings)
}

fn truncated(path: &Path) -> UserError {
    UserError::new(format!("{} was truncated meanwhile", path.display()))
}

fn reopen<'a>(
    format: &dyn RecordingFormat,
    path: &Path,
    is_observing: bool,
    reporter: &'a Reporter,
) -> Result<RecordingReplay<'a>, UserError> {
    RecordingReplay::open(format, path, is_observing, reporter)?.ok_or_else(|| truncated(path))
}

/// Replays the recordings side by side, and returns their turns so that each message is sent before it is received.
/// Without `has_values`, writes and the lines of libraries are not described.
pub(crate) fn read_turns<'a>(
    format: &'a dyn RecordingFormat,
    recordings: &'a [SurveyedRecording],
    has_values: bool,
    reporter: &'a Reporter,
) -> Result<MergedTurns<'a>, UserError> {
    let nodes = recordings.last().map_or(0, |last| usize::from(last.origin.node.0) + 1);
    // The recording that each node has reached, with its replay once that has begun.
    let first_of = |node| recordings.partition_point(|one| usize::from(one.origin.node.0) < node);
    let mut positions: Vec<(usize, Option<RecordingReplay<'a>>)> =
        (0..nodes).map(|node| (first_of(node), None)).collect();
    let next_turn = move |node: usize| {
        let (index, present) = &mut positions[node];
        let Some(recording) = recordings.get(*index).filter(|one| usize::from(one.origin.node.0) == node)
        else {
            return Ok(None);
        };
        let session = match present {
            Some(session) => session,
            None => present.insert(reopen(format, &recording.path, true, reporter)?),
        };
        session.replay.process().describes_only_timers.set(!has_values);
        let turn = replay_turn(session, *index, recording)?;
        // The file of a running node has grown since it was surveyed.
        if turn.is_last {
            *present = None;
            *index += 1;
        }
        Ok(Some(turn))
    };
    MergedTurns::new(nodes, Box::new(next_turn))
}

/// Replays the next turn of the recording with this index.
fn replay_turn(
    session: &mut RecordingReplay<'_>,
    index: usize,
    recording: &SurveyedRecording,
) -> Result<RecordedTurn, UserError> {
    let number = session.replay.so_far().0 + 1;
    session.selection.until = Some(Until::Turn(number));
    let ending = session.run(|_| Ok(()))?;
    let has_diverged = matches!(ending, Ending::Panicked { .. } | Ending::Differs(_));
    // The survey, which replays without observations, has passed this turn.
    if has_diverged && number < recording.turns {
        let path = recording.path.display();
        return Err(UserError::new(format!(
            "{path} does not replay to its end with its observations: leave it out, or see `replay -v {path}`"
        )));
    }
    let turn = session.observed_turn().filter(|turn| turn.number == number);
    let mut turn = turn.ok_or_else(|| truncated(&recording.path))?;
    // The real node has ended within this turn, or has had other outputs.
    if !session.replay.compared() || has_diverged {
        turn.outputs.retain(|output| matches!(output, Output::Observe { .. }));
    }
    // Recovery reads much, and no view shows any of it.
    if let Input::Completed { result: Completion::Data(data), .. } = &mut turn.input {
        *data = Buffer::new();
    }
    Ok(RecordedTurn {
        at: recording.start + i128::from(session.elapsed().as_nanos()),
        began: recording.start,
        recording: index,
        node: recording.origin.node,
        arrival: clocks::received(recording.origin.node, &turn),
        turn,
        writes: session.replay.process().writes.clone(),
        is_last: number == recording.turns,
        first_id: 0,
        received: None,
    })
}
