//! The server between clients and replicas, over any runtime.
//!
//! [`connection::serve`] is the task of one client. It reads whole pipelines, submits their commands to the replicas
//! together, and replies in order. [`http::serve`] serves monitoring requests, [`watch::watch`] keeps the known leader
//! up to date, and a [`RespService`] is the state that all of them share.
//!
//! # Guarantees for clients
//! - **Order.** Commands of one connection take effect in their order, and replies arrive in that order. A read sees
//!   all earlier writes of the same connection. Pipelined commands for different groups take effect in any order.
//! - **Reads** are linearizable. A pipeline of reads costs one read-index round and no log entry. In a pipeline that
//!   also writes, the reads go through the log as well, between the writes, because a read outside the log could see a
//!   later write of the same pipeline.
//! - **Errors.** After `MOVED`, `CLUSTERDOWN` and `BUSY` the command was not executed. After `UNKNOWN` it may have
//!   been: RESP clients have no sessions, so a repeated command is a second command.

mod batch;
mod client;
pub mod cluster;
pub mod connection;
mod handler;
pub mod http;
pub mod info;
mod local;
mod reads;
mod replies;
mod rights;
pub mod service;
mod transaction;
pub mod watch;

pub use connection::serve;
pub use service::{Counter, Limits, Member, RespService, Settings};
pub use watch::watch;
