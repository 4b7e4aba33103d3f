//! Compares an old program with this build before the first seed, and leaves the planner what both of them tolerate.

use super::program::OldProgram;
use super::{DeployedBuild, NodeReports};
use crate::simulation::SimulationSpec;
use crate::simulation::host::LibraryHost;
use crate::simulation::plan::sample_plan;
use crate::simulation::run::protocol_scene;
use crate::simulation::statements::ProtocolPlanner;
use crate::turns::command::{NodeEnclosure, TurnSupport};
use crate::turns::description::{BuildDescription, key};
use crate::types::ADVICE;
use seedfast_harness::assumptions::{LastingFault, NodeLimit};
use seedfast_harness::reporting::UPGRADE_FROM;
use seedfast_sim::{NoTrace, PlanKey, ProcessCreation, ProcessHost, RunRequest, World, run_plan};
use seedfast_typed::TypeShapes;
use seedfast_worker::panics::quietly;
use std::any::Any;
use std::fmt::Debug;
use std::path::Path;
use std::sync::Arc;

/// The number of runs with only old nodes, which show what those report.
const SURVEY_SEEDS: u64 = 3;

fn variant_name(variant: impl Debug) -> String {
    format!("{variant:?}")
}

fn limit_word(limit: NodeLimit) -> [String; 1] {
    [if let NodeLimit::AtMost(nodes) = limit { nodes.to_string() } else { "minority".to_owned() }]
}

impl TurnSupport for SimulationSpec {
    fn describe(&self, description: &mut BuildDescription) {
        let assumptions = &self.assumptions;
        description.set_flag(key::SAFE_WITH_ANY_TIMING, assumptions.is_safe_with_any_timing);
        description.set(key::FAULTS, self.processes.faults.families.iter().map(variant_name));
        description.set(key::SIZES, &assumptions.sizes);
        description.set(key::SMALLEST_MESSAGE_LIMIT, self.smallest_message_limit);
        description.set(key::SMALLEST_DEVICE, self.smallest_device);
        if let Some((limit, faults)) = &assumptions.lasting {
            description.set(key::TOLERATED_NODES, limit_word(*limit));
            description.set(key::TOLERATES, faults.iter().map(variant_name));
        }
        if let Some(limit) = assumptions.max_down {
            description.set(key::MAX_DOWN, limit_word(limit));
        }
    }

    fn is_recovering(&self, state: &dyn Any) -> Option<bool> {
        self.assumptions.max_down.map(|_| self.recovering.iter().any(|is_recovering| is_recovering(state)))
    }

    fn host_run(&self, seed: u64, run: &mut dyn FnMut(NodeEnclosure<'_>)) -> Result<(), String> {
        LibraryHost::around(seed, |host| {
            run(&|node, create| {
                let creation =
                    ProcessCreation { now: node.now, entropy: node.entropy, is_described: node.is_described };
                host.clone().create(creation, create)
            });
            Ok(())
        })
    }
}

/// Checks that real nodes of both builds could form one cluster.
fn check_compatible(new: &BuildDescription, old: &BuildDescription) -> Result<(), String> {
    let [name, old_name] = [new, old].map(|build| build.get(key::NAME).unwrap_or_default());
    if name != old_name {
        return Err(format!(
            "is a build of `{old_name}`, not of `{name}`: name an earlier build of this program"
        ));
    }
    let [nodes, old_nodes] = [new, old].map(|build| build.get(key::NODES).unwrap_or_default());
    if nodes != old_nodes && (nodes.contains(' ') || old_nodes.contains(' ')) {
        return Err(format!(
            "has [{old_nodes}] nodes of its types, and this build has [{nodes}]: an id has to keep its type"
        ));
    }
    if new.has(key::ORDERED_LINKS) != old.has(key::ORDERED_LINKS) {
        return Err("differs from this build in `ordered_links`, so their nodes refuse each other".to_owned());
    }
    let [shapes, old_shapes] =
        [new, old].map(|build| build.get(key::SHAPES).unwrap_or_default().parse::<TypeShapes>());
    match shapes?.compare(&old_shapes?) {
        Ok(_) => Ok(()),
        Err(difference) => Err(format!("has other types than this build ({difference}): {ADVICE}")),
    }
}

impl ProtocolPlanner<'_> {
    /// Makes every seed begin with the nodes of an old program.
    pub(in crate::simulation) fn upgrade_from(&mut self, path: &str) -> Result<(), String> {
        let about = |why| format!("{UPGRADE_FROM}: {path} {why}");
        let (program, description) = OldProgram::start(Path::new(path)).map_err(about)?;
        let own = quietly(|| BuildDescription::of(&self.definition))
            .map_err(|panic| format!("a node of this build panics at its first start: {panic}"))?;
        check_compatible(&own, &description).map_err(about)?;
        self.keep_common_assumptions(&description).map_err(about)?;
        self.keep_common_operations(&description);
        self.keep_common_settings(&description);

        let spec = self.simulation.to_mut();
        let mut old = DeployedBuild {
            program: Arc::new(program),
            description,
            rollback: Default::default(),
            reports: None,
        };
        old.rollback = spec.rollback.as_ref().map(|rule| rule(&old)).unwrap_or_default();
        spec.old = Some(old);
        let reports = self.definition.nesting.enter(|| self.survey())?;
        self.simulation.to_mut().old.as_mut().expect("it was just set").reports = Some(reports);
        Ok(())
    }

