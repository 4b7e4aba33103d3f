//! Condenses a history into one snapshot, for a cluster whose journals have another size than the original ones, or
//! whose time is set back.
//!
//! The limits of the store follow from the journal's size (`docs/operating/server.md`), and a command that exceeded them was
//! refused. Under other limits a replay could accept a refused command, or refuse an acknowledged one, and so reach
//! another state. Therefore the history is replayed under the former limits, and the new cluster starts with
//! the resulting state.

use super::dry::{self, SyncDriver};
use super::history::MergedBackups;
use super::medium::Fresh;
use super::restore;
use super::startup::{OfflineReplica, quietly};
use crate::directory::private_file;
use crate::exit_error::ExitError;
use crate::format;
use crate::identity::DirectoryIdentity;
use crate::machine::ServedMachine;
use crate::size;
use seedfast_core::blocking::{BlockingDevice, RecoveryOutcome};
use seedfast_core::journal::{self, DeviceOrigin, ExpectedOwner, Options, SnapshotFound};
use seedfast_core::paxos::{control, founding};
use seedfast_core::{ConnectionId, ControlCommand, GroupId, Input, Step};
use seedfast_kv::{Store, shipped};
use std::fs;
use std::path::Path;

/// Name of the journal of the former size. The file is unlinked as soon as it is open.
pub(crate) const TEMPORARY: &str = "journal.former";

/// The advice if the history does not fit the temporary journal.
const ALONE: &str = "restore from one backup, which may lack the last writes";

