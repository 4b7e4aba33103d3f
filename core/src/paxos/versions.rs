//! The version of a group, and the settings that are part of its state.
//!
//! The version determines what may be written to the log and to snapshots, and thereby to every replica's device. It is
//! replicated and only grows. Until it is raised, a newer build writes nothing that an older one cannot read, so
//! replicas can be upgraded and downgraded one by one (I38).
//!
//! | version | adds |
//! |---|---|
//! | 1 | batches; snapshots with the header 1 |
//! | 2 | settings in the log and in snapshots; stop-signs; commands that [need it](ChunkedMachine::version_of) |
//! | 3 | commands that need it |
//! | 4 | commands that need it, and [other rules](ChunkedMachine::set_version) for earlier ones; all voters report their clocks |
//! | 5 | stamps of [elapsed time](ChunkedMachine::counts_elapsed_time) in batches; snapshots with the header 4 |
//!
//! ```text
//! settings: cluster u128 | version u8 | sessions u32 | session_window u32 | session_bytes u32 | machine block | [strict u8 = 1]
//! ```
//! In the log these bytes follow the last command of a batch. Later versions may append fields.

use super::config::{Config, MAX_SESSION_LIMITS};
use crate::buffer::Buffer;
use crate::codec::{Malformed, Reader, Write};
use crate::id::{ClusterId, MAX_NODES, NodeId};
use crate::machine::ChunkedMachine;
use alloc::vec::Vec;

/// The version of a group whose log states none.
pub const FIRST_VERSION: u8 = 1;
/// The newest version that this library supports.
pub const NEWEST_VERSION: u8 = 5;
/// The default of [`Config::least_version`]. It never changes: a program that is rebuilt with a newer library would
/// otherwise upgrade its group as soon as it leads, and stop the replicas that still run the older build.
pub(crate) const DEFAULT_VERSION: u8 = 2;
/// The first version in which the members can change.
pub(crate) const WITH_STOP_SIGNS: u8 = 2;
/// The first version whose builds compare their clocks.
pub(crate) const WITH_CLOCKS: u8 = 4;
/// The first version in which batches can have stamps.
pub(crate) const WITH_STAMPS: u8 = 5;
/// Maximum length of the encoded settings in bytes.
pub(crate) const LONGEST_SETTINGS: usize = 4 << 10;

/// Everything besides the commands that determines the state. The first settings in the log apply to all replicas,
/// whatever their own configurations say (I15); later ones only raise the version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct GroupSettings {
    /// The cluster that decided them. A cluster that was restored from backups decides its own.
    pub(crate) cluster: ClusterId,
    pub(crate) version: u8,
    /// [`Config::sessions`], [`Config::session_window`] and [`Config::session_bytes`].
    pub(crate) sessions: [u32; 3],
    /// [`ChunkedMachine::settings`].
    pub(crate) machine: Buffer,
    /// Whether their leader [refuses](super::meaning) logged commands of later versions, as all do since release 0.1.3.
    /// Earlier releases ignore this field, and snapshots do not contain it.
    pub(crate) is_strict: bool,
}

impl GroupSettings {
    /// Returns the settings that a replica proposes if its group has none.
    pub(crate) fn own(cluster: ClusterId, config: &Config, machine: &impl ChunkedMachine) -> Self {
        let sessions = [config.sessions, config.session_window, config.session_bytes_in(0)];
        let machine = machine.settings().into();
        GroupSettings { cluster, version: config.least_version, sessions, machine, is_strict: true }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.append_to(&mut bytes);
        bytes
    }

    pub(crate) fn append_to(&self, bytes: &mut Vec<u8>) {
        bytes.u128(self.cluster.0);
        bytes.u8(self.version);
        self.sessions.iter().for_each(|limit| bytes.u32(*limit));
        bytes.block(&self.machine);
        bytes.extend(self.is_strict.then_some(1));
    }

    /// # Errors
    /// [`Malformed`] if the bytes encode no settings that a replica can have.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut fields = Reader::new(bytes);
        let settings = GroupSettings {
            cluster: ClusterId(fields.u128()?),
            version: fields.u8()?,
            sessions: [fields.u32()?, fields.u32()?, fields.u32()?],
            machine: Buffer::copy_from(fields.block()?),
            is_strict: fields.u8() == Ok(1),
        };
        let is_valid = settings.version > FIRST_VERSION
            && bytes.len() <= LONGEST_SETTINGS
            && settings
                .sessions
                .iter()
                .zip(MAX_SESSION_LIMITS)
                .all(|(limit, most)| (1..=most).contains(limit));
        if is_valid { Ok(settings) } else { Err(Malformed) }
    }
}

/// The protocol's view of the versions.
pub(crate) struct Versions {
    /// The newest version that was applied from the log or found in a snapshot.
    pub(crate) current: u8,
    own: GroupSettings,
    /// The newest version that each peer supports according to its last frame, or 0 before the first one.
    peers: [u8; MAX_NODES],
}

impl Versions {
    pub(crate) fn new(own: GroupSettings) -> Self {
        Versions { current: FIRST_VERSION, own, peers: [0; MAX_NODES] }
    }

    /// Sets the limit for the replies of sessions that applies if this node founds the group.
    pub(crate) fn propose_session_bytes(&mut self, bytes: u32) {
        self.own.sessions[2] = bytes;
    }

    /// The version of the group once this node's first slot as leader is applied, which raises a lower one to
    /// [`Config::least_version`].
    pub(crate) fn usable(&self) -> u8 {
        self.current.max(self.own.version)
    }

    /// What the first slot of a new leader has to contain for that; usually nothing.
    pub(crate) fn founding(&self) -> Vec<u8> {
        if self.current < self.own.version { self.own.encode() } else { Vec::new() }
    }

    /// What a batch has to contain to raise the version to `version`.
    pub(crate) fn encode_upgrade(&self, version: u8) -> Vec<u8> {
        GroupSettings { version, ..self.own.clone() }.encode()
    }

    /// Records what a frame of `peer` states. Builds of version 1 state nothing.
    pub(crate) fn note(&mut self, peer: NodeId, stated: u8) {
        self.peers[usize::from(peer.0)] = stated.max(FIRST_VERSION);
    }

    /// The newest version that `peer` supports, if it has sent a frame.
    pub(crate) fn of(&self, peer: NodeId) -> Option<u8> {
        self.peers.get(usize::from(peer.0)).copied().filter(|version| *version > 0)
    }
}
