//! The rules over frozen schedules.

pub(crate) mod rules;
