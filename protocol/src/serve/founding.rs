//! The [record](IdentityRecord) with which a node starts, also on a directory of a release that kept none.
//!
//! Release 0.1.7 stored the lineage in the file `founding`, which `protocol/tests/fixtures/founding-1` shows. A directory
//! without either file still has the serials in its book and in the transport's record.

use super::data::NodeIdentity;
use super::incarnation;
use seedfast_boundary::PeerSet;
use seedfast_node::exit_error::ExitError;
use seedfast_node::history::{self, RecordFile};
use seedfast_node::identity::{IdentityFormat, UnusableIdentity, field};
use seedfast_runtime::identity::{ClusterLineage, IdentityRecord};
use std::path::Path;
use std::{fs, io};

const FILE: &str = "founding";
const FORMAT: IdentityFormat =
    IdentityFormat { title: "seedfast founding", owner: "this program", newest: 1 };

/// Returns the record of a directory, and the file that is to store it.
pub(super) fn load(identity: &NodeIdentity, data: &Path) -> Result<(RecordFile, IdentityRecord), ExitError> {
    let (file, stored) = history::read_owned(data, identity.serial)?;
    let mut record = match stored {
        Some(record) => record,
        None => {
            let lineage = load_founding(identity, data)?
                .unwrap_or_else(|| ClusterLineage::of(identity.generation.clone()));
            IdentityRecord::new(lineage, PeerSet::EMPTY)
        }
    };
    record.assign(identity.serial);
    // A start is counted only when its process runs, which an earlier release may have allowed. A restored directory
    // continues the count of its backup.
    record.lineage.is_formed |= match identity.is_restored {
        true => data.join(FILE).exists(),
        false => !incarnation::is_unused(data),
    };
    Ok((file, record))
}

fn load_founding(identity: &NodeIdentity, data: &Path) -> Result<Option<ClusterLineage>, ExitError> {
    let path = data.join(FILE);
    let unusable = |why: String| ExitError::usage(format!("{} {why}", path.display()));
    let (owner, lineage) = match fs::read(&path) {
        Ok(bytes) => decode(&bytes).map_err(unusable)?,
        Err(why) if why.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(why) => return Err(ExitError::unreadable(&path, &why)),
    };
    // A backup of 0.1.6 that is unpacked over another directory leaves the file of that one.
    Ok((owner == identity.serial).then_some(lineage))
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
