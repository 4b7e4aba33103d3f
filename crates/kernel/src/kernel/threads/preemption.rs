//! Decides where a thread that could continue is preempted: at a switch, which is a fault, or because it [spins](super::spinning).
//!
//! Each site of the code and each number of a call is a *point*. Its countdown is the number of passes until the kernel has
//! to decide again. Switches become rarer the more often a point is passed, so that a cold point gets nearly as many as a
//! hot one. Listed switches reproduce drawn ones exactly, because drawing does not advance the kernel's generator and
//! spinning is checked at fixed passes.

use super::ThreadState;
use super::countdowns::{CountdownSet, Countdowns};
use crate::kernel::base::arguments::Dependent;
use crate::kernel::calls::calls;
use crate::kernel::{CallState, Kernel, SystemCall, pseudo};
use seedfast_sim::{BTreeMap, ProgramFault};

use crate::kernel::settings::switches::{SwitchTrigger, ThreadSwitch};
use crate::platform::{CodeOrigin, CodeSite, SiteKind};
use seedfast_boundary::random::{Random, mix};
use std::time::Duration;

/// A site is checked for spinning after about this many passes. Locks and channels give up much sooner.
pub(super) const QUANTUM: u32 = 2_000;
/// The intervals vary by this much, so that they do not keep step with a loop that passes a site several times.
const QUANTUM_JITTER: u64 = 64;
/// The longest gap between two switches at a point grows by a quarter with each pass. After the first passes it grows by
/// one of these amounts more, so that most starts are cheap and some still switch often at hot points.
const FIRST_PASSES: u64 = 6;
const DECAYS: [u64; 6] = [0, 1, 1, 2, 2, 4];
/// How much less often switches are drawn at a site of the runtime, and at a call.
const RUNTIME_DIVISOR: u64 = 8;
const CALL_DIVISOR: u64 = 2;
/// Each start of a program draws one of these. Short holds that overlap keep the threads abreast and interleave them
/// finely. A hold that excludes others lets a second thread get through the whole of a window.
const STYLES: [HoldStyle; 5] = [
    HoldStyle { hold_bits: 2, overlaps: true },
    HoldStyle { hold_bits: 13, overlaps: true },
    HoldStyle { hold_bits: 2, overlaps: false },
    HoldStyle { hold_bits: 9, overlaps: false },
    HoldStyle { hold_bits: 13, overlaps: false },
];
/// Without overlaps, at most this share of the first passes have a switch.
const EXCLUSIVE_PERCENT: u64 = 24;
/// Holds are short once they add up to this many nanoseconds plus this fraction of the program's time.
const HOLD_ALLOWANCE: u64 = 5_000_000;
const HOLD_DIVISOR: u64 = 20;
/// The passes of a site in which a listed switch distinguishes callers. That takes a signal for each.
const PASSES_BY_DEPTH: u64 = 5_000;
/// The percentage that replaces the listed switches of another build, which would otherwise pass without a test.
const FALLBACK_PERCENT: u64 = 50;
/// The build of the switches in executables, whose points are calls and addresses, and do not depend on the test's code.
const EXECUTABLE_BUILD: u32 = u32::MAX;
/// The nanoseconds by which a held thread continues before one that spins meanwhile.
const HEAD_START: u64 = 1_000;
/// The longest list of switches for which lines of code are looked up.
const MOST_PLACES: usize = 64;

calls! { |_kernel, _|
    pseudo::HELD(result: Dependent) => Ok(result as i64);
}

#[derive(Clone, Copy)]
pub(super) struct HoldStyle {
    /// A hold is a power of two with an exponent below this, in microseconds or, if it has to be short, in nanoseconds.
    hold_bits: u64,
    /// Whether a thread may be preempted while another is held.
    pub(super) overlaps: bool,
}

