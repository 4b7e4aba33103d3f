//! What the switches have in common that no countdown triggers: those at [breakpoints](super::breakpoints), after
//! [steps](super::steps), and after a wake in a function.
//!
//! A thread races most with one that it has just spawned or woken, but the locks and channels of both are passed so often
//! that their points seldom switch. So a thread is *followed* from such an event, to a switch at one of its next sites.

use crate::kernel::settings::switches::{BETWEEN_CALLS, SwitchTrigger, ThreadSwitch};
use crate::kernel::{Kernel, SystemCall, pseudo};
use seedfast_boundary::random::mix;

/// A hold lasts for a power of two of microseconds, from the first exponent on. Another request has to arrive meanwhile.
const LEAST_HOLD_BITS: u64 = 5;
const HOLD_LENGTHS: u64 = 8;
/// Holds are a thousand times shorter while they exceed a burst, in nanoseconds, plus this fraction of the time.
const HOLD_DIVISOR: u64 = 20;
const EXECUTABLE_BURST: u64 = 80_000_000;
const FUNCTION_BURST: u64 = 2_000_000;
/// A thread is followed for up to one of these numbers of sites.
const FOLLOWED_SITES: [u64; 3] = [6, 16, 32];

/// What the processes of a program have spent on these switches.
#[derive(Default)]
pub(in crate::kernel) struct SwitchAccount {
    pub(super) calls: u64,
    pub(super) passes: u64,
    pub(super) steps: u64,
    /// The number of each [`WakeEvent`].
    wakes: [u64; 3],
    /// When the last hold ends, and when the allowance of holds is whole again.
    pub(super) held_until: u64,
    renewed_at: u64,
}

#[derive(Clone, Copy)]
pub(super) enum WakeEvent {
    HasSpawned,
    HasWoken,
    WasWoken,
}

impl Kernel {
    /// Returns the key of this start's draws, if a switch may be drawn now.
    pub(super) fn favour_between_calls(&self) -> Option<u64> {
        let table = self.caller.process.threads.points.as_ref().filter(|table| table.percent > 0)?;
        (table.style.overlaps || self.program.switches.held_until <= self.caller.now())
            .then(|| mix(table.favour))
    }

    pub(super) fn listed_switch(&self, point: usize, depth: usize, pass: u64) -> Option<ThreadSwitch> {
        let table = self.caller.process.threads.points.as_ref()?;
        self.cluster.switches.listed.get(&SwitchTrigger { point, depth, pass, ..table.trigger }).copied()
    }

    /// Returns the switch that is listed for some steps or sites after an event. Their number is its pass.
    pub(super) fn listed_after(&self, point: usize, event: u64) -> Option<ThreadSwitch> {
        let table = self.caller.process.threads.points.as_ref()?;
        let first = SwitchTrigger { point, depth: event as usize, pass: 1, ..table.trigger };
        let (_, switch) =
            self.cluster.switches.listed.range(first..SwitchTrigger { pass: u64::MAX, ..first }).next()?;
        (switch.build == table.build).then_some(*switch)
    }

    pub(super) fn drawn_switch(&mut self, point: usize, depth: usize, pass: u64, bits: u64) -> ThreadSwitch {
        let burst =
            if self.caller.process.space.has_own_runtime() { EXECUTABLE_BURST } else { FUNCTION_BURST };
        // A correct program must not miss its timeouts, or a deadline after the heal, because of holds.
        let is_short = self.progress.recovery.is_healed.get()
            || self.program.switches.renewed_at > self.caller.now() + burst * HOLD_DIVISOR;
        let hold = if is_short { 1 } else { 1_000 } << (LEAST_HOLD_BITS + bits % HOLD_LENGTHS);
        let table = self.points();
        let trigger = SwitchTrigger { point, depth, pass, ..table.trigger };
        ThreadSwitch { trigger, is_after: bits >> 63 == 1, hold, build: table.build }
    }

    fn charge_hold(&mut self, nanos: u64) {
        let now = self.caller.now();
        let account = &mut self.program.switches;
        // Holds that overlap delay the program only once.
        let added = (now + nanos).saturating_sub(account.held_until.max(now));
        account.held_until = account.held_until.max(now + nanos);
        account.renewed_at = account.renewed_at.max(now) + added * HOLD_DIVISOR;
    }

    /// Returns the event by which a switch holds a thread of an executable where it stands.
    pub(super) fn stop_for(&mut self, thread: usize, switch: ThreadSwitch) -> SystemCall {
        self.charge_hold(switch.hold);
        self.caller.process.threads.get(thread).holds.pending = Some(switch);
        SystemCall::new(pseudo::AFTER_SITE, &[])
    }

    /// Decides whether a thread of a function is followed from an event.
    pub(super) fn follow(&mut self, thread: usize, event: WakeEvent) {
        let space = &self.caller.process.space;
        if space.has_own_runtime() || !space.is_counting(thread) || !self.has_rival() {
            return;
        }
        let point = BETWEEN_CALLS + event as usize;
        self.program.switches.wakes[event as usize] += 1;
        let count = self.program.switches.wakes[event as usize];
        let mut switch = self.listed_after(point, count);
        if switch.is_none()
            && let Some(favour) = self.favour_between_calls()
        {
            let bits = mix(mix(favour ^ point as u64) ^ count);
            let spread = match event {
                WakeEvent::HasSpawned => 1 + count / 8,
                WakeEvent::HasWoken => 2 + count / 16,
                WakeEvent::WasWoken => 6 + count / 4,
            };
            if bits.is_multiple_of(spread) {
                let sites = 1 + (bits >> 32) % FOLLOWED_SITES[(bits >> 48) as usize % FOLLOWED_SITES.len()];
                switch = Some(self.drawn_switch(point, count as usize, sites, mix(bits)));
                // A switch at the call itself would let the other thread finish first.
                self.caller.process.threads.get(thread).holds.pending = None;
            }
        }
        if let Some(switch) = switch {
            self.caller.process.threads.get(thread).holds.followed = Some((switch.trigger.pass, switch));
        }
    }

    /// Counts a site of a thread that stops at all of them, and returns the switch that is due there.
    pub(super) fn pass_followed(&mut self, thread: usize) -> Option<ThreadSwitch> {
        let followed = &mut self.caller.process.threads.get(thread).holds.followed;
        if let Some((left @ 2.., _)) = followed {
            *left -= 1;
            return None;
        }
        followed.take().map(|(_, switch)| switch).inspect(|switch| self.charge_hold(switch.hold))
    }
}
