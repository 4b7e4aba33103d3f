//! The whole stack in a deterministic simulation: replicas behind the loop that drives them on a real machine, and
//! clients over byte streams.
//!
//! Other scenarios pass inputs to a replica directly. Here each node is async code over [`seedfast_runtime_sim`]:
//! `drive` feeds the replica from a runtime's endpoint, device and connections, as it does in production; a listener
//! and a task for each stream carry requests in and responses out. The clients are those of the other scenarios, behind
//! streams that are cut, half-closed and broken. The faults are those of `everything`, and the judge is the same too.
//!
//! Some clients use the native protocol ([`seedfast_kv::native`]), with sessions and exactly-once semantics; the others
//! use RESP (`seedfast_kv::server`), which has neither.
//!
//! In addition there are clients that use the product's client library ([`seedfast_kv::native::Client`]), and
//! misbehaving connections that servers have to tolerate.
//!
//! - [`server`] is a node, [`bridge`] a client's streams, [`resp`] translates its requests to RESP, `scene` combines
//!   them
//! - [`shipped`] runs the client library, [`unruly`] the misbehaving connections, [`scripts`] and [`pipelines`]
//!   connections that can predict every reply, in RESP and in the native protocol, [`patient`] clients that wait for
//!   each response, [`full_store`] one that fills the store, [`oversized`] requests at the [`limits`] of a server
//!
//! [`CONNECTIONS`] runs the same stack without faults, so that each request has to be answered in time. [`servers`] has
//! the same clients and judges for nodes that run the server's own `main`.

pub mod bridge;
pub mod full_store;
pub mod limits;
pub mod oversized;
pub mod patient;
mod paused;
pub mod pipelines;
pub mod resp;
pub mod scene;
pub mod scripts;
pub mod server;
pub mod servers;
pub mod shipped;
pub mod unruly;

use crate::library::{EVERYTHING, Mix, everything};
use crate::sampler::clients::clients;
use crate::sampler::{Draws, MICRO, MILLI, SECOND, Sketch};
use scene::FullStack;
use seedfast_core::random::mix;
use seedfast_kv::Limits;
use seedfast_sim::{Fault, Nanos, Network, Plan, Scenario, Scene};

/// The whole stack under every fault.
pub const FULL_STACK: Mix = Mix::new(
    "full-stack",
    "replicas with the production event loop, clients over byte streams, the faults of `everything`",
    with_faults,
)
.with_scene(scene)
.with_cost(4);

/// Connections to servers in a run without faults.
pub const CONNECTIONS: Mix = Mix::new(
    "connections",
    "clients of one or three replicas, without faults: every reply must be correct and in time",
    without_faults,
)
.with_scene(scene)
.with_cost(4);

impl Mix {
    /// Returns the plan of a seed without renumbered replicas and stray messages, and with the store's default limits.
    /// A recording covers only the replica, not the layers that translate its numbers for the simulated world and add
    /// messages to its own.
    pub fn plan_of_bare_replicas(&self, seed: u64) -> Plan {
        let (mut plan, calm) = (self.plan(seed), self.calm());
        for (key, value) in &mut plan.workload {
            let name = key.to_string();
            let layers = ["node-numbers", "uncounted", "first-slot", "last-round", "stray"];
            if layers.contains(&name.as_str()) || name.starts_with("store-") {
                *value = calm[key];
            }
        }
        plan
    }
}

fn scene(plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
    Ok(Box::new(FullStack::new(plan, seed)?))
}

fn with_faults(seed: u64) -> Plan {
    let mut draw = Draws::new("full-stack", seed).of("paused");
    if !draw.percent(90) {
        return paused::plan(&mut draw);
    }
    // The simulated runtime has no one-sided operations, so no plan has regions.
    let mut plan = everything::sketch(seed, 0).plan();
    // The last client is the probe, whose command has to have a name.
    let most = u64::from(plan.schedule.clients).saturating_sub(1);
    if plan.schedule.faults.iter().any(|timed| matches!(timed.fault, Fault::Impair { .. })) {
        // Requests wait in this scenario instead of being refused. If only a few could wait at a time, each would
        // wait for longer than its client does, and none would be answered in time.
        plan.workload.insert("waiting".into(), EVERYTHING.calm()[&"waiting".into()]);
        // The outcome of commands without a name is often unknown. With few registers, the linearizability search
        // would take too long.
        plan.workload.insert("registers".into(), 12);
        // Such commands cannot be retried either, and with a leader that is 100 ms away each takes four times that
        // latency.
        let attempt = plan.workload[&"attempt-millis".into()].max(1_000);
        plan.workload.insert("attempt-millis".into(), attempt);
        // With fewer sessions than clients, each new session evicts another one before its first command is
        // decided.
        let sessions = plan.workload[&"sessions".into()].max(u64::from(plan.schedule.clients));
        plan.workload.insert("sessions".into(), sessions);
    }
    // Commands sent over RESP have no name, so that the oracles cannot compute how full the store is.
    plan.workload.insert("store-total".into(), Limits::DEFAULT.total as u64);
    plan.workload.insert("resp".into(), mix(seed ^ u64::from_le_bytes(*b"dialects")) % (most + 1));
    plan.workload.insert("scripts".into(), 1);
    plan.workload
        .insert("scan-percent".into(), Draws::new("full-stack", seed).of("scans").one_of(&[0, 0, 10]));
    plan
}

