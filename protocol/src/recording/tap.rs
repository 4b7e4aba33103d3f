//! Records the turns of a node that serves.

use crate::definition::NodeConfig;
use seedfast_boundary::{ClusterId, Duration, Input, Now, OperationId, Output, Step};
use seedfast_node::__private::exit_error::ExitError;
use seedfast_node::__private::record::{RecordOptions, Tape, is_worth};
use seedfast_runtime::recording::__private::{ProtocolHeader, TurnRecorder};
use seedfast_runtime::recording::RecordingEnd;
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime::runtime::drive::{DriveEnd, Tap};
use seedfast_runtime_real::RealRuntime;
use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

/// Maximum time for which turns stay in memory, where a kill would lose them.
const FLUSH_INTERVAL: Duration = Duration::from_millis(100);

type SharedRecorder = RefCell<Option<TurnRecorder<Tape>>>;

/// Records one run of a node, if its options ask for that. All other references to the recorder are weak, so a panic
/// that unwinds through this value writes the turn in which it happened.
#[derive(Default)]
pub(crate) struct RecordingTap {
    recorder: Rc<SharedRecorder>,
    /// Shared with the tape. Recovery lasts until the first burst after which no read or sync is pending.
    is_recovering: Rc<Cell<bool>>,
    pending: Vec<OperationId>,
}

impl RecordingTap {
    pub(crate) fn begin(
        options: &RecordOptions,
        protocol: &str,
        cluster: ClusterId,
        config: &NodeConfig,
        runtime: &RealRuntime,
    ) -> Result<Self, ExitError> {
        let NodeConfig { node, nodes, settings } = config.clone();
        let Some(tape) = options.begin(node)? else { return Ok(Self::default()) };
        let header = ProtocolHeader {
            protocol: protocol.into(),
            release: env!("CARGO_PKG_VERSION").into(),
            cluster,
            node,
            // The real runtime calls every incarnation the first.
            incarnation: tape.number as u32,
            nodes,
            settings,
        };
        let is_recovering = tape.is_recovering.clone();
        is_recovering.set(true);
        let recorder = Rc::new(RefCell::new(Some(TurnRecorder::new(&header.encode(), tape))));
        runtime.spawn(flush_periodically(Rc::downgrade(&recorder), runtime.clone()));
        if cfg!(panic = "abort") {
            close_before_abort(Rc::downgrade(&recorder));
        }
        Ok(RecordingTap { recorder, is_recovering, pending: Vec::new() })
    }

    /// Returns a function that says whether the recording has ended, and a restart would yield a useful new one.
    pub(crate) fn needs_renewal(&self) -> impl Fn() -> bool + use<> {
        let (recorder, is_recovering) = (Rc::downgrade(&self.recorder), self.is_recovering.clone());
        move || {
            let end = recorder.upgrade().and_then(|recorder| recorder.borrow().as_ref()?.ended());
            end.is_some_and(|end| is_worth(end, !is_recovering.get()))
        }
    }

    /// Marks the end of the run, and waits a limited time for the file.
    pub(crate) fn finish(self, end: &DriveEnd) {
        if let Some(mut recorder) = self.recorder.take() {
            recorder.finish(match end {
                DriveEnd::Stopped => RecordingEnd::Stopped,
                DriveEnd::Halted(_) => RecordingEnd::Halted,
            });
        }
    }
}

impl Tap for RecordingTap {
    fn input(&mut self, now: Now, input: &Input) {
        let Some(recorder) = &mut *self.recorder.borrow_mut() else { return };
        recorder.input(now, input);
        if let Input::Completed { op, .. } = input {
            self.pending.retain(|pending| pending != op);
        }
    }

    fn outputs(&mut self, outputs: &[Output]) {
        let Some(recorder) = &mut *self.recorder.borrow_mut() else { return };
        recorder.outputs(outputs);
        if self.is_recovering.get() {
            self.pending.extend(outputs.iter().filter_map(read_or_sync));
        }
    }

    fn burst(&mut self) {
        let Some(recorder) = &mut *self.recorder.borrow_mut() else { return };
        recorder.burst();
        // If recovery alone has filled the recording, the flag stays, and prevents useless restarts.
        if self.pending.is_empty() && recorder.ended().is_none() {
            self.is_recovering.set(false);
        }
    }
}

fn read_or_sync(output: &Output) -> Option<OperationId> {
    let is_write = |step: &Step| matches!(step, Step::Write { .. });
    match output {
        Output::Read { op, .. } => Some(*op),
        Output::Submit { op, chain, .. } if !chain.iter().any(is_write) => Some(*op),
        _ => None,
    }
}

/// The recorder writes only at the end of a burst, and a protocol without timers may not have another one.
async fn flush_periodically(recorder: Weak<SharedRecorder>, runtime: RealRuntime) {
    loop {
        runtime.sleep(runtime.now().monotonic + FLUSH_INTERVAL).await;
        let Some(recorder) = recorder.upgrade() else { return };
        recorder.borrow_mut().iter_mut().for_each(TurnRecorder::hand_over);
    }
}

/// With `panic = "abort"` no destructor runs, so the panic hook drops the recorder.
fn close_before_abort(recorder: Weak<SharedRecorder>) {
    thread_local!(static RECORDER: Cell<Weak<SharedRecorder>> = const { Cell::new(Weak::new()) });
    RECORDER.set(recorder);
    let previous = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        previous(info);
        drop(RECORDER.take().upgrade().and_then(|recorder| recorder.try_borrow_mut().ok()?.take()));
    }));
}
