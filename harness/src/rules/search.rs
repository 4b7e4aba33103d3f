//! The faults of a protocol whose assumptions and timers are known: a kind of seed, and further faults on top of any kind.
//!
//! `docs/protocols/search.md` has the same shares, which follow `examples/deep-bugs`.

use super::RuleSurface;
use super::drawing::ScheduleDraft;
use crate::assumptions::declared::FaultAssumptions;
use crate::sampler::{Draws, environment};
use crate::timers::TimerProfile;
use seedfast_boundary::PeerSet;
use seedfast_sim::__private::RunSchedule;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{Nanos, Network};

/// The share of the seeds without a focus whose main fault is that links change.
const ONLY_LINKS_PERCENT: u64 = 8;
/// The shares of all seeds that get each further fault. Restarts and links are rarer, because they tend to undo what
/// triggers have prepared.
const DUPLICATES_PERCENT: u64 = 20;
const CLOCKS_PERCENT: u64 = 25;
const RESTARTS_PERCENT: u64 = 10;
const LINKS_PERCENT: u64 = 8;
/// The share of the seeds against leases that have quick restarts, at which a node may discard a promise.
const LEASE_RESTARTS_PERCENT: u64 = 40;
/// The share of the seeds that end steadily which have a lasting fault.
const LASTING_PERCENT: u64 = 85;
/// The share of those that aim it at the node in focus, which is usually the leader.
const AIMED_PERCENT: u64 = 50;

/// A kind of seed for which the faults and the clients work together.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SeedFocus {
    /// Timers fire early on a noisy network, and the requests are spread over the many terms.
    EarlyTimers,
    /// Links change, the clocks of the smaller side are slow, and the clients wait for a failover.
    Leases,
    /// There are no default faults, because a restart or an election would reset what leaks.
    Leaks,
}

/// What a seed of a protocol draws its faults from, beside its families and its rules.
pub struct ProtocolSearch<'a> {
    /// What the protocol has declared.
    pub assumptions: &'a FaultAssumptions,
    /// The nodes of each type.
    pub groups: &'a [PeerSet],
    /// The time within which messages have to arrive, if at all.
    pub max_message_delay: Option<Nanos>,
    /// The timers of the protocol.
    pub timers: &'a TimerProfile,
    /// The time to which this seed scales its faults.
    pub timeout: Nanos,
    /// The time in which faults are injected.
    pub window: std::ops::Range<Nanos>,
    /// Whether the cluster has to serve steadily at the end. Only these seeds have lasting faults.
    pub ends_steady: bool,
    /// Whether the run may choose the node of a lasting fault.
    pub may_aim: bool,
    /// What replaces the usual kinds of seeds, if the families allow it.
    pub focus: Option<SeedFocus>,
}

impl RuleSurface<'_> {
    pub(crate) fn schedule_of_protocol(&self, search: &ProtocolSearch<'_>, draws: &Draws) -> RunSchedule {
        if search.focus == Some(SeedFocus::Leaks) {
            return self.schedule_with(draws, &|_| ());
        }
        let chosen = |purpose, percent| {
            let mut draw = draws.of(purpose);
            draw.percent(percent).then_some(draw)
        };
        let has_early_timers = search.focus == Some(SeedFocus::EarlyTimers) && self.allows_early_timers();
        let tests_leases = search.focus == Some(SeedFocus::Leases);
        let only_links = chosen("only links", if tests_leases { 100 } else { ONLY_LINKS_PERCENT })
            .filter(|_| !has_early_timers && self.allows_changing_links());
        let schedule = match has_early_timers || only_links.is_some() {
            true => self.schedule_with(draws, &|_| ()),
            false => self.schedule_of_processes(draws),
        };
        let mut draft =
            ScheduleDraft { surface: self, phases: &self.phases(&mut draws.of("phases")), schedule };
        for rule in draft.schedule.faults.iter_mut().filter_map(|timed| timed.fault.triggers_mut()) {
            rule.timeout = Some(search.timeout);
            rule.is_renewed = true;
        }
        if search.ends_steady {
            // Their delays outlast the heal, and may rightly cause elections.
            draft.schedule.network = Network::lan();
            draft.schedule.disk = environment::calm_disk();
            if let Some(draw) = &mut chosen("lasting faults", LASTING_PERCENT) {
                let prefers_focus = search.may_aim && draws.of("aimed impairment").percent(AIMED_PERCENT);
                draft.add_lasting_faults(search, prefers_focus, draw);
            }
        }
        if let Some(draw) = &mut chosen("duplicates", DUPLICATES_PERCENT) {
            draft.add_duplicates(search, draw);
        }
        if let Some(draw) = &mut chosen("clock jumps", CLOCKS_PERCENT) {
            draft.add_clock_jumps(search.timeout, draw);
        }
        let restarts_percent = if tests_leases { LEASE_RESTARTS_PERCENT } else { RESTARTS_PERCENT };
        if let Some(draw) = &mut chosen("quick restarts", restarts_percent) {
            draft.add_quick_restarts(search.timeout, draw);
        }
        if let Some(draw) = &mut only_links.or_else(|| chosen("changing links", LINKS_PERCENT)) {
            draft.add_changing_links(search.timeout, tests_leases, draw);
        }
        if has_early_timers {
            draft.add_early_timers(search, &mut draws.of("early timers"));
        }
        draft.schedule.faults.shared_sort_by_key(|timed| timed.at);
        draft.schedule
    }
}
