//! The request with which a native client asks a replica for its lineage, so that it keeps to one installation.
//!
//! A client that never asks would use whatever runs at its addresses. A separate installation therefore refuses its
//! requests as a follower does.

use crate::security::SecureRuntime;
use seedfast_core::client::{Response, Status};
use seedfast_node::lineage::{ClusterLineage, IdentityGuard, RestoreIntent};
use seedfast_node::{FramedRequest, HostResponder};
use std::cell::Cell;
use std::rc::Rc;

/// It has no checksum, so a replica of an earlier release responds as to any malformed request.
pub(crate) const INTRODUCE: &[u8] = b"introduce yourself";
const TITLE: &str = "seedfast replica, format 1\n";

/// The server's side of one native connection.
pub(crate) struct Introducer {
    guard: Rc<IdentityGuard<SecureRuntime>>,
    has_asked: Cell<bool>,
}

/// Returns the lineage in the response to [`INTRODUCE`], if it has one.
pub(crate) fn decode(response: &[u8]) -> Option<ClusterLineage> {
    ClusterLineage::parse(str::from_utf8(response).ok()?.strip_prefix(TITLE)?)
}

impl Introducer {
    pub(crate) fn new(guard: Rc<IdentityGuard<SecureRuntime>>) -> Self {
        Introducer { guard, has_asked: Cell::new(false) }
    }
}

impl HostResponder for Introducer {
    fn respond(&self, request: &FramedRequest) -> Option<Vec<u8>> {
        if *request.bytes == *INTRODUCE {
            self.has_asked.set(true);
            return Some(format!("{TITLE}{}", self.guard.claim().lineage).into_bytes());
        }
        // A replica that joins learns the intent only from its peers.
        if self.has_asked.get() || self.guard.record().lineage.intent() != Some(&RestoreIntent::Separate) {
            return None;
        }
        let FramedRequest { session, sequence, .. } = *request;
        let mut refusal = Vec::new();
        Response { status: Status::NotLeader, leader: None, session, sequence, payload: &[] }
            .encode(&mut refusal);
        Some(refusal)
    }

    fn has_notice(&self) -> bool {
        false
    }

    fn take_notice(&self) -> Vec<u8> {
        Vec::new()
    }
}
