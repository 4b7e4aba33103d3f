//! The replicas of a run: the scenes that start them, and the wrappers that age them or feed them odd inputs.

/// Implements the methods of `Process` other than `turn` for a wrapper, by those of the process in its field `$inner`.
macro_rules! forward_queries_to {
    ($inner:ident) => {
        fn room(&self, group: seedfast_core::GroupId) -> seedfast_core::process::Room {
            self.$inner.room(group)
        }

        fn response_size(&self, group: seedfast_core::GroupId, request: &[u8]) -> usize {
            self.$inner.response_size(group, request)
        }

        fn describe(&self, kind: seedfast_core::Kind, frame: &[u8]) -> Option<String> {
            self.$inner.describe(kind, frame)
        }

        fn describe_state(&self) -> Option<String> {
            self.$inner.describe_state()
        }

        fn signature(&self) -> u64 {
            self.$inner.signature()
        }
    };
}
pub(crate) use forward_queries_to;

pub(crate) mod builds;
pub mod groups;
pub mod numbering;
pub(crate) mod old_build;
pub mod old_device;
pub mod paxos_scene;
pub(crate) mod peers;
pub mod recorded;
pub mod replicated;
pub mod rested;
pub mod strange;
pub mod stray;
pub mod unobserved;
