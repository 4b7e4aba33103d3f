//! A node id is serialised as its number, so a `u8` in a stored type can become a [`NodeId`]. A set is a list of ids.

use crate::id::{MAX_NODES, NodeId, PeerSet};
use alloc::vec::Vec;
use serde_core::de::Error;
use serde_core::ser::SerializeSeq;
use serde_core::{Deserialize, Deserializer, Serialize, Serializer};

impl Serialize for NodeId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u8(self.0)
    }
}

impl<'de> Deserialize<'de> for NodeId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match u8::deserialize(deserializer)? {
            number if usize::from(number) < MAX_NODES => Ok(NodeId(number)),
            number => Err(D::Error::custom(format_args!("the node id {number} is not below {MAX_NODES}"))),
        }
    }
}

impl Serialize for PeerSet {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(Some(self.len()))?;
        self.iter().try_for_each(|node| list.serialize_element(&node))?;
        list.end()
    }
}

impl<'de> Deserialize<'de> for PeerSet {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Vec::<NodeId>::deserialize(deserializer)?.into_iter().collect())
    }
}
