//! What a run of programs saw of the real machine, as executors report it and bundles store it.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What a run has read of the machine, by the paths on a node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct MachineReads {
    /// The files that it opened.
    pub contents: BTreeSet<String>,
    /// The directories that it listed.
    pub listings: BTreeSet<String>,
    /// The names that it looked up, including those that do not exist.
    pub entries: BTreeSet<String>,
    /// The copies on its nodes that it read, by the paths of their originals in the cluster file.
    pub sources: BTreeSet<String>,
}

/// The processor, and a description of everything in [`MachineReads`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MachineRecord {
    /// The name and the model of the processor.
    pub processor: String,
    /// The hashes of the files that were opened.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub contents: BTreeMap<String, String>,
    /// The number and the hash of the names in each directory that was listed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub listings: BTreeMap<String, String>,
    /// The attributes of the names that were looked up.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub entries: BTreeMap<String, String>,
}
