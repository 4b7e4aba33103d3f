//! Serialises a [`NodeId`] for `#[serde(with = "seedfast_typed::node_id")]`. The type gives the same bytes without it.

use seedfast_boundary::NodeId;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Writes the id as its number.
///
/// # Errors
/// Those of the serializer.
pub fn serialize<S: Serializer>(node: &NodeId, serializer: S) -> Result<S::Ok, S::Error> {
    node.serialize(serializer)
}

/// Reads an id.
///
/// # Errors
/// If no node can have that number.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<NodeId, D::Error> {
    NodeId::deserialize(deserializer)
}
