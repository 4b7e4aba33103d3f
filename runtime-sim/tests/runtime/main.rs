//! The simulated runtime: the contract of all runtimes, and what only this one promises.

mod conformance;
mod determinism;
mod peers;
mod room;
