//! The builds of the nodes during one run, and what the judges can see of them.

use super::process::{OldNodeProcess, ProgramLink};
use crate::NodeConfig;
use crate::definition::{InspectableProcess, ProtocolDefinition};
use crate::simulation::run::members::listed;
use crate::simulation::run::nodes::{RunningNodes, TYPED_EVENT};
use crate::simulation::statements::ProtocolPlanner;
use crate::simulation::statements::old_build::{DeployedBuild, NodeReports, Rollback};
use crate::turns::call;
use crate::turns::description::key;
use seedfast_boundary::{Geometry, NodeId, ObservationKind, PeerSet};
use seedfast_harness::reporting::{UPGRADE_FROM, add_note};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::{FailureName, FailureRecord, Fault, Formatted, Plan, PlanKey, SceneStrike, Seen};
use seedfast_typed::{STEP, split_step};
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

/// The chance of an open burst, in parts per million, from which old nodes keep the bursts of the world. A quarter of the seeds have it.
const OPEN_BURSTS: u32 = 375_000;

/// Leaves a judge that asks for an event of an old node which does not decode.
pub(in crate::simulation) struct ForeignEvent;

/// What the rollout has done so far.
#[derive(Clone, Copy, Default)]
struct RolloutProgress {
    old: PeerSet,
    /// The nodes that have ever had each build.
    ever_old: PeerSet,
    ever_new: PeerSet,
    /// Whether the protocol may have begun to use what old nodes cannot read.
    is_final: bool,
    upgrades: u64,
    rollbacks: u64,
    dropped_messages: u64,
    /// Whether the run has ended while it waited for something that old nodes cannot do.
    is_undecided: bool,
}

pub(in crate::simulation) struct RunBuilds {
    link: Rc<ProgramLink>,
    rollout: String,
    rollback: Rollback,
    old_settings: BTreeMap<String, u64>,
    checkpoint_interval: u32,
    has_single_bursts: bool,
    progress: Cell<RolloutProgress>,
    /// Whether old nodes report events at all. Otherwise a judge of events would miss those of some nodes.
    pub(in crate::simulation) has_old_events: bool,
    /// Whether the old build requires its nodes to end ready.
    pub(in crate::simulation) has_old_readiness: bool,
    /// Filled in the runs of the survey.
    pub(in crate::simulation) reports: RefCell<NodeReports>,
    is_survey: bool,
}

/// Gives the nodes of a run their builds, if its plan has a rollout.
pub(in crate::simulation) fn assign_builds(
    planner: &ProtocolPlanner<'_>,
    plan: &Plan,
    seed: u64,
    running: &RunningNodes,
) -> Result<(), String> {
    let rollout = plan.workload.keys().find_map(|key| match key {
        PlanKey::Rollout(name) => Some(name.clone()),
        _ => None,
    });
    let Some(rollout) = rollout else { return Ok(()) };
    let old = planner.simulation.old.as_ref();
    let old =
        old.ok_or_else(|| format!("its nodes begin with an old build: name that with {UPGRADE_FROM}"))?;
    let all = PeerSet::first(plan.schedule.nodes.into());
    // Shrinking lowers the number, which must not give a founder the new build from its start.
    let new = PeerSet(plan.get(&PlanKey::NewAtStart).unwrap_or_default())
        .and(planner.nodes_with_drawn_builds(all, running.members()));
    let mut link = ProgramLink::new(old.program.clone(), seed, running.host.clone());
    link.judges_caught_panics = running.host.panics.are_failures.get()
        && !running.host.panics.has_excuse()
        && old.description.has(key::JUDGES_CAUGHT_PANICS)
        && !old.description.has(key::ALLOW_CAUGHT_PANICS);
    let mut judges = running.judges.borrow_mut();
    if let Some(reports) = &old.reports {
        judges.specifications.keep_only(&reports.step_types);
    }
    // To a judge of states, an old node looks like one that is down. It has never met that of a node without crashes,
    // or of more nodes than `max_down` allows.
    if new.or(planner.exposed_to_crashes(all)) != all || planner.simulation.assumptions.max_down.is_some() {
        judges
            .of_states
            .iter_mut()
            .for_each(|judge| judge.why_off = Some("it may rely on a node that is old"));
    }
    let progress = RolloutProgress {
        old: all.and_not(new),
        ever_old: all.and_not(new),
        ever_new: new,
        ..Default::default()
    };
    running.builds.get_or_init(|| RunBuilds {
        link: Rc::new(link),
        rollout,
        rollback: old.rollback,
        old_settings: old_settings(planner, old, plan),
        checkpoint_interval: plan
            .get(&PlanKey::LogCheckpointInterval)
            .and_then(|n| n.try_into().ok())
            .unwrap_or(0),
        has_single_bursts: plan.schedule.turns.burst < OPEN_BURSTS,
        progress: progress.into(),
        has_old_events: old.reports.as_ref().is_some_and(|reports| reports.has_events),
        has_old_readiness: old.description.has(key::JUDGES_READINESS),
        reports: RefCell::default(),
        is_survey: old.reports.is_none(),
    });
    Ok(())
}

