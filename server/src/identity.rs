//! `DIR/identity`: the owner of a data directory, as text, so that an operator can read it and the program can refuse a
//! wrong directory before it opens the journal. The journal contains the same identity and takes precedence. This file
//! is read first, and changes only when the cluster is upgraded: `format` is the version of its groups.
//!
//! ```text
//! seedfast-kv data directory
//! format: 3
//! cluster: 2f6c0f0d5c1d9f0be0b7f4a1f1c5a9d3
//! name: orders
//! node: 1
//! members: 1=127.0.0.1:7101,2=127.0.0.1:7102,3=127.0.0.1:7103
//! media: disk
//! size: 1073741824
//! standing: founding
//! checksum: 8d1c3a3f8f0e1b52
//! ```
//! `name` is missing if the cluster has none. A replica that was added later has `joined: yes`, and one of
//! several groups has `groups: N`. One of a user's state machine has `machine: NAME`. One of a cluster that
//! release 0.1.0 created has `legacy: yes`, unless that release wrote the file: then the cluster's ID shows it.
//! The checksum is the XXH3-64 of everything before its line.

use crate::cluster::Cluster;
use crate::cluster_id::{cluster_id, legacy_id};
use crate::exit_error::ExitError;
use crate::machine::STORE_PROGRAM;
use seedfast_core::groups::MAX_GROUPS;
use seedfast_core::journal::{DeviceOrigin, ExpectedOwner};
use seedfast_core::paxos::{FIRST_VERSION, NEWEST_VERSION};
use seedfast_core::{ClusterId, GroupId, NodeId, Range};
use seedfast_kv::slot_map::SlotMap;
use seedfast_node::identity::{self as file, IdentityFormat, MissingIdentityAdvice};
use std::fmt::Write;
use std::path::Path;
use std::{fs, io};

pub(crate) use crate::directory::{StorageKind, journal};
pub(crate) use seedfast_node::identity::{FILE, UNFINISHED, UnusableIdentity};

/// The name of the file while it is written.
const DRAFT: &str = "identity.new";
/// The group of the lowest hash slots.
const FIRST_GROUP: GroupId = GroupId(1);
/// The first line of the file.
pub(crate) const TITLE: &str = "seedfast-kv data directory";

const FORMAT: IdentityFormat = IdentityFormat { title: TITLE, owner: STORE_PROGRAM, newest: NEWEST_VERSION };

/// A replica whose directory was lost must not be formatted again.
const ADVICE: MissingIdentityAdvice<'_> = MissingIdentityAdvice {
    create: "create it with `seedfast-kv format` if the cluster is new, and with `seedfast-kv member replace` if the \
             replica has lost its data",
    creators: "`format`, `restore` or `member add`",
    lost: "replace this replica with `member replace` in a new directory",
};

/// The owner of a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DirectoryIdentity {
    pub(crate) cluster: ClusterId,
    pub(crate) name: Option<String>,
    pub(crate) node: NodeId,
    /// The replicas of the cluster at the time of formatting.
    pub(crate) members: Cluster,
    pub(crate) media: StorageKind,
    /// The bytes of the journal that each group has.
    pub(crate) size: u64,
    pub(crate) groups: u8,
    /// The version that the groups have at least.
    pub(crate) version: u8,
    pub(crate) origin: DeviceOrigin,
    /// Whether the replica was added to a running cluster, so that only the log can make it a voter.
    pub(crate) joined: bool,
    /// The name of the state machine, unless it is the store.
    pub(crate) machine: Option<String>,
    /// Whether release 0.1.0 created the cluster, or the one that it was restored from (`docs/operating/formats.md`).
    pub(crate) legacy: bool,
}

/// Returns the word for an origin in this file, in reports and in the log.
pub(crate) fn origin_name(origin: DeviceOrigin) -> &'static str {
    match origin {
        DeviceOrigin::Founding => "founding",
        DeviceOrigin::Replacement => "replacement",
    }
}

