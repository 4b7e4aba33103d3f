//! Seeds in which the command `backup` runs on the hosts of the nodes, under the same faults, and dies with them.
//!
//! Only the tests of Seedfast run them, as with intruders. `restored` judges each backup that the command reports as whole.

mod restored;

pub(in crate::simulation::run) use restored::{CutWrites, WriteLog};

use super::intruders::{IntruderKind, with_intruders};
use super::sockets::{CallRecord, WorldRuntime};
use crate::client::NodeDialer;
use crate::client::backup::{BackupPlan, back_up};
use crate::definition::ProtocolDefinition;
use crate::simulation::run::nodes::RunningNodes;
use crate::stack::NodeRoster;
use crate::stack::backup::wire::DirectoryFiles;
use crate::stack::backup::{BackupStorage, ChunkSpill, DeviceChunk, SnapshotLimits};
use crate::stack::introduction::NodeIntroduction;
use restored::SimulatedBackup;
use seedfast_boundary::random::Random;
use seedfast_boundary::{Durability, Duration, Incarnation, NodeId, OperationId, Range, Step};
use seedfast_runtime::read_range;
use seedfast_runtime::runtime::{Device, Runtime};
use seedfast_runtime_sim::SimRuntime;
use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Number of commands that the host of an incarnation runs, each within [`MAX_DELAY`] milliseconds after the one before.
const COMMANDS: u32 = 3;
const MAX_DELAY: u64 = 600;
const TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum stall of a command before each request, in microseconds. The cuts then lie so far apart that messages could pass
/// between them, and some leases end.
const MAX_STALL: u64 = 30_000;
/// Number of chunks of a device. A run writes little, so they have to be small for a copy to meet its writes.
const CHUNKS: u64 = 32;
/// Maximum time to read the small files, in microseconds. Meanwhile the process overwrites chunks that are still unread.
const MAX_FILE_TIME: u64 = 300_000;
/// Maximum duration of a call of the spill, in microseconds.
const MAX_SPILL_TIME: u64 = 2000;

/// What the seeds have done so far.
#[derive(Debug, Default)]
pub struct BackupCounts {
    /// Backups that were taken and judged.
    pub whole: AtomicU64,
    /// Commands that have failed.
    pub void: AtomicU64,
    /// Chunks that nodes have spilled.
    pub spilled: AtomicU64,
}

/// Adds backups to the seeds of the full stack. The protocol needs a `TypedLog`, and faults that damage no device.
pub fn with_backups<P: AsMut<ProtocolDefinition>>(mut protocol: P, counts: Arc<BackupCounts>) -> P {
    protocol.as_mut().backups = Some(counts);
    // A backup contains the records of the guards.
    match protocol.as_mut().intruders {
        Some(_) => protocol,
        None => with_intruders(protocol, IntruderKind::Absent, Arc::default()),
    }
}

pub(super) fn limits(capacity: u64) -> SnapshotLimits {
    SnapshotLimits { chunk: (capacity / CHUNKS).next_multiple_of(4096), spill: 0, ..SnapshotLimits::SHIPPED }
}

/// Reads a device that no process uses yet, after the writes of former incarnations have landed.
pub(super) async fn read_device(device: &mut impl Device) -> Option<Vec<u8>> {
    device.submit(
        OperationId { incarnation: Incarnation(0), number: 0 },
        vec![Step::Drain],
        Durability::Visible,
    );
    poll_fn(|cx| device.poll_completed(cx, &mut Vec::new(), 1)).await;
    read_range(device, Range { at: 0, length: device.geometry().capacity }).await
}

pub(super) async fn sleep_below(runtime: &SimRuntime, micros: u64) {
    let delay = Duration::from_micros(Random::new(&runtime.entropy()).below(micros));
    runtime.sleep(runtime.now().monotonic + delay).await;
}

/// What stands for the data directory of one incarnation.
#[derive(Clone)]
pub(super) struct SimulatedStorage {
    pub(super) runtime: SimRuntime,
    pub(super) nodes: Rc<RunningNodes>,
    pub(super) node: NodeId,
    pub(super) writes: WriteLog,
    pub(super) counts: Arc<BackupCounts>,
}

pub(super) struct SimulatedSpill {
    storage: SimulatedStorage,
    chunks: RefCell<Vec<DeviceChunk>>,
}

impl BackupStorage for SimulatedStorage {
    type Spill = SimulatedSpill;

    /// In place of an incarnation, the files have the index of what the judge needs of this cut.
    async fn read_files(&self) -> Result<DirectoryFiles, String> {
        sleep_below(&self.runtime, MAX_FILE_TIME).await;
        let cuts = &mut self.nodes.slot(self.node).record.borrow_mut().backup_cuts;
        cuts.push(self.writes.until_cut());
        Ok(DirectoryFiles { incarnation: cuts.len() as u32 - 1, ..DirectoryFiles::default() })
    }

    fn spill(&self) -> SimulatedSpill {
        SimulatedSpill { storage: self.clone(), chunks: RefCell::default() }
    }
}

impl ChunkSpill for SimulatedSpill {
    async fn push(&self, chunks: Vec<DeviceChunk>) -> Result<(), String> {
        self.storage.counts.spilled.fetch_add(chunks.len() as u64, Ordering::Relaxed);
        self.chunks.borrow_mut().extend(chunks);
        sleep_below(&self.storage.runtime, MAX_SPILL_TIME).await;
        Ok(())
    }

    async fn pop(&self) -> Result<DeviceChunk, String> {
        let chunk = self.chunks.borrow_mut().pop().expect("only pushed chunks are popped");
        sleep_below(&self.storage.runtime, MAX_SPILL_TIME).await;
        Ok(chunk)
    }
}

/// Runs the commands of one host. They begin with what its own node states.
pub(super) async fn run_commands(
    storage: SimulatedStorage,
    protocol: &'static str,
    own: NodeIntroduction,
    roster: NodeRoster<SimRuntime>,
) {
    let SimulatedStorage { runtime, nodes, counts, .. } = &storage;
    let record = CallRecord { max_stall: Some(MAX_STALL), ..CallRecord::default() };
    let sockets = WorldRuntime { world: runtime.clone(), record: Rc::new(record) };
    let dialer = NodeDialer::new(sockets, protocol, ());
    for _ in 0..COMMANDS {
        sleep_below(runtime, 1000 * MAX_DELAY).await;
        let cluster = NodeIntroduction { book: Some(roster.book()), ..own.clone() };
        let mut backup = SimulatedBackup::begin(runtime, nodes);
        let plan = BackupPlan { cluster, reached: Vec::new(), timeout: TIMEOUT };
        let count = match back_up(&dialer, plan, &mut backup).await {
            Ok(()) => {
                backup.judge(own.cluster);
                &counts.whole
            }
            Err(_) => &counts.void,
        };
        count.fetch_add(1, Ordering::Relaxed);
    }
}
