//! The `OmniPaxos` of one configuration, and the application that reads its decided entries.

use crate::storage::{InsertKey, InsertedKeys, RecordingStorage, UnwrittenCalls};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;
use seedfast_boundary::random::mix;
use std::collections::BTreeSet;

pub(crate) struct OmniInstance<const S: bool> {
    pub(crate) config: ClusterConfig,
    pub(crate) paxos: OmniPaxos<InsertKey<S>, RecordingStorage<S>>,
    pub(crate) unwritten: UnwrittenCalls<S>,
    /// The keys that this incarnation proposed and that are not decided yet.
    pub(crate) proposed: BTreeSet<u64>,
    /// Number of entries that were applied.
    applied: usize,
    state: InsertedKeys,
}

impl<const S: bool> OmniInstance<S> {
    pub(crate) fn new(
        config: ClusterConfig,
        server: ServerConfig,
        memory: MemoryStorage<InsertKey<S>>,
    ) -> Self {
        let unwritten = UnwrittenCalls::default();
        let storage = RecordingStorage { memory, unwritten: unwritten.clone() };
        let paxos = config.clone().build_for_server(server, storage).expect("the configuration is valid");
        OmniInstance {
            config,
            paxos,
            unwritten,
            proposed: BTreeSet::new(),
            applied: 0,
            state: InsertedKeys::default(),
        }
    }

    /// Applies the newly decided entries and describes them in `lines`. Returns the next configuration if its stop-sign
    /// is among them.
    pub(crate) fn apply(&mut self, lines: &mut Vec<String>) -> Option<ClusterConfig> {
        let id = self.config.configuration_id;
        for entry in self.paxos.read_decided_suffix(self.applied)? {
            self.applied += 1;
            match entry {
                LogEntry::Decided(InsertKey(key)) => {
                    self.state.0.insert(key);
                    lines.push(format!("key {key} decided at {id}.{}", self.applied));
                    if self.proposed.remove(&key) {
                        lines.push(format!("key {key} acknowledged"));
                    }
                }
                LogEntry::Snapshotted(entry) => {
                    (self.applied, self.state) = (entry.trimmed_idx, entry.snapshot)
                }
                // Without snapshots only entries are judged, so the state need not be complete.
                LogEntry::Trimmed(index) => self.applied = index,
                LogEntry::StopSign(stop_sign, true) => {
                    let next = stop_sign.next_config;
                    lines.push(format!("stop-sign for {:?} decided at {id}.{}", next.nodes, self.applied));
                    return Some(next);
                }
                LogEntry::Undecided(_) | LogEntry::StopSign(_, false) => {
                    panic!("a decided entry is undecided")
                }
            }
            if S {
                let digest = self.state.0.iter().fold(0, |digest, key| mix(digest ^ key)) as u32;
                let count = self.state.0.len();
                lines.push(format!(
                    "{count} keys with digest {digest:08x} in the state at {id}.{}",
                    self.applied
                ));
            }
        }
        None
    }
}
