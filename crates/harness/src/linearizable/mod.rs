//! Linearizability of typed calls on one object: a [search](general) for any sequential model, two such [`models`], and a
//! faster [decision for registers](check_register).

pub mod general;
pub mod models;

pub use crate::checkers::registers::check_register;
