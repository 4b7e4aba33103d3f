//! Steers the faults of a cluster (`docs/simulating/steering.md`), and connects its rules to a run.
//!
//! A rule with `on`, `at`, `when`, `when_file` or `file` adds to the drawn faults. In a rule with `on`, `at`, `when`,
//! `when_file` or `lasts`, `crashes` means only `kill`, `power_losses` only `power_loss`, and `pauses` only `pause`.
//!
//! A spared server still shares the network, and its threads are still preempted. A role can also belong to the host
//! whose name a `pattern` captures. A node loses its roles when its program ends, and a fault waits until the role has
//! a holder.
//!
//! Unless it has `at`, a rule with `when_file` first lets up to 12 changes pass, so that seeds hit different steps.
//! Stores to a mapped file do not count. Among three or more servers, `damage` and `truncation` affect only a minority.
//!
//! `reset` draws a lost request, a lost reply or an immediate reset. It is always immediate if the rule names a moment.
//! Without `at` or `when`, a rule first lets up to 15 requests pass, so that it does not always hit the first of a
//! transaction. If no connection is open, an immediate reset waits for the next request. Connections within a node are
//! reset only in a client or test that `on` names. Seeds also draw resets without a rule, unless `without` names
//! `resets`. `spare` does not accept that name. Naming `messages`, `partitions` or `crashes` in either key also turns
//! resets off, because such a program may rely on connections that never break.

use crate::cluster::Cluster;
use crate::cluster::plan::crashes::kernel_fault;
use crate::cluster::plan::damage::DamageQuota;
use crate::cluster::plan::nanos;
use crate::cluster::plan::test_templates::RequestedQuiet;
use crate::cluster::spec::operators::LastStrikes;
use crate::kernel::strikes::names_file;
use crate::kernel::{ClusterProgress, NodeSetup, ProgramEvent, ProgramRole};
use crate::platform::leave_nodes;
use seedfast_boundary::{Instant, NodeId, PeerSet};
use seedfast_harness::judges::LogLine;
use seedfast_harness::rules::{FaultHost, FaultRole, FaultRule, HostKind, StrikeTracker};
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_harness::{RuleSurface, add_rule_evidence, strike_tracker};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{
    AwaitedEvent, Fault, FaultDescription, KernelNotice, NOTICE, Nanos, ProgramFault, Scenario, Schedule,
    Seen,
};
use std::collections::BTreeMap;

impl Cluster {
    /// Adds a rule, which strikes in every seed whatever the [families](Self::faults) are.
    pub fn rule(mut self, name: impl Into<String>, rule: FaultRule) -> Self {
        self.faults.add_rule(name.into(), rule);
        self.changed()
    }

    /// Defines a role, such as the leader, that rules can strike.
    pub fn role(mut self, name: impl Into<String>, role: FaultRole) -> Self {
        self.faults.add_role(name.into(), role);
        self.changed()
    }

    /// Lets these families strike a program or a host only by a rule that names it. It still shares the network.
    pub fn spare(mut self, name: &str, families: impl IntoIterator<Item = FaultFamily>) -> Self {
        self.faults.spare(name, families);
        self.changed()
    }

    pub(crate) fn fault_surface(&self) -> RuleSurface<'_> {
        let hosts = Vec::from_iter(self.nodes().zip(self.node_names()).zip(0..).map(
            |(((program, _), name), node)| {
                let kind = match program.role {
                    ProgramRole::Server if self.only_hosts_drivers(node) => HostKind::Client,
                    ProgramRole::Server => HostKind::Server,
                    ProgramRole::Client if program.runs_once => HostKind::Test,
                    ProgramRole::Client => HostKind::Client,
                    _ => HostKind::Idle,
                };
                FaultHost { name, program: program.name, kind }
            },
        ));
        let start = nanos(self.times.warm_up);
        let window = start..start + nanos(self.faults.duration);
        let surface = self.faults.surface(hosts, window, self.settle_time(), &self.judges);
        RuleSurface { kernel_faults: Some(Box::new(kernel_fault)), ..surface }
    }
}

/// Decides which strikes and which damage reach which node in one run, and how far apart the nodes are.
pub(crate) struct RunSteering {
    pub(crate) tracker: StrikeTracker,
    pub(crate) damage: DamageQuota,
    pub(crate) quiet: RequestedQuiet,
    clients: PeerSet,
    /// What regions add to the latency of each link.
    pub(crate) latencies: BTreeMap<(u8, u8), Nanos>,
    last: LastStrikes,
}