impl DirectoryIdentity {
    /// Returns the identity of a founder of a new cluster of the newest version, with its journal on a disk.
    pub(crate) fn founder(
        node: NodeId,
        members: &Cluster,
        name: Option<&str>,
        size: u64,
        groups: u8,
        machine: Option<&str>,
    ) -> Self {
        DirectoryIdentity {
            cluster: cluster_id(members, name, size, groups, machine),
            name: name.map(str::to_owned),
            node,
            members: members.clone(),
            media: StorageKind::Disk,
            size,
            groups,
            version: NEWEST_VERSION,
            origin: DeviceOrigin::Founding,
            joined: false,
            machine: machine.map(str::to_owned),
            legacy: false,
        }
    }

    /// Returns the identity of the same founder in a cluster that is a legacy one or not.
    pub(crate) fn with_legacy(self, legacy: bool) -> Self {
        let identity = DirectoryIdentity { legacy, ..self };
        DirectoryIdentity { cluster: identity.id_of(&identity.members), ..identity }
    }

    /// Returns the version to which a leader raises its group by itself. A legacy cluster has no use for version 1,
    /// because release 0.1.0 cannot connect to this one, and the slot that raises the version migrates the store.
    pub(crate) fn least_version(&self) -> u8 {
        // It never changes: peers may run release 0.1.2 or 0.1.3, which would halt at a later version.
        const MIGRATED_VERSION: u8 = 3;
        if self.legacy && self.version == FIRST_VERSION { MIGRATED_VERSION } else { self.version }
    }

    /// Whether `restore --found` made this directory. The only sign is the digest that it appends to the name.
    pub(crate) fn is_restored(&self) -> bool {
        let is_digest = |text: &str| text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let parts = self.name.as_deref().and_then(|name| name.rsplit_once('-'));
        self.origin == DeviceOrigin::Founding && !self.joined && parts.is_some_and(|(_, end)| is_digest(end))
    }

    fn id_of(&self, members: &Cluster) -> ClusterId {
        match self.legacy {
            true => legacy_id(members, self.name.as_deref(), self.size),
            false => {
                cluster_id(members, self.name.as_deref(), self.size, self.groups, self.machine.as_deref())
            }
        }
    }

    /// Whether the ID of this directory's cluster follows from these first members.
    pub(crate) fn is_founded_by(&self, members: &Cluster) -> bool {
        self.cluster == self.id_of(members)
    }

    /// Returns the name of the program that serves this directory.
    pub(crate) fn program(&self) -> &str {
        self.machine.as_deref().unwrap_or(STORE_PROGRAM)
    }

    /// Returns the groups with their slots.
    pub(crate) fn slot_map(&self) -> SlotMap {
        SlotMap { first: FIRST_GROUP, groups: self.groups.into() }
    }

    /// Returns the size of the journal of all groups.
    pub(crate) fn journal_bytes(&self) -> u64 {
        self.size.saturating_mul(self.groups.into())
    }

    /// Returns the owner of each group's journal, and where that lies in the file.
    pub(crate) fn journals(&self) -> impl Iterator<Item = (ExpectedOwner, Range)> {
        (0..).zip(self.slot_map().iter()).map(|(index, group)| {
            let owner = ExpectedOwner { cluster: self.cluster, group: group.id, node: self.node };
            (owner, Range { at: index * self.size, length: self.size })
        })
    }

    pub(crate) fn encode(&self) -> String {
        let mut text = format!("{TITLE}\nformat: {}\ncluster: {:032x}\n", self.version, self.cluster.0);
        if let Some(name) = &self.name {
            let _ = writeln!(text, "name: {name}");
        }
        let media = self.media.name();
        let origin = origin_name(self.origin);
        let DirectoryIdentity { node, members, size, .. } = self;
        let _ = write!(
            text,
            "node: {}\nmembers: {members}\nmedia: {media}\nsize: {size}\nstanding: {origin}\n",
            node.0
        );
        if self.groups > 1 {
            let _ = writeln!(text, "groups: {}", self.groups);
        }
        if let Some(machine) = &self.machine {
            let _ = writeln!(text, "machine: {machine}");
        }
        if self.joined {
            text.push_str("joined: yes\n");
        }
        if self.legacy {
            text.push_str("legacy: yes\n");
        }
        file::with_checksum(text)
    }

