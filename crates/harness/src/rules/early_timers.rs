//! Seeds in which timers fire early on a noisy network.
//!
//! Healthy leaders are then suspected again and again, so a run has dozens of elections that overlap. The node's clock
//! always moves with its timer, so a protocol that compares deadlines sees them pass.

use super::drawing::ScheduleDraft;
use super::search::ProtocolSearch;
use super::{FaultShape, RuleSurface};
use crate::sampler::Draw;
use EarlyPattern::{Partition, Restart, Single, Wave};
use seedfast_sim::deviation::Deviation;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Fault, LateSelection, Nanos, Network, Ppm, Target};
use std::ops::Range;

/// What happens each time in a seed.
#[derive(Clone, Copy, PartialEq)]
enum EarlyPattern {
    /// The timer of one node fires.
    Single,
    /// Those of most nodes fire together. With pre-votes, a single node deposes no leader.
    Wave,
    /// They do so after a new partition, so that logs diverge without the wait for a timeout.
    Partition,
    /// The timer of one node fires, and the node restarts while its messages are still in transit.
    Restart,
}

/// The patterns, each with how often it occurs within a timeout.
const PATTERNS: [(EarlyPattern, u64); 14] = [
    (Single, 16),
    (Single, 16),
    (Wave, 8),
    (Wave, 16),
    (Partition, 3),
    (Partition, 3),
    (Partition, 5),
    (Partition, 5),
    (Partition, 8),
    (Partition, 8),
    (Partition, 12),
    (Partition, 12),
    (Restart, 4),
    (Restart, 8),
];
/// The probability that a node takes part in a wave.
const WAVE_PERCENT: u64 = 85;
/// The factor by which a clock runs faster, if no single timer can be fired. A wave takes up to that fraction of a timeout.
const SPEEDUP: u64 = 32;
/// The factors by which the waves of a seed are shorter than that. Short ones split the votes.
const TIGHTNESS: [u64; 3] = [1, 4, 16];
/// The share of the seeds with partitions that have no noise, and of all that have duplicates.
const QUIET_PERCENT: u64 = 40;
const DUPLICATES_PERCENT: u64 = 30;
/// The shares of the messages that are late, each with whether they also arrive on time.
const LATE: [(Ppm, bool); 4] = [(200_000, false), (400_000, false), (600_000, false), (800_000, true)];
/// The longest delays, in thousandths of the timeout.
const LATENESS: [u64; 4] = [30, 80, 200, 600];
const LOSS: [Ppm; 4] = [0, 0, 100_000, 250_000];

impl ProtocolSearch<'_> {
    /// Returns how long a backoff may delay the recovery, if it can double while the clocks race.
    pub fn backoff_time(&self) -> Option<Nanos> {
        (self.kind().races_clocks && self.timers.may_back_off)
            .then(|| 2 * SPEEDUP * (self.window.end - self.window.start))
    }
}

impl RuleSurface<'_> {
    pub(super) fn allows_early_timers(&self) -> bool {
        !self.exposed_to(FaultShape::ClockDrift).is_empty()
    }
}

impl ScheduleDraft<'_> {
    pub(super) fn add_early_timers(&mut self, search: &ProtocolSearch<'_>, draw: &mut Draw) {
        let (pattern, rate) = draw.one_of(&PATTERNS);
        let tightness = draw.one_of(&TIGHTNESS);
        let may_be_late = search.max_message_delay.is_none() && self.surface.allows_late_messages();
        let is_quiet = draw.percent(QUIET_PERCENT) && pattern == Partition;
        if draw.percent(DUPLICATES_PERCENT) {
            self.add_duplicates(draw);
        }
        match (is_quiet, may_be_late) {
            (true, _) => {}
            (false, true) => self.add_noise(search.timeout, draw),
            (false, false) => _ = self.add_reordering(draw),
        }
        let nodes = self.surface.exposed_to(FaultShape::ClockDrift);
        for period in self.periods(search.timeout / rate, draw) {
            if pattern == Partition {
                self.add_split(period.clone(), false, draw);
            }
            let (first, id) = (draw.one_of(&nodes), search.timers.draw_id(draw));
            let wave = (search.timeout / SPEEDUP).min(period.end - period.start - 1);
            for &node in &nodes {
                if node == first || (matches!(pattern, Wave | Partition) && draw.percent(WAVE_PERCENT)) {
                    let start = period.start + draw.between(0, wave / tightness);
                    self.add_early_timer(node, id, start..(start + wave).min(period.end - 1));
                }
            }
            if pattern == Restart {
                self.add_quick_restart(first, period.start + wave, draw);
            }
            if pattern == Restart && may_be_late {
                // If its first messages after the restart are slow too, old responses overtake the new ones.
                let network = Network::between(0, period.end - period.start);
                let lasts = wave * draw.between(1, 2);
                self.add(period.start, Fault::Degrade { from: Some(first), to: None, network, lasts });
            }
        }
    }

    /// Fires a timer at the start of a time, or without an id, lets the clock race during that time.
    fn add_early_timer(&mut self, node: u8, id: Option<u16>, time: Range<Nanos>) {
        if let Some(id) = id {
            return self.add(time.start, Deviation::Timer { node, id });
        }
        let target = Target::Node(node);
        self.add(time.start, Fault::Drift { target, drift: (SPEEDUP as i64 - 1) * 1_000_000_000 });
        self.add(time.end, Fault::Drift { target, drift: 0 });
    }

    /// Delays and loses many messages throughout.
    fn add_noise(&mut self, timeout: Nanos, draw: &mut Draw) {
        let (share, is_copy) = draw.one_of(&LATE);
        let delay = timeout / 1000 * draw.one_of(&LATENESS);
        let loss = draw.one_of(&LOSS);
        for phase in self.phases {
            let messages = LateSelection { share, is_copy };
            let late = StrikeEffect::Late { messages, delay, lasts: phase.end - phase.start };
            self.add(phase.start, PlannedStrike::new(0, late));
            if loss > 0 {
                self.degrade_network(Network { loss, ..self.schedule.network }, phase.clone());
            }
        }
    }
}
