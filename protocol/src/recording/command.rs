//! The commands `replay` and `show` for recordings. With a scenario or a bundle, they are the simulator's.

use super::format::ProtocolRecordings;
use crate::definition::ProtocolDefinition;
use clap::{Args, Parser};
use seedfast_campaign::duration;
use seedfast_campaign::options::{OtlpArgs, Until};
use seedfast_campaign::text::Console;
use seedfast_campaign::user_error::UserError;
use seedfast_protocol_core::simulation::{ProtocolTraffic, SimulationSpec};
use seedfast_replay::{
    DiagramRequest, RecordingFormat, Selection, TraceRequest, export_traces, find, replay_all, show,
};
use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

#[derive(Parser)]
enum RecordingCommand {
    /// Replay the recordings of real nodes, and name the first turn whose outputs differ
    Replay {
        #[command(flatten)]
        common: RecordingArgs,
        /// Stop at this time since the start of the recording, or after this turn, and print the turn
        #[arg(long, alias = "at", value_name = "TIME | TURN")]
        until: Option<Until>,
        /// Print every turn
        #[arg(long, short)]
        verbose: bool,
        /// With --verbose, only lines that contain one of these words, such as write,respond; `log` selects the logged lines
        #[arg(long, value_name = "WORD", value_delimiter = ',', requires = "verbose")]
        kind: Vec<String>,
    },
    /// Draw the recordings of a cluster as one picture in an HTML file, or export their requests as traces
    Show {
        #[command(flatten)]
        common: RecordingArgs,
        /// Begin at this time since the start of the earliest recording [default: as early as fits in a page]
        #[arg(long, value_name = "TIME", value_parser = moment, conflicts_with = "otlp")]
        from: Option<Duration>,
        /// End at this time
        #[arg(long, value_name = "TIME", value_parser = moment, conflicts_with = "otlp")]
        until: Option<Duration>,
        /// The file to write [default: PROTOCOL-recordings.html]
        #[arg(long, short, value_name = "FILE", conflicts_with = "otlp")]
        out: Option<PathBuf>,
        #[command(flatten)]
        traces: OtlpArgs,
    },
}

#[derive(Args)]
struct RecordingArgs {
    /// Files that `serve --record` wrote, or directories of them
    #[arg(value_name = "RECORDING", required = true)]
    paths: Vec<PathBuf>,
    /// Real time after which a turn counts as looping forever
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = duration::parse)]
    watchdog: u64,
}

fn moment(text: &str) -> Result<Duration, UserError> {
    if text.trim_end_matches(char::is_alphabetic).parse() == Ok(0.0) {
        return Ok(Duration::ZERO);
    }
    duration::parse(text).map(Duration::from_nanos)
}

/// Runs a command line whose first operand is a recording. Returns `None` for all others.
#[expect(clippy::disallowed_methods, reason = "the environment selects only the colours")]
pub(crate) fn command(
    definition: &ProtocolDefinition,
    simulation: &SimulationSpec,
    arguments: &[OsString],
) -> Option<ExitCode> {
    let (command, operands) = (arguments.get(1)?.to_str()?, operands(arguments));
    let path = *operands.first()?;
    // Before a seed stands the name of a scenario, even if a directory has that name.
    if operands.get(1).is_some_and(|seed| seed.to_string_lossy().parse::<u64>().is_ok()) {
        return None;
    }
    let is_recording = || recordings_at(path, definition.name).is_ok();
    let (mut out, mut err) = (io::stdout(), io::stderr());
    let colour = out.is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let mut console = Console { out: &mut out, err: &mut err, colour, live: false };
    let result = match command {
        "replay" | "show" if path.is_dir() || is_recording() => {
            RecordingCommand::parse_from(arguments).run(definition, simulation, &mut console)
        }
        "shrink" | "why" | "fixed" | "keep" | "play"
            if path != Path::new(definition.name) && is_recording() =>
        {
            Err(UserError::new(format!(
                "{} was recorded on a real machine, and `{command}` needs a simulated run: use `replay` or `show`",
                path.display()
            )))
        }
        _ => return None,
    };
    Some(ExitCode::from(result.unwrap_or_else(|problem| {
        console.note(&format!("error: {problem}\n"));
        2
    })))
}

/// Returns the arguments after the command that are neither flags nor their values.
fn operands(arguments: &[OsString]) -> Vec<&Path> {
    let is_operand = |pair: &&[OsString]| {
        let (previous, argument) = (pair[0].to_string_lossy(), pair[1].to_string_lossy());
        let is_complete = previous.contains('=')
            || ["-v", "--verbose", "--check", "--gdb", "--json", "--values", "--"].contains(&&*previous);
        !argument.starts_with('-') && (!previous.starts_with('-') || is_complete)
    };
    arguments.windows(2).skip(1).filter(is_operand).map(|pair| Path::new(&pair[1])).collect()
}

fn recordings_at(path: &Path, program: &str) -> Result<Vec<PathBuf>, UserError> {
    // A node that is killed at once leaves an empty file, which only its name identifies.
    if path.extension().is_some_and(|extension| extension == "rec") && !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    find(path, program)?.ok_or_else(|| {
        let problem = if path.exists() { "is not a recording" } else { "does not exist" };
        UserError::new(format!("{} {problem}: name what `{program} serve --record` wrote", path.display()))
    })
}

impl RecordingCommand {
    fn run(
        self,
        definition: &ProtocolDefinition,
        simulation: &SimulationSpec,
        console: &mut Console<'_>,
    ) -> Result<u8, UserError> {
        let (Self::Replay { common, .. } | Self::Show { common, .. }) = &self;
        let (name, watchdog) = (definition.name, Duration::from_nanos(common.watchdog));
        let mut paths = Vec::new();
        for path in &common.paths {
            paths.extend(recordings_at(path, name)?);
        }
        let format: Arc<dyn RecordingFormat> = Arc::new(ProtocolRecordings(definition.clone()));
        match self {
            Self::Replay { until, verbose, kind, .. } => {
                let selection = Selection { until, is_verbose: verbose, words: kind };
                replay_all(&format, &paths, &selection, watchdog, console)
            }
            Self::Show { traces, .. } if let Some(out) = traces.otlp.clone() => {
                let decoder = Box::new(ProtocolTraffic::of_recordings(definition, simulation, traces.values));
                let request = TraceRequest { name, paths, out, options: traces, decoder };
                export_traces(format, request, watchdog, console).map(|()| 0)
            }
            Self::Show { from, until, out, .. } => {
                let out = out.unwrap_or_else(|| format!("{name}-recordings.html").into());
                if out.is_file() && recordings_at(&out, name).is_ok() {
                    return Err(UserError::new(format!(
                        "{} is a recording: name another file with --out",
                        out.display()
                    )));
                }
                show(format, DiagramRequest { name, paths, from, until, out }, watchdog, console).map(|()| 0)
            }
        }
    }
}