fn without_faults(seed: u64) -> Plan {
    let draws = Draws::new("connections", seed);
    let mut draw = draws.of("cluster");
    let (nodes, workers) = (draw.one_of(&[1, 1, 3]), draw.between(2, 5) as u8);
    // Scripts never pause, so the cost grows with the time after the first election.
    let heal = draw.one_of(&[800, 800, 800, 1_500]) * MILLI;
    let mut sketch = Sketch::calm(nodes, workers, draw.between(30, 120), heal);
    let latency_min = draw.one_of(&[10 * MICRO, 100 * MICRO]);
    // In half of the runs a message may take as long as several others, so that requests overtake each other.
    let latency_max = if draw.percent(50) { 2 * MILLI } else { latency_min * draw.between(2, 4) };
    sketch.network = Network::between(latency_min, latency_max);
    if draw.percent(50) {
        (sketch.disk.write_max, sketch.disk.sync_max) = (200 * MICRO, SECOND / 1_000);
    } else {
        // These devices are faster than the network, so that a write can be carried out before a read that was sent
        // earlier.
        (sketch.disk.write_min, sketch.disk.write_max) = (MICRO, 10 * MICRO);
        (sketch.disk.sync_min, sketch.disk.sync_max) = (MICRO, 10 * MICRO);
    }
    let mut draw = draws.of("clients");
    clients(&mut sketch.workload, &mut draw);
    let workload = &mut sketch.workload;
    workload.resp = draw.between(0, workers.into());
    workload.scripts = 2;
    workload.journal_kib = 2_048;
    workload.segment_kib = 128;
    workload.think_micros = draw.one_of(&[0, 500, 20_000]);
    match draw.between(0, 99) {
        0..=3 => long_without_room(sketch),
        4..=9 => without_room(sketch, 13 * SECOND),
        10..=13 => with_full_store(sketch),
        _ => sketch.plan(),
    }
}

/// Plans a run of one replica that soon has no room for anything: its journal has no snapshot areas, so that its log
/// is never trimmed. Nothing is carried out from then on, so the run has no heal after which something has to be.
fn without_room(mut sketch: Sketch, end: Nanos) -> Plan {
    sketch.nodes = 1;
    let workload = &mut sketch.workload;
    (workload.scripts, workload.patient) = (0, 2);
    (workload.commands, workload.pipeline, workload.large_percent) = (20, 8, 0);
    (workload.log_kib, workload.area_percent) = (16, 1);
    without_heal(sketch, end)
}

/// As [`without_room`], but for so long that the time between two attempts to take a snapshot reaches its limit of 64
/// seconds. There is only one client, because a run of this length would take too long with more.
fn long_without_room(mut sketch: Sketch) -> Plan {
    (sketch.workers, sketch.workload.resp) = (1, 0);
    without_room(sketch, 140 * SECOND)
}

/// Plans a run of one replica with the smallest journal that a server accepts, in which a connection fills the store.
fn with_full_store(mut sketch: Sketch) -> Plan {
    (sketch.nodes, sketch.workers) = (1, 1);
    // More than ten megabytes are written, one command after another.
    sketch.network = Network::between(10 * MICRO, 20 * MICRO);
    let workload = &mut sketch.workload;
    (workload.smallest, workload.commands, workload.resp, workload.scripts) = (1, 0, 0, 0);
    without_heal(sketch, 10 * SECOND)
}

/// Returns the plan of a run without faults and without a heal, which ends at `end`.
fn without_heal(sketch: Sketch, end: Nanos) -> Plan {
    let mut plan = sketch.plan();
    plan.schedule.faults.clear();
    plan.schedule.end = end;
    plan
}
