//! Detection of replicas whose data directory was lost and formatted again. Each journal gets a random serial when it
//! is formatted, and `DIR/peers` records the serials of the other replicas. A founding journal with another serial is
//! refused, because its replica would vote without its earlier promises and votes (`crates/runtime/src/transport/journals.rs`).

use crate::directory;
use crate::exit_error::ExitError;
use crate::identity::{self, DirectoryIdentity};
use seedfast_core::NodeId;
use seedfast_core::journal::layout::COPY_MAX;
use seedfast_core::journal::{Identity, Refusal, survey};
use seedfast_core::runtime::Device;
use seedfast_core::storage::Range;
use seedfast_core::transport::{JournalId, Refused};
use seedfast_node::read_range;
use seedfast_runtime_real::RealDevice;
use std::path::Path;

/// Returns the identity of this replica's journal, which it sends to its peers.
/// `lost` is the advice for a journal that is lost.
///
/// # Errors
/// The journal has no valid metadata or belongs to another replica.
pub(crate) async fn own_journal(
    data: &Path,
    expected: &DirectoryIdentity,
    own: &mut RealDevice,
    lost: &str,
) -> Result<JournalId, ExitError> {
    read(own, expected).await.map_err(|why| {
        let path = identity::journal(data);
        let at = path.display();
        match why {
            // The usual advice is to format the device, after which the replica would vote without its promises.
            Refusal::Unformatted => ExitError::usage(format!("{at}: the device is empty: {lost}")),
            // A disk may succeed at the next start, while poison of NVM stays.
            Refusal::Unreadable { .. } if expected.media == directory::StorageKind::Disk => {
                ExitError::transient(format!("{at}: {why}"))
            }
            why => ExitError::usage(format!("{at}: {why}")),
        }
    })
}

/// Reads the serial and the origin from the metadata of a journal.
async fn read(device: &mut RealDevice, expected: &DirectoryIdentity) -> Result<JournalId, Refusal> {
    let geometry = device.geometry();
    let (end, sector) = (geometry.capacity.min(2 * COPY_MAX), u64::from(geometry.alignment.max(512)));
    let (mut bytes, mut bad) =
        (read_range(device, Range { at: 0, length: end }).await.unwrap_or_default(), Vec::new());
    // One bad sector fails the whole read, but recovery needs only one of the two copies.
    while (bytes.len() as u64) < end {
        let range = Range { at: bytes.len() as u64, length: sector.min(end - bytes.len() as u64) };
        let read = read_range(device, range).await;
        bad.extend(read.is_none().then_some(range));
        bytes.extend(read.unwrap_or_else(|| vec![0; range.length as usize]));
    }
    let metadata = survey::metadata(&bytes, &bad, &geometry)?;
    // Recovery checks this too, but only after the start has been stored and the peers have received this serial.
    let Identity { cluster, group, node, .. } = metadata.identity;
    if (cluster, node) != (expected.cluster, expected.node) {
        return Err(Refusal::Foreign { cluster, group, node });
    }
    Ok(JournalId { serial: metadata.identity.serial, origin: metadata.identity.origin })
}

/// Returns the log message for a refused connection of a peer.
pub(crate) fn refused(why: Refused, identity: &DirectoryIdentity) -> String {
    match why {
        Refused::Cluster(cluster) if cluster == identity.clone().with_legacy(!identity.legacy).cluster => {
            format!(
                "the peer belongs to cluster {:032x}, and only {} belongs to one that release 0.1.0 created: a replacement in \
             such a cluster has to be formatted with --legacy",
                cluster.0,
                if identity.legacy { "this replica" } else { "the peer" }
            )
        }
        // The ID of a cluster follows from these values.
        Refused::Cluster(cluster) => format!(
            "the peer belongs to cluster {:032x} and this replica to {:032x}: either its address is wrong, or it was \
             formatted with another --cluster, --name, --size or --groups; compare the files `{}` of both",
            cluster.0,
            identity.cluster.0,
            identity::FILE
        ),
        Refused::NotAMember(NodeId(id)) => format!(
            "replica {id} is not a member as far as this replica's log goes: if it was added and this message does not \
             stop, restart this replica with --peer {id}=HOST:PORT/CLIENT-PORT"
        ),
        why => why.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Cluster;

    #[test]
    fn a_peer_of_another_cluster_may_have_another_size() {
        let members: Cluster = "1=a:1,2=b:1".parse().expect("it is well written");
        let identity = |size| DirectoryIdentity::founder(NodeId(1), &members, None, size, 1, None);
        let message = refused(Refused::Cluster(identity(1 << 30).cluster), &identity(1 << 25));
        assert!(message.contains("--size"), "{message}");
    }
}
