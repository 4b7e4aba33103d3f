//! Preempts the threads of executables at atomic instructions.
//!
//! A pass of a breakpoint costs a signal, so a site that is passed often is disarmed until the next *epoch*, and a node
//! earns its passes with its calls. None of that depends on a draw, so listed switches see the same passes as drawn ones.
//! A *context* is a site with the low bits of the stack pointer, which distinguish the callers of a lock.

use crate::kernel::processes::NodeProcess;
use crate::kernel::settings::switches::{BETWEEN_CALLS, ThreadSwitch};
use crate::kernel::{Kernel, SystemCall, pseudo};
use crate::platform::{BreakpointSite, SiteSelection, exports};
use libc::{MAP_SHARED, PROT_EXEC, PROT_READ, PROT_WRITE, REG_RIP, REG_RSP, SYS_mmap, SYS_shmat};
use seedfast_boundary::random::mix;
use seedfast_languages::runtimes::{CodeKind, code_kind};
use seedfast_sim::BTreeMap;

/// The passes that a program has at first, and that each call adds.
const FIRST_PASSES: u64 = 8_000;
const PASSES_PER_CALL: u64 = 2;
/// Disarming a site and arming it again costs as much as this many passes.
const DISARMING_COST: u64 = 3;
/// A site is disarmed at this wear. A pass adds one, or more if it promises little, or if the program has none left.
const MOST_WEAR: u32 = 1_024;
const DULL_WEAR: u32 = 2;
const LOOP_WEAR: u32 = 8;
const UNEARNED_WEAR: u32 = 128;
/// An epoch lasts for this many calls, and a quarter of those so far.
const SHORTEST_EPOCH: u64 = 100;
/// So many threads of a process begin an epoch when they start.
const EAGER_THREADS: u32 = 32;
/// In each window of this many calls, about one of these numbers of contexts may switch, once each.
const WINDOW: u64 = 16;
const CHOSEN_CONTEXTS: [u64; 3] = [2, 6, 16];
/// Most operands belong to one thread or one request, but a race may also be at the first use of one. So each start draws
/// how often an operand must have changed threads.
const LEAST_HANDOVERS: [u64; 4] = [0, 2, 2, 4];
/// Nothing is known of the operands in the first passes of a program, which are all that a short test has.
const UNFILTERED_PASSES: u64 = 64;
/// The rounds without a call from which a thread counts as looping, and as spinning.
const LOOPING: u32 = 8;
const SPINNING: u32 = 48;
/// The stacks of green threads are aligned to this.
const STACK_ALIGNMENT: usize = 2_048;

#[derive(Default)]
struct SiteContext {
    passes: u64,
    /// The resumption in which it was last passed, and how often.
    resumption: u64,
    rounds: u32,
    /// The window of its last switch, or 0, once a switch was possible.
    window: Option<u64>,
}

/// What a process has passed.
#[derive(Default)]
pub(super) struct SiteHistory {
    calls: u64,
    pub(super) resumptions: u64,
    next_epoch: u64,
    threads: u32,
    /// The number of mappings of code in the last epoch, and whether it is generated code that has the sites.
    code_regions: usize,
    is_generated: bool,
    wear: BTreeMap<usize, u32>,
    contexts: BTreeMap<(usize, usize), SiteContext>,
    /// The number of contexts in which a switch was possible.
    candidates: u64,
    /// For each operand its last thread, and how often that has changed.
    operands: BTreeMap<usize, (i32, u64)>,
}

impl Kernel {
    /// Whether another thread can reach memory of the current process.
    pub(super) fn shares_memory(&self) -> bool {
        let NodeProcess { threads, mappings, .. } = &*self.caller.process;
        !threads.is_alone()
            || (self.has_other_processes()
                && mappings.regions().any(|own| own.is_shared && own.protection & PROT_WRITE != 0))
    }

    fn has_passes_left(&self) -> bool {
        self.program.switches.passes < FIRST_PASSES + PASSES_PER_CALL * self.program.switches.calls
    }

