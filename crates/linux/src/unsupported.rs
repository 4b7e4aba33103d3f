//! The [`Cluster`] of the platforms on which the model cannot run, so that a crate with simulations compiles there.

use seedfast_harness::judges::{Judged, Judges};
use seedfast_harness::sampler::Draws;
use seedfast_harness::sampler::generic::FaultMix;
use seedfast_sim::trace::TraceSink;
use seedfast_sim::{Plan, PlanExecutor, RunOutput, RunRequest, Scenario, Scene};
use std::path::PathBuf;

const REASON: &str = "programs are simulated only on Linux on x86-64 with glibc: use a container of `rust:1` on an x86-64 \
    machine, and elsewhere a virtual machine that emulates one (qemu-system-x86_64)";

/// A scenario whose nodes are whole programs. On this platform it accepts every setting, and cannot run.
#[must_use]
#[derive(Default)]
pub struct Cluster {
    name: Option<&'static str>,
    judges: Judges,
}

/// All methods that this file does not define. They have the real signatures, and return the cluster unchanged.
#[allow(missing_docs, unused_mut, unused_variables, reason = "`build.rs` copies only the signatures")]
mod settings {
    use crate::{Cluster, FileSystem, HealthCheck, RestartPolicy, StartCondition, SuiteRunner};
    use seedfast_harness::checkers::{CheckSettings, ConsistencyModel, Datum};
    use seedfast_harness::judges::{LineSelector, RunLog};
    use seedfast_harness::rules::{FaultRole, FaultRule};
    use seedfast_harness::sampler::generic::FaultFamily;
    use seedfast_harness::workloads::ReadyWorkload;
    use seedfast_sim::{Scenario, Seen, Violation};
    use std::net::IpAddr;
    use std::ops::RangeInclusive;
    use std::path::{Path, PathBuf};
    use std::process::Termination;
    use std::time::Duration;

    include!(concat!(env!("OUT_DIR"), "/settings.rs"));
}

impl Cluster {
    /// Creates a cluster.
    pub fn new() -> Self {
        Cluster::default()
    }

    /// Sets the name of the scenario.
    pub fn named(self, name: &'static str) -> Self {
        Cluster { name: Some(name), ..self }
    }

    /// Succeeds, so that the test reaches its run, which names the platform that it needs.
    pub fn warm_up_until_ready(self) -> Result<Self, String> {
        Ok(self)
    }

    /// Succeeds, as [`warm_up_until_ready`](Self::warm_up_until_ready) does.
    pub fn check_executables(&self) -> Result<(), String> {
        Ok(())
    }

    /// Returns no file, since nothing has run.
    pub fn machine_files_used(&self) -> Vec<PathBuf> {
        Vec::new()
    }
}

impl Judged for Cluster {
    fn judges(&mut self) -> &mut Judges {
        &mut self.judges
    }
}

impl Scenario for Cluster {
    fn name(&self) -> &'static str {
        self.name.unwrap_or("cluster")
    }

    fn about(&self) -> &'static str {
        "unmodified programs, which cannot run on this platform"
    }

    fn plan(&self, seed: u64) -> Plan {
        // A valid plan, so that a campaign reports the platform and not a mistake in it.
        let mix = FaultMix { nodes: 1, targets: &[], families: &[], window: 0..1, settle: 1 };
        Plan { workload: Default::default(), schedule: mix.schedule(&Draws::new("cluster", seed)) }
    }

    fn executor(&self) -> Option<&dyn PlanExecutor> {
        Some(self)
    }

    fn scene(&self, _plan: &Plan, _seed: u64) -> Result<Box<dyn Scene>, String> {
        Err(REASON.to_owned())
    }
}

impl PlanExecutor for Cluster {
    fn unsupported_platform(&self) -> Option<&'static str> {
        Some(REASON)
    }

    fn execute(&self, _request: RunRequest<'_>, _trace: &mut dyn TraceSink) -> Result<RunOutput, String> {
        Err(REASON.to_owned())
    }
}