#[derive(Clone, Copy)]
struct PointState {
    /// The pass at which the countdown expires.
    due: u64,
    /// The pass of the next drawn switch.
    drawn: u64,
    /// The pass of the next check for spinning.
    check: u64,
    /// The turn and its budget of calls at the last check. Every call changes them.
    checked: (u64, i32),
}

impl PointState {
    const FIRST: Self =
        PointState { due: QUANTUM as u64, drawn: u64::MAX, check: QUANTUM as u64, checked: (0, 0) };
}

/// The points of a program that has had a second thread. Calls follow the sites.
pub(super) struct PointTable {
    sites: &'static [CodeSite],
    pub(super) countdowns: Countdowns,
    states: Vec<PointState>,
    /// The passes by point and depth.
    passes: BTreeMap<(usize, usize), u64>,
    /// The node and the start of all triggers.
    pub(super) trigger: SwitchTrigger,
    pub(super) percent: u64,
    pub(super) build: u32,
    /// The key that decides which points this start favours.
    pub(super) favour: u64,
    began: u64,
    pub(super) style: HoldStyle,
    /// The sum of the drawn holds, and the end of the last one.
    held: u64,
    held_until: u64,
}

/// What preemption keeps for one thread.
#[derive(Default)]
pub(super) struct ThreadHolds {
    pub(super) busy: super::spinning::BusyHolds,
    /// The switch that follows its current instruction or call.
    pub(super) pending: Option<ThreadSwitch>,
    /// The number of sites up to the switch to which it is [followed](super::between).
    pub(super) followed: Option<(u64, ThreadSwitch)>,
    /// Whether it has run since it last waited.
    pub(super) has_run: bool,
}

impl PointTable {
    /// Linux often preempts a thread for the one that it wakes. A switch anywhere in a critical section leads to such a
    /// wake, so this point opens the window behind an unlock from many others, and every start favours it.
    fn is_futex(&self, point: usize) -> bool {
        self.percent > 0 && point == self.sites.len() + libc::SYS_futex as usize
    }

    fn key_of(&self, point: usize) -> u64 {
        self.sites.get(point).map_or_else(|| (point - self.sites.len()) as u64, |site| site.key)
    }

    /// Draws the pass of the first switch after `passes`.
    #[inline]
    fn draw_pass(&self, point: usize, passes: u64, entropy: u64) -> u64 {
        let divisor = match self.sites.get(point) {
            Some(CodeSite { kind: SiteKind::Atomic, origin: CodeOrigin::Runtime, .. }) => RUNTIME_DIVISOR,
            Some(CodeSite { kind: SiteKind::Atomic, .. }) => 1,
            Some(_) => return u64::MAX,
            None => CALL_DIVISOR,
        };
        let key = self.key_of(point);
        // A race needs one thread to stop and another to run on, so a start leaves many points alone.
        if ((mix(self.favour ^ key) >> 32) * 100 * divisor) >> 32 >= self.percent && !self.is_futex(point) {
            return u64::MAX;
        }
        let spread = match self.style.overlaps {
            _ if self.is_futex(point) => 0,
            true => mix(!self.favour ^ key) % 3,
            // The first switch excludes others, so it must not always be at the first of many points.
            false => self.percent / EXCLUSIVE_PERCENT,
        };
        let decay =
            passes / 4 + passes.saturating_sub(FIRST_PASSES) * DECAYS[self.favour as usize % DECAYS.len()];
        passes + 1 + mix(entropy ^ mix(key ^ passes)) % (1 + spread + decay)
    }
}

fn passes_to_check(key: u64) -> u64 {
    u64::from(QUANTUM) + mix(key) % QUANTUM_JITTER
}

impl Kernel {
    pub(super) fn points(&mut self) -> &mut PointTable {
        self.caller.process.threads.points.as_mut().expect("only a program with points passes one")
    }

    /// Returns bits that depend on the state of the kernel's generator, without advancing it.
    fn switch_entropy(&self) -> u64 {
        mix(self.random.clone().next())
    }

