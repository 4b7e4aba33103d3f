//! Asks one node for its report.

use super::connection::{ConnectFailure, NodeConnection, describe};
use crate::NodeStatus;
use crate::serve::introduction::NodeIntroduction;
use crate::stack::STATUS;
use seedfast_node::__private::access::Access;
use seedfast_node::__private::cluster::ClusterMember;
use std::time::Instant;

pub(crate) fn ask_for_status(
    access: &Access,
    member: &ClusterMember,
    protocol: &str,
    deadline: Instant,
) -> Result<(NodeIntroduction, NodeStatus), String> {
    let (mut connection, introduction) =
        NodeConnection::open(access, &member.clients.to_string(), protocol, member.node, deadline)
            .map_err(|(ConnectFailure::Unreachable(why) | ConnectFailure::Rejected(why))| why)?;
    let introduction = introduction.ok_or("it runs, but Seedfast 0.1.5 reports no status: upgrade it")?;
    let response = connection.send(STATUS, deadline).and_then(|()| connection.receive(deadline));
    let report = serde_json::from_slice(&response.map_err(|error| describe(&error))?)
        .map_err(|why| format!("its status cannot be read ({why}): use the program that it runs"))?;
    Ok((introduction, report))
}
