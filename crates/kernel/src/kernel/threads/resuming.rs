//! The way from the kernel into the code of a thread.

use crate::kernel::processes::NodeProcess;
use crate::kernel::settings::switches::CountingLoop;
use crate::kernel::{Kernel, SystemCall, pseudo};
use seedfast_boundary::requires;

impl Kernel {
    /// Runs a thread, whose last call returned `result`, until its next call.
    #[inline(always)]
    pub(in crate::kernel) fn resume_thread(&mut self, thread: usize, result: i64) -> SystemCall {
        requires!("processes", self.is_caller_active(), "a thread of a stopped or suspended process runs");
        if self.caller.process.space.has_own_runtime() {
            return self.prepare_return(thread, result).unwrap_or_else(|| self.resume_paced(thread, result));
        }
        let process = &mut *self.caller.process;
        process.space.resume(thread, result, &mut self.random, &process.mappings)
    }

    fn resume_paced(&mut self, thread: usize, result: i64) -> SystemCall {
        let NodeProcess { space, threads, .. } = &mut *self.caller.process;
        space.clock().free_readings = threads.get(thread).image.pace.free_readings(space.monotonic());
        space.executable().finish_call(thread, result);
        let here = self.loop_from_here(thread);
        let call = self.step_in_loop(thread, here).unwrap_or_else(|| self.run_executable(thread, here));
        let NodeProcess { space, threads, .. } = &mut *self.caller.process;
        threads.get(thread).image.pace.note_stop(call.number, space.clock().free_readings, space.monotonic());
        call
    }

    /// Runs a thread of an executable until its next call or hold.
    #[inline]
    fn run_executable(&mut self, thread: usize, here: CountingLoop) -> SystemCall {
        let is_preempted = self.cluster.switches.reach > 0 && self.caller.process.threads.points.is_some();
        let mut stop = None;
        if is_preempted {
            self.caller.process.threads.sites.resumptions += 1;
            if self.cluster.switches.stepped_nodes.contains(&self.setup.node) {
                stop = self.step_to_switch(thread);
            } else {
                self.prepare_sites(thread);
            }
            self.caller.process.threads.get(thread).image.resumptions += 1;
        }
        let call = loop {
            if let Some(call) = stop {
                break call;
            }
            let NodeProcess { space, mappings, .. } = &mut *self.caller.process;
            let call = space.resume(thread, 0, &mut self.random, mappings);
            stop =
                if call.number == pseudo::BEFORE_SITE { self.reach_breakpoint(thread) } else { Some(call) };
        };
        match call.number {
            pseudo::SPIN => self.suspect_loop(thread, here),
            ..pseudo::FIRST if is_preempted => self.earn_passes(&call),
            _ => {}
        }
        self.caller.process.threads.get(thread).image.slices = 0;
        call
    }
}
