//! The kinds of seeds of a protocol, and the share of each.

use super::RuleSurface;
use super::failovers::replace_by_outage;
use crate::sampler::Draws;
use seedfast_sim::__private::RunSchedule;

/// How a seed draws its default faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SeedKind {
    /// A node is cut off or paused right after a rare event.
    TriggeredCuts,
    /// A node crashes right after a rare event.
    TriggeredCrashes,
    /// Disks are slow and stall after rare events, and all nodes crash while one catches up.
    TriggeredStalls,
    /// Some messages are very late, beside triggers.
    LateMessages,
    /// Faults of all families strike at drawn times.
    Rounds,
    /// Messages overtake each other, and no node fails.
    Reordering,
    /// The nodes go out of service in turns that outlast leases.
    RollingOutage,
}

/// The percentage of the seeds of each kind, by what it finds in `examples/deep-bugs`. That has no leaderless protocol, which
/// reordering is for. `docs/protocols/search.md` has the same table.
pub(super) const SHARES: [(SeedKind, u64); 7] = [
    (SeedKind::RollingOutage, 6),
    (SeedKind::Rounds, 21),
    (SeedKind::Reordering, 6),
    (SeedKind::TriggeredCuts, 27),
    (SeedKind::TriggeredCrashes, 10),
    (SeedKind::TriggeredStalls, 15),
    (SeedKind::LateMessages, 15),
];

impl SeedKind {
    fn of(draws: &Draws) -> Self {
        let mut percentiles = SHARES.iter().flat_map(|&(kind, share)| (0..share).map(move |_| kind));
        percentiles.nth(draws.of("kind of seed").between(0, 99) as usize).expect("the shares add up to 100")
    }
}

impl RuleSurface<'_> {
    /// Draws a schedule for processes. A seed of a kind that the scenario does not allow has rounds.
    pub(crate) fn schedule_of_processes(&self, draws: &Draws) -> RunSchedule {
        let kind = SeedKind::of(draws);
        let mut schedule = self.schedule_with(draws, &|draft| {
            let is_allowed = match kind {
                SeedKind::Reordering => draft.add_reordering(&mut draws.of("reordering")),
                _ => draft.add_triggers(kind, &mut draws.of("triggers")),
            };
            if !is_allowed {
                draft.add_defaults(draws);
            }
        });
        if kind == SeedKind::RollingOutage {
            // Triggers interrupt failovers better than fast turns do.
            let is_fast = false;
            replace_by_outage(self, &[self.servers(None)], &mut schedule, is_fast, draws);
        }
        schedule
    }
}
