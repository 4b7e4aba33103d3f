//! Runs plans in a job process, one for each worker thread and scenario.
//!
//! The statics of a process can belong to only one node at a time, so worlds with programs cannot share it. A job is a
//! fork of the worker, and therefore has the scenario with all of its closures. It runs one plan after another. If the
//! plans share a boot, a job runs that once and returns to its end after each plan. Such a job outlasts its
//! thread, so that the next phase of a command need not boot again.

pub(crate) mod causes;
pub(crate) mod messages;
mod position;
mod requesting;
mod sampler;
mod scenario;
pub(crate) mod sys_job;
pub(crate) mod usage;
mod watch;

pub(crate) use requesting::{JobCleanup, StartedJob, end_outdated, prepare, run};
pub(crate) use scenario::{JobScenario, JobSettings};
