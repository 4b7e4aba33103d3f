//! Collects what processes pass to [`Outbox::describe_write`]. It is no part of the trace.

use super::WorldContext;
use crate::trace::TraceSink;
use seedfast_boundary::{Input, Now, OperationId, Outbox, Process, described_writes};
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// The index of a turn's event in the trace, an operation that the turn has submitted, and its description.
pub type DescribedWrite = (u64, OperationId, String);

impl WorldContext {
    /// Passes the buffered records to a sink, and first offers it their described writes.
    #[cold]
    pub(crate) fn flush_trace(&mut self, sink: &mut dyn TraceSink) -> ControlFlow<()> {
        if let Some(writes) = &mut self.writes {
            sink.take_writes(writes);
        }
        self.trace.flush(sink)
    }

    /// Runs the turn whose event is the last one of the trace.
    #[inline(always)]
    pub(crate) fn run_turn(
        &mut self,
        process: &mut dyn Process,
        now: Now,
        input: Input,
        halt_on_panic: bool,
    ) {
        if self.writes.is_some() {
            self.run_described_turn(process, now, input, halt_on_panic);
        } else {
            turn(process, now, input, halt_on_panic, &mut self.out);
        }
    }

    #[cold]
    fn run_described_turn(&mut self, process: &mut dyn Process, now: Now, input: Input, halt_on_panic: bool) {
        let event = self.trace.records();
        // A turn that panics keeps its descriptions too.
        let mut result = Ok(());
        let described = described_writes(&mut self.out, |out| {
            result = catch_unwind(AssertUnwindSafe(|| turn(process, now, input, halt_on_panic, out)));
        });
        self.writes.get_or_insert_default().extend(described.into_iter().map(|(op, text)| (event, op, text)));
        result.unwrap_or_else(|panic| resume_unwind(panic));
        if let (Some(states), Some(node)) = (&mut self.states, self.status.running()) {
            states.add_turn(event, node, process);
        }
    }
}

#[inline(always)]
fn turn(process: &mut dyn Process, now: Now, input: Input, halt_on_panic: bool, out: &mut Outbox) {
    if halt_on_panic {
        crate::panics::turn_or_halt(process, now, input, out);
    } else {
        process.turn(now, input, out);
    }
}
