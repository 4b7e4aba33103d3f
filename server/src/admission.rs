//! Runs the replicas of a server only while its [guard](IdentityGuard) admits them: once the cluster has formed, and until
//! it is superseded, or this directory turns out to have gone back in time. Outside of that, all requests are refused.

use crate::blank;
use crate::exit_error::ExitError;
use crate::identity::DirectoryIdentity;
use crate::security::SecureRuntime;
use crate::shared_replica::SharedReplica;
use seedfast_core::id::MAX_NODES;
use seedfast_core::journal::DeviceOrigin;
use seedfast_core::paxos::__private::{journal_position, refuse_input};
use seedfast_core::runtime::drive::{DriveEnd, Ports, Tap, drive};
use seedfast_core::runtime::race::{Either, race};
use seedfast_core::transport::JournalId;
use seedfast_core::{Input, Now, Outbox, Output, PeerSet, Process, Start};
use seedfast_node::file_writer::FileWriter;
use seedfast_node::lineage::{GuardedNode, IdentityGuard, RecordStore};
use seedfast_node::{history, wake_connections};
use seedfast_runtime_real::RealDevice;
use std::future::poll_fn;
use std::path::Path;
use std::pin::pin;
use std::rc::Rc;
use std::task::Poll;
use tracing::{error, info};

const IF_LOST: &str = "replace the replica with `member replace` in a new directory";

/// Passes the position of all journals to the guard, before the frames of each burst are sent.
pub(crate) struct JournalPositions<'a> {
    pub(crate) guard: &'a IdentityGuard<SecureRuntime>,
    pub(crate) replicas: &'a [SharedReplica],
}

/// Takes the place of the replicas while they do not run.
struct Refusing;

/// Stores this start in the history of the directory, whose journal is open.
///
/// # Errors
/// The file of the history cannot be read or written.
pub(crate) async fn begin_start(
    files: &FileWriter,
    identity: &DirectoryIdentity,
    data: &Path,
    journal: JournalId,
    device: &mut RealDevice,
) -> Result<(GuardedNode, RecordStore), ExitError> {
    let directory = data.to_owned();
    let (file, record) = files.run(move || history::read_owned(&directory, journal.serial)).await?;
    let mut record = record.unwrap_or_default();
    record.assign(journal.serial);
    let is_founder = !identity.joined && identity.origin == DeviceOrigin::Founding;
    // Only an earlier release serves from a directory that has not formed. A restore fills the journal too.
    let is_from_backups = record.lineage.generation.is_some() || identity.origin == DeviceOrigin::Replacement;
    record.lineage.is_formed |= !is_from_backups && !blank::is_blank(identity, data);
    let journals = identity.journals().map(|(_, range)| range).collect();
    let store = history::begin_start(files, file, &mut record, device, journals).await?;
    let guarded = GuardedNode {
        node: identity.node,
        journal,
        // A replica that has joined does not know which ones have founded the cluster.
        recorded: PeerSet::first(MAX_NODES),
        founders: is_founder.then(|| identity.members.voters()),
        record,
        if_lost: IF_LOST,
    };
    Ok((guarded, store))
}

/// Drives `groups` while they are admitted, and refuses all requests before and after that, until the server ends.
/// `withdraw` is called at the exclusion.
pub(crate) async fn drive_while_admitted(
    runtime: &SecureRuntime,
    groups: &mut impl Process,
    start: Start,
    ports: &mut Ports<SecureRuntime>,
    positions: &mut JournalPositions<'_>,
    withdraw: impl FnOnce(),
) -> DriveEnd {
    let guard = positions.guard;
    if let Some(why) = guard.obstacle().filter(|_| !guard.is_excluded()) {
        info!("{why}");
        let decided = guard.until(|guard| guard.is_admitted() || guard.is_excluded());
        if let Either::Second(ended) = race(runtime, decided, refuse(runtime, start.clone(), ports)).await {
            return ended;
        }
    }
    if let Some(ended) = guard.while_admitted(drive(runtime, groups, start.clone(), ports, positions)).await {
        return ended;
    }
    guard.obstacle().iter().for_each(|why| error!("{why}"));
    withdraw();
    wake_connections(&ports.clients);
    refuse(runtime, start, ports).await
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

async fn refuse(runtime: &SecureRuntime, start: Start, ports: &mut Ports<SecureRuntime>) -> DriveEnd {
    drive(runtime, &mut Refusing, start, ports, &mut ()).await
}

impl Process for Refusing {
    fn turn(&mut self, _: Now, input: Input, out: &mut Outbox) {
        refuse_input(input, out);
    }
}

impl Tap for JournalPositions<'_> {
    fn input(&mut self, _: Now, _: &Input) {}

    fn outputs(&mut self, _: &[Output]) {}

    fn burst(&mut self) {
        self.guard
            .set_position(self.replicas.iter().filter_map(|replica| journal_position(&replica.get())).sum());
    }
}
