//! What `seedfast-core` 0.1.0 offered under other names or in other forms. Everything here is deprecated and hidden, and
//! nothing else in the crate uses it. `docs/simulating/upgrading.md` lists what has no alias.

#![allow(deprecated, non_upper_case_globals)]

pub(crate) mod names;
mod rows;

use crate::id::{Incarnation, PeerSet};
use crate::journal::Journal;
use crate::runtime::Runtime;
use crate::runtime::clients::Clients;
use crate::transport::{MeshView, Outgoing};
use alloc::vec::Vec;

impl Journal {
    #[doc(hidden)]
    #[deprecated = "renamed to `fits_with_reserve`"]
    pub fn has_room_at_all(&self, records: u64) -> bool {
        self.fits_with_reserve(records)
    }

    #[doc(hidden)]
    #[deprecated = "renamed to `needs_idle_mark`"]
    pub fn wants_rest(&self) -> bool {
        self.needs_idle_mark()
    }

    #[doc(hidden)]
    #[deprecated = "keep the incarnation of `RecoveryOptions`"]
    pub fn incarnation(&self) -> Incarnation {
        self.incarnation
    }
}

impl Clients {
    #[doc(hidden)]
    #[deprecated = "renamed to `in_flight`"]
    pub fn under_way(&self) -> usize {
        self.in_flight()
    }
}

impl Outgoing {
    #[doc(hidden)]
    #[deprecated = "renamed to `next_bytes`"]
    pub fn queue(&mut self) -> &mut Vec<u8> {
        self.next_bytes()
    }
}

impl<R: Runtime> MeshView<R> {
    #[doc(hidden)]
    #[deprecated = "renamed to `connected_peers`"]
    pub fn heard(&self) -> PeerSet {
        self.connected_peers()
    }
}
