//! When a replica restarts itself to begin a new recording, and how the process replaces itself.

use super::Options;
use super::recordings::RecordingDirectory;
use crate::exit_error::ExitError;
use crate::security::SecureRuntime;
use crate::shared_replica::SharedReplica;
use seedfast_core::recording::RecordingEnd;
use seedfast_core::runtime::Runtime;
use seedfast_core::transport::MeshView;
use seedfast_core::{Duration, NodeId};
use seedfast_runtime_real::{RealRuntime, ends_at_once};
use std::cell::Cell;
use std::future::pending;
use std::os::unix::process::CommandExt;
use std::rc::Rc;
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

/// The inputs to the decision whether a replica restarts itself.
pub(super) struct Renewal {
    pub(super) options: Options,
    pub(super) shared: SharedReplica,
    pub(super) full: Rc<Cell<bool>>,
    pub(super) node: NodeId,
    pub(super) mesh: MeshView<SecureRuntime>,
}

impl Renewal {
    /// Completes once the recording is full and the replica may restart: it does not lead, it has been connected to all
    /// other replicas for a while, and there is space for the next recording.
    pub(super) async fn due(self, clock: RealRuntime) {
        let (Some(seldom), Some(directory)) = (self.options.restart, &self.options.directory) else {
            return pending().await;
        };
        let part = Duration::from_nanos(Duration::from_secs(seldom.into()).as_nanos() / PART);
        let begun = clock.now().monotonic;
        let (mut well, mut warned) = (None, false);
        loop {
            let now = clock.now().monotonic;
            clock.sleep(now + Duration::from_nanos(part.as_nanos() / GLANCES)).await;
            if now < begun + Duration::from_secs(seldom.into()) || !self.is_well() {
                well = None;
                continue;
            }
            if now < *well.get_or_insert(now) + part.times(u64::from(self.node.0) + 1) {
                continue;
            }
            match RecordingDirectory::open(directory, self.node, self.options.limit)
                .and_then(|recordings| recordings.check_writable())
            {
                Ok(()) => return,
                Err(why) => {
                    if !warned {
                        warn!("the replica continues without a recording: {why}");
                    }
                    (well, warned) = (None, true);
                }
            }
        }
    }

    fn is_well(&self) -> bool {
        let follows = || self.shared.status().is_some_and(|status| status.leads.is_none());
        self.full.get()
            && follows()
            && self.shared.members().is_some_and(|members| {
                members.voters.and(self.mesh.connected_peers().with(self.node)) == members.voters
            })
    }
}

/// Replaces this process by the same program with the same arguments, which is a complete restart. Returns only if a
/// signal to terminate has arrived meanwhile, or on failure.
///
/// # Errors
/// The signals cannot be read, or the program cannot be executed.
pub(crate) fn again() -> Result<(), ExitError> {
    // From here on a signal to terminate ends the process at once, also after `exec`, so that none is lost.
    if ends_at_once().map_err(|why| ExitError::halted(why.to_string()))? {
        info!("the replica stopped on request");
        return Ok(());
    }
    let mut arguments = std::env::args_os();
    // This is the program as it was started, even if its file was replaced meanwhile.
    let mut program = std::process::Command::new("/proc/self/exe");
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
