//! The header of the recording of a user's protocol (`docs/operating/recording.md`).

use crate::codec::{Malformed, Reader, Write};
use crate::id::{ClusterId, MAX_NODES, NodeId, PeerSet};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The first bytes of the header. A replica's header begins with the length of a string, which cannot be this.
const MARK: [u8; 4] = [0xff; 4];
/// Version 2 adds the origin after the nodes, and version 3 the refounding after that. Version 4 adds the present members,
/// and its refounding has the number 0 if there is none. Version 5 has the same fields, and is that of a node without deep
/// values. A node writes the lowest version that describes it.
const VERSION: u8 = 5;

/// The parameters from which the node of a protocol was created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProtocolHeader {
    /// The name of the protocol.
    pub protocol: String,
    /// The release of Seedfast that recorded it.
    pub release: String,
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// Counts the recorded runs of the node, from 1.
    pub incarnation: u32,
    /// The founders.
    pub nodes: PeerSet,
    /// The members according to the node's host.
    pub present_members: PeerSet,
    /// Whether the node's device replaces a lost one. Otherwise a node that is no founder is a spare.
    pub has_lost_data: bool,
    /// The number and the source of the restore that has founded the node's cluster again.
    pub refounding: Option<(u64, NodeId)>,
    /// Whether the node had the limit of nesting and the stack of `deep_values`, as all had up to release 0.1.7.
    pub has_deep_values: bool,
    /// The values of the protocol's settings.
    pub settings: BTreeMap<String, u64>,
}

impl ProtocolHeader {
    /// Returns the content of the first block.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = MARK.to_vec();
        let is_founder = self.nodes.contains(self.node) && !self.has_lost_data;
        let version = match self.refounding {
            _ if !self.has_deep_values => 5,
            _ if self.present_members != self.nodes => 4,
            Some(_) => 3,
            None if is_founder => 1,
            None => 2,
        };
        bytes.u8(version);
        bytes.block(self.protocol.as_bytes());
        bytes.block(self.release.as_bytes());
        bytes.u128(self.cluster.0);
        bytes.u8(self.node.0);
        bytes.u32(self.incarnation);
        bytes.u64(self.nodes.0);
        if version > 1 {
            bytes.u8(self.has_lost_data.into());
        }
        if version > 2 {
            let (number, source) = self.refounding.unwrap_or_default();
            bytes.u64(number);
            bytes.u8(source.0);
        }
        if version > 3 {
            bytes.u64(self.present_members.0);
        }
        for (name, value) in &self.settings {
            bytes.block(name.as_bytes());
            bytes.u64(*value);
        }
        bytes
    }

    /// Decodes the content of the first block; `None` if it is not the header of a protocol.
    ///
    /// # Errors
    /// This build does not know its format.
    pub fn decode(content: &[u8]) -> Result<Option<Self>, String> {
        let Some([version, fields @ ..]) = content.strip_prefix(&MARK) else { return Ok(None) };
        let problem = match Self::decode_fields(&mut Reader::new(fields), *version) {
            _ if !(1..=VERSION).contains(version) => {
                format!("has version {version}, and this build reads up to version {VERSION}")
            }
            Ok(header) => return Ok(Some(header)),
            Err(Malformed) => "has a format that this build does not know".into(),
        };
        Err(format!("its header {problem}: replay it with the build that recorded it"))
    }

    fn decode_fields(reader: &mut Reader<'_>, version: u8) -> Result<Self, Malformed> {
        let mut header = ProtocolHeader {
            protocol: text(reader)?,
            release: text(reader)?,
            cluster: ClusterId(reader.u128()?),
            node: NodeId(reader.u8()?),
            incarnation: reader.u32()?,
            nodes: PeerSet(reader.u64()?),
            present_members: PeerSet::EMPTY,
            has_lost_data: version > 1 && reader.u8()? != 0,
            refounding: if version > 2 { Some((reader.u64()?, NodeId(reader.u8()?))) } else { None },
            has_deep_values: version < 5,
            settings: BTreeMap::new(),
        };
        header.refounding.take_if(|(number, _)| *number == 0);
        header.present_members = if version > 3 { PeerSet(reader.u64()?) } else { header.nodes };
        while reader.remaining() > 0 {
            header.settings.insert(text(reader)?, reader.u64()?);
        }
        let possible = if version == 1 { header.nodes } else { PeerSet::first(MAX_NODES) };
        if possible.contains(header.node) { Ok(header) } else { Err(Malformed) }
    }
}

/// Reads a string of a header.
///
/// # Errors
/// It is cut off, or is not UTF-8.
pub fn text(reader: &mut Reader<'_>) -> Result<String, Malformed> {
    String::from_utf8(reader.block()?.to_vec()).map_err(|_| Malformed)
}
