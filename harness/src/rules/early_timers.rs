//! Seeds in which timers fire early on a noisy network.
//!
//! Healthy leaders are then suspected again and again, so a run has dozens of elections that overlap. An outage would make
//! them rarer. The node's clock always moves with its timer, so a protocol that compares deadlines sees them pass.

use super::drawing::ScheduleDraft;
use super::search::ProtocolSearch;
use super::{FaultShape, RuleSurface};
use crate::sampler::Draw;
use seedfast_sim::__private::LateSelection;
use seedfast_sim::deviation::Deviation;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Fault, Network, Ppm, Target};

/// The mean numbers of early timers in the cluster within a timeout.
const RATES: [u64; 4] = [2, 4, 8, 16];
/// The probabilities that a node restarts right after an early timer, while its messages are still in transit.
const RESTART_PERCENTS: [u64; 4] = [0, 0, 20, 60];
/// The factor by which a clock runs faster, if no single timer can be fired.
const SPEEDUP: u64 = 32;
/// The shares of the messages that are late, each with whether they also arrive on time.
const LATE: [(Ppm, bool); 4] = [(150_000, false), (400_000, false), (550_000, false), (500_000, true)];
/// The longest delays, in thousandths of the timeout.
const LATENESS: [u64; 4] = [30, 100, 400, 1_500];
const LOSS: [Ppm; 4] = [0, 0, 100_000, 250_000];

impl RuleSurface<'_> {
    pub(super) fn allows_early_timers(&self) -> bool {
        !self.exposed_to(FaultShape::ClockDrift).is_empty()
    }
}

impl ScheduleDraft<'_> {
    pub(super) fn add_early_timers(&mut self, search: &ProtocolSearch<'_>, draw: &mut Draw) {
        let nodes = self.surface.exposed_to(FaultShape::ClockDrift);
        let restart_percent = draw.one_of(&RESTART_PERCENTS);
        for period in self.periods(search.timeout / draw.one_of(&RATES), draw) {
            let node = draw.one_of(&nodes);
            let soon = (period.end - 1).min(period.start + search.timeout / SPEEDUP);
            if let Some(id) = search.timers.draw_id(draw) {
                self.add(period.start, Deviation::Timer { node, id });
            } else {
                let target = Target::Node(node);
                self.add(period.start, Fault::Drift { target, drift: (SPEEDUP as i64 - 1) * 1_000_000_000 });
                self.add(soon, Fault::Drift { target, drift: 0 });
            }
            if draw.percent(restart_percent) {
                self.add_quick_restart(node, draw.between(period.start, soon), draw);
            }
        }
    }

    /// Delays and loses many messages throughout.
    pub(super) fn add_noise(&mut self, search: &ProtocolSearch<'_>, draw: &mut Draw) {
        if search.max_message_delay.is_some() || !self.surface.allows_late_messages() {
            self.add_reordering(draw);
            return;
        }
        let (share, is_copy) = draw.one_of(&LATE);
        let delay = search.timeout / 1000 * draw.one_of(&LATENESS);
        let loss = draw.one_of(&LOSS);
        for phase in self.phases {
            let late = StrikeEffect::Late {
                messages: LateSelection { share, is_copy },
                delay,
                lasts: phase.end - phase.start,
            };
            self.add(phase.start, PlannedStrike::new(0, late));
            if loss > 0 {
                self.degrade_network(Network { loss, ..self.schedule.network }, phase.clone());
            }
        }
    }
}