/// Where this build has its deployed value, the old one has its own. Otherwise it has the nearest that it simulates.
fn old_settings(planner: &ProtocolPlanner<'_>, old: &DeployedBuild, plan: &Plan) -> BTreeMap<String, u64> {
    let is_deployed = plan.get(&PlanKey::DeployedSettings).is_some_and(|number| number > 0);
    let mut values = planner.setting_values(plan);
    values.retain(|name, value| {
        let Some(setting) = old.description.settings.get(name) else { return false };
        let own = &planner.definition.settings[name.as_str()];
        // Real nodes refuse another value.
        if own.is_fixed {
            return true;
        }
        let is_default = is_deployed && *value == own.default;
        *value = match is_default && !setting.is_always_drawn {
            true => setting.default,
            false => (*value).clamp(*setting.simulated.start(), *setting.simulated.end()),
        };
        true
    });
    values
}

impl RunBuilds {
    fn update(&self, change: impl FnOnce(&mut RolloutProgress)) {
        let mut progress = self.progress.get();
        change(&mut progress);
        self.progress.set(progress);
    }

    pub(in crate::simulation) fn old_nodes(&self) -> PeerSet {
        self.progress.get().old
    }

    pub(in crate::simulation) fn failure(&self) -> Option<&FailureRecord> {
        self.link.failure.get()
    }

    pub(in crate::simulation) fn refusal(&self) -> Option<String> {
        self.link.refusal.get().cloned()
    }

    pub(in crate::simulation) fn old_process(
        &self,
        definition: &ProtocolDefinition,
        config: &NodeConfig,
    ) -> Box<dyn InspectableProcess> {
        Box::new(OldNodeProcess {
            link: self.link.clone(),
            config: config.clone(),
            old_settings: self.old_settings.clone(),
            has_single_bursts: self.has_single_bursts,
            messaging: Some(definition.messaging),
            new_build: definition.group_of(config.node).factory.clone(),
            describer: OnceCell::new(),
        })
    }

    pub(in crate::simulation) fn old_device(&self, node: NodeId, geometry: Geometry) -> Formatted {
        vec![(geometry, self.link.format(node, &geometry, self.checkpoint_interval))]
    }

    /// Returns the old nodes that count as recovering. If the old build does not say, all do that have ever restarted.
    pub(in crate::simulation) fn recovering(&self, nodes: &RunningNodes) -> PeerSet {
        let is_recovering = |node: &NodeId| match self.link.query(call::RECOVERING, *node, &[]) {
            Some(answer) => answer != [0],
            None => nodes.slot(*node).record.borrow().incarnation > 1,
        };
        self.old_nodes().iter().filter(is_recovering).collect()
    }

    /// Whether an entry of the plan keeps to what the protocol has promised, so that no variation of a plan can exceed it.
    pub(in crate::simulation) fn admits(&self, fault: &Fault, members: PeerSet) -> bool {
        let Some(strike) = fault.strike() else { return true };
        let StrikeEffect::Upgrade { is_rollback, .. } = strike.effect else { return true };
        let node = NodeId(strike.node);
        self.follow_members(members);
        let RolloutProgress { old, ever_new, is_final, .. } = self.progress.get();
        if is_rollback {
            return !old.contains(node) && !is_final && self.rollback != Rollback::Never;
        }
        // The others may remember a node as upgraded that has since gone back, and take this upgrade for the last.
        let is_last = members.and_not(ever_new) == PeerSet::one(node);
        let seems_complete =
            is_last && !old.and(ever_new).is_empty() && self.rollback == Rollback::UntilAllUpgraded;
        old.contains(node) && !seems_complete
    }

