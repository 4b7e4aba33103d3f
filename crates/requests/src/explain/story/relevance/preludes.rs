//! Rates what preceded a crash or a violation without carrying its value.

use super::{CARRIER, CLOSE, PRELUDE, STRUCK, StepRating};
use crate::explain::story::steps::{PROMPT, StoryStep};
use crate::explain::story::words::announces_leader;
use seedfast_sim::explanation::{ActionKind, ActionVerb};

/// Maximum number of crashes whose preludes are rated; the latest count.
const MAX_CRASHES: usize = 3;
/// `EIO` and `ENOSPC` of Linux, whatever the system that shows the report.
const DISK_ERRORS: [Option<i32>; 2] = [Some(5), Some(28)];

impl StepRating<'_> {
    /// Rates the changes of the leader before and after each anchor, once faults have begun.
    pub(super) fn rate_failovers(&mut self, anchors: &[usize]) {
        let Some(first) = self.steps.iter().find(|step| step.is_fault()).map(|fault| fault.moment) else {
            return;
        };
        let changes = self.find(&|step| {
            step.moment > first && step.kind == ActionKind::Log && announces_leader(&step.text)
        });
        for anchor in anchors {
            let (before, after) = changes.split_at(changes.partition_point(|change| change < anchor));
            before
                .last()
                .into_iter()
                .chain(after.first())
                .chain(after.last())
                .for_each(|change| self.raise(*change, 1.1 * CARRIER));
        }
    }

    /// Rates the crashes between two lines that contradict each other, and the changes of files that they interrupted.
    pub(super) fn rate_crashes_between(&mut self, anchors: &[usize]) {
        let steps = self.steps;
        let &[one, other] = anchors else { return };
        if !steps[one].is_quoted || !steps[other].is_quoted {
            return;
        }
        let between = (one.min(other)..one.max(other)).rev();
        for crash in between.filter(|step| steps[*step].is_crash()).take(MAX_CRASHES) {
            let node = steps[crash].action.node;
            self.raise(crash, CARRIER);
            self.raise_last(crash, PROMPT, CARRIER, &|step| {
                step.kind == ActionKind::FileChange && step.action.node == node && !step.is_minor
            });
        }
    }

    /// Rates and returns the last wanted step within some nanoseconds before another.
    fn raise_last(
        &mut self,
        before: usize,
        within: u64,
        score: f64,
        is_wanted: &dyn Fn(&StoryStep<'_>) -> bool,
    ) -> Option<usize> {
        let steps = self.steps;
        let earliest = steps[before].moment.at.saturating_sub(within);
        let mut recent = (0..before).rev().take_while(|step| steps[*step].moment.at >= earliest);
        recent.find(|step| is_wanted(&steps[*step])).inspect(|step| self.raise(*step, score))
    }

    /// Rates the request and the change of files that a crash may have cut short. Work can go on after its reply.
    pub(super) fn rate_interrupted_work(&mut self) {
        let mut crashes =
            self.find(&|step| matches!(step.action.verb, ActionVerb::Kill | ActionVerb::LosePower));
        crashes.retain(|crash| self.scores[*crash] >= CARRIER);
        for crash in crashes.into_iter().rev().take(MAX_CRASHES) {
            let node = self.steps[crash].action.node;
            let request = self.raise_last(crash, PRELUDE, CLOSE, &|step| {
                step.is_write() && step.action.node != node && step.involves(node)
            });
            if let Some(request) = request {
                self.rate_resumption(request);
            }
            self.raise_last(crash, PROMPT, CLOSE, &|step| {
                step.kind == ActionKind::FileChange && step.action.node == node && !step.is_minor
            });
        }
    }

    /// Rates the last error of the disk of a step's node, and a fault just before the step.
    pub(super) fn rate_recent_faults(&mut self, anchor: usize) {
        let node = self.steps[anchor].action.node;
        self.raise_last(anchor, PRELUDE, STRUCK, &|step| {
            step.action.node == node
                && step.calls.iter().any(|call| DISK_ERRORS.contains(&call.details.errno))
        });
        self.raise_last(anchor, PRELUDE, CLOSE, &|step| step.is_fault());
    }
}
