//! What a scenario is made of, whatever protocol or program it tests.
//!
//! - [`sampler`] draws plans from seeds: the environment, and faults by family
//! - [`rules`] steer those faults
//! - [`judges`] are rules of one line each over what nodes log
//! - [`history`] records the operations of clients, and [`linearizable`] checks them
//! - [`checkers`] check histories of any values against the standard models of a database test
//! - [`workloads`] draws the operations of clients
//! - [`process_cluster`] combines these into a scenario for any [`Process`](seedfast_boundary::Process)
//!
//! All features are on by default. `checkers` adds that module and [`workloads`], `models` the checkers of transactions
//! and of the models without a ready workload, and `formats` the files of Jepsen.
#![forbid(unsafe_code)]
// Only programs use all of the checkers. The compiler generates no code for what is unused.
#![cfg_attr(not(feature = "formats"), allow(dead_code, unreachable_pub, unused_imports))]

#[doc(hidden)]
pub mod __private;
#[cfg(feature = "checkers")]
pub mod checkers;
// `linearizable` needs the checker of registers.
#[cfg(not(feature = "checkers"))]
mod checkers;
mod compat;
pub mod history;
#[doc(hidden)]
pub mod inert;
pub mod judges;
pub mod linearizable;
#[doc(hidden)]
#[cfg(feature = "formats")]
pub mod printed;
pub mod process_cluster;
mod process_spec;
pub mod rules;
pub mod sampler;
#[doc(hidden)]
pub mod warnings;
#[cfg(feature = "checkers")]
pub mod workloads;
