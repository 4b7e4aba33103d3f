//! The settings of a torture.

use std::path::PathBuf;
use std::time::Duration;

/// How long a torture lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// Until the first round that ends after this time.
    For(Duration),
    /// This number of rounds.
    Rounds(u64),
}

/// The settings of one torture.
#[derive(Clone, Debug)]
pub struct TortureSettings {
    /// Number of replicas.
    pub nodes: usize,
    /// How long the torture lasts.
    pub extent: Extent,
    /// The seed of the plan and of the clients' operations. The scheduling of threads is not determined by it: runs
    /// with equal seeds inject equal faults, but need not find the same violation.
    pub seed: u64,
    /// Number of clients. About half of those of the store use the native protocol.
    pub clients: usize,
    /// The directory for logs, recordings and data, which is kept if a violation was found.
    pub out: PathBuf,
    /// The `seedfast` that replays the recordings of the store, if they are to be replayed.
    pub replayer: Option<PathBuf>,
    /// Whether each replica gets a file system of its own that hangs and fills, if this process may mount one.
    pub disks: bool,
    /// Whether `out` is kept in any case.
    pub keep: bool,
    /// Whether the leader is asked to hand over in a `failover`, and no replica is killed.
    pub planned: bool,
    /// A build of the server with version 1. Each replica changes between the two whenever it starts.
    pub other_binary: Option<PathBuf>,
    /// Whether leaders serve reads under leases.
    pub leases: bool,
    /// Number of groups.
    pub groups: u64,
    /// Length in bytes of the values that are written in a `failover` or in `members`.
    pub value_bytes: usize,
    /// Time between the kill of the leader and the restart of all other replicas in a `failover`.
    pub restart_after: Duration,
}

impl TortureSettings {
    /// Returns the settings for one minute with three replicas and five clients. `out` is removed after a run without
    /// a violation, so it must not contain other files.
    pub fn new(out: impl Into<PathBuf>) -> Self {
        TortureSettings {
            nodes: 3,
            extent: Extent::For(Duration::from_secs(60)),
            seed: 1,
            clients: 5,
            out: out.into(),
            replayer: None,
            disks: true,
            keep: false,
            planned: false,
            other_binary: None,
            leases: false,
            groups: 1,
            value_bytes: 100,
            restart_after: Duration::ZERO,
        }
    }

    /// Whether the first replica's journal is mapped and written with stores, as on persistent memory. This is so for
    /// every odd seed. Then `kill -9` may fall between any two stores.
    pub(crate) fn mapped(&self) -> bool {
        self.seed % 2 == 1
    }

    /// Returns the size of each journal in bytes: small, so that the log wraps around often, and large enough for what
    /// the clients write in that time.
    pub(crate) fn journal(&self) -> u64 {
        let minutes = match self.extent {
            Extent::For(time) => time.as_secs() / 60,
            Extent::Rounds(rounds) => rounds / 20,
        };
        (32 << 20) * (2 + minutes).min(16)
    }
}