    /// Makes a new thread and its parent count their passes.
    pub(super) fn count_passes(&mut self, threads: [usize; 2]) {
        if self.caller.process.threads.points.is_none() {
            self.create_points();
        }
        let countdowns = self.points().countdowns.cells.clone();
        threads
            .into_iter()
            .for_each(|thread| self.caller.process.space.function().count_down(thread, &countdowns));
    }

    /// Draws the points anew, if the process has any. The threads of a function keep the address of their countdowns.
    pub(in crate::kernel) fn renew_points(&mut self) {
        let Some(PointTable { countdowns, .. }) = self.caller.process.threads.points.take() else { return };
        self.create_points();
        countdowns
            .cells
            .iter()
            .zip(&*self.points().countdowns.cells)
            .for_each(|(kept, new)| kept.set(new.get()));
        self.points().countdowns = countdowns;
    }

    pub(super) fn create_points(&mut self) {
        let (cluster, node, sites) =
            (self.cluster.clone(), self.setup.node, self.caller.process.space.sites());
        let (plan, count, favour) = (&cluster.switches, sites.len() + pseudo::END, self.switch_entropy());
        let start = *self
            .progress
            .switches
            .borrow_mut()
            .starts
            .entry(node)
            .and_modify(|start| *start += 1)
            .or_insert(1);
        let is_listing = !plan.listed.is_empty() || plan.is_recorded;
        let build = if self.caller.process.space.has_own_runtime() {
            EXECUTABLE_BUILD
        } else if is_listing {
            sites.iter().fold(0, |digest, site| mix(digest ^ site.key)) as u32
        } else {
            0
        };
        let is_stale = !self.caller.process.space.has_own_runtime()
            && plan.listed.values().any(|switch| ![EXECUTABLE_BUILD, build].contains(&switch.build));
        self.caller.process.threads.points = Some(PointTable {
            sites,
            countdowns: Countdowns::new(sites.len(), count),
            states: vec![PointState::FIRST; count],
            passes: BTreeMap::new(),
            trigger: SwitchTrigger { node, start, ..SwitchTrigger::default() },
            percent: if is_stale { FALLBACK_PERCENT } else { plan.percent },
            build,
            favour,
            began: self.caller.now(),
            style: STYLES[favour as usize % STYLES.len()],
            held: 0,
            held_until: 0,
        });
        if plan.percent == 0 && !is_listing {
            return;
        }
        for point in 0..count {
            let drawn = self.points().draw_pass(point, 0, favour);
            if drawn != u64::MAX || is_listing {
                self.points().states[point].drawn = drawn;
                self.set_countdown(point, 0);
            }
        }
    }

    fn set_countdown(&mut self, point: usize, passes: u64) {
        let (plan, Some(table)) = (&self.cluster.switches, &mut self.caller.process.threads.points) else {
            return;
        };
        let state = &mut table.states[point];
        if state.check == passes {
            state.check += passes_to_check(passes);
        }
        state.due = state.drawn.min(state.check);
        let mut needs_depths = state.drawn != u64::MAX && plan.is_recorded;
        if !plan.listed.is_empty() {
            let first = |depth, pass| {
                let later = SwitchTrigger { point, depth, pass, ..table.trigger }..SwitchTrigger {
                    point: point + 1,
                    ..table.trigger
                };
                plan.listed.range(later).next().map(|(trigger, _)| trigger)
            };
            let listed = first(0, passes + 1).filter(|trigger| trigger.depth == 0);
            state.due = listed.map_or(state.due, |trigger| trigger.pass.min(state.due));
            needs_depths |= first(1, 0).is_some();
        }
        if needs_depths && passes < PASSES_BY_DEPTH {
            state.due = passes + 1;
        }
        table.countdowns.of(CountdownSet::Points, point).set((state.due - passes) as u32);
    }

