//! Whether a run continues, and what it has found.

use crate::failure::FailureRecord;
use crate::outcome::Broken;
use crate::scene::{Progress, Scene};
use std::collections::BTreeMap;

/// The state of a run as a whole. A run that is over stays over, and its first violation is never replaced.
#[derive(Default)]
pub(crate) struct RunStatus {
    is_over: bool,
    broken: Option<Broken>,
    /// The record of that violation, if the world has made one.
    record: Option<FailureRecord>,
    /// Whether the scene has received something since its progress was last checked.
    is_progress_due: bool,
    /// The node whose code is running, to be named if it panics.
    running: Option<u8>,
    probes: BTreeMap<String, u64>,
}

impl RunStatus {
    #[inline(always)]
    pub(crate) fn is_over(&self) -> bool {
        self.is_over
    }

    #[inline]
    pub(crate) fn end(&mut self) {
        self.is_over = true;
    }

    pub(super) fn fail(&mut self, broken: Broken) {
        self.is_over = true;
        self.broken.get_or_insert(broken);
    }

    pub(crate) fn broken(&self) -> Option<&Broken> {
        self.broken.as_ref()
    }

    /// Records that the scene has received something that may complete it.
    #[inline(always)]
    pub(crate) fn scene_changed(&mut self) {
        self.is_progress_due = true;
    }

    #[inline(always)]
    pub(crate) fn has_scene_changed(&self) -> bool {
        self.is_progress_due
    }

    /// Ends the run if the scene has changed and is done.
    #[inline(always)]
    pub(crate) fn check_progress(&mut self, scene: &dyn Scene) {
        if self.is_progress_due {
            self.is_progress_due = false;
            if scene.progress() == Progress::Done {
                self.is_over = true;
            }
        }
    }

    /// Attributes panics to a node from now on, or to the scene if `node` is `None`.
    #[inline(always)]
    pub(crate) fn attribute_panics(&mut self, node: Option<u8>) {
        self.running = node;
    }

    /// Returns the node whose code is running.
    pub(super) fn running(&self) -> Option<u8> {
        self.running
    }

    /// Records a failure that the world has found, unless the run has one.
    pub(super) fn fail_with(&mut self, record: FailureRecord, at: u64, event: u64) {
        self.fail(Broken { violation: record.violation(), at, event });
        self.record.get_or_insert(record);
    }

    /// Returns the failures of a run whose trace is complete, and adds the remark of the first to the violation.
    pub(crate) fn take_failures(&mut self, scene: &mut dyn Scene) -> Vec<FailureRecord> {
        let Some(Broken { violation, .. }) = &mut self.broken else { return Vec::new() };
        // Both may have found something in the last turn, and only the earlier one counts.
        let of_scene = scene.report().map(|report| report.take_failures()).unwrap_or_default();
        let mut failures = [Vec::from_iter(self.record.take()), of_scene]
            .into_iter()
            .find(|failures| failures.first().is_some_and(|first| first.violation() == *violation))
            .unwrap_or_else(|| vec![FailureRecord::of_violation(violation)]);
        let context = scene.report().map(|report| report.failure_context()).unwrap_or_default();
        for failure in &mut failures {
            // It comes first, because a report cuts the last lines of a long remark.
            let end_of_line = failure.remark.find('\n').unwrap_or(failure.remark.len());
            failure.remark.insert_str(end_of_line, &context);
            failure.what += &core::mem::take(&mut failure.remark);
        }
        *violation = failures[0].violation();
        failures
    }

    #[cold]
    pub(crate) fn count_probe(&mut self, name: &[u8]) {
        let name = String::from_utf8_lossy(name);
        match self.probes.get_mut(&*name) {
            Some(count) => *count += 1,
            None => {
                self.probes.insert(name.into_owned(), 1);
            }
        }
    }

    pub(crate) fn probes(&self) -> &BTreeMap<String, u64> {
        &self.probes
    }

    pub(crate) fn take_probes(&mut self) -> BTreeMap<String, u64> {
        core::mem::take(&mut self.probes)
    }
}
