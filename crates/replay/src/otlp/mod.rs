//! Exports the recordings of a cluster as traces of OpenTelemetry.
//!
//! All nodes are replayed side by side, once. [`merge`] orders their turns, and [`turns`] passes each to the exporter of
//! `seedfast_campaign::otlp`. Unlike a diagram, an export has the times of the recorded wall clocks.

mod merge;
mod turns;

use crate::files;
use crate::session::RecordingReplay;
use crate::subject::{RecordingFormat, RecordingOrigin};
use crate::watch::{Reporter, watched};
use merge::MergedRecordings;
use seedfast_boundary::checksum::xxh3_64_with_seed;
use seedfast_campaign::options::OtlpArgs;
use seedfast_campaign::otlp::{ExportDecoder, ExportSummary, ExportedRun, LabelPolicy, TraceExporter};
use seedfast_campaign::text::{Console, count};
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{export_error, mask_value, print_summary, write_traces};
use seedfast_runtime::recording::RecordingEntry;
use seedfast_sim::sorting::SharedSort;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// What to export.
pub struct TraceRequest {
    /// The name of the protocol.
    pub name: &'static str,
    /// The recordings.
    pub paths: Vec<PathBuf>,
    /// The file to write.
    pub out: PathBuf,
    /// The other flags of the export.
    pub options: OtlpArgs,
    /// Decodes the responses and the steps.
    pub decoder: Box<dyn ExportDecoder + Send>,
}

struct IdentifiedRecording {
    path: PathBuf,
    origin: RecordingOrigin,
    /// The wall time of its first turn, in nanoseconds.
    began: i64,
    /// It distinguishes the recording from all others.
    hash: u64,
}

/// Writes the traces and prints what they contain.
///
/// # Errors
/// The recordings do not belong together, do not replay or have no requests, or the file cannot be written.
pub fn export_traces(
    format: Arc<dyn RecordingFormat>,
    request: TraceRequest,
    watchdog: Duration,
    console: &mut Console<'_>,
) -> Result<(), UserError> {
    let out = request.out.clone();
    if request.options.start.is_some() {
        return Err(UserError::new("recordings have their real times: leave out --start"));
    }
    if files::is_recording(&out) {
        return Err(UserError::new(format!(
            "{} is a recording: name another file with --otlp",
            out.display()
        )));
    }
    let heading =
        format!("RECORDED  {}, {}\n\n", request.name, count(request.paths.len() as u64, "recording"));
    // Even the names show what the clients have done.
    let summary = write_traces(&out, true, |file| {
        let ended = watched(watchdog, console, move |reporter| export(&*format, request, file, reporter))?;
        ended.map_err(|turn| {
            UserError::new(format!(
                "turn {turn} of a recording does not end: see `replay`, or use a longer --watchdog"
            ))
        })?
    })?;
    print_summary(&heading, &out, &summary, console)
}

fn export(
    format: &dyn RecordingFormat,
    request: TraceRequest,
    file: File,
    reporter: &Reporter,
) -> Result<ExportSummary, UserError> {
    let TraceRequest { name, paths, out, options, decoder } = request;
    let decoder: Rc<dyn ExportDecoder + Send> = decoder.into();
    let recordings = identify(format, paths, reporter)?;
    let mut resource = vec![("service.namespace", name.to_owned())];
    resource.extend(
        recordings.first().map(|first| ("seedfast.cluster", format!("{:032x}", first.origin.cluster.0))),
    );
    let id = recordings
        .iter()
        .fold(options.values.into(), |id, one| xxh3_64_with_seed(&one.hash.to_le_bytes(), id));
    let policy =
        if options.values { LabelPolicy::Values(mask_value) } else { LabelPolicy::Names(decoder.clone()) };
    let mut exporter =
        TraceExporter::new(ExportedRun { id, resource, faults: Vec::new(), policy }, Box::new(file));

    let mut merged = MergedRecordings::open(format, recordings, options.values, reporter)?;
    let mut end = 0;
    while let Some(turn) = merged.next_turn()? {
        end = end.max(turn.at);
        turns::add(turn, &*decoder, &mut exporter).map_err(|error| export_error(error, &out))?;
    }
    exporter.finish(end).map_err(|error| export_error(error, &out))
}

/// Returns the recordings that have a header, by node and in the order of its incarnations.
fn identify(
    format: &dyn RecordingFormat,
    paths: Vec<PathBuf>,
    reporter: &Reporter,
) -> Result<Vec<IdentifiedRecording>, UserError> {
    let mut recordings: Vec<IdentifiedRecording> = Vec::new();
    for path in paths {
        let Some(session) = RecordingReplay::open(format, &path, false, reporter)? else { continue };
        let (began, hash) = read_start(&path).unwrap_or_default();
        for other in &recordings {
            let problem = if other.origin.cluster != session.origin.cluster {
                "are of different clusters: export one cluster at a time"
            } else if other.hash == hash {
                "have the same node and incarnation: leave one out"
            } else {
                continue;
            };
            return Err(UserError::new(format!("{} and {} {problem}", other.path.display(), path.display())));
        }
        recordings.push(IdentifiedRecording { path, origin: session.origin, began, hash });
    }
    // All incarnations of `seedfast-kv` have the same number.
    recordings.shared_sort_by_key(|one| (one.origin.node, one.origin.incarnation, one.began));
    Ok(recordings)
}

/// Returns the wall time of a recording's first turn, and a hash of that and the header.
fn read_start(path: &Path) -> Option<(i64, u64)> {
    let mut reading = files::open(path).ok()?;
    let began = match reading.record() {
        Ok(Some(RecordingEntry::Turn { now, .. })) => now.wall.0,
        _ => 0,
    };
    Some((began, xxh3_64_with_seed(reading.header(), began.cast_unsigned())))
}
