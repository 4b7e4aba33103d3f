//! What a cluster of programs needs to draw the default faults that protocols do not have.
//!
//! In a cluster with executables, any 14 consecutive seeds have these shares:
//!
//! | faults | with replicas | without |
//! |---|--:|--:|
//! | two or three long pauses | 2 | 2 |
//! | up to four crashes or power losses of one program | 1 | 1 |
//! | a rolling outage | 3 | 0 |
//! | a long outage | 2 | 2 |
//! | triggered crashes | 1 | 2 |
//! | triggered cuts | 2 | 0 |
//! | the usual rounds | 3 | 7 |
//!
//! The share of a kind that a cluster does not allow goes to another. A suite gets no light seeds. A cluster of functions
//! has rounds, up to two rolling outages, one long outage, and three seeds with triggered crashes.
//!
//! The budget for crashes and disk errors is 10,000 to 80,000 system calls for each ten seconds of faults, up to four
//! times that.
//!
//! A cluster with a suite or operators has no triggers. In any other, their events are printed lines, syncs, packets
//! and starts.
//!
//! | faults | only if |
//! |---|---|
//! | a server crashes at one of its next calls that change a file | no server's start costs more than 2,000 calls, and no program has a limit of restarts |
//! | triggered cuts | the cluster has replicas (`docs/simulating/steering.md`) |

use super::shapes::StrikeSite;
use super::{FaultRule, FaultShape, HostKind, RuleSurface};
use crate::sampler::Draw;
use crate::sampler::generic::FaultFamily;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Nanos, Schedule};

/// The number of consecutive seeds among which programs get each kind of plan, so that even a short campaign has them all.
/// The first is a light one.
pub const SEED_CYCLE: u64 = 7;

/// Returns the nodes of a kind that are spared none of the families. There are none if a rule replaces the shape.
pub fn default_targets(
    surface: &RuleSurface<'_>,
    shape: FaultShape,
    kind: HostKind,
    families: &[FaultFamily],
) -> Vec<u8> {
    let is_alike = |other: &FaultShape| *other == shape || (other.is_reset() && shape.is_reset());
    let replaces = |rule: &FaultRule| {
        if shape.is_of_programs() {
            !rule.is_aimed() && rule.shapes.iter().any(is_alike)
        } else {
            rule.replaces(shape.family())
        }
    };
    if surface.book.rules.iter().any(|(_, rule)| replaces(rule)) {
        return Vec::new();
    }
    surface.nodes(&|node, host| {
        host.kind == kind && !families.iter().any(|family| surface.spares(node, *family))
    })
}

/// Draws a strike as a rule with this shape and this duration would, unless the cluster is too small for it.
pub fn default_strike(
    surface: &RuleSurface<'_>,
    shape: FaultShape,
    node: u8,
    lasts: Nanos,
    draw: &mut Draw,
) -> Option<PlannedStrike> {
    let site = StrikeSite { surface, node, lasts, is_exact: true, is_aimed: false, is_timed: false };
    site.effect(shape, draw).map(|effect| PlannedStrike::new(node, effect))
}

/// Whether a time lies in a stretch in which judges demand a recovery.
pub fn is_quiet(schedule: &Schedule, at: Nanos) -> bool {
    let latest = schedule.faults.iter().rfind(|timed| timed.at <= at);
    latest.is_some_and(|timed| {
        let effect = timed.fault.effect();
        matches!(effect, Some(StrikeEffect::Quiet { lasts }) if at < timed.at + lasts)
    })
}
