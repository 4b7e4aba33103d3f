//! Decides what the statements of a protocol forbid its seeds. No other code infers that from an edit or a rule.

use crate::simulation::statements::{ProtocolPlanner, nanos};
use seedfast_harness::assumptions::ClusterAssumption;
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_sim::Nanos;

/// Something that a situation does to a run, and that a statement may rule out.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum SeedFreedom {
    /// The heal comes at another time than the usual one.
    MovedHeal,
    /// The faults last many times as long.
    LongFaults,
    /// They last half as long.
    ShortFaults,
    /// The run ends before the deadlines of its judges.
    EarlyEnd,
    /// The clients wait after the heal, until the nodes have converged.
    IdleEnding,
    /// The world carries the segments of connections instead of messages.
    Streams,
    Restarts,
    SparseIds,
    UnequalDevices,
    LongUptimes,
    /// The operator draws the partitions, and holds messages back.
    OwnNetwork,
}

/// What the seeds of one protocol must not do.
pub(in crate::simulation) struct SeedRestrictions {
    /// Each with its cause, in the words of a report. The first one counts.
    forbidden: Vec<(SeedFreedom, &'static str)>,
    /// The usual time of the faults.
    pub(super) usual_duration: Nanos,
    /// The longest time of the faults that the user's device and deadlines allow, if there are any.
    pub(super) max_duration: Option<Nanos>,
    /// Whether the user has stated any limit that longer faults could exceed, as through a backoff.
    pub(super) has_limits: bool,
    /// Whether a drawn schedule is changed, which may add any fault.
    pub(in crate::simulation) is_edited: bool,
}

impl SeedRestrictions {
    pub(in crate::simulation) fn of(planner: &ProtocolPlanner<'_>) -> Self {
        use ClusterAssumption::{ConsecutiveIds, EqualDevices, ShortUptimes};
        use SeedFreedom::{
            EarlyEnd, IdleEnding, LongFaults, LongUptimes, MovedHeal, OwnNetwork, Restarts, ShortFaults,
            SparseIds, Streams, UnequalDevices,
        };
        let spec = &planner.simulation;
        let faults = &spec.processes.faults;
        let assumes = |assumption| spec.cluster_assumptions.contains(&assumption);
        let has_edit = !spec.edits.is_empty();
        let of_judges = Some(nanos(spec.processes.judges.longest_wait())).filter(|wait| *wait > 0);
        let deadline = spec.recovery.into_iter().chain(of_judges).min();
        let of_network = [FaultFamily::Partitions, FaultFamily::Messages];

        let table: [(bool, &str, &[SeedFreedom]); _] = [
            (assumes(ConsecutiveIds), "as declared", &[SparseIds]),
            (assumes(EqualDevices), "as declared", &[UnequalDevices]),
            (assumes(ShortUptimes), "as declared", &[LongUptimes]),
            (spec.needs_requests_to_converge, "as declared", &[IdleEnding]),
            // An old program does not state which ages it rules out, and its log and its streams may have other formats.
            (
                spec.old.is_some(),
                "because of `--upgrade-from`",
                &[Streams, Restarts, SparseIds, UnequalDevices, LongUptimes],
            ),
            (spec.full_stack_percent == Some(0), "as declared", &[Streams]),
            // An edit may rely on the time of the heal, and on the faults and the ids that it gets.
            (has_edit, "because of `edit_schedule`", &[MovedHeal, EarlyEnd, Restarts, SparseIds]),
            (has_edit && spec.full_stack_percent.is_none(), "because of `edit_schedule`", &[Streams]),
            // Such a judge has no other deadline than the end.
            (spec.processes.judges.demands_lines(), "because of a judge of the end", &[EarlyEnd]),
            // A rule names its nodes, and its times may need all of the faults.
            (!faults.book.rules.is_empty(), "because of a `rule`", &[SparseIds, OwnNetwork, ShortFaults]),
            (spec.processes.has_timed_rule(), "because of a `rule`", &[MovedHeal]),
            (spec.has_own_duration, "because of `faults_for`", &[MovedHeal]),
            (spec.device_size.is_some(), "because of `device_size`", &[LongFaults]),
            (deadline.is_some(), "because of a deadline", &[LongFaults]),
            (spec.max_message_delay().is_some(), "because of `max_message_delay`", &[OwnNetwork]),
            (
                of_network.iter().any(|family| !faults.families.contains(family)),
                "because of `faults`",
                &[OwnNetwork],
            ),
            (
                faults.book.spared.iter().any(|(_, family)| of_network.contains(family)),
                "because of `spare`",
                &[OwnNetwork],
            ),
        ];
        let stated = table.into_iter().filter(|(is_stated, ..)| *is_stated);
        let forbidden = stated.flat_map(|(_, cause, freedoms)| freedoms.iter().map(move |one| (*one, cause)));
        let usual_duration = nanos(faults.duration);
        // A backoff may have doubled throughout the faults.
        let of_deadline = deadline.map(|deadline| usual_duration.max(deadline / 2));
        SeedRestrictions {
            forbidden: forbidden.collect(),
            usual_duration,
            is_edited: has_edit || spec.max_message_delay().is_some(),
            has_limits: spec.device_size.is_some()
                || deadline.is_some()
                || spec.costs.has_budget()
                || spec.clients.as_ref().is_some_and(|clients| clients.has_own_final_wait),
            max_duration: spec.device_size.map(|_| usual_duration).or(of_deadline),
        }
    }

    /// Returns why one of these is forbidden, if any is.
    pub(super) fn cause(&self, freedoms: &[SeedFreedom]) -> Option<&'static str> {
        self.forbidden.iter().find(|(freedom, _)| freedoms.contains(freedom)).map(|(_, cause)| *cause)
    }

    pub(super) fn allows(&self, freedom: SeedFreedom) -> bool {
        self.cause(&[freedom]).is_none()
    }
}
