//! What release 0.1.0 offered under other names or in other forms. Everything here is deprecated and hidden.
//! `docs/simulating/upgrading.md` lists what has no alias.

#![allow(deprecated, non_upper_case_globals)]

pub(crate) mod names;
#[doc(hidden)]
#[deprecated = "use `native::client`"]
pub mod way;

use crate::resp::{ReplyWriter, RespVersion};
use crate::server::Counter;
use crate::{Command, Error, Store};
use core::ops::{Deref, DerefMut};
use seedfast_core::machine::ChunkedMachine;

/// The former names of counters, which `INFO`, `STATUS` and the metrics have beside the current ones.
pub(crate) const FORMER_COUNTERS: &[(Counter, &str, &str)] =
    &[(Counter::Evicted, "output_limit_closed", "Deprecated: use seedfast_evicted_clients_total.")];

impl Command<'_> {
    #[doc(hidden)]
    #[deprecated = "renamed to `is_read_only`"]
    pub fn is_question(&self) -> bool {
        self.is_read_only()
    }
}

impl ReplyWriter<'_> {
    #[doc(hidden)]
    #[deprecated = "keep the version that you passed to `new`"]
    pub fn version(&self) -> RespVersion {
        self.version
    }
}

impl Error {
    #[doc(hidden)]
    #[deprecated = "renamed to `NotAQuery`"]
    pub const NotAQuestion: Error = Error::NotAQuery;
}

impl Counter {
    #[doc(hidden)]
    #[deprecated = "renamed to `Evicted`"]
    pub const Overflowed: Counter = Counter::Evicted;
}

// `ChunkedMachine` was called `StateMachine`, which is now another trait, so a program that imports that name finds no
// `store.apply(..)`. The methods of a trait object need no import. Inherent methods would also work, but would take
// precedence over the trait and leave its import unused in every other program.
#[doc(hidden)]
impl Deref for Store {
    type Target = dyn ChunkedMachine;

    fn deref(&self) -> &Self::Target {
        self
    }
}

#[doc(hidden)]
impl DerefMut for Store {
    fn deref_mut(&mut self) -> &mut Self::Target {
        self
    }
}
