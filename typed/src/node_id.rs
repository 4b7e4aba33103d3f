//! Serialises a [`NodeId`], whose crate does not depend on serde: `#[serde(with = "seedfast_typed::node_id")]`.

use seedfast_boundary::NodeId;
use seedfast_boundary::id::MAX_NODES;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serializer};

/// Writes the id as its number.
///
/// # Errors
/// Those of the serializer.
pub fn serialize<S: Serializer>(node: &NodeId, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u8(node.0)
}

/// Reads an id.
///
/// # Errors
/// If no node can have that number.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<NodeId, D::Error> {
    match u8::deserialize(deserializer)? {
        number if usize::from(number) < MAX_NODES => Ok(NodeId(number)),
        number => Err(D::Error::custom(format_args!("the node id {number} is not below {MAX_NODES}"))),
    }
}
