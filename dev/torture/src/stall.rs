//! Measures stalls of the machine beside a measurement of the cluster. On a shared machine the disk or the processors
//! may stop for seconds, which would otherwise look like a slow failover.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

/// The pause between two writes. It is long enough not to load the disk.
const INTERVAL: Duration = Duration::from_millis(100);

/// A thread that syncs one byte of a file again and again, until this is dropped.
pub(super) struct StallProbe {
    /// When the next write should be complete, and the sum of the delays of earlier ones.
    state: Arc<Mutex<(Instant, Duration)>>,
}

impl StallProbe {
    /// Starts to write to a file in `directory`.
    pub(super) fn begin(directory: &Path) -> io::Result<Self> {
        let file = File::create(directory.join("stall-probe"))?;
        Ok(Self::of(move || file.write_all_at(b"1", 0).and_then(|()| file.sync_data())))
    }

    fn of(mut write: impl FnMut() -> io::Result<()> + Send + 'static) -> Self {
        let state = Arc::new(Mutex::new((Instant::now(), Duration::ZERO)));
        let shared = Arc::downgrade(&state);
        thread::spawn(move || {
            // A disk that fails counts as one that stalls from then on.
            while write().is_ok()
                && let Some(state) = shared.upgrade()
            {
                let mut state = state.lock().expect("no holder of the lock panics");
                *state = (Instant::now() + INTERVAL, state.1 + state.0.elapsed());
                drop(state);
                thread::sleep(INTERVAL);
            }
        });
        StallProbe { state }
    }

    /// Returns for how long writes were delayed since the last call, including one that is not complete. The sum also
    /// shows a disk that is slow without ever stopping.
    pub(super) fn take(&self) -> Duration {
        let mut state = self.state.lock().expect("no holder of the lock panics");
        std::mem::take(&mut state.1) + state.0.elapsed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    #[test]
    fn a_stall_is_reported_while_it_lasts_and_after_its_end() {
        let (resume, resumed) = mpsc::sync_channel(0);
        let probe = StallProbe::of(move || resumed.recv().map_err(io::Error::other));
        thread::sleep(3 * INTERVAL);
        assert!(probe.take() >= 3 * INTERVAL);
        // The second write begins only after the end of the first one was recorded.
        (0..2).for_each(|_| resume.send(()).expect("the probe writes"));
        assert!(probe.take() >= 3 * INTERVAL);
    }
}
