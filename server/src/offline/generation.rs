//! The lineage that `restore` gives to a new directory.

use super::archive::Archive;
use super::cli;
use super::medium::JournalSource;
use crate::exit_error::ExitError;
use crate::identity::DirectoryIdentity;
use seedfast_core::journal::layout::COPY_MAX;
use seedfast_core::journal::survey;
use seedfast_core::transport::JournalId;
use seedfast_core::{Geometry, PeerSet, Range};
use seedfast_node::history::seconds_now;
use seedfast_node::lineage::{ClusterLineage, IdentityRecord, PlannedRestore, RestoreIntent};

/// Returns the first record of the directory with this identity. A replacement has no intent, and stays in the generation
/// of its backups.
///
/// # Errors
/// The name of the generation has been used, or `--absent` is wrong.
pub(super) fn first_record(
    options: &cli::Restore,
    archives: &[Archive],
    identity: &DirectoryIdentity,
    intent: Option<RestoreIntent>,
) -> Result<IdentityRecord, ExitError> {
    let lineage = common_lineage(archives);
    let Some((name, intent)) = options.found.clone().zip(intent) else {
        return Ok(IdentityRecord::new(lineage, PeerSet::EMPTY));
    };
    let members = identity.members.voters();
    // The cluster's ID already follows from the contents of the backups.
    let source = identity.cluster.0 as u64;
    let planned =
        lineage.plan_restore(PlannedRestore { name, intent, time: seconds_now() * 1000, source, members });
    let generation =
        planned.map_err(|why| ExitError::usage(format!("the backups cannot be restored: {why}")))?;
    Ok(IdentityRecord::new(
        ClusterLineage::of(Some(generation)),
        options.absent.among(members, identity.node)?,
    ))
}

/// Returns the lineage of the cluster that was backed up. A backup of an earlier release shows only its own serial.
fn common_lineage(archives: &[Archive]) -> ClusterLineage {
    let stated = || archives.iter().filter_map(|archive| archive.lineage.as_ref());
    let mut lineage = ClusterLineage::of(stated().find_map(|lineage| lineage.generation.clone()));
    lineage.serials.complete(stated().flat_map(|lineage| lineage.serials.0.clone()));
    lineage
        .serials
        .complete(archives.iter().filter_map(|archive| Some((archive.identity.node, journal_of(archive)?))));
    lineage
}

fn journal_of(archive: &Archive) -> Option<JournalId> {
    let front = archive.read(Range { at: 0, length: 2 * COPY_MAX }).ok()?;
    // This geometry has the smallest unit, so it suits every layout.
    let owner = survey::metadata(&front, &[], &Geometry::nvm(archive.identity.size)).ok()?.identity;
    Some(JournalId { serial: owner.serial, origin: owner.origin })
}
