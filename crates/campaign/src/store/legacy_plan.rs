//! Reads the plans of bundles up to format 8, of regressions of format 1, and of campaigns up to format 8.
//!
//! | in a [`Plan`] | in those files |
//! |---|---|
//! | a strike | a table with the kind `strike` and a version, or else a command with the text that a trace has for it |
//! | a deviation, a fault of a program | such a command |
//! | the limits of a rule of triggers | [listed](Schedule::list_limits) among the faults |
//! | a real fault at the instant of those | a command too, so that it is not taken for a limit |
//!
//! Bundles of formats 7 and 8 show the typed plan, but have the hash of this form. It is serialised only to check such hashes.

use super::numbered_plan::{NamedNumbers, NumberedPlan};
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{
    Clock, CommandReceiver, Disk, Fault, Nanos, Network, Plan, Rdma, Schedule, Timed, Turns, stored_command,
    stored_fault, stored_strike, upgrade_faults,
};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

/// The last version of the table of a strike.
const VERSION: u64 = 3;
const KIND: &str = "strike";

/// A plan as older files have it.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LegacyPlan {
    #[serde(default)]
    workload: NamedNumbers,
    schedule: LegacySchedule,
}

/// The stored hashes depend on these fields and on their order.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct LegacySchedule {
    nodes: u8,
    clients: u8,
    end: Nanos,
    #[serde(default, skip_serializing_if = "is_default")]
    frame_limit: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restart_halted_after: Option<Nanos>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    halt_on_panic: bool,
    network: Network,
    disk: Disk,
    #[serde(default, skip_serializing_if = "is_default")]
    rdma: Rdma,
    turns: Turns,
    #[serde(default, rename = "clock")]
    clocks: Vec<Clock>,
    #[serde(default, rename = "fault")]
    faults: Vec<LegacyEntry>,
}

#[derive(Serialize, Deserialize)]
struct LegacyEntry {
    at: Nanos,
    /// A plain fault, or any other as its command.
    #[serde(flatten, serialize_with = "write_fault", deserialize_with = "read_fault")]
    fault: Fault,
}

#[derive(Serialize)]
struct StrikeTable {
    kind: &'static str,
    version: u64,
    #[serde(flatten)]
    strike: PlannedStrike,
}

impl LegacyPlan {
    /// Returns the form of a plan that a bundle of format 7 or 8 has hashed.
    pub(super) fn of(plan: &NumberedPlan) -> Self {
        let mut own = plan.schedule.clone();
        own.list_limits();
        let entry = |Timed { at, fault }| LegacyEntry { at, fault: stored_fault(&fault) };
        let schedule = LegacySchedule {
            nodes: own.nodes,
            clients: own.clients,
            end: own.end,
            frame_limit: own.frame_limit,
            restart_halted_after: own.restart_halted_after,
            halt_on_panic: own.halt_on_panic,
            network: own.network,
            disk: own.disk,
            rdma: own.rdma,
            turns: own.turns,
            clocks: own.clocks,
            faults: own.faults.into_iter().map(entry).collect(),
        };
        LegacyPlan { workload: plan.numbers.clone(), schedule }
    }

    /// Returns the plan that comes closest to its run.
    pub fn into_plan(self) -> Plan {
        self.into_numbered().to_plan()
    }

    pub(super) fn into_numbered(self) -> NumberedPlan {
        let LegacyPlan { workload, schedule: own } = self;
        let schedule = Schedule {
            nodes: own.nodes,
            clients: own.clients,
            end: own.end,
            frame_limit: own.frame_limit,
            restart_halted_after: own.restart_halted_after,
            halt_on_panic: own.halt_on_panic,
            network: own.network,
            disk: own.disk,
            rdma: own.rdma,
            turns: own.turns,
            clocks: own.clocks,
            faults: own.faults.into_iter().map(|LegacyEntry { at, fault }| Timed { at, fault }).collect(),
        };
        let mut plan = NumberedPlan { numbers: workload, schedule };
        let receiver = if plan.has_programs() { CommandReceiver::Kernel } else { CommandReceiver::Process };
        upgrade_faults(&mut plan.schedule, receiver);
        plan
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Returns the first version of the table that can hold a strike. Any other strike was stored as its command.
fn version_of(strike: &PlannedStrike) -> Option<u64> {
    use StrikeEffect::*;
    let of_effect = match &strike.effect {
        Faults(_)
        | Split { .. }
        | Ring { .. }
        | Quiet { .. }
        | Wipe { .. }
        | Action { .. }
        | Kill { .. }
        | File { .. } => 1,
        Reset { .. } | SlowThreads { .. } => 2,
        Hold { .. } | Stall { .. } | Late { .. } => 3,
        Triggers(rule)
            if rule.limits.is_empty()
                && rule.timeout.is_none()
                && !rule.is_renewed
                && !rule.prefers_short_timers =>
        {
            3
        }
        _ => return None,
    };
    let of_fields = if strike.is_triggered() { 3 } else { 1 + u64::from(strike.delays_heal) };
    Some(of_fields.max(of_effect))
}

fn write_fault<S: Serializer>(fault: &Fault, to: S) -> Result<S::Ok, S::Error> {
    match stored_strike(fault) {
        Some(strike) if let Some(version) = version_of(&strike) => {
            StrikeTable { kind: KIND, version, strike }.serialize(to)
        }
        _ => fault.serialize(to),
    }
}

fn read_fault<'de, D: Deserializer<'de>>(from: D) -> Result<Fault, D::Error> {
    fault_of(Map::deserialize(from)?).map_err(Error::custom)
}

fn fault_of(mut table: Map<String, Value>) -> serde_json::Result<Fault> {
    if table.get("kind").is_none_or(|kind| kind != KIND) {
        return Fault::deserialize(Value::from(table));
    }
    table.remove("kind");
    if !matches!(table.remove("version").and_then(|version| version.as_u64()), Some(1..=VERSION)) {
        return Err(Error::custom(format!(
            "this build reads only strikes with a `version` from 1 to {VERSION}; use the build that wrote the file"
        )));
    }
    serde_json::from_value(table.into()).map(stored_command)
}
