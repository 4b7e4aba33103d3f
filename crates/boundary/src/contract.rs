//! Contracts: preconditions, postconditions and invariants, numbered as in `docs/internals/paxos.md`.
//!
//! They are evaluated with the feature `contracts` of this crate, which `seedfast-core` enables by default, and
//! compiled out without it, in every crate. A contract that does not hold panics, because it can only be a bug, and the
//! simulator reports the panic with its seed.
//!
//! The payload of that panic is an ordinary string, so that tests and panic hooks print it. Any message can have the
//! same words, so the simulator recognises a contract by a mark that the thread keeps beside the panic.

use core::fmt;
#[cfg(feature = "std")]
use std::{cell::Cell, panic::Location, thread_local};

/// Whether contracts are evaluated.
pub const CONTRACTS: bool = cfg!(feature = "contracts");

/// What must hold when a function is entered.
#[macro_export]
macro_rules! requires {
    ($number:literal, $condition:expr, $($why:tt)+) => {
        $crate::check_contract!("requires", $number, $condition, $($why)+)
    };
}

/// What must hold when a function returns.
#[macro_export]
macro_rules! ensures {
    ($number:literal, $condition:expr, $($why:tt)+) => {
        $crate::check_contract!("ensures", $number, $condition, $($why)+)
    };
}

/// What must always hold between turns.
#[macro_export]
macro_rules! invariant {
    ($number:literal, $condition:expr, $($why:tt)+) => {
        $crate::check_contract!("invariant", $number, $condition, $($why)+)
    };
}

/// The common part of the three above.
#[doc(hidden)]
#[macro_export]
macro_rules! check_contract {
    ($form:literal, $number:literal, $condition:expr, $($why:tt)+) => {
        // Not `cfg!`, which would look for a feature of the crate that uses the macro.
        if $crate::CONTRACTS && !$condition {
            $crate::break_contract(concat!($number), $form, format_args!($($why)+));
        }
    };
}

#[cfg(feature = "std")]
thread_local! {
    /// The place and the name of the latest contract that has panicked on this thread.
    static BROKEN: Cell<Option<(&'static Location<'static>, &'static str)>> = const { Cell::new(None) };
}

/// Panics at the place of a false contract.
#[doc(hidden)]
#[cold]
#[track_caller]
pub fn break_contract(name: &'static str, form: &str, why: fmt::Arguments<'_>) -> ! {
    #[cfg(feature = "std")]
    BROKEN.set(Some((Location::caller(), name)));
    panic!("contract {name} ({form}): {why}")
}

/// Returns the name of the contract that has raised the panic at `place`, if a contract has. A panic hook calls this.
#[cfg(feature = "std")]
pub fn broken_contract(place: &Location<'_>) -> Option<&'static str> {
    // A mark remains if another hook has received its panic. The place keeps it from applying to a later one.
    BROKEN.take().filter(|(marked, _)| *marked == place).map(|(_, name)| name)
}
