//! The clients of a run: what they request, and the history of their operations.

pub mod client;
pub mod history;
pub mod words;
pub mod workload;
