//! `replay` of recordings that the flight recorder of a replica wrote on a real machine (`docs/operating/recording.md`).

mod redact;
mod replica;

use redact::Secret;
use replica::ReplicaFormat;
use seedfast_campaign::duration::human;
use seedfast_campaign::options::{ReplayArgs, Show};
use seedfast_campaign::text::Console;
use seedfast_campaign::user_error::UserError;
use seedfast_replay::{self as engine, RecordingFormat, Reporter, Selection, TraceRequest, watched};
use seedfast_scenarios::traffic::ReplicaTraffic;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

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
    if options.json {
        return Err(UserError::new("the replay of a recording has no JSON report; leave out --json"));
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
    let format: Arc<dyn RecordingFormat> = Arc::new(ReplicaFormat);
    let selection =
        Selection { until: options.until, is_verbose: options.verbose, words: options.kind.clone() };
    engine::replay_all(&format, paths, &selection, options.watchdog, console)
}

/// Exports the traces of the recordings that `show --otlp` names, and returns the exit code; `None` if it names others.
pub(crate) fn export_traces(options: &Show, console: &mut Console<'_>) -> Result<Option<u8>, UserError> {
    let Some(out) = options.traces.otlp.clone() else { return Ok(None) };
    // Before a seed stands the name of a scenario, even if a directory has that name.
    if options.seed.as_ref().is_some_and(|seed| seed.parse::<u64>().is_ok()) {
        return Ok(None);
    }
    let Some(mut paths) = find(Path::new(&options.what))? else { return Ok(None) };
    for operand in options.seed.iter().chain(&options.more) {
        paths.extend(find(Path::new(operand))?.ok_or_else(|| {
            UserError::new(format!(
                "{operand} is not a recording: name what `seedfast-kv serve --record` wrote"
            ))
        })?);
    }
    let decoder = Box::new(ReplicaTraffic::default());
    let request = TraceRequest { name: "seedfast-kv", paths, out, options: options.traces.clone(), decoder };
    engine::export_traces(Arc::new(ReplicaFormat), request, options.watchdog, console).map(|()| Some(0))
}

/// Returns the recordings at `path`; `None` if it is neither a recording nor a directory.
pub(crate) fn find(path: &Path) -> Result<Option<Vec<PathBuf>>, UserError> {
    engine::find(path, "seedfast-kv")
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_campaign::text::Paint;
    use seedfast_core::paxos::Config;
    use seedfast_core::runtime::drive::Tap;
    use seedfast_core::{ClusterId, Geometry, GroupId, Incarnation, Input, NodeId, Now, PeerSet, Start};
    use seedfast_scenarios::recorded;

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
        let shown = |turn| {
            engine::stuck(&ReplicaFormat, &path, turn, std::time::Duration::from_secs(60), Paint(false))
        };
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