    /// Arms sites, if that is due before a thread runs.
    pub(super) fn prepare_sites(&mut self, thread: usize) {
        let threads = &mut self.caller.process.threads;
        let is_new = threads.get(thread).image.resumptions == 0 && threads.sites.threads < EAGER_THREADS;
        let history = &mut threads.sites;
        history.threads += u32::from(is_new);
        if history.calls < history.next_epoch && !is_new {
            return;
        }
        history.next_epoch = history.calls + SHORTEST_EPOCH + history.calls / 4;
        let is_first = history.code_regions == 0;
        if !(is_first || is_new || self.has_passes_left()) || !self.shares_memory() {
            return;
        }
        self.arm_new_files();
        let has_passes = self.has_passes_left();
        let NodeProcess { space, threads, mappings, .. } = &mut *self.caller.process;
        threads.sites.wear.clear();
        if threads.sites.is_generated {
            let caches =
                mappings.regions().filter(|own| own.protection == PROT_READ | PROT_WRITE | PROT_EXEC);
            for cache in caches.filter(|own| own.source.is_none() && !own.is_shared) {
                space.executable().arm_generated(&cache.range);
            }
        } else if has_passes {
            space.executable().rearm(mappings);
        }
    }

    fn arm_new_files(&mut self) {
        let NodeProcess { space, threads, mappings, .. } = &mut *self.caller.process;
        let code = mappings.regions().filter(|own| own.protection == PROT_READ | PROT_EXEC && !own.is_shared);
        let code = Vec::from_iter(code.filter_map(|region| Some((region, region.source.as_ref()?))));
        if std::mem::replace(&mut threads.sites.code_regions, code.len()) == code.len() {
            return;
        }
        let kinds = code.iter().map(|(_, source)| {
            let path = self.files.path_of(source.inode);
            code_kind(path.rsplit('/').next().unwrap_or_default(), &|symbol| exports(&source.pages, symbol))
        });
        let kinds: Vec<_> = kinds.collect();
        threads.sites.is_generated = kinds.contains(&Some(CodeKind::Generator));
        if threads.sites.is_generated || kinds.contains(&Some(CodeKind::Interpreter)) {
            return;
        }
        for ((region, source), kind) in code.into_iter().zip(kinds) {
            let selection = match kind {
                None => SiteSelection::Program,
                Some(CodeKind::Locks) => SiteSelection::Locks,
                Some(_) => continue,
            };
            space.executable().arm_file(&region.range, &source.pages, region.offset as usize, selection);
        }
    }

    /// Counts the call at which a thread has stopped.
    pub(super) fn earn_passes(&mut self, call: &SystemCall) {
        let history = &mut self.caller.process.threads.sites;
        history.calls += 1;
        self.program.switches.calls += 1;
        let maps_shared = call.number == SYS_shmat
            || (call.number == SYS_mmap && call.arguments[3] as i32 & MAP_SHARED != 0);
        let is_clone = matches!(call.number, libc::SYS_clone | libc::SYS_clone3 | libc::SYS_fork);
        if history.code_regions == 0 && (maps_shared || is_clone) {
            history.next_epoch = 0;
        }
    }

    /// Returns how often the operand of a site has gone from one thread to another; `None` if no other can reach it.
    fn handovers(&mut self, thread: usize, site: BreakpointSite) -> Option<u64> {
        let NodeProcess { space, threads, mappings, .. } = &mut *self.caller.process;
        let operand = space.executable().operand(thread, site).map_or(site.address, |(_, address)| address);
        if mappings.region_at(operand).is_some_and(|region| region.is_shared) {
            return Some(u64::MAX);
        }
        if threads.is_alone() || site.is_pause() {
            return None;
        }
        let id = threads.get(thread).id;
        let (last, handovers) = threads.sites.operands.entry(operand).or_insert((id, 0));
        *handovers += u64::from(std::mem::replace(last, id) != id);
        Some(*handovers)
    }

