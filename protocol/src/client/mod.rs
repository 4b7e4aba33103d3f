//! The clients with which applications call a protocol: a `blocking` one, and one for Tokio.
//!
//! Each gives its sockets, its clock and a `cipher` to the client of `seedfast-protocol-core`, which seeds run too.
//! `permits` limits the number of calls on Tokio.

mod blocking;
mod cipher;
#[cfg(feature = "tokio")]
mod permits;
mod status;
#[cfg(feature = "tokio")]
mod tokio;

#[cfg(feature = "tokio")]
pub use self::tokio::TokioClient;
pub use blocking::Client;
pub(crate) use blocking::{BlockingRuntime, ask_node, block_on};
pub use seedfast_protocol_core::client::CallError;
pub(crate) use seedfast_protocol_core::client::{
    ConnectFailure, ExpectedCluster, NodeDialer, SurveyReply, backup,
};
pub(crate) use status::ask_for_status;
