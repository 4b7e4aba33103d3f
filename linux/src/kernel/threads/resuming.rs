//! The way from the kernel into the code of a thread.

use crate::kernel::processes::NodeProcess;
use crate::kernel::{Kernel, SystemCall};

impl Kernel {
    /// Runs a thread, whose last call returned `result`, until its next call.
    #[inline(always)]
    pub(in crate::kernel) fn resume_thread(&mut self, thread: usize, result: i64) -> SystemCall {
        if self.caller.process.space.has_own_runtime() {
            return self.prepare_return(thread, result).unwrap_or_else(|| self.resume_paced(thread, result));
        }
        let process = &mut *self.caller.process;
        process.space.resume(thread, result, &mut self.random, &process.mappings)
    }

    fn resume_paced(&mut self, thread: usize, result: i64) -> SystemCall {
        let NodeProcess { space, threads, mappings, .. } = &mut *self.caller.process;
        let pace = &mut threads.get(thread).image.pace;
        space.clock().free_readings = pace.free_readings(space.monotonic());
        let call = space.resume(thread, result, &mut self.random, mappings);
        pace.note_stop(call.number, space.clock().free_readings, space.monotonic());
        call
    }
}
