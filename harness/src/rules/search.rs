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

/// The share of the seeds with early timers, if the protocol permits them.
const EARLY_TIMERS_PERCENT: u64 = 25;
/// The share of the other seeds whose main fault is that links change.
const ONLY_LINKS_PERCENT: u64 = 10;
/// The shares of all seeds that get each further fault. Restarts and links are rarer, because they tend to undo what
/// triggers have prepared.
const DUPLICATES_PERCENT: u64 = 20;
const CLOCKS_PERCENT: u64 = 35;
const RESTARTS_PERCENT: u64 = 15;
const LINKS_PERCENT: u64 = 8;
/// The share of the seeds that end steadily which have a lasting fault.
const LASTING_PERCENT: u64 = 85;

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
}

impl RuleSurface<'_> {
    pub(crate) fn schedule_of_protocol(&self, search: &ProtocolSearch<'_>, draws: &Draws) -> RunSchedule {
        let chosen = |purpose, percent| {
            let mut draw = draws.of(purpose);
            draw.percent(percent).then_some(draw)
        };
        let early_timers = chosen("early timers", EARLY_TIMERS_PERCENT)
            .filter(|_| search.assumptions.is_safe_with_any_timing && self.allows_early_timers());
        let only_links = chosen("only links", ONLY_LINKS_PERCENT)
            .filter(|_| early_timers.is_none() && self.allows_changing_links());
        let schedule = match early_timers.is_some() || only_links.is_some() {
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
                draft.add_lasting_faults(search, draw);
            }
        }
        if let Some(draw) = &mut chosen("duplicates", DUPLICATES_PERCENT) {
            draft.add_duplicates(draw);
        }
        if let Some(draw) = &mut chosen("clock jumps", CLOCKS_PERCENT) {
            draft.add_clock_jumps(search.timeout, draw);
        }
        if let Some(draw) = &mut chosen("quick restarts", RESTARTS_PERCENT) {
            draft.add_quick_restarts(search.timeout, draw);
        }
        if let Some(draw) = &mut only_links.or_else(|| chosen("changing links", LINKS_PERCENT)) {
            draft.add_changing_links(search.timeout, draw);
        }
        if let Some(mut draw) = early_timers {
            draft.add_noise(search, &mut draws.of("noise"));
            draft.add_early_timers(search, &mut draw);
        }
        draft.schedule.faults.shared_sort_by_key(|timed| timed.at);
        draft.schedule
    }
}
