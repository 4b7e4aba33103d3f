//! Stalls the threads and children of a program. Computing takes no simulated time, so without this a test that sleeps
//! instead of waiting for them would always pass.

use crate::kernel::{Kernel, SystemCall, pseudo};
use seedfast_sim::{BTreeMap, KernelNotice};

/// The number of parts in which a thread loses its time. One stall at its start would often be waited out: some
/// runtimes continue only when the new thread or program runs.
const STALLS: u8 = 8;

/// A strike of slow threads that is in effect.
pub(in crate::kernel) struct ThreadSlowness {
    /// Its rule, until the first stall has been reported.
    rule: Option<String>,
    stall: u64,
    until: u64,
    /// The processes that ran when it began. Their main threads are spared, because one of them is the test's runner.
    earlier: Vec<i32>,
    /// The threads by their ids.
    counts: BTreeMap<i32, StallCount>,
}

#[derive(Default)]
struct StallCount {
    calls: u64,
    stalls: u8,
}

impl Kernel {
    pub(in crate::kernel) fn slow_down_threads(&mut self, rule: String, delay: u64, lasts: u64) {
        self.slowness = Some(ThreadSlowness {
            rule: Some(rule),
            stall: delay / u64::from(STALLS),
            until: self.caller.now() + lasts,
            earlier: self.live_processes().iter().map(|process| process.own).collect(),
            counts: BTreeMap::new(),
        });
    }

    /// Draws whether a thread stalls before its call.
    #[cold]
    pub(super) fn draw_stall(&mut self, thread: usize, call: &SystemCall) {
        let now = self.caller.now();
        self.slowness.take_if(|slowness| slowness.until <= now || self.progress.recovery.is_healed.get());
        let Some(slowness) = &mut self.slowness else { return };
        let id = self.caller.process.threads.get(thread).id;
        // The parent of a function's child is suspended, and would lose the same time.
        let is_spared = id == self.program.processes.first_id()
            || slowness.earlier.contains(&id)
            || self.caller.process.space.borrows_thread();
        if is_spared || !call.may_be_preempted || call.number >= pseudo::FIRST {
            return;
        }
        let count = slowness.counts.entry(id).or_default();
        if call.number == libc::SYS_execve {
            // Most parents have waited until now.
            *count = StallCount::default();
            return;
        }
        if count.stalls == STALLS || slowness.stall == 0 {
            return;
        }
        count.calls += 1;
        // The odds fall, so that a thread of three calls stalls, and one of hundreds still does so near its end.
        if self.random.below(2 + count.calls / 2) != 0 {
            return;
        }
        count.stalls += 1;
        self.caller.pause(slowness.stall.min(slowness.until - now));
        if let Some(rule) = slowness.rule.take() {
            self.progress.strikes.uncounted.borrow_mut().push(rule);
            self.notice(KernelNotice::ThreadsSlowed);
        }
    }
}
