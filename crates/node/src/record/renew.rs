//! When a replica restarts itself to begin a new recording, and how the process replaces itself.

use super::RecordOptions;
use super::recordings::RecordingDirectory;
use crate::exit_error::ExitError;
use crate::file_writer::FileWriter;
use seedfast_boundary::{Duration, NodeId};
use seedfast_runtime::recording::RecordingEnd;
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime_real::{RealRuntime, ends_at_once};
use std::future::pending;
use std::os::unix::process::CommandExt;
use tracing::{info, warn};

/// Prevents replicas whose recordings fill at the same time from restarting at the same time. A replica restarts only
/// after the conditions have held for 1/`PART` of the minimum time between two restarts, multiplied by its node number
/// plus one.
const PART: u64 = 6;
/// Number of times per such part that the conditions are checked.
const GLANCES: u64 = 20;
/// Environment variable that marks a process as restarted by itself.
const AGAIN: &str = "SEEDFAST_KV_AGAIN";

/// Returns whether a restart would yield a useful new recording. After a failed or slow disk the next recording would
/// end in the same way, and so it would if recovery alone filled the recording.
pub(super) fn is_worth(end: RecordingEnd, began: bool) -> bool {
    end == RecordingEnd::Full && began
}

/// Returns whether this run began because the previous one restarted itself.
pub(super) fn is_again() -> bool {
    std::env::var_os(AGAIN).is_some()
}

impl RecordOptions {
    /// Completes once `may_restart` has held for a while, and there is space for the next recording. It never completes
    /// if the options do not ask for restarts.
    pub async fn renewal(
        self,
        node: NodeId,
        clock: RealRuntime,
        files: FileWriter,
        may_restart: impl Fn() -> bool,
    ) {
        let (Some(seldom), Some(directory)) = (self.restart, &self.directory) else {
            return pending().await;
        };
        let part = Duration::from_nanos(Duration::from_secs(seldom.into()).as_nanos() / PART);
        let begun = clock.now().monotonic;
        let (mut well, mut warned) = (None, false);
        loop {
            let now = clock.now().monotonic;
            clock.sleep(now + Duration::from_nanos(part.as_nanos() / GLANCES)).await;
            if now < begun + Duration::from_secs(seldom.into()) || !may_restart() {
                well = None;
                continue;
            }
            if now < *well.get_or_insert(now) + part.times(u64::from(node.0) + 1) {
                continue;
            }
            let directory = directory.clone();
            let probe = move || RecordingDirectory::open(&directory, node, self.limit)?.check_writable();
            match files.run(probe).await {
                Ok(()) if may_restart() => return,
                Ok(()) => well = None,
                Err(why) => {
                    if !warned {
                        warn!("the replica continues without a recording: {why}");
                    }
                    (well, warned) = (None, true);
                }
            }
        }
    }
}

/// Replaces this process by the same program with the same arguments, which is a complete restart. Returns only if a
/// signal to terminate has arrived meanwhile, or on failure.
///
/// # Errors
/// The signals cannot be read, or the program cannot be executed.
pub fn again() -> Result<(), ExitError> {
    // From here on a signal to terminate ends the process at once, also after `exec`, so that none is lost.
    if ends_at_once().map_err(|why| ExitError::halted(why.to_string()))? {
        info!("the replica stopped on request");
        return Ok(());
    }
    let mut arguments = std::env::args_os();
    // On Linux this is the program as it was started, even if its file was replaced meanwhile.
    let path = if cfg!(target_os = "linux") {
        "/proc/self/exe".into()
    } else {
        std::env::current_exe().unwrap_or_default()
    };
    let mut program = std::process::Command::new(path);
    if let Some(name) = arguments.next() {
        program.arg0(name);
    }
    crate::log::flush();
    let why = program.args(arguments).env(AGAIN, "1").exec();
    Err(ExitError::halted(format!(
        "the replica stopped to begin a new recording and could not restart itself: {why}; start it"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_recording_that_became_full_while_serving_justifies_a_restart() {
        assert!(is_worth(RecordingEnd::Full, true));
        for (end, began) in [
            (RecordingEnd::Full, false),
            (RecordingEnd::Failed, true),
            (RecordingEnd::TooSlow, true),
            (RecordingEnd::Stopped, true),
        ] {
            assert!(!is_worth(end, began), "{end}, {began}");
        }
    }
}
