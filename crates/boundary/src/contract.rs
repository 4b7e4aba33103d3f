//! Contracts: preconditions, postconditions and invariants, numbered as in `docs/internals/paxos.md`.
//!
//! They are evaluated with the feature `contracts` of this crate, which `seedfast-core` enables by default, and
//! compiled out without it, in every crate. A contract that does not hold panics, because it can only be a bug, and the
//! simulator reports the panic with its seed.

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
            panic!(concat!("contract ", $number, " (", $form, "): {}"), format_args!($($why)+));
        }
    };
}
