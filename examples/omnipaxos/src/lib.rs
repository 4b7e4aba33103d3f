//! OmniPaxos in the simulated world, written with the typed layer. `docs/simulating/found.md` describes what it finds.
//!
//! - `node`: a server with one instance for each configuration, which also generates the workload
//! - `instance`, `storage`: one `OmniPaxos`, and its `Storage` over the write-ahead log
//! - `links`: the FIFO sessions that the protocol assumes

mod instance;
mod links;
mod node;
mod storage;

use node::OmniNode;
use seedfast::prelude::*;

/// Returns a scenario in which every choice is drawn. Rates are per thousand ticks of one node.
fn cluster<const SNAPSHOTS: bool>(name: &'static str, about: &'static str) -> ProcessCluster {
    ProcessCluster::new(name, 5, |setup| Typed::new(OmniNode::<SNAPSHOTS>::new(setup), setup.nodes))
        .described(about)
        .setting("members", 3..=5)
        .setting("batch-size", 1..=3)
        .setting("flexible-quorums", 0..=1)
        .setting("priorities", 0..=1)
        .setting("split-writes", 0..=1)
        .setting("appends", 20..=200)
        .setting("compactions", 0..=20)
        .setting("reconfigurations", 0..=2)
        .setting("takeovers", 0..=10)
        .agree("agreement", |line| line.after("decided at "))
        .agree("state", |line| line.after("in the state at "))
}

/// Returns all scenarios.
pub fn scenarios() -> Vec<ProcessCluster> {
    let serves = |log: &RunLog| log.since_heal().iter().any(|line| line.contains("acknowledged"));
    vec![
        cluster::<false>("log", "entries without snapshots, and one configuration")
            .setting("reconfigurations", 0..=0)
            .setting("compactions", 0..=0),
        cluster::<false>("trim", "as log, and the log is trimmed").setting("reconfigurations", 0..=0),
        cluster::<false>("trim-restarted", "as trim, and a process that panics is restarted")
            .setting("reconfigurations", 0..=0)
            .edit_schedule(|schedule| schedule.halt_on_panic = true),
        cluster::<false>("reconfigure", "as log, with reconfigurations")
            .setting("reconfigurations", 1..=3)
            .setting("compactions", 0..=0),
        cluster::<true>("snapshots", "entries with snapshots, and one configuration")
            .setting("reconfigurations", 0..=0),
        cluster::<true>("everything", "snapshots and reconfigurations"),
        cluster::<false>("live", "as log; a command must be decided after the faults have ended")
            .faults(&[
                FaultFamily::Partitions,
                FaultFamily::Crashes,
                FaultFamily::PowerLosses,
                FaultFamily::Pauses,
            ])
            .setting("reconfigurations", 0..=0)
            .setting("compactions", 0..=0)
            .setting("takeovers", 0..=0)
            .eventually("progress", serves)
            .within(std::time::Duration::from_secs(3)),
    ]
}
