//! The wording of the numbers of a plan. The names that settings of the engine have in bundles mean nothing to a user.

use crate::base::text::count;
use seedfast_sim::PlanKey;

/// Whether a report names a setting even if shrinking has not shown that the failure needs it.
pub(crate) fn is_fault_setting(key: &PlanKey) -> bool {
    matches!(
        key,
        PlanKey::PreemptPercent
            | PlanKey::SplitPercent
            | PlanKey::FullStack
            | PlanKey::DeployedSettings
            | PlanKey::LinkTimeoutMillis
            | PlanKey::MessageLimit
    )
}

/// Describes a number that differs from that of a calm run; `None` if it concerns only the engine.
pub(crate) fn of_setting(key: &PlanKey, value: u64) -> Option<String> {
    Some(match key {
        PlanKey::Parameter(name) => format!("{name} = {value}"),
        PlanKey::PreemptPercent => "threads are preempted".to_owned(),
        PlanKey::SplitPercent => format!("{value} % of writes to sockets arrive in two pieces"),
        PlanKey::FullStack if value >= 3 => {
            "the real client calls nodes in the real loop and transport".to_owned()
        }
        PlanKey::FullStack => "the nodes run in the real loop and transport".to_owned(),
        PlanKey::DeployedSettings => "the settings have their deployed values".to_owned(),
        PlanKey::LinkTimeoutMillis => "a short outage breaks an ordered link".to_owned(),
        PlanKey::MessageLimit => "messages have a small limit".to_owned(),
        PlanKey::LargeSectors => "the disks have sectors of 4 KiB".to_owned(),
        PlanKey::SmallDevice => "the devices are small".to_owned(),
        PlanKey::WriteBack => "unsynced data can reach the disk".to_owned(),
        PlanKey::OutlastClients => "the servers run on after the clients".to_owned(),
        PlanKey::RestartMillis => format!("programs restart after {value} ms"),
        PlanKey::DeviceIsNvm => "the devices are NVM".to_owned(),
        PlanKey::LogCheckpointInterval => {
            format!("`needs_checkpoint()` is true after {}", count(value, "record"))
        }
        PlanKey::AwaitsFailover => {
            "clients write to a new leader at once, and then read from the old one".to_owned()
        }
        PlanKey::PacesRequests => "clients send at an even pace, and give up soon".to_owned(),
        PlanKey::PatientClients => "clients wait long for a response".to_owned(),
        PlanKey::ValueBits => "the written values come in no order".to_owned(),
        PlanKey::RareBranches => "nodes may take rare branches".to_owned(),
        PlanKey::EndsIdle => "no client sends a request after the faults".to_owned(),
        PlanKey::EndsSteady => "one client keeps writing after the workload".to_owned(),
        PlanKey::OperationsKept => format!("the clients run up to {}", count(value, "operation")),
        PlanKey::OperationsKeptBy(program) => format!("{program} runs up to {}", count(value, "operation")),
        PlanKey::Instances(program) => format!("{value} instances of {program} run"),
        PlanKey::LateSpares => "the spares are switched off at first".to_owned(),
        PlanKey::ReplacesNodes => "the operator replaces a node that has lost its disk".to_owned(),
        PlanKey::RemovesFirst => "the operator removes a node before it adds a spare".to_owned(),
        _ => return None,
    })
}
