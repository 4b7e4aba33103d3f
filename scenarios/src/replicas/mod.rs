//! The replicas of a run: the scenes that start them, and the wrappers that age them or feed them odd inputs.

pub(crate) mod builds;
pub mod groups;
pub mod numbering;
pub mod old_device;
pub mod paxos_scene;
pub(crate) mod peers;
pub mod recorded;
pub mod replicated;
pub mod rested;
pub mod strange;
pub mod stray;
pub mod unobserved;
