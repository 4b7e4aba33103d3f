//! `format`: makes the data directory of one replica.

use crate::cli;
use crate::directory;
use crate::exit_error::ExitError;
use crate::identity::{DirectoryIdentity, StorageKind};
use crate::machine::ServedMachine;
use crate::offline;
use crate::size;
use seedfast_core::groups::share;
use seedfast_core::journal::{self as core_journal, DeviceOrigin, FormatError};
use seedfast_core::paxos::{FIRST_VERSION, NEWEST_VERSION};
use seedfast_core::{Geometry, GroupId};
use seedfast_kv::shipped::{SMALLEST, layout};
use seedfast_node::history;
use seedfast_node::lineage::{ClusterLineage, IdentityRecord};
use std::path::Path;

pub(crate) use seedfast_kv::shipped::{config, limits};

/// Makes the data directory.
///
/// # Errors
/// The arguments are invalid, or a step fails. Then no data directory is created.
pub(crate) fn run(options: &cli::FormatArgs, machine: &ServedMachine) -> Result<(), ExitError> {
    let cli::FormatArgs { who, data, name, size, groups, nvm, replacement, compatible, .. } = options;
    who.replica()?;
    machine.only_for_store("--groups", *groups > 1)?;
    if *groups > 1 && *compatible == Some(FIRST_VERSION) {
        return Err(ExitError::usage(
            "--compatible 1 cannot be used with --groups, which needs version 2: leave one out",
        ));
    }
    machine.only_for_store("--legacy", options.legacy)?;
    let cli::MemberArgs { id, cluster } = who;
    let identity = DirectoryIdentity {
        media: if *nvm { StorageKind::Nvm } else { StorageKind::Disk },
        version: compatible.unwrap_or(NEWEST_VERSION),
        origin: if *replacement { DeviceOrigin::Replacement } else { DeviceOrigin::Founding },
        ..DirectoryIdentity::founder(*id, cluster, name.as_deref(), *size, *groups, machine.name)
            .with_legacy(options.legacy)
    };
    let record = IdentityRecord::new(ClusterLineage::default(), options.absent.among(cluster.voters(), *id)?);
    make_with(&identity, data, |data| history::create(data, &record))?;
    print_line!("{}: replica {} of cluster {:032x}", data.display(), id.0, identity.cluster.0);
    print_line!(
        "journal of {}, which holds {} of {}",
        size::print(identity.journal_bytes()),
        size::print(limits(*size).total as u64 * u64::from(*groups)),
        if machine.name.is_some() { "state" } else { "keys and values" }
    );
    Ok(())
}

/// Makes the data directory `directory` for `identity`.
///
/// # Errors
/// The size is invalid, the directory is not empty, or a step fails. Then no data directory is created.
pub(crate) fn make(identity: &DirectoryIdentity, directory: &Path) -> Result<(), ExitError> {
    make_with(identity, directory, |_| Ok(()))
}

/// Formats `directory` for `identity`, and lets `more` write to its journal. The identity is written last, so that no
/// replica starts from a directory that is only partly formatted. What an interrupted attempt has left is removed.
///
/// # Errors
/// As [`make`], and those of `more`.
pub(crate) fn make_with(
    identity: &DirectoryIdentity,
    directory: &Path,
    more: impl FnOnce(&Path) -> Result<(), ExitError>,
) -> Result<(), ExitError> {
    directory::check_size(identity.size, SMALLEST)?;
    directory::make(directory, &identity.encode(), &[offline::TEMPORARY], || {
        let owned = identity.clone();
        let contents = move |geometry: &Geometry| contents(&owned, geometry).map_err(|why| why.to_string());
        directory::create_journal(directory, identity.media, identity.journal_bytes(), contents)?;
        more(directory)
    })
}

