//! Asks one node for its report.

use super::blocking::{BlockingRuntime, block_on};
use crate::stack::STATUS;
use crate::stack::introduction::NodeIntroduction;
use seedfast_node::access::{Access, NameLookup};
use seedfast_protocol_core::client::{ClientRuntime, ConnectFailure, NodeDialer, describe};
use seedfast_runtime::cluster::ClusterMember;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// The default limit of a lookup. It is that of glibc for three name servers, each tried twice for 5 s (`resolv.conf(5)`).
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);
/// The default limit of the rest.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// A `timeout` includes the lookup of the node's name.
pub(crate) fn ask_for_status<Report: DeserializeOwned>(
    access: &Access,
    member: &ClusterMember,
    protocol: &str,
    timeout: Option<Duration>,
) -> Result<(NodeIntroduction, Report), String> {
    let (address, began) = (member.clients.to_string(), BlockingRuntime.now());
    NameLookup::of(&address).wait(timeout.unwrap_or(LOOKUP_TIMEOUT)).map_err(|error| describe(&error))?;
    let deadline = match timeout {
        Some(timeout) => began + timeout.into(),
        None => BlockingRuntime.now() + RESPONSE_TIMEOUT.into(),
    };
    let dialer = NodeDialer::new(BlockingRuntime, protocol, access.clone());
    let (mut connection, introduction) = block_on(dialer.open(&address, deadline))
        .map_err(|(ConnectFailure::Unreachable(why) | ConnectFailure::Rejected(why))| why)?;
    let response =
        block_on(connection.send(STATUS, deadline)).and_then(|()| block_on(connection.receive(deadline)));
    let report = serde_json::from_slice(&response.map_err(|error| describe(&error))?)
        .map_err(|why| format!("its status cannot be read ({why}): use the program that it runs"))?;
    Ok((introduction, report))
}