    /// Handles a thread that stands at a breakpoint. Returns the event by which it is held, unless it continues at once.
    pub(super) fn reach_breakpoint(&mut self, thread: usize) -> Option<SystemCall> {
        let space = self.caller.process.space.executable();
        let [address, stack] = [REG_RIP, REG_RSP].map(|register| space.context(thread)[register]);
        let site = space.site_at(address).expect("the thread has stopped at a site");
        let handovers = self.handovers(thread, site);
        let key = (address, stack % STACK_ALIGNMENT);
        self.program.switches.passes += 1;
        let history = &mut self.caller.process.threads.sites;
        let context = history.contexts.entry(key).or_default();
        context.passes += 1;
        context.rounds = if context.resumption == history.resumptions { context.rounds + 1 } else { 1 };
        context.resumption = history.resumptions;
        let SiteContext { passes, rounds, .. } = *context;
        let is_another_held = self.caller.now() < self.program.switches.held_until;
        if rounds >= SPINNING && is_another_held {
            // It may wait for a spin lock of the held thread.
            return Some(SystemCall::new(pseudo::BEFORE_SITE, &[]));
        }
        let mut switch = self.listed_switch(BETWEEN_CALLS + address, key.1, passes);
        if switch.is_none()
            && let Some(bits) = handovers.and_then(|handovers| self.draw_at_site(thread, key, handovers))
        {
            switch = Some(self.drawn_switch(BETWEEN_CALLS + address, key.1, passes, bits));
        }
        if let Some(switch @ ThreadSwitch { is_after, .. }) = switch
            && (!is_after || self.caller.process.space.executable().step_over(thread, true))
        {
            return Some(self.stop_for(thread, switch));
        }
        let added = match handovers {
            _ if is_another_held && site.is_pause() => 0,
            _ if !(self.has_passes_left() || (is_another_held && rounds > LOOPING)) => UNEARNED_WEAR,
            _ if rounds >= SPINNING => LOOP_WEAR,
            Some(1..) => 1,
            _ => DULL_WEAR,
        };
        let NodeProcess { space, threads, mappings, .. } = &mut *self.caller.process;
        let wear = threads.sites.wear.entry(address).or_default();
        *wear += added;
        if *wear < MOST_WEAR {
            space.executable().enter_site(thread, site, mappings);
        } else {
            self.program.switches.passes += DISARMING_COST;
            space.executable().disarm(site, mappings);
        }
        None
    }

    /// Returns random bits if a switch is drawn at this pass of a context.
    fn draw_at_site(&mut self, thread: usize, key: (usize, usize), handovers: u64) -> Option<u64> {
        let favour = self.favour_between_calls()?;
        let threads = &mut self.caller.process.threads;
        let SiteContext { passes, rounds, .. } = threads.sites.contexts[&key];
        let own = mix(favour ^ mix((key.0 * STACK_ALIGNMENT + key.1) as u64));
        let bits = mix(!own ^ passes);
        // On Linux, the end of a time slice falls anywhere in a loop.
        let loop_switches = &mut threads.get(thread).image.loop_switches;
        if rounds >= LOOPING && bits.is_multiple_of(4 << *loop_switches) {
            *loop_switches += 1;
            return Some(mix(bits));
        }
        if self.program.switches.passes > UNFILTERED_PASSES
            && handovers < LEAST_HANDOVERS[favour as usize % LEAST_HANDOVERS.len()]
        {
            return None;
        }
        let history = &mut threads.sites;
        let last = history.contexts.get_mut(&key)?.window.get_or_insert_with(|| {
            history.candidates += 1;
            0
        });
        let window = 1 + history.calls / WINDOW;
        let chosen = CHOSEN_CONTEXTS[(favour >> 8) as usize % CHOSEN_CONTEXTS.len()];
        let is_chosen = *last != window && mix(own ^ window) % (history.candidates + 4) < chosen;
        (is_chosen && bits >> 63 == 0).then(|| {
            *last = window;
            mix(bits)
        })
    }
}
