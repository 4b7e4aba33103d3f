//! Asks one node for its report.

use super::blocking::{BlockingRuntime, block_on};
use super::connection::{ConnectFailure, NodeDialer, describe};
use super::socket::ClientRuntime;
use crate::stack::STATUS;
use crate::stack::introduction::NodeIntroduction;
use seedfast_node::access::Access;
use seedfast_runtime::cluster::ClusterMember;
use serde::de::DeserializeOwned;
use std::time::Duration;

pub(crate) fn ask_for_status<Report: DeserializeOwned>(
    access: &Access,
    member: &ClusterMember,
    protocol: &str,
    timeout: Duration,
) -> Result<(NodeIntroduction, Report), String> {
    let deadline = BlockingRuntime.now() + timeout.into();
    let dialer = NodeDialer::new(BlockingRuntime, protocol, access.clone());
    let (mut connection, introduction) = block_on(dialer.open(&member.clients.to_string(), deadline))
        .map_err(|(ConnectFailure::Unreachable(why) | ConnectFailure::Rejected(why))| why)?;
    let response =
        block_on(connection.send(STATUS, deadline)).and_then(|()| block_on(connection.receive(deadline)));
    let report = serde_json::from_slice(&response.map_err(|error| describe(&error))?)
        .map_err(|why| format!("its status cannot be read ({why}): use the program that it runs"))?;
    Ok((introduction, report))
}