    /// Handles a countdown that has expired, and returns the switch that is due at this pass.
    fn expire(&mut self, point: usize, depth: usize) -> Option<ThreadSwitch> {
        let is_healed = self.progress.recovery.is_healed.get();
        let (cluster, entropy, now) = (self.cluster.clone(), self.switch_entropy(), self.caller.now());
        let (is_alone, table) =
            (self.caller.process.threads.is_alone() && !self.has_other_processes(), self.points());
        let PointState { due: pass, drawn, .. } = table.states[point];
        let mut trigger = SwitchTrigger { point, pass, ..table.trigger };
        if depth != 0 && pass <= PASSES_BY_DEPTH {
            let pass = *table.passes.entry((point, depth)).and_modify(|pass| *pass += 1).or_insert(1);
            trigger = SwitchTrigger { depth, pass, ..trigger };
        }
        let mut switch =
            cluster.switches.listed.get(&trigger).copied().filter(|switch| switch.build == table.build);
        if drawn == pass {
            let mut random = Random::from_seed(entropy ^ mix(table.held ^ mix(table.key_of(point))) ^ pass);
            // A correct program must not miss its timeouts, or a deadline after the heal, because of holds.
            let allowance = HOLD_ALLOWANCE + now.saturating_sub(table.began) / HOLD_DIVISOR;
            let unit = if is_healed || table.held > allowance { 1 } else { 1_000 };
            let hold = unit << random.below(table.style.hold_bits);
            table.states[point].drawn = table.draw_pass(point, pass, random.next());
            if !is_alone && (table.style.overlaps || table.held_until <= now) {
                (table.held, table.held_until) = (table.held + hold, now + hold);
                switch.get_or_insert(ThreadSwitch {
                    trigger,
                    is_after: random.below(if table.is_futex(point) { 8 } else { 2 }) != 0,
                    hold,
                    build: table.build,
                });
            }
        }
        self.set_countdown(point, pass);
        switch
    }

    /// Handles a thread that was stopped at a site or in a cycle. Returns `None` if it does not continue now, and 1 if it
    /// has to stop again behind the instruction: what follows an unlock may be a plain load, which is no site.
    pub(super) fn reach_site(&mut self, thread: usize, call: &SystemCall) -> Option<i64> {
        match (call.number, call.arguments) {
            (pseudo::AFTER_SITE, _) => self.switch_if_pending(thread, 0),
            (pseudo::CYCLE, [is_unchanged, ..]) => self.hold_in_cycle(thread, is_unchanged != 0),
            _ if self.caller.process.space.has_own_runtime() => {
                let nanos = self.program.switches.held_until - self.caller.now() + HEAD_START;
                self.hold_thread(thread, SystemCall::new(pseudo::HELD, &[0]), nanos)
            }
            (_, [site, stack_pointer, ..]) => self.expire_site(thread, site, stack_pointer),
        }
    }

    fn expire_site(&mut self, thread: usize, site: usize, stack_pointer: usize) -> Option<i64> {
        let mut followed = None;
        let set = self.points().countdowns.expired(site);
        match set {
            CountdownSet::Points => {}
            CountdownSet::Followed => {
                self.points().countdowns.of(set, site).set(1);
                followed = self.pass_followed(thread);
                if !self.points().countdowns.pass(site) {
                    return self.switch_at_site(thread, followed);
                }
            }
            CountdownSet::Unrivalled => {
                let passes = passes_to_check(self.caller.turn);
                self.points().countdowns.of(set, site).set(passes as u32);
                return self.check_spinning(thread, site);
            }
        }
        let PointState { due, check, .. } = self.points().states[site];
        let depth = self.caller.process.space.function().stack_of(thread).end.wrapping_sub(stack_pointer);
        let switch = self.expire(site, depth);
        if due == check {
            self.check_spinning(thread, site)?;
        }
        self.switch_at_site(thread, switch.or(followed))
    }

