//! What differs for the threads of executables and of child processes. Source: `set_tid_address(2)`.

use crate::kernel::base::arguments::Address;
use crate::kernel::calls::calls;
use crate::kernel::{CallResult, Kernel, pseudo};
use libc::*;

/// A thread in an endless loop is held for this many nanoseconds plus half of its wait so far. Proving the loop again
/// takes milliseconds of real time, so the holds grow quickly.
const FIRST_LOOP_HOLD: u64 = 200_000;

calls! { |kernel, thread|
    SYS_set_tid_address(word: Address) => {
        let record = kernel.caller.process.threads.get(thread);
        record.image.id_word = word;
        Ok(record.id.into())
    };
    pseudo::ENDLESS_LOOP() => kernel.hold_in_loop(thread);
}

/// What only the threads of executables use.
#[derive(Default)]
pub(in crate::kernel) struct ImageThread {
    /// The address of a futex that is cleared and woken at its end, or 0.
    pub(in crate::kernel) id_word: usize,
    /// The time for which it has been held in an endless loop, and the turn in which the last hold ended.
    looped: u64,
    released_in: u64,
    /// How often it was resumed while switches between calls were possible.
    pub(super) resumptions: u64,
    /// The switches that it has had for looping over a breakpoint.
    pub(super) loop_switches: u32,
    /// The holds that it has had since its last call, in a loop that counts its rounds.
    pub(super) slices: u64,
    /// What its interpreter printed when it was asked for the stack.
    pub(in crate::kernel) dump: Option<String>,
    pub(in crate::kernel) pace: crate::kernel::time::ReadingPace,
}

impl Kernel {
    /// Returns the number of a new thread of an executable, whose own libc joins it.
    pub(in crate::kernel) fn create_image_thread(&mut self, parent: Option<usize>) -> CallResult<usize> {
        let thread = self.free_thread()?;
        self.add_thread(thread, parent).is_detached = true;
        if parent.is_some() {
            self.count_calls();
        }
        Ok(thread)
    }

    /// Lets the threads of an executable be preempted at their calls.
    pub(in crate::kernel) fn count_calls(&mut self) {
        if self.caller.process.threads.points.is_none() {
            self.create_points();
        }
    }

    /// Moves the points of a function to the process that runs its code from now on.
    pub(in crate::kernel) fn pass_points_to(&mut self, process: i32) {
        let points = self.caller.process.threads.points.take();
        self.in_process(process, |kernel| kernel.caller.process.threads.points = points);
    }

    /// Marks the robust mutexes that a process holds at the end of its program. Others may share them.
    pub(in crate::kernel) fn abandon_all_mutexes(&mut self) {
        for thread in Vec::from_iter(self.caller.process.threads.records().map(|(thread, _)| thread)) {
            // Linux too stops silently at an entry that it cannot read.
            let _ = self.abandon_mutexes(thread);
        }
    }

    fn hold_in_loop(&mut self, thread: usize) -> CallResult {
        let (turn, own) = (self.caller.turn, &mut self.caller.process.threads.get(thread).image);
        if !self.caller.call.begin() {
            own.released_in = turn;
            return Ok(0);
        }
        let waited = if own.released_in == turn { own.looped } else { 0 };
        let hold = FIRST_LOOP_HOLD + waited / 2;
        own.looped = waited + hold;
        self.caller.use_processor(hold);
        Err(self.caller.pause(hold))
    }
}
