//! Adapts the scene to another one that contains it.

use super::PaxosScene;
use seedfast_core::GroupId;
use seedfast_core::paxos::Config;

impl PaxosScene {
    /// Configures the judge for clients that use byte streams.
    #[must_use]
    pub fn behind_streams(mut self) -> Self {
        self.judge.clients_are_behind_streams();
        // These replicas have the real transport.
        self.addresses = None;
        self
    }

    /// Makes this one of several groups. The oracles that assume a device of its own are left out.
    pub(crate) fn sharing_as(self, group: GroupId) -> Self {
        PaxosScene {
            config: Config { group, ..self.config },
            addresses: None,
            calm: None,
            regular: None,
            rested: None,
            ..self
        }
    }
}
