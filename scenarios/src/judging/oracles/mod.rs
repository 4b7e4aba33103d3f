//! The oracles. Each checks one or a few invariants of `docs/internals/paxos.md` against the observations of the core, and
//! reports the invariant when it is violated. They run on every seed, so each costs only a few table look-ups per step.
//!
//! - [`Judge`] passes every step to the oracles that need it; [`step`] defines the steps
//! - safety of decisions: [`agreement`] I1, [`validity`] I2, [`prefix`] I3, [`majority`] I10
//! - rules of the protocol: [`durability`] I4 and I22, [`one_value`] I5, [`phase_one`] I6, [`promises`] I8,
//!   [`ownership`] I9, [`amnesia`] I20
//! - guarantees to clients: [`acknowledged`] I12, [`exactly_once`] I13, [`digests`] I15 and I21, [`liveness`] I19;
//!   linearizability, I14 and I16, is judged by [`crate::linearizable`] and, with I24 and I25, by [`replay`]
//! - changes of the members: [`configurations`] C1; reads at followers: [`staleness`] I37
//! - snapshots at the same slots on every replica: [`regular`] I32
//! - service while a minority is impaired: [`service`], with [`serving`] I27, [`handover`] I28, [`elections`] I29,
//!   [`lag`] I30, [`answers`] I31 and [`voting`] I33
//! - [`events`] writes the protocol trace for external tools

pub mod acknowledged;
pub mod agreement;
pub mod amnesia;
pub mod answers;
mod by_slot;
pub mod calm;
mod clocks;
pub mod configurations;
pub mod digests;
pub mod durability;
mod elapsed;
pub mod elections;
pub mod events;
pub mod exactly_once;
pub(crate) mod fit;
pub mod handover;
pub mod held;
pub mod judge;
pub mod lag;
pub mod leases;
pub mod liveness;
pub mod majority;
pub mod model;
pub mod one_value;
pub mod ownership;
pub mod phase_one;
pub mod prefix;
pub mod promises;
pub(crate) mod reference;
pub mod regular;
pub mod remote_votes;
pub mod replay;
pub mod service;
pub mod serving;
pub mod staleness;
pub mod step;
mod stranded;
mod table;
#[cfg(test)]
pub(crate) mod testing;
pub mod transactions;
pub mod transfers;
pub mod validity;
pub mod voting;

pub use judge::Judge;
pub use step::{By, ProtocolStep};

use seedfast_sim::Violation;

/// The result of an oracle: `Ok`, or the violated invariant.
pub type Verdict = Result<(), Violation>;

/// Checks the steps of a run.
pub trait Oracle {
    /// Judges one step. Steps arrive in the total order of the simulated world.
    ///
    /// # Errors
    /// The invariant that the step violates.
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict;
}

/// Returns the verdict that `invariant` is violated.
#[cold]
pub fn broken(invariant: &str, what: String) -> Verdict {
    Err(Violation { invariant: invariant.into(), what })
}
