//! The build with which each incarnation of a replica starts: the current one, an older one, one with other defaults,
//! or one without leases.

use super::old_build::OldBuild;
use super::sizeless::SizelessStore;
use crate::judging::audit::Audited;
use crate::paxos_scene::{least_capacity, store_limits};
use crate::replicated::TestedMachine;
use crate::workload::Workload;
use seedfast_core::machine::{BoxedMachine, ChunkedMachine};
use seedfast_core::paxos::Config;
use seedfast_core::random::mix;
use seedfast_core::{Instant, NodeId, Process};
use seedfast_kv::{Limits, Store};

/// What the choice of the next build depends on.
#[derive(Default)]
pub(crate) struct Builds {
    /// When a process last started or ended.
    pub(crate) last_change: Instant,
    /// Whether a slot was applied, so that the settings of a group of version 2 are decided.
    pub(crate) is_founded: bool,
    /// The state machine that all builds run, unless it is the store.
    pub(crate) machine: Option<TestedMachine>,
}

impl Builds {
    /// Returns the state machine in its initial state.
    pub(crate) fn initial(&self, workload: &Workload) -> BoxedMachine {
        let store = || BoxedMachine::new(initial_store(workload, Limits::DEFAULT));
        self.machine.as_ref().map_or_else(store, TestedMachine::initial)
    }

    /// Returns the replica for the next incarnation of `node`.
    pub(crate) fn replica(
        &self,
        mut config: Config,
        workload: &Workload,
        seed: u64,
        node: NodeId,
    ) -> Box<dyn Process> {
        let draw = mix(seed ^ mix(self.last_change.as_nanos() + u64::from(node.0)));
        if self.is_founded && mix(draw) % 100 < workload.unleased_percent {
            config.clock_drift = 0;
        }
        if let Some(machine) = &self.machine {
            return current_build(config, machine.initial(), workload);
        }
        let (mut limits, now) = (store_limits(workload), self.last_change.as_nanos());
        let is_odd = draw % 2 == 1;
        let is_old = now < workload.old_builds_millis * 1_000_000
            && usize::from(node.0) < config.voters.len()
            && (now == 0 || is_odd || workload.legacy == 1);
        if is_old {
            return Box::new(OldBuild::new(workload, config, initial_store(workload, limits)));
        }
        if workload.legacy == 1 {
            config.least_version = config.newest_version;
        }
        if workload.other_defaults == 1 && self.is_founded {
            (config.sessions, config.session_window, config.session_bytes) = (1, 1, 1);
            limits = Limits { value: 1, total: 1, ..limits };
        }
        let store = initial_store(workload, limits);
        if workload.sizeless > 0 {
            let store = SizelessStore { store, has_copies: workload.sizeless == 1 };
            return current_build(config, BoxedMachine::new(store), workload);
        }
        current_build(config, store, workload)
    }
}

/// Returns the empty store of a workload.
pub(crate) fn initial_store(workload: &Workload, limits: Limits) -> Store {
    if workload.legacy == 1 { Store::legacy(limits) } else { Store::with_limits(limits) }
}

fn current_build(
    config: Config,
    machine: impl ChunkedMachine + 'static,
    workload: &Workload,
) -> Box<dyn Process> {
    let mut audited = Audited::new(config, machine);
    if workload.has_quota() {
        audited.capacity = Some(least_capacity(workload));
    } else {
        audited.replica.disable_quota();
    }
    match workload.audited {
        0 => Box::new(audited.replica),
        1 => Box::new(audited),
        _ => Box::new(audited.with_duties()),
    }
}
