//! The file `founding` of a data directory: the [serials](crate::stack::lineage) that its node has collected.
//!
//! `protocol/tests/fixtures/founding-1` shows it. Release 0.1.6 ignores the file, and a directory without it still has
//! the serials in its book and in the transport's record. The file keeps those of founders that were replaced since.

use super::data::{NodeIdentity, replace_file};
use crate::stack::lineage::ClusterLineage;
use seedfast_node::__private::exit_error::ExitError;
use seedfast_node::__private::file_writer::FileWriter;
use seedfast_node::__private::identity::{IdentityFormat, UnusableIdentity, field, with_checksum};
use std::path::{Path, PathBuf};
use std::{fs, io};
use tracing::warn;

pub(super) const FILE: &str = "founding";
const FORMAT: IdentityFormat =
    IdentityFormat { title: "seedfast founding", owner: "this program", newest: 1 };

/// Returns the stored lineage, or else that with which the directory was created.
pub(super) fn load(identity: &NodeIdentity, data: &Path) -> Result<ClusterLineage, ExitError> {
    let path = data.join(FILE);
    let unusable = |why: String| ExitError::usage(format!("{} {why}", path.display()));
    let stored = match fs::read(&path) {
        Ok(bytes) => Some(decode(&bytes).map_err(unusable)?),
        Err(why) if why.kind() == io::ErrorKind::NotFound => None,
        Err(why) => return Err(unusable(format!("cannot be read: {why}"))),
    };
    match stored {
        Some((owner, lineage)) if owner == identity.serial => Ok(lineage),
        // A backup of 0.1.6 that is unpacked over another directory leaves the file of that one.
        Some(_) | None => Ok(ClusterLineage::of(identity.generation.clone())),
    }
}

/// Replaces the file of the directory with this serial, durably and atomically.
pub(super) fn store(data: &Path, owner: u64, lineage: &ClusterLineage) -> io::Result<()> {
    replace_file(data, FILE, &encode(owner, lineage))
}

/// Returns a function that has a lineage stored, and does not wait for that. It changes at most twice for each founder.
pub(super) fn store_in_background(files: FileWriter, data: PathBuf, owner: u64) -> impl Fn(&ClusterLineage) {
    move |lineage| {
        let data = data.clone();
        let lineage = lineage.clone();
        drop(files.run(move || {
            if let Err(why) = store(&data, owner, &lineage) {
                warn!("the file `{FILE}` cannot be written ({why}), so the next start rebuilds it");
            }
        }));
    }
}

fn encode(owner: u64, lineage: &ClusterLineage) -> String {
    with_checksum(format!("{}\nformat: {}\nowner: {owner:016x}\n{lineage}", FORMAT.title, FORMAT.newest))
}

fn decode(bytes: &[u8]) -> Result<(u64, ClusterLineage), String> {
    let parse = |body: String| {
        Some((u64::from_str_radix(field(&body, "owner")?, 16).ok()?, ClusterLineage::parse(&body)?))
    };
    match FORMAT.verify(bytes) {
        Err(newer @ UnusableIdentity::Newer(..)) => Err(newer.to_string()),
        body => {
            body.ok().and_then(parse).ok_or_else(|| "is damaged: delete it, and the node rebuilds it".into())
        }
    }
}