    /// A release often tolerates more than the one before it, and a fault beyond the old one would be a false alarm.
    fn keep_common_assumptions(&mut self, old: &BuildDescription) -> Result<(), String> {
        let size = self.usual_size();
        let stated_limit =
            |key| old.get(key).map(|word| word.parse().map_or(NodeLimit::Minority, NodeLimit::AtMost));
        let most =
            |limit: &NodeLimit| if let NodeLimit::AtMost(nodes) = limit { *nodes } else { (size - 1) / 2 };
        let lower = |own: Option<NodeLimit>, key| own.into_iter().chain(stated_limit(key)).min_by_key(most);
        let lists = |key, word: String| old.get(key).map(|words| words.split(' ').any(|other| other == word));

        let spec = self.simulation.to_mut();
        let assumptions = &mut spec.assumptions;
        assumptions.max_down = lower(assumptions.max_down, key::MAX_DOWN);
        if let Some((limit, faults)) = &mut assumptions.lasting {
            *limit = lower(Some(*limit), key::TOLERATED_NODES).unwrap_or(*limit);
            // Without a statement, as in a production build, it is trusted only with what replication is for.
            faults.retain(|fault| {
                lists(key::TOLERATES, variant_name(fault)).unwrap_or(*fault == LastingFault::Down)
            });
        }
        if old.get(key::SIZES).is_some_and(|sizes| !sizes.is_empty()) {
            let is_common = |size: &u8| lists(key::SIZES, size.to_string()) == Some(true);
            assumptions.sizes.retain(is_common);
            if assumptions.sizes.is_empty() && !is_common(&size) {
                return Err("has no size in common with this build: declare one with `sizes`".to_owned());
            }
        }
        if old.has(key::FAULTS) {
            assumptions.is_safe_with_any_timing &= old.has(key::SAFE_WITH_ANY_TIMING);
            spec.processes
                .faults
                .families
                .retain(|family| lists(key::FAULTS, variant_name(family)) == Some(true));
        }
        let message_limit = old.get(key::SMALLEST_MESSAGE_LIMIT).and_then(|bytes| bytes.parse().ok());
        spec.smallest_message_limit =
            spec.smallest_message_limit.zip(message_limit).map(|(own, old)| own.max(old));
        let device = old.get(key::SMALLEST_DEVICE).and_then(|bytes| bytes.parse().ok());
        spec.smallest_device = spec.smallest_device.zip(device).map(|(own, old)| own.max(old));
        // Only this build's host can intercept the messages of its nodes.
        spec.assumptions.byzantine = None;
        spec.lies = None;
        // Its hosts would exchange shapes and books in the formats of this release, and not in those of the old one.
        spec.full_stack_percent = Some(0);
        Ok(())
    }

    fn keep_common_operations(&mut self, old: &BuildDescription) {
        let definition = self.definition.to_mut();
        let spec = self.simulation.to_mut();
        if !old.has(key::CHANGES_MEMBERS) {
            definition.changes_members = false;
            spec.operator = spec.operator.take().and_then(|operator| operator.with_only_actions());
        }
        if !old.has(key::RECOVERS_LOST_DATA) {
            definition.recovers_lost_data = false;
            spec.restored.clear();
        }
    }

    /// Seeds draw one value for both builds where their ranges overlap, and also draw the settings of the old one.
    fn keep_common_settings(&mut self, old: &BuildDescription) {
        let settings = &mut self.definition.to_mut().settings;
        for (name, theirs) in &old.settings {
            let Some(own) = settings.get_mut(name.as_str()) else {
                settings.insert(name.clone().leak(), theirs.clone());
                continue;
            };
            let low = *own.simulated.start().max(theirs.simulated.start());
            let high = *own.simulated.end().min(theirs.simulated.end());
            if low <= high {
                own.simulated = low..=high;
            }
        }
    }

    /// Checks that the upgrade changes no fixed setting. It comes after the values of `--set`, which both builds get.
    pub(in crate::simulation) fn check_fixed_defaults(&self) -> Result<(), String> {
        let Some(old) = &self.simulation.old else { return Ok(()) };
        for (name, theirs) in &old.description.settings {
            let own = &self.definition.settings[name.as_str()];
            let is_pinned = self.simulation.pins.values.contains_key(name.as_str());
            if own.is_fixed && !is_pinned && own.default != theirs.default {
                return Err(format!(
                    "{UPGRADE_FROM}: {} has {name}={}, and this build would change that fixed setting to {}: keep its \
                     default, or pass --set {name}={} here and to the real nodes",
                    old.path().display(),
                    theirs.default,
                    own.default,
                    theirs.default,
                ));
            }
        }
        Ok(())
    }

    /// Finds out which steps and events the old nodes report. A production build has no statement about that.
    fn survey(&self) -> Result<NodeReports, String> {
        let mut planner = self.clone();
        planner.simulation.to_mut().remove_judges();
        let mut reports = NodeReports::default();
        for seed in 0..SURVEY_SEEDS {
            let mut plan = sample_plan(&planner, seed);
            plan.set(PlanKey::Rollout(String::new()), 0);
            // The first seed reports what is wrong with a protocol that cannot run.
            let Ok(mut scene) = protocol_scene(&planner, &plan, seed) else { break };
            run_plan(&mut World::new(), RunRequest::whole(seed, &plan), None, &mut scene, &mut NoTrace);
            let builds = scene.running.builds.get().expect("the plan has a rollout");
            if let Some(why) = builds.refusal() {
                return Err(why);
            }
            let of_run = builds.reports.take();
            reports.step_types.extend(of_run.step_types);
            reports.has_events |= of_run.has_events;
        }
        Ok(reports)
    }
}