    /// Returns `None` if the thread is busy, and has been held for that.
    fn check_spinning(&mut self, thread: usize, site: usize) -> Option<i64> {
        let progress = (self.caller.turn, self.caller.clock().budget);
        let made_no_call = std::mem::replace(&mut self.points().states[site].checked, progress) == progress;
        match self.busy_hold_at_site(thread, site, made_no_call) {
            Some(nanos) => self.hold_thread(thread, SystemCall::new(pseudo::HELD, &[0]), nanos),
            None => Some(0),
        }
    }

    fn switch_at_site(&mut self, thread: usize, switch: Option<ThreadSwitch>) -> Option<i64> {
        let Some(switch) = switch else { return Some(0) };
        self.caller.process.threads.get(thread).holds.pending = Some(switch);
        if switch.is_after { Some(1) } else { self.switch_if_pending(thread, 0) }
    }

    /// Counts a call as a pass. If a switch is due, the call is paused or the switch is left pending.
    pub(super) fn reach_call(&mut self, thread: usize, number: i64) {
        // A switch does not follow a call that had to wait.
        self.caller.process.threads.get(thread).holds.pending = None;
        // Other events end the thread or the run, and gain nothing from a switch.
        let is_point = matches!(number, 0..=pseudo::SPAWN | pseudo::THREAD_STARTED);
        if !is_point || !self.caller.process.space.is_counting(thread) {
            return;
        }
        let table = self.points();
        let point = table.sites.len() + number as usize;
        if table.countdowns.pass(point) {
            match self.expire(point, 0) {
                Some(switch) if !switch.is_after => {
                    self.record_switch(thread, switch);
                    self.caller.pause(switch.hold);
                }
                switch => self.caller.process.threads.get(thread).holds.pending = switch,
            }
        }
    }

    /// Returns `result`, unless a switch is pending. The thread continues later with that result then.
    pub(super) fn switch_if_pending(&mut self, thread: usize, result: i64) -> Option<i64> {
        let Some(switch) = self.caller.process.threads.get(thread).holds.pending.take() else {
            return Some(result);
        };
        self.record_switch(thread, switch);
        // The result may be the request to run a handler, so no further signal is delivered.
        let held =
            SystemCall { may_be_preempted: false, ..SystemCall::new(pseudo::HELD, &[result as usize]) };
        self.hold_thread(thread, held, switch.hold)
    }

    pub(super) fn hold_thread(&mut self, thread: usize, call: SystemCall, nanos: u64) -> Option<i64> {
        self.caller.call = CallState::default();
        self.caller.pause(nanos);
        self.caller.process.threads.set_state(thread, ThreadState::Waiting(call, self.caller.call));
        None
    }

    fn record_switch(&mut self, thread: usize, switch: ThreadSwitch) {
        let (cluster, hold) = (self.cluster.clone(), Duration::from_nanos(switch.hold));
        self.narrate_switch(thread, hold);
        if !cluster.switches.is_recorded {
            return;
        }
        let (id, host) =
            (self.caller.process.threads.get(thread).id, &cluster.names[usize::from(self.setup.node)]);
        let mut remark = format!(
            "preempt thread {id} `{}` of {host} for {hold:?}",
            self.caller.process.threads.name(thread).escape_ascii()
        );
        if (1..=MOST_PLACES).contains(&cluster.switches.listed.len()) {
            let number = switch.trigger.point.wrapping_sub(self.points().sites.len());
            if number < pseudo::FIRST as usize {
                let side = if switch.is_after { "after" } else { "before" };
                remark += &format!(", {side} `{}`", crate::kernel::call_name(number as i64));
            }
            remark.extend(self.place_of(thread).map(|place| format!(", {place}")));
        }
        self.progress
            .switches
            .borrow_mut()
            .recorded
            .push(ProgramFault::Preemption { switch, remark }.timed(0, switch.trigger.node));
    }
}
