//! Takes the place of `mod.rs` without the feature `programs`. Only their runs have an [`Explanation`], so no story of
//! this build has a step.

use crate::explain::WindowLine;
use crate::explain::faults::FailureClue;
use crate::explain::operations::PlottedOperation;
use seedfast_sim::__private::FailureRecord;
use seedfast_sim::Nanos;
use seedfast_sim::explanation::Explanation;

pub(crate) use EmptyStory as FailureStory;

pub(crate) struct EmptyStory<'a>(&'a Explanation);

impl<'a> EmptyStory<'a> {
    pub(crate) fn new(explanation: &'a Explanation, _failure: &FailureRecord) -> Self {
        EmptyStory(explanation)
    }

    pub(super) fn has_stuck_program(&self) -> bool {
        false
    }

    pub(super) fn lines(&self, _most: usize) -> Vec<String> {
        Vec::new()
    }

    pub(crate) fn clues(&self) -> Vec<FailureClue> {
        Vec::new()
    }

    pub(crate) fn window(
        &self,
        _window: (Nanos, Nanos),
        _most: usize,
        _around: usize,
        _is_wanted: &dyn Fn(u64) -> bool,
    ) -> Vec<WindowLine> {
        Vec::new()
    }
}

pub(crate) fn client_requests(_explanation: &Explanation) -> Vec<PlottedOperation> {
    Vec::new()
}
