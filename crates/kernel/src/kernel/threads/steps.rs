//! Preempts a thread of an executable after a number of single steps from its last call.
//!
//! That needs nothing of the code, but is ten thousand times slower than running it. So it serves only the programs that
//! ask for it, and the loops that an earlier attempt of the run has found to be endless.

use crate::kernel::settings::switches::{BETWEEN_CALLS, CountingLoop, ThreadSwitch};
use crate::kernel::{Kernel, SystemCall, pseudo};
use libc::{PROT_WRITE, REG_RIP, REG_RSP};
use seedfast_boundary::random::mix;

/// The steps that a program has at first, and that each call adds.
const FIRST_STEPS: u64 = 100_000;
const STEPS_PER_CALL: u64 = 20;
/// Each start draws one of these as the most steps before a switch.
const MOST_STEPS: [u64; 3] = [4_000, 32_000, 64_000];
/// In nanoseconds. An interpreter asks a thread for its global lock after another has waited for 5 ms.
const STEPPED_HOLD: u64 = 8_000_000;
/// The steps between two holds of a loop. They vary, so that the holds fall on all of its parts.
const SLICE: u64 = 2_000;
/// A loop that has not ended after this many holds, which take about 15 s, runs on until the judge `spin` ends it.
const MOST_SLICES: u64 = 26;

impl Kernel {
    /// Executes at least `count` instructions, and returns whether the thread can then be held.
    fn take_steps(&mut self, thread: usize, count: u64, passes_sites: bool) -> bool {
        let process = &mut *self.caller.process;
        let space = process.space.executable();
        for taken in 1..count.saturating_add(SLICE) {
            if !space.step_over(thread, passes_sites) {
                break;
            }
            self.program.switches.steps += 1;
            // The other code is the simulator's, such as the vDSO, which changes the clock of the node.
            if taken >= count
                && let Some(code) = process.mappings.region_at(space.context(thread)[REG_RIP])
                && (code.source.is_some() || code.protection & PROT_WRITE != 0)
                && !space.is_about_to_call(thread)
            {
                return true;
            }
        }
        false
    }

    /// Steps a thread to its switch, if it has one before its next call.
    pub(super) fn step_to_switch(&mut self, thread: usize) -> Option<SystemCall> {
        let resumption = self.caller.process.threads.sites.resumptions;
        let switch =
            self.listed_after(BETWEEN_CALLS, resumption).or_else(|| self.draw_steps(thread, resumption))?;
        self.take_steps(thread, switch.trigger.pass, false).then(|| self.stop_for(thread, switch))
    }

    fn draw_steps(&mut self, thread: usize, resumption: u64) -> Option<ThreadSwitch> {
        let account = &self.program.switches;
        let has_steps = account.steps < FIRST_STEPS + STEPS_PER_CALL * account.calls;
        let favour =
            self.favour_between_calls().filter(|_| has_steps && !self.progress.recovery.is_healed.get())?;
        let bits = mix(favour ^ resumption);
        let spread = 1 + self.caller.process.threads.get(thread).image.resumptions / 16;
        if !bits.is_multiple_of(spread) || !self.shares_memory() {
            return None;
        }
        let count = 1 + mix(bits) % MOST_STEPS[favour as usize % MOST_STEPS.len()];
        let switch = self.drawn_switch(BETWEEN_CALLS, resumption as usize, count, bits);
        Some(ThreadSwitch { hold: STEPPED_HOLD, is_after: true, ..switch })
    }

    /// Describes the resumption of a thread, in case it turns out to be endless.
    #[inline]
    pub(super) fn loop_from_here(&mut self, thread: usize) -> CountingLoop {
        let from = (self.caller.turn, -self.caller.clock().budget);
        let context = self.caller.process.space.executable().context(thread);
        CountingLoop { node: self.setup.node, from, place: [context[REG_RIP], context[REG_RSP]] }
    }

    /// Runs a thread up to its next hold, if it is in one of the known loops.
    pub(super) fn step_in_loop(&mut self, thread: usize, here: CountingLoop) -> Option<SystemCall> {
        let is_known = self.cluster.switches.loops.iter().any(|known| known.covers(&here));
        let slices = self.caller.process.threads.get(thread).image.slices;
        if (slices == 0 && !is_known) || slices > MOST_SLICES {
            return None;
        }
        self.caller.process.threads.get(thread).image.slices += 1;
        let is_held = slices < MOST_SLICES && self.take_steps(thread, SLICE + mix(here.from.0) % SLICE, true);
        is_held.then(|| SystemCall::new(pseudo::ENDLESS_LOOP, &[]))
    }

    /// Asks for another attempt of the run, if the thread that has used up `spin_limit` may be waiting for another.
    pub(super) fn suspect_loop(&mut self, thread: usize, here: CountingLoop) {
        if self.caller.process.threads.get(thread).image.slices == 0 && self.shares_memory() {
            self.progress.findings.counting_loop.update(|first| first.or(Some(here)));
        }
    }

    /// Whether a thread is still in one of the known loops.
    pub fn is_in_counting_loop(&self) -> bool {
        self.processes().any(|process| process.threads.records().any(|(_, record)| record.image.slices > 0))
    }
}
