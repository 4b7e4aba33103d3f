//! The judges of a run, and the remedies for what they find.

pub(super) mod assertions;
pub(super) mod healing;
pub(super) mod judge_programs;
pub(super) mod line_judges;
pub(super) mod models;
pub(super) mod remedies;
