//! Whether a program has reached the nodes that it was meant to.

use super::program::ProgramWatch;
use crate::kernel::NetworkUse;
use seedfast_sim::evidence::{Doubt, SubjectEvidence, WarningKind};

impl ProgramWatch {
    /// Reports whether the program has reached the others. `has_listener` says whether any server has listened.
    pub(super) fn report_connections(
        &self,
        network: &NetworkUse,
        has_listener: bool,
        hosts: &[String],
        to: &mut SubjectEvidence,
    ) {
        // Many tests of a suite need no server.
        let is_test = self.program.runs_once && !self.program.is_suite;
        let has_own_server = self.program.is_suite && network.has_listened;
        let is_meant_to =
            self.is_client() && has_listener && !has_own_server && (is_test || network.last_at.is_some());
        if let Some((port, (node, _))) = network.dialled.iter().find(|(_, (_, has_connected))| !has_connected)
        {
            to.expect(WarningKind::NoConnection, false, || {
                let host = hosts.get(usize::from(*node)).map_or("an address outside the cluster", String::as_str);
                Doubt::new(
                    format!("no connection to port {port} of {host} succeeded"),
                    "check the port, and that the server is ready, stays in the foreground and listens on 0.0.0.0",
                )
            });
        } else if is_meant_to && !network.has_contact {
            to.expect(WarningKind::NoConnection, false, || {
                Doubt::new(
                    "never reached another node",
                    "give it the name of a server as its host, not localhost",
                )
            });
        } else {
            // A program that connects only after a fault may find the fault still there in each of those few seeds.
            let weight = if network.dialled.is_empty() { 1 } else { u64::MAX };
            to.weigh(WarningKind::NoConnection, 0, weight, || unreachable!("nothing weighs for the doubt"));
        }
    }
}