/// Replaces `history`, which is of the cluster of `source`, by one snapshot of its final state, for journals of `size`
/// bytes. `directory` holds a temporary file meanwhile.
///
/// # Errors
/// The history cannot be replayed, or its state does not fit into such a journal.
pub(crate) fn condense(
    history: &mut MergedBackups,
    source: &DirectoryIdentity,
    group: GroupId,
    directory: &Path,
    size: u64,
    machine: &ServedMachine,
) -> Result<(), ExitError> {
    if history.end == 0 {
        return Ok(());
    }
    // The first backup may be of a replacement, which never votes. The replica started here has the whole history.
    // Its journal is larger than its limits call for, so that a history or a state that has outgrown the former size can
    // be restored into a larger one.
    let machine = &machine.for_cluster(source);
    let source = &DirectoryIdentity {
        origin: DeviceOrigin::Founding,
        size: 4 * source.size.max(size),
        ..source.clone()
    };
    let path = directory.join(TEMPORARY);
    let made = private_file().read(true).create_new(true).open(&path);
    let made = made.and_then(|file| fs::remove_file(&path).and(file.set_len(source.size)).map(|()| file));
    let file =
        made.map_err(|why| ExitError::usage(format!("{} cannot be created: {why}", path.display())))?;
    let mut driver = SyncDriver::new(Fresh(file, dry::range(0, source.size)));
    // The log of a large journal does not grow with it, and a full one may take more room when it is written again.
    let usual = shipped::layout(&dry::geometry(&driver.medium));
    let log = usual.segment * u64::from(usual.segments);
    let layout = Options { area: usual.area - log / 2, segments: 2 * usual.segments, ..usual };
    let former = "a journal of the former size";
    journal::format(&founding(source.cluster, group, source.node), &dry::geometry(&driver.medium), &layout)
        .map_err(|why| ExitError::wrong(format!("{former} cannot be created: {why}")))?
        .into_iter()
        .try_for_each(|(at, bytes)| driver.medium.execute_step(&Step::Write { at, buffer: bytes.into() }))
        .map_err(|why| ExitError::usage(format!("{} cannot be written: {why:?}", path.display())))?;
    let metadata = restore::fill(&mut driver, former, source, group, history, ALONE)?;
    let replayed = quietly(|| {
        let (mut replica, current) = OfflineReplica::begin(driver.medium, &metadata, machine)?;
        if current.applied.0 != history.end {
            return Err(format!("it has applied the slots below {}", current.applied.0));
        }
        let bytes = replica.store(Store::bytes) as u64;
        let snapshot =
            ControlCommand { connection: ConnectionId(0), bytes: control::Control::Snapshot.encode() };
        let mut current = replica.process(Input::Control(snapshot))?;
        // A machine whose chunks are short needs turns that no completion causes.
        while current.snapshot.0 != history.end {
            if replica.quota().is_none_or(|quota| quota.is_oversized) {
                return Err("their state does not fit: give a larger --size".into());
            }
            current = replica.process(Input::EndOfBurst)?;
        }
        Ok((replica.end(), bytes))
    });
    let (medium, bytes) = replayed.map_err(|why| {
        ExitError::wrong(format!(
            "the commands in the backups cannot be applied below slot {}: {why}",
            history.end
        ))
    })?;
    let most = format::limits(size).total as u64;
    if bytes > most {
        return Err(ExitError::wrong(format!(
            "the state has {bytes} bytes of keys and values, and a journal of {} holds at most {most} bytes of them: give \
             a larger --size",
            size::print(size)
        )));
    }
    let mut driver = SyncDriver::new(medium);
    let expected = ExpectedOwner { cluster: source.cluster, group, node: source.node };
    if let (_, RecoveryOutcome::Recovered(mut journal, restored)) = driver.recover(expected, &mut |_| ())
        && let SnapshotFound::Whole(snapshot) = restored.snapshot
        && let Some(pieces) = driver.pieces(&mut journal, &snapshot)
    {
        history.snapshot = Some((snapshot.slot, snapshot.digest, pieces));
        history.values.clear();
        return Ok(());
    }
    Err(ExitError::wrong("the restored state cannot be decoded: report this bug"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::MemberArgs;
    use crate::cluster::Cluster;
    use crate::identity::journal;
    use crate::offline::{backup, cli, open};
    use clap::{Args, FromArgMatches};
    use seedfast_core::client::{Status, Verb};
    use seedfast_core::machine::{BoxedMachine, Buffered, ChunkedMachine};
    use seedfast_core::{Duration, Geometry, NodeId, PeerSet, SessionId};
    use seedfast_kv::shipped::SMALLEST;
    use seedfast_node::recovery::{AbsentFlag, IntentFlags};
    use seedfast_testkit::cluster::{CLUSTER, GROUP, TestCluster};
    use seedfast_testkit::fixtures::Fixture;
    use seedfast_testkit::pile::Pile;
    use seedfast_testkit::sum::Sum;

    /// Returns the journal of a replica without a quota whose log is full for good, and the size of its state.
    fn wedged() -> (Vec<u8>, usize) {
        let geometry = Geometry::disk(SMALLEST);
        let mut group =
            TestCluster::<Buffered<Pile>>::on(1, geometry, &shipped::layout(&geometry), |config| {
                *config = shipped::config(SMALLEST, GROUP, PeerSet::first(1));
            });
        group.nodes[0].replica.disable_quota();
        group.elect();
        let mut executes = |command: &[u8]| {
            group.request(0, Verb::Once, SessionId::NONE, 1, command);
            group.run(Duration::from_millis(10));
            group.statuses() == [Status::Done]
        };
        // This alone exceeds the area of a journal of four times the size.
        assert!(executes(b"26000000"));
        for length in [100_000, 1] {
            while executes(&vec![b'x'; length]) {}
        }
        assert!(!executes(b"clear"));
        let node = group.nodes.remove(0);
        (node.device.bytes, node.replica.machine().get().0)
    }

    /// Backs up the journals of these nodes and restores them together. Returns the replica that starts from the result.
    fn enlarged<M: ChunkedMachine + Default + 'static>(
        journals: &[(u8, Vec<u8>)],
        mebibytes: u64,
    ) -> Result<OfflineReplica<Fresh>, ExitError> {
        let directory = tempfile::tempdir().expect("it is created");
        let machine = ServedMachine::named("own", || BoxedMachine::new(M::default()));
        let cluster: Cluster = "0=127.0.0.1:1,1=127.0.0.1:2,2=127.0.0.1:3".parse().expect("it is valid");
        let mut backups = Vec::new();
        for (id, bytes) in journals {
            let [data, to] = ["old", "saved"].map(|name| directory.path().join(format!("{name}-{id}")));
            let founder = DirectoryIdentity::founder(NodeId(*id), &cluster, None, SMALLEST, 1, machine.name);
            format::make(&DirectoryIdentity { cluster: CLUSTER, ..founder }, &data)?;
            fs::write(journal(&data), bytes).expect("it is written");
            backups.push(to.clone());
            backup(&cli::Backup { data, to, preserved: None, outvoted: false }, &machine)?;
        }
        let flags = IntentFlags::augment_args(clap::Command::new("restore")).get_matches_from([
            "restore",
            "--supersede",
            "--accept-loss",
        ]);
        let options = cli::Restore {
            intent: IntentFlags::from_arg_matches(&flags).expect("they are valid"),
            absent: AbsentFlag::default(),
            backups,
            until: None,
            group: None,
            data: directory.path().join("new"),
            who: MemberArgs { id: NodeId(0), cluster },
            found: Some("larger".into()),
            replace: false,
            size: Some(mebibytes << 20),
            rewind_time: false,
            nvm: false,
        };
        restore::run(&options, &machine)?;
        let metadata = open(&options.data)?.examine(0, None, &mut |_| ()).metadata.expect("it is sound");
        let file =
            fs::OpenOptions::new().read(true).write(true).open(journal(&options.data)).expect("it opens");
        let medium = Fresh(file, dry::range(0, mebibytes << 20));
        let (replica, status) = OfflineReplica::begin(medium, &metadata, &machine).expect("it starts");
        assert_eq!(status.snapshot, status.applied, "the log is empty");
        assert!(replica.quota().is_some_and(|quota| !quota.is_near()));
        Ok(replica)
    }

    #[test]
    fn a_users_machine_with_a_full_log_moves_to_a_larger_journal() {
        let (bytes, state) = wedged();
        let journals = [(0, bytes)];
        let refusal = enlarged::<Buffered<Pile>>(&journals, 17).err().expect("it is too small").to_string();
        assert!(refusal.contains("give a larger --size"), "{refusal}");
        let replica = enlarged::<Buffered<Pile>>(&journals, 128).expect("it is restored");
        assert_eq!(replica.quota().map(|quota| quota.used), Some(state as u64));
    }

    #[test]
    fn a_majority_of_the_journals_that_a_release_has_filled_moves_to_larger_ones() {
        let fixture = Fixture::at(concat!(env!("CARGO_MANIFEST_DIR"), "/../crates/kv/tests/journals"));
        let journals = |name: &str| [0, 2].map(|id| (id, fixture.read(&format!("{name}-{id}"))));
        let outgrown = enlarged::<Store>(&journals("outgrown"), 64).expect("it is restored");
        assert!(outgrown.store(Store::bytes) > 6 << 20);
        // The two followers hold 13 acknowledged writes as votes around their gaps.
        let mut replica = enlarged::<Sum>(&journals("gaps"), 32).expect("it is restored");
        assert!(replica.process(Input::EndOfBurst).expect("it runs").applied.0 > 13);
    }
}
