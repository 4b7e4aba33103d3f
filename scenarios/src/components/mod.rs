//! Scenarios for one component alone: the journal, the store and the transport.

pub mod component;
pub mod explore;
pub mod transport;
