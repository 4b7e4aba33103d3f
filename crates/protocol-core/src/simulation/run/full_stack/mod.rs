//! Seeds of the full stack: the nodes run in the loop, the transport and the front end that `serve` runs, over
//! `seedfast-runtime-sim`. Whatever that code does to a protocol, such a seed does.
//!
//! - `node` is the process that the world runs, and `links` are the connections of a client
//! - `application` runs the real client over `sockets`, and `introductions` is what nodes and strangers send to it
//! - `turns` bounds what happens within the loops, and `addresses` has the books with which they start
//! - `chunks` finds the protocol's values in the bytes of streams, for reports
//! - `intruders` adds the claims of `serve`, and hosts that they must keep out; `backups` adds the command `backup`
//!
//! Left out are TLS, passwords and the files beside the device. So is the exchange of shapes, because all nodes have one
//! build, and a trace must not depend on names.

mod addresses;
mod application;
pub(in crate::simulation) mod backups;
mod chunks;
mod introductions;
pub(in crate::simulation) mod intruders;
mod links;
mod node;
mod sockets;
mod turns;

pub(super) use addresses::stored_members;
pub(super) use application::{CallSetup, PendingCallResult, SimulatedApplication};
pub(super) use links::ClientLinks;
pub(super) use node::StackNode;
pub(super) use turns::InnerTurns;

const PEER_PORT: u16 = 7300;
const CLIENT_PORT: u16 = 8300;
const STRANGER_PORT: u16 = 8301;