    /// The upgrade is also complete when the last old member leaves.
    pub(in crate::simulation) fn follow_members(&self, members: PeerSet) {
        if matches!(self.rollback, Rollback::Never | Rollback::UntilAllUpgraded) {
            self.update(|progress| progress.is_final |= members.and_not(progress.ever_new).is_empty());
        }
    }

    pub(in crate::simulation) fn install(&self, node: NodeId, step: &SceneStrike) {
        self.update(|progress| {
            if matches!(step, SceneStrike::Rollback) {
                progress.old = progress.old.with(node);
                progress.ever_old = progress.ever_old.with(node);
                progress.rollbacks += 1;
            } else {
                progress.old = progress.old.without(node);
                progress.ever_new = progress.ever_new.with(node);
                progress.upgrades += 1;
            }
        });
    }

    pub(in crate::simulation) fn observe(&self, seen: Seen<'_>) {
        if let Rollback::UntilLine(text) = self.rollback
            && seen.kind == ObservationKind::LOG
            && String::from_utf8_lossy(seen.bytes).contains(text)
        {
            self.update(|progress| progress.is_final = true);
        }
        if self.is_survey {
            let mut reports = self.reports.borrow_mut();
            reports.has_events |= seen.kind == TYPED_EVENT;
            let step = split_step(seen.bytes).filter(|_| seen.kind == STEP);
            reports.step_types.extend(step.map(|(step_type, _)| step_type.to_owned()));
        }
    }

    /// Counts a message that does not decode, if the other build may have sent it. It may have been in flight for long.
    pub(in crate::simulation) fn drops(&self, from: NodeId, to: NodeId) -> bool {
        let RolloutProgress { old, ever_old, ever_new, .. } = self.progress.get();
        let is_between_builds =
            if old.contains(to) { ever_new.contains(from) } else { ever_old.contains(from) };
        self.update(|progress| progress.dropped_messages += u64::from(is_between_builds));
        is_between_builds
    }

    /// Whether a run has waited in vain only for what old nodes are unable to do: to serve a new kind of request, or to
    /// join a cluster that has completed its upgrade.
    pub(in crate::simulation) fn excuses(&self, failure: &FailureRecord, members: PeerSet) -> bool {
        let RolloutProgress { old, is_final, .. } = self.progress.get();
        let is_refused = self.link.has_refused_latest.get() && !old.and(members).is_empty();
        let is_excused = match failure.identity.invariant {
            FailureName::Progress => is_refused,
            FailureName::ChangeOfMembers => is_refused || (is_final && !old.and_not(members).is_empty()),
            _ => false,
        };
        self.update(|progress| progress.is_undecided |= is_excused);
        is_excused
    }

    /// Returns the line of a failure's report that names the builds.
    pub(in crate::simulation) fn remark(&self, all: PeerSet) -> String {
        let RolloutProgress { old, dropped_messages, .. } = self.progress.get();
        let builds =
            [("old", old), ("new", all.and_not(old))].into_iter().filter(|(_, nodes)| !nodes.is_empty());
        let builds: Vec<String> =
            builds.map(|(build, nodes)| format!("{build} on {}", listed(nodes))).collect();
        let dropped = (dropped_messages > 0)
            .then(|| format!("; undecodable messages between them: {dropped_messages}"));
        format!("\nbuilds: {}{}", builds.join("; "), dropped.unwrap_or_default())
    }

    pub(in crate::simulation) fn evidence(&self, evidence: &mut Evidence) {
        let progress = self.progress.get();
        evidence.of("rollouts").count(&self.rollout, 1);
        let between = evidence.of("builds");
        between.count("upgrades", progress.upgrades).count("rollbacks", progress.rollbacks);
        between.count("undecodable messages", progress.dropped_messages);
        between.count("undecodable requests", self.link.refused_requests.get());
        if progress.is_undecided {
            let text = "not judged where it needed a request that old nodes lack, or an old node in an upgraded cluster";
            add_note(evidence, "progress", text).count("seeds", 1);
        }
    }
}
