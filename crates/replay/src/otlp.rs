//! Exports the recordings of a cluster as traces of OpenTelemetry.
//!
//! Unlike a diagram, an export has the times of the recorded wall clocks.

use crate::files;
use crate::reader::{self, RecordedModel, SurveyedRecording};
use crate::session::Ending;
use crate::subject::RecordingFormat;
use crate::watch::Reporter;
use seedfast_boundary::checksum::xxh3_64_with_seed;
use seedfast_campaign::options::OtlpArgs;
use seedfast_campaign::otlp::{
    ExportDecoder, ExportSummary, ExportedRun, LabelPolicy, MAX_UNMASKED_TEXT, TraceExporter,
};
use seedfast_campaign::text::{Console, count};
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{export_error, mask_value, print_summary, write_traces};
use seedfast_runtime::recording::Unreadable;
use seedfast_sim::trace::Actor;
use std::fs::File;
use std::path::PathBuf;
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
        reader::with_watchdog(watchdog, console, move |reporter| export(&*format, request, file, reporter))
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
    let recordings = reader::survey(format, &paths, reporter, check_ending)?;
    let mut resource = vec![("service.namespace", name.to_owned())];
    resource.extend(
        recordings.first().map(|first| ("seedfast.cluster", format!("{:032x}", first.origin.cluster.0))),
    );
    let hash = |one: &SurveyedRecording| xxh3_64_with_seed(&one.header, one.first.wall.0.cast_unsigned());
    let id = recordings
        .iter()
        .fold(options.values.into(), |id, one| xxh3_64_with_seed(&hash(one).to_le_bytes(), id));
    let policy =
        if options.values { LabelPolicy::Values(mask_value) } else { LabelPolicy::Names(decoder.clone()) };
    let run = ExportedRun { id, resource, faults: Vec::new(), policy };
    let mut exporter = TraceExporter::new(run, Some(decoder), Box::new(file));

    let mut model = RecordedModel::new(format, &recordings, MAX_UNMASKED_TEXT);
    let mut merged = reader::read_turns(format, &recordings, options.values, reporter)?;
    while let Some(turn) = merged.next_turn()? {
        // OTLP has no times before 1970, and takes 0 as a missing one.
        let at = turn.turn.now.wall.0.max(1).cast_unsigned();
        for what in turn.records(&recordings[turn.recording]) {
            let event = model.read(&turn, at, Actor::Node(turn.node.0), what, turn.received_bytes());
            exporter.add(&event, &model.words).map_err(|error| export_error(error, &out))?;
        }
        model.words.retain_turns(&[]);
    }
    exporter.finish().map_err(|error| export_error(error, &out))
}

fn check_ending(recording: &SurveyedRecording) -> Result<(), UserError> {
    let is_sound = match &recording.ending {
        Ending::Differs(_) => false,
        Ending::Panicked { also_there, .. } => *also_there,
        Ending::Unreadable(why) => matches!(why, Unreadable::Torn { .. }),
        Ending::Marked(_) | Ending::Open | Ending::Unfinished | Ending::Skipped(_) | Ending::Stopped => true,
    };
    if is_sound {
        return Ok(());
    }
    let path = recording.path.display();
    Err(UserError::new(format!(
        "{path} does not replay to its end, so its traces would be incomplete: leave it out, or see `replay {path}`"
    )))
}
