//! What the [guard](IdentityGuard) of a replica needs: its record, its founders and the position of its journals.

use crate::blank;
use crate::exit_error::ExitError;
use crate::identity::DirectoryIdentity;
use crate::security::SecureRuntime;
use crate::shared_replica::SharedReplica;
use seedfast_core::id::MAX_NODES;
use seedfast_core::journal::DeviceOrigin;
use seedfast_core::paxos::__private::journal_position;
use seedfast_core::runtime::drive::Tap;
use seedfast_core::transport::JournalId;
use seedfast_core::{Input, Now, Output, PeerSet};
use seedfast_node::history;
use seedfast_node::host::StoredNode;
use seedfast_node::lineage::{GuardedNode, IdentityGuard, IdentityRecord};
use std::future::poll_fn;
use std::path::Path;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;

const IF_LOST: &str = "replace the replica with `member replace` in a new directory";

/// Passes the position of all journals to the guard, before the frames of each burst are sent.
pub(crate) struct JournalPositions {
    pub(crate) guard: Rc<IdentityGuard<SecureRuntime>>,
    pub(crate) replicas: Vec<SharedReplica>,
}

/// Reads the record of the directory whose journal this process has locked.
///
/// # Errors
/// The file of the history cannot be read.
pub(crate) fn load(
    identity: &DirectoryIdentity,
    data: &Path,
    journal: JournalId,
) -> Result<StoredNode, ExitError> {
    let (file, record) = history::read_owned(data, journal.serial)?;
    let mut record = record.unwrap_or_default();
    record.assign(journal.serial);
    // Only an earlier release serves from a directory that has not formed. A restore fills the journal too.
    let is_from_backups = record.lineage.generation.is_some() || identity.origin == DeviceOrigin::Replacement;
    record.lineage.is_formed |= !is_from_backups && !blank::is_blank(identity, data);
    Ok(StoredNode { journal, transport_id: identity.cluster, founders: founders(identity), record, file })
}

fn founders(identity: &DirectoryIdentity) -> Option<PeerSet> {
    let is_founder = !identity.joined && identity.origin == DeviceOrigin::Founding;
    is_founder.then(|| identity.members.voters())
}

/// Describes a replica to its guard.
pub(crate) fn guarded(
    identity: &DirectoryIdentity,
    journal: JournalId,
    record: IdentityRecord,
) -> GuardedNode {
    GuardedNode {
        node: identity.node,
        journal,
        // A replica that has joined does not know which ones have founded the cluster.
        recorded: PeerSet::first(MAX_NODES),
        founders: founders(identity),
        record,
        if_lost: IF_LOST,
    }
}

/// Serves a client, and closes its connection at the exclusion: the requests that the replicas have taken by then get no
/// response. A connection that is opened later stays open, so that `status` can name the cause.
pub(crate) async fn until_exclusion(
    guard: Rc<IdentityGuard<SecureRuntime>>,
    served: impl Future<Output = ()>,
) {
    let was_excluded = guard.is_excluded();
    let mut served = pin!(served);
    poll_fn(
        |cx| if guard.is_excluded() == was_excluded { served.as_mut().poll(cx) } else { Poll::Ready(()) },
    )
    .await;
}

impl Tap for JournalPositions {
    fn input(&mut self, _: Now, _: &Input) {}

    fn outputs(&mut self, _: &[Output]) {}

    fn burst(&mut self) {
        self.guard
            .set_position(self.replicas.iter().filter_map(|replica| journal_position(&replica.get())).sum());
    }
}