    /// Writes the file durably.
    pub(crate) fn write(&self, directory: &Path) -> io::Result<()> {
        file::write(directory, DRAFT, &self.encode())
    }

    /// Reads the identity of a data directory.
    ///
    /// # Errors
    /// The file is missing, damaged or of a newer format.
    pub(crate) fn read(directory: &Path) -> Result<DirectoryIdentity, ExitError> {
        file::read(directory, &ADVICE, parse)
    }
}

/// Parses and checks the bytes of an identity file.
///
/// # Errors
/// Why they cannot be used.
pub(crate) fn parse(bytes: &[u8]) -> Result<DirectoryIdentity, UnusableIdentity> {
    let body = &FORMAT.verify(bytes)?;
    decode(body).filter(|identity| identity.version >= FIRST_VERSION).ok_or(UnusableIdentity::Unknown)
}

/// Whether the identity file in `directory` has a format that this program does not know.
pub(crate) fn has_unknown_format(directory: &Path) -> bool {
    let parsed = fs::read(directory.join(FILE)).map(|bytes| parse(&bytes));
    matches!(parsed, Ok(Err(UnusableIdentity::Newer(..) | UnusableIdentity::Unknown)))
}

/// Parses the fields of an identity whose checksum was verified.
pub(crate) fn decode(body: &str) -> Option<DirectoryIdentity> {
    let field = |name: &str| file::field(body, name);
    let identity = DirectoryIdentity {
        cluster: ClusterId(u128::from_str_radix(field("cluster")?, 16).ok()?),
        name: field("name").map(str::to_owned),
        node: NodeId(field("node")?.parse().ok()?),
        members: field("members")?.parse().ok()?,
        media: StorageKind::from_name(field("media")?)?,
        groups: field("groups")
            .unwrap_or("1")
            .parse()
            .ok()
            .filter(|groups| (1..=MAX_GROUPS as u8).contains(groups))?,
        version: field("format")?.parse().ok()?,
        joined: field("joined").is_some(),
        legacy: field("legacy").is_some(),
        machine: field("machine").map(str::to_owned),
        size: field("size")?.parse().ok()?,
        origin: match field("standing")? {
            "founding" => DeviceOrigin::Founding,
            "replacement" => DeviceOrigin::Replacement,
            _ => return None,
        },
    };
    let has_legacy_id =
        identity.cluster == legacy_id(&identity.members, identity.name.as_deref(), identity.size);
    Some(DirectoryIdentity { legacy: identity.legacy || has_legacy_id, ..identity })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_of_the_first_release_raises_its_group_only_to_version_3() {
        let members: Cluster = "1=a:1".parse().expect("it is well written");
        let legacy = DirectoryIdentity::founder(NodeId(1), &members, None, 77, 1, None).with_legacy(true);
        assert_eq!(DirectoryIdentity { version: FIRST_VERSION, ..legacy }.least_version(), 3);
    }

    #[test]
    fn it_is_decoded_unchanged() {
        for (name, media, origin) in [
            (None, StorageKind::Disk, DeviceOrigin::Founding),
            (Some("orders"), StorageKind::Nvm, DeviceOrigin::Replacement),
        ] {
            let members: Cluster = "1=a:1,2=b:1/6379".parse().expect("it is well written");
            let (cluster, name) = (cluster_id(&members, name, 77, 1, None), name.map(str::to_owned));
            let identity = DirectoryIdentity {
                cluster,
                name,
                node: NodeId(2),
                members,
                media,
                size: 77,
                groups: 1 + media as u8,
                version: 1 + media as u8,
                origin,
                legacy: media == StorageKind::Disk,
                joined: media == StorageKind::Disk,
                machine: (media == StorageKind::Nvm).then(|| "bank".into()),
            };
            let text = identity.encode();
            let (body, _) = text.rsplit_once("checksum").expect("it has one");
            assert_eq!(decode(body), Some(identity));
        }
    }
}
