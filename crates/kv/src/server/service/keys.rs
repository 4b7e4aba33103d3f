//! The number of keys, which a node with several groups reports without a request to its replicas.

use super::RespService;
use seedfast_core::GroupId;

impl RespService {
    /// Sets the number of keys in a group. With several groups, `DBSIZE` depends on it.
    pub fn set_keys(&self, group: GroupId, keys: usize) {
        self.view(group).keys.set(keys);
    }

    /// Sets whether the replica of a group [withholds its data](seedfast_core::paxos::Replica::withholds_data).
    pub fn set_withholds_data(&self, group: GroupId, withholds_data: bool) {
        self.view(group).withholds_data.set(withholds_data);
    }

    /// Returns the number of keys in the groups that this node leads, unless one of them withholds its data.
    pub(in crate::server) fn keys(&self) -> Option<usize> {
        self.led().map(|group| (!group.withholds_data.get()).then(|| group.keys.get())).sum()
    }
}