impl RunSteering {
    pub(crate) fn new(cluster: &Cluster, nodes: &[NodeSetup], schedule: &Schedule) -> Result<Self, String> {
        let clients = nodes.iter().filter(|setup| setup.role == ProgramRole::Client);
        Ok(RunSteering {
            quiet: RequestedQuiet::default(),
            last: LastStrikes::default(),
            latencies: cluster.link_latencies()?,
            tracker: strike_tracker(&cluster.fault_surface(), schedule)?,
            damage: DamageQuota::new(cluster, nodes, schedule.disk.atlas),
            clients: clients.map(|setup| NodeId(setup.node)).collect(),
        })
    }

    /// Shows the kernels what strikes wait for.
    pub(crate) fn publish(&self, progress: &ClusterProgress) {
        progress.strikes.awaits_line.set(self.tracker.awaits_line());
        progress.strikes.awaited_files.replace(self.tracker.awaited_files());
    }

    pub(crate) fn aim(
        &mut self,
        at: Instant,
        number: u32,
        strike: &PlannedStrike,
        progress: &ClusterProgress,
    ) -> Option<NodeId> {
        if strike.is_last {
            self.last.hold(number, strike, progress);
            return None;
        }
        let node = self.tracker.aim(at, number, strike);
        self.publish(progress);
        node
    }

    /// Releases a strike that has waited for the end of the clients.
    pub(crate) fn due_last_strike(&mut self, progress: &ClusterProgress) -> Option<(u32, NodeId)> {
        let (number, strike) = self.last.next_due(progress)?;
        Some((number, self.tracker.holder(&strike).unwrap_or(NodeId(strike.node))))
    }

    pub(crate) fn admits(&self, strike: &PlannedStrike, progress: &ClusterProgress) -> bool {
        let node = NodeId(strike.node);
        match &strike.effect {
            effect if FaultDescription::of_effect(effect).awaits == Some(AwaitedEvent::FileDamage) => {
                self.damage.admit_to_file(node)
            }
            // A client that has succeeded is beyond reach, and would start again with its machine.
            StrikeEffect::Faults(faults)
                if self.clients.contains(node)
                    && matches!(faults[..], [Fault::Crash { .. } | Fault::Pause { .. }]) =>
            {
                progress.unfinished.borrow().iter().any(|(unfinished, _)| *unfinished == node.0)
            }
            _ => true,
        }
    }

    pub(crate) fn evidence(&self, progress: &ClusterProgress, evidence: &mut Evidence) {
        let board = &progress.strikes;
        add_rule_evidence(&self.tracker, evidence, &|node, fault| match fault {
            Fault::Program { fault: ProgramFault::CrashInWrite(_), .. } => {
                board.crashed_in_calls.get().contains(node)
            }
            Fault::FailSync { .. } | Fault::FailWrite { .. } => board.failed_disks.get().contains(node),
            _ => self.damage.has_struck(node),
        });
    }

    /// Follows a line, and returns whether it is meant for the judges too.
    pub(crate) fn line(&mut self, seen: Seen<'_>, names: &[String], progress: &ClusterProgress) -> bool {
        let Seen { at, node, incarnation, bytes, .. } = seen;
        if bytes.starts_with(NOTICE.as_bytes()) {
            progress.strikes.uncounted.take().iter().for_each(|rule| self.tracker.count(rule));
            if ProgramEvent::of_line(bytes).is_some() {
                self.tracker.ended(node);
            }
            match KernelNotice::of_bytes(bytes) {
                Some(KernelNotice::ChangedFile(path)) => {
                    self.tracker.file_changed(node, &|pattern| names_file(pattern, path));
                    return false;
                }
                // A judge such as `never = "lost"` is not meant for the words of a fault.
                Some(notice) if notice.is_injection() => return false,
                _ => {}
            }
        }
        if self.tracker.reads_lines() {
            // A selector may be a closure of the test.
            leave_nodes();
            let name = names[usize::from(node.0)].clone();
            self.tracker.line(&LogLine {
                at,
                node,
                name,
                incarnation,
                text: String::from_utf8_lossy(bytes).into(),
            });
        }
        true
    }
}
