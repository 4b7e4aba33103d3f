//! The replicas of a run: the scenes that start them, and the wrappers that age them or feed them odd inputs.

pub(crate) mod builds;
mod forwarding;
pub mod groups;
pub mod numbering;
pub(crate) mod old_build;
pub mod old_device;
pub mod paxos_scene;
pub(crate) mod peers;
pub mod recorded;
pub mod replicated;
pub mod rested;
mod sizeless;
pub mod strange;
pub mod stray;
pub mod traffic;
pub mod unobserved;

pub(crate) use forwarding::forward_queries_to;
