//! Replicas whose states differ or are damaged (I51, I52), and their repairs (I54, I55).
//!
//! The oracles of a cluster rest on equal states, so these cases have a small group of their own. [`member`] judges every
//! burst by what was really injected, and each case adds what has to follow from its faults.

pub(super) mod damage;
pub(super) mod disputes;
pub(super) mod evidence;
mod group;
pub(super) mod majority;
mod member;
pub(super) mod quorum;
pub(super) mod reports;
mod store;

use super::{CaseVerdict, broken};

const QUARANTINE: &str = "I51";
const DAMAGE: &str = "I52";
const EVIDENCE: &str = "I54";
const QUORUM: &str = "I55";

/// Fails unless `holds`. `what` states what is required.
fn require(invariant: &str, holds: bool, what: &str) -> CaseVerdict {
    if holds { Ok(()) } else { Err(broken(invariant, format!("expected that {what}"))) }
}
