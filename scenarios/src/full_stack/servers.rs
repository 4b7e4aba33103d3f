//! The clients, faults and judges of `full-stack`, for nodes that run the shipped server's own `main`.
//!
//! This crate cannot run such nodes: `seedfast_host::Cluster::as_nodes_of` supplies them. Each has to be formatted
//! with the smallest journal and with [`MEMBERS`], and to serve the native protocol at [`NATIVE`].

use super::FULL_STACK;
use super::scene::FullStack;
use crate::deadlines::Deadlines;
use crate::paxos_scene::{config, heal_time};
use crate::sampler::{Draws, MILLI, SECOND};
use crate::workload::{self, Workload};
use seedfast_sim::{Fault, Plan, PlanNumbers, Probe, Scenario, Scene, Schedule};

/// The value of `--cluster`.
pub const MEMBERS: &str = "0=n0:7002/7001,1=n1:7002/7001,2=n2:7002/7001";
/// The value of `--native`.
pub const NATIVE: &str = "0.0.0.0:7000";
/// The number of nodes.
pub const NODES: u8 = 3;
/// The maximum number of bytes that clients append to lists: half of what the smallest store holds.
const APPENDED: u64 = 3 << 19;

/// The scenario of this module.
pub struct ShippedServers;

/// Returns the clients of `drawn`, and the settings that the server has.
fn with_shipped_settings(drawn: &Workload) -> Workload {
    Workload {
        commands: drawn.commands,
        lists: drawn.lists,
        registers: drawn.registers,
        register_percent: drawn.register_percent,
        read_percent: drawn.read_percent,
        in_log_percent: drawn.in_log_percent,
        once_percent: drawn.once_percent,
        pipeline: drawn.pipeline,
        keys: drawn.keys,
        any_percent: drawn.any_percent,
        resp: drawn.resp,
        scripts: drawn.scripts,
        think_micros: drawn.think_micros,
        attempt_millis: drawn.attempt_millis,
        patience_millis: drawn.patience_millis,
        after_heal_millis: drawn.after_heal_millis,
        padding: drawn.padding.min(APPENDED / drawn.commands.max(1)),
        smallest: 1,
        ..workload::calm()
    }
}

impl Scenario for ShippedServers {
    fn name(&self) -> &'static str {
        "shipped"
    }

    fn about(&self) -> &'static str {
        "the server's own `main`, with the clients, faults and judges of `full-stack`"
    }

    fn plan(&self, seed: u64) -> Plan {
        let mut draw = Draws::new("shipped", seed).of("plan");
        let plans = std::iter::repeat_with(|| FULL_STACK.plan(draw.between(0, u64::MAX - 1)));
        let Plan { workload, mut schedule } =
            { plans }.find(|plan| plan.schedule.nodes == NODES).expect("the plans do not end");
        let mut workload = with_shipped_settings(&Workload::from_plan(&workload).expect("it was drawn"));
        // Only commands of the maximum length fill this log, so that snapshots are taken and transferred. They may
        // fill the store too, and then the oracles have to know every command by name.
        if draw.percent(40) && workload.after_heal_millis == 0 {
            (workload.keys, workload.any_percent, workload.large_percent) = (6, 40, 30);
            (workload.resp, workload.scripts) = (0, 0);
        }
        // An operator's commands reach the server only as requests of a client.
        schedule.faults.retain(|timed| !matches!(timed.fault, Fault::Control { .. }));
        schedule.frame_limit = Schedule::default().frame_limit;
        let deadlines = Deadlines::of(&config(NODES, &workload), &schedule, &workload);
        let busy_until = heal_time(&schedule).expect("it was drawn") + workload.after_heal_millis * MILLI;
        schedule.end = busy_until + 2 * deadlines.converged(workload.commands).as_nanos() + SECOND;
        Plan { workload: workload.to_plan(), schedule }
    }

    fn calm(&self) -> PlanNumbers {
        with_shipped_settings(&workload::calm()).to_plan()
    }

    fn probes(&self) -> Vec<Probe> {
        FULL_STACK.probes()
    }

    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        let workload = Workload::from_plan(&plan.workload)?;
        let shipped = Workload { large_percent: workload.large_percent, ..with_shipped_settings(&workload) };
        if workload != shipped || plan.schedule.nodes != NODES {
            return Err(format!("the plan needs {NODES} nodes, and the settings that the server ships with"));
        }
        Ok(Box::new(FullStack::of_shipped_servers(plan, seed)?))
    }
}