/// Returns the contents of the empty journal of one group as offsets and bytes.
///
/// # Errors
/// The device is too small.
fn empty(
    identity: &DirectoryIdentity,
    group: GroupId,
    geometry: &Geometry,
    serial: u64,
) -> Result<Vec<(u64, Vec<u8>)>, FormatError> {
    let DirectoryIdentity { cluster, node, origin, .. } = *identity;
    let owner = core_journal::Identity { cluster, group, node, serial, origin };
    core_journal::format(&owner, geometry, &layout(geometry))
}

/// Returns the contents of the empty journals of all groups.
fn contents(identity: &DirectoryIdentity, device: &Geometry) -> Result<Vec<(u64, Vec<u8>)>, FormatError> {
    let (geometry, mut all) = (share(device, identity.groups.into()), Vec::new());
    for (owner, range) in identity.journals() {
        let contents = empty(identity, owner.group, &geometry, directory::draw_serial())?;
        all.extend(contents.into_iter().map(|(at, bytes)| (range.at + at, bytes)));
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::journal;
    use seedfast_core::journal::Layout;
    use seedfast_core::{NodeId, PeerSet};
    use seedfast_kv::Limits;
    use seedfast_kv::snapshot::BESIDE;
    use std::fs;

    /// Both processes have found the directory empty.
    #[test]
    fn of_two_processes_that_format_a_directory_the_second_fails() {
        let temporary = tempfile::tempdir().expect("a temporary directory");
        let directory = temporary.path().join("data");
        let members = "1=a:1,2=b:1".parse().expect("it is well written");
        let identity = |node| DirectoryIdentity::founder(NodeId(node), &members, None, SMALLEST, 1, None);
        let second = |directory: &Path, why: &str| {
            let before = fs::read(journal(directory)).expect("the first one made it");
            let refused = make(&identity(2), directory).expect_err("it is taken");
            assert!(refused.to_string().contains(why), "{refused}");
            assert!(fs::read(journal(directory)).expect("it is still there") == before);
        };
        let first = make_with(&identity(1), &directory, |directory| {
            second(directory, "another process");
            Ok(())
        });
        first.expect("nothing was in its way");
        second(&directory, "already a data directory");
        assert_eq!(DirectoryIdentity::read(&directory).expect("it is whole"), identity(1));
        fs::remove_dir_all(&directory).expect("it is there");
        let failed = make_with(&identity(1), &directory, |_| Err(ExitError::usage("no")));
        assert!(failed.is_err() && !directory.exists(), "a failed command must remove its directory");
    }

    /// The log of a cluster of version 1 does not state its limits, so all builds have to compute the same ones for it.
    #[test]
    fn the_limits_of_the_store_for_each_size_are_pinned() {
        let totals = [16 << 20, 256 << 20, 1 << 30, 1 << 33, 1 << 40].map(|size| limits(size).total);
        assert_eq!(totals, [3 << 20, 48 << 20, 192 << 20, (8 << 28) - (64 << 20), 4 << 30]);
        let Limits { key, value, list, reply, .. } = limits(SMALLEST);
        assert_eq!([key, value, list, reply], [4 << 10, 1 << 20, 16 << 20, 16 << 20]);
    }

    #[test]
    fn a_full_store_fits_the_snapshot_area_and_a_batch_fits_a_segment() {
        for size in [SMALLEST, 64 << 20, 256 << 20, 1 << 30, 1 << 36] {
            for geometry in [
                Geometry::disk(size),
                Geometry { alignment: 4096, ..Geometry::disk(size) },
                Geometry::nvm(size),
            ] {
                let options = layout(&geometry);
                let layout = Layout::new(&geometry, &options).expect("it fits");
                let config = config(size, GroupId(1), PeerSet::first(3));
                // A sixteenth of the area is left for the headers of the snapshot's pieces.
                let full = (limits(size).total + BESIDE) as u64 + config.session_table_bytes();
                assert!(full <= layout.area / 16 * 15, "{size}");
                assert_eq!(config.validate(), Ok(()));
                assert!(u64::from(config.batch_bytes) + 1024 < layout.segment, "{size}");
                assert!(config.log_bytes <= layout.lap().next_multiple_of(1 << 20));
            }
        }
    }
}
