//! A recorder whose last inputs reach the file although the node's thread hangs or crashes.
//!
//! A write before each turn would cost more than the turn. Instead, the node locks the recorder only between turns, and
//! a second thread takes the unwritten inputs once they stop coming, or the process is about to end.

use super::Tape;
use super::renew::is_worth;
use seedfast_boundary::{Input, Now, Output};
use seedfast_runtime::recording::{RecordingEnd, TurnRecorder};
use seedfast_runtime::runtime::drive::{DriveEnd, Tap};
use seedfast_runtime_real::CrashDelay;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;
use tracing::warn;

/// The interval at which the second thread checks the recorder.
const INTERVAL: Duration = Duration::from_millis(50);

static DELAYS_CRASHES: AtomicBool = AtomicBool::new(false);

/// Lets the recorders of this process install handlers of fatal signals and of `exit`.
pub(crate) fn delay_crashes() {
    DELAYS_CRASHES.store(true, Ordering::Relaxed);
}

struct OpenRecording {
    /// Declared first, so that a crash is delayed until the tape has been written.
    recorder: TurnRecorder<Tape>,
    crash: Option<CrashDelay>,
}

type SharedRecording = Mutex<Option<OpenRecording>>;

/// Records one run of a node. Dropping it, as a panic does, writes the turns so far.
pub struct WatchedRecorder {
    shared: Arc<SharedRecording>,
    is_recovering: Arc<AtomicBool>,
}

impl WatchedRecorder {
    /// Begins a recording. Until [`end_recovery`](Self::end_recovery), the node waits for a slow disk.
    pub fn new(header: &[u8], tape: Tape) -> Self {
        let is_recovering = tape.is_recovering.clone();
        is_recovering.store(true, Ordering::Relaxed);
        let crash = DELAYS_CRASHES.load(Ordering::Relaxed).then(CrashDelay::with_exits);
        let open = OpenRecording { recorder: TurnRecorder::new(header, tape), crash };
        let shared = Arc::new(Mutex::new(Some(open)));
        let watched = shared.clone();
        if let Err(why) = thread::Builder::new().name("last inputs".into()).spawn(move || watch(&watched)) {
            warn!(
                "the recording will lack the last inputs before a crash, because no thread can be started: {why}"
            );
        }
        WatchedRecorder { shared, is_recovering }
    }

    /// Reports that the node has read its journal.
    pub fn end_recovery(&self) {
        if self.is_recovering() {
            // If recovery alone has filled the recording, the flag stays, and prevents useless restarts.
            self.with(|recorder| self.is_recovering.store(recorder.ended().is_some(), Ordering::Relaxed));
        }
    }

    /// Whether the recording has not got beyond the node's recovery.
    #[inline]
    pub fn is_recovering(&self) -> bool {
        self.is_recovering.load(Ordering::Relaxed)
    }

    /// Returns a function that says whether the recording has ended, and a restart would yield a useful new one.
    pub fn needs_renewal(&self) -> impl Fn() -> bool + use<> {
        let (shared, is_recovering) = (self.shared.clone(), self.is_recovering.clone());
        move || {
            let end = lock(&shared).as_ref().and_then(|open| open.recorder.ended());
            end.is_some_and(|end| is_worth(end, !is_recovering.load(Ordering::Relaxed)))
        }
    }

    /// Returns a function that says whether turns are still being recorded.
    pub fn is_active(&self) -> impl Fn() -> bool + use<> {
        let shared = self.shared.clone();
        move || lock(&shared).as_ref().is_some_and(|open| open.recorder.ended().is_none())
    }

    /// Marks the end of the run, and waits a limited time for the file.
    pub fn finish(self, end: &DriveEnd) {
        let why = match end {
            DriveEnd::Stopped => RecordingEnd::Stopped,
            DriveEnd::Halted(_) => RecordingEnd::Halted,
        };
        self.with(|recorder| recorder.finish(why));
    }

    #[inline]
    fn with(&self, work: impl FnOnce(&mut TurnRecorder<Tape>)) {
        if let Some(open) = &mut *lock(&self.shared) {
            work(&mut open.recorder);
        }
    }
}

impl Tap for WatchedRecorder {
    #[inline]
    fn input(&mut self, now: Now, input: &Input) {
        self.with(|recorder| recorder.input(now, input));
    }

    #[inline]
    fn outputs(&mut self, outputs: &[Output]) {
        self.with(|recorder| recorder.outputs(outputs));
    }

    fn burst(&mut self) {
        self.with(TurnRecorder::burst);
    }
}

impl Drop for WatchedRecorder {
    fn drop(&mut self) {
        *lock(&self.shared) = None;
    }
}

#[inline]
fn lock(shared: &SharedRecording) -> MutexGuard<'_, Option<OpenRecording>> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

fn watch(shared: &SharedRecording) {
    let mut turns = 0;
    loop {
        thread::sleep(INTERVAL);
        let mut recording = lock(shared);
        let Some(OpenRecording { recorder, crash }) = &mut *recording else { return };
        if let Some(cause) = crash.as_ref().and_then(CrashDelay::cause) {
            recorder.rescue();
            *recording = None;
            return warn!("the recording ends here, after {cause}");
        }
        if std::mem::replace(&mut turns, recorder.turns()) == turns {
            recorder.rescue();
        }
    }
}
