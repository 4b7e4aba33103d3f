//! What release 0.1.0 offered under other names or in other forms. Everything here is deprecated and hidden, and
//! nothing else in the crate uses it. `docs/simulating/upgrading.md` lists what has no alias.

#![allow(deprecated)]

#[doc(hidden)]
#[deprecated = "copy the clock that you use; Seedfast itself uses none"]
pub mod clock;
#[cfg(test)]
mod clock_tests;
pub(crate) mod names;

use crate::buffer::BufferMut;
use crate::client::Response;
use alloc::vec::Vec;

impl Response<'_> {
    #[doc(hidden)]
    #[deprecated = "set `payload` and call `encode`"]
    pub fn encode_with(&self, out: &mut BufferMut, reply: impl FnOnce(&mut Vec<u8>)) {
        let mut payload = Vec::new();
        reply(&mut payload);
        Response { payload: &payload, ..*self }.encode(out);
    }
}
