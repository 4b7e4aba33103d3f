//! States what no seed of a protocol tests.

use super::restrictions::SeedRestrictions;
use super::situations::SITUATIONS;
use crate::simulation::statements::ProtocolPlanner;
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_sim::BTreeMap;

/// Returns one line each for what statements forbid, for the statements that are missing, and for the families that are off.
pub(in crate::simulation) fn untested(planner: &ProtocolPlanner<'_>) -> String {
    let lines = [forbidden(planner), unstated(planner), families_off(planner)];
    lines.into_iter().filter(|line| !line.is_empty()).collect::<Vec<_>>().join("\n")
}

fn forbidden(planner: &ProtocolPlanner<'_>) -> String {
    let restrictions = SeedRestrictions::of(planner);
    let mut by_cause = BTreeMap::<&str, Vec<&str>>::new();
    for row in SITUATIONS.iter().filter(|row| row.applies_to(planner)) {
        if let Some(cause) = restrictions.cause(row.uses) {
            by_cause.entry(cause).or_default().push(row.name);
        }
    }
    if planner.definition.allows_unready_members {
        by_cause.entry("as declared").or_default().push("readiness");
    }
    let clauses = by_cause.iter().map(|(cause, names)| format!("{}, {cause}", names.join(", ")));
    clauses.collect::<Vec<_>>().join("; ")
}

fn unstated(planner: &ProtocolPlanner<'_>) -> String {
    let spec = &planner.simulation;
    let replaces_nodes = planner.operator_changes_members() && !planner.definition.recovers_lost_data;
    let missing = spec.assumptions.untested(planner.definition.groups.len() == 1, replaces_nodes);
    match (missing, &spec.old) {
        (None, Some(_)) => String::new(),
        (Some(missing), Some(_)) => missing + " in both builds",
        (None, None) => "upgrades, which need `--upgrade-from`".to_owned(),
        (Some(missing), None) => missing + "; upgrades, which need `--upgrade-from`",
    }
}

fn families_off(planner: &ProtocolPlanner<'_>) -> String {
    let families = FaultFamily::DEFAULT.into_iter().chain([FaultFamily::DiskDamage]);
    let off = families.filter(|family| !planner.simulation.processes.faults.families.contains(family));
    let off: Vec<String> = off.map(|family| format!("`{family:?}`")).collect();
    if off.is_empty() { String::new() } else { format!("{}, which `faults` can turn on", off.join(", ")) }
}
