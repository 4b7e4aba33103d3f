//! Runs a thread and reaches its memory, for a [`function`] of the test or for an [`executable`].

pub(crate) mod executable;
pub(crate) mod function;
pub(crate) mod processor;
pub(crate) mod socket_abi;
pub(crate) mod sys_mappings;
pub(crate) mod sys_plain;
pub(crate) mod sys_space;
