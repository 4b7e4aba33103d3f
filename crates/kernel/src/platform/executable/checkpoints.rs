//! The states of a job from which it continues runs: the end of its boot, and moments within earlier runs.
//!
//! A checkpoint freezes the processes, of which later runs use forks, and has a [snapshot](JobSnapshot) of all else. It
//! shares processes and pages of files with the checkpoint from which its run began. So they form a tree, whose root is the
//! boot, and only leaves are evicted. The table lies beside that of the templates, where no snapshot restores it.
//!
//! Which checkpoints exist depends on real time and memory, so nothing but the cost of a run may depend on that.

use super::sys_checkpoint::{self, JobSnapshot, real_time};
use super::sys_pages;
use super::sys_process::{self, FrozenProcess};
use super::templates::{SPARE_SLOT, read_slot, write_slot};
use crate::platform::addresses::CHECKPOINT_SLOTS;
use crate::platform::sys_node::leave_nodes;
use serde::{Deserialize, Serialize};
use std::cell::Cell;
use std::io;
use std::time::Duration;

const TABLE_SLOT: usize = SPARE_SLOT;
const MESSAGE_SLOT: usize = SPARE_SLOT + 1;
/// The estimated cost of taking a checkpoint: a fixed time, and a time for each byte of its snapshot.
const FIXED_COST: Duration = Duration::from_millis(20);
const NANOS_PER_BYTE: u64 = 2;
/// A further checkpoint has to save one part in this number of what its ancestors save.
const LEAST_GAIN: u32 = 16;

/// Identifies a checkpoint until it is evicted.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckpointId(usize);

pub const BOOT: CheckpointId = CheckpointId(0);

thread_local! {
    /// The checkpoint from which this run continues, and the real time at which it did.
    static ORIGIN: Cell<(CheckpointId, Duration)> = const { Cell::new((BOOT, Duration::ZERO)) };
    static HAS_RESIZED: Cell<bool> = const { Cell::new(false) };
}

/// A moment that all runs with one key have in common.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub struct RunMoment {
    pub key: u64,
    /// The simulated time before which all events have happened.
    pub time: u64,
}

#[derive(Serialize, Deserialize)]
struct JobCheckpoint {
    moment: RunMoment,
    parent: CheckpointId,
    snapshot: JobSnapshot,
    processes: Vec<FrozenProcess>,
    /// The bytes that count towards the bound.
    memory: usize,
    /// The real time that a run needs to get here from the boot.
    saving: Duration,
}

impl JobCheckpoint {
    fn id(&self) -> CheckpointId {
        CheckpointId(self.snapshot.slot)
    }

    fn discard(self) {
        self.processes.into_iter().for_each(FrozenProcess::dismiss);
        sys_pages::truncate(self.snapshot.slot, 0);
        self.snapshot.discard();
    }
}

#[derive(Default, Serialize, Deserialize)]
struct CheckpointTable {
    /// The checkpoints in the order of their last use.
    entries: Vec<JobCheckpoint>,
    newest_ticket: u32,
}

impl CheckpointTable {
    fn load() -> Self {
        read_slot(TABLE_SLOT)
            .map_or_else(Self::default, |bytes| serde_json::from_slice(&bytes).expect("the job wrote it"))
    }

    fn save(&self) {
        write_slot(TABLE_SLOT, &serde_json::to_vec(self).expect("it consists of numbers"));
    }

    fn position(&self, id: CheckpointId) -> Option<usize> {
        self.entries.iter().position(|entry| entry.id() == id)
    }

    fn get(&self, id: CheckpointId) -> &JobCheckpoint {
        &self.entries[self.position(id).expect("only leaves are evicted, and not while they are used")]
    }

    fn snapshots(&self) -> Vec<&JobSnapshot> {
        self.entries.iter().map(|entry| &entry.snapshot).collect()
    }

    /// Returns the checkpoints to evict so that a slot is free and the others have at most `room` bytes, if that is possible.
    fn victims(&self, room: usize) -> Option<Vec<CheckpointId>> {
        let mut kept: Vec<&JobCheckpoint> = self.entries.iter().collect();
        let mut victims = Vec::new();
        // The new checkpoint needs a slot, and so does the run after it.
        while kept.len() + 2 > CHECKPOINT_SLOTS || kept.iter().map(|entry| entry.memory).sum::<usize>() > room
        {
            let is_needed = |id| id == ORIGIN.get().0 || kept.iter().any(|entry| entry.parent == id);
            let leaves = kept.iter().enumerate().filter(|(_, entry)| !is_needed(entry.id()));
            let (position, _) = leaves.min_by_key(|(position, entry)| {
                let age = kept.len() - position;
                (entry.saving - self.get(entry.parent).saving) / age as u32
            })?;
            victims.push(kept.remove(position).id());
        }
        Some(victims)
    }

    /// Takes a checkpoint. Returns once now, and once more after each [`resume`] of it, with the message of that.
    fn take(mut self, checkpoint: JobCheckpoint) -> Option<Vec<u8>> {
        let id = checkpoint.id();
        self.newest_ticket = sys_process::freeze(id != BOOT);
        self.entries.push(checkpoint);
        self.save();
        write_slot(MESSAGE_SLOT, &[]);
        HAS_RESIZED.set(false);
        self.get(id).snapshot.save();

        // Other checkpoints may have come and gone since.
        let table = Self::load();
        let free = (0..CHECKPOINT_SLOTS).find(|slot| table.position(CheckpointId(*slot)).is_none());
        sys_pages::continue_in(free.expect("a slot is kept free"));
        sys_process::skip_tickets(table.newest_ticket);
        ORIGIN.set((id, real_time()));
        read_slot(MESSAGE_SLOT).filter(|message| !message.is_empty())
    }
}

/// Notes that a file with a private mapping changes its length. When Linux truncates it, now or for a restore, frozen
/// processes lose what they have written to that mapping. So the checkpoints of runs cannot be kept.
pub(crate) fn note_resized_mapping() {
    HAS_RESIZED.set(true);
}

/// Returns the share that a process has of anonymous memory. A page that only it has counts in full.
fn memory_of(process: FrozenProcess) -> io::Result<usize> {
    let sums = std::fs::read_to_string(format!("/proc/{}/smaps_rollup", process.id()))?;
    let kibibytes = sums.split_whitespace().skip_while(|word| *word != "Pss_Anon:").nth(1);
    Ok(kibibytes.and_then(|word| word.parse::<usize>().ok()).ok_or(io::ErrorKind::Unsupported)? << 10)
}

/// Takes the checkpoint [`BOOT`]. Returns once now, and once more after each [`resume`] of it, with the message of that.
pub fn take_boot() -> io::Result<Option<Vec<u8>>> {
    leave_nodes();
    // This opens the file of the table, so that the snapshot has its descriptor.
    let table = CheckpointTable::load();
    sys_process::prepare_checkpoint();
    sys_checkpoint::open_store()?;
    Ok(table.take(JobCheckpoint {
        moment: RunMoment::default(),
        parent: BOOT,
        snapshot: JobSnapshot::prepare(BOOT.0, &[])?,
        processes: Vec::new(),
        memory: 0,
        saving: Duration::ZERO,
    }))
}

/// Begins to measure a run from the boot. Its job may have been idle until now.
pub fn begin_at_boot() {
    ORIGIN.set((BOOT, real_time()));
}

/// Whether this run has taken long enough since its last checkpoint to pay for another.
pub fn is_worthwhile() -> bool {
    let (origin, since) = ORIGIN.get();
    let table = CheckpointTable::load();
    let origin = table.get(origin);
    let cost = FIXED_COST + Duration::from_nanos(origin.snapshot.bytes as u64 * NANOS_PER_BYTE);
    real_time() - since > cost + origin.saving / LEAST_GAIN
}

/// Takes a checkpoint of a run without functions, and returns like [`take_boot`]. All such checkpoints have at most
/// `max_memory` bytes. After an error, the run can continue as if nothing had been tried.
pub fn take(moment: RunMoment, max_memory: usize) -> io::Result<Option<Vec<u8>>> {
    if HAS_RESIZED.get() {
        return Err(io::Error::other("a mapped file has changed its length"));
    }
    sys_process::go_home();
    let mut table = CheckpointTable::load();
    let (parent, since) = ORIGIN.get();
    let saving = table.get(parent).saving + (real_time() - since);
    let processes = sys_process::live_processes();
    let of_processes = processes.iter().copied().map(memory_of).sum::<io::Result<usize>>()?;
    let (slot, of_files) = sys_pages::usage();
    let snapshot = JobSnapshot::prepare(slot, &table.snapshots())?;
    let memory = of_processes + of_files + snapshot.bytes;
    let Some(victims) = max_memory.checked_sub(memory).and_then(|room| table.victims(room)) else {
        snapshot.discard();
        return Err(io::Error::other(format!("no room for {} MiB", memory >> 20)));
    };
    table.entries.extract_if(.., |entry| victims.contains(&entry.id())).for_each(JobCheckpoint::discard);
    // Earlier runs may have used more of the slot.
    sys_pages::truncate(slot, of_files);
    Ok(table.take(JobCheckpoint { moment, parent, snapshot, processes, memory, saving }))
}

/// Returns the latest checkpoint that is not after a moment.
pub fn find(moment: RunMoment) -> CheckpointId {
    let mut entries = CheckpointTable::load().entries;
    entries.retain(|entry| entry.moment.key == moment.key && entry.moment.time <= moment.time);
    entries.iter().max_by_key(|entry| entry.moment.time).map_or(BOOT, JobCheckpoint::id)
}

/// Discards the current run, and continues where a checkpoint was taken, or else at the boot.
pub fn resume(mut id: CheckpointId, message: &[u8]) -> ! {
    leave_nodes();
    sys_process::live_processes().into_iter().for_each(FrozenProcess::dismiss);
    let mut table = CheckpointTable::load();
    if HAS_RESIZED.get() {
        table.entries.extract_if(.., |entry| entry.id() != BOOT).for_each(JobCheckpoint::discard);
        sys_pages::truncate(sys_pages::usage().0, 0);
        id = BOOT;
    }
    sys_process::finish_run();
    // The ancestors count as used too, because they become leaves again.
    let mut used = id;
    while let Some(position) = table.position(used).filter(|_| used != BOOT) {
        used = table.entries[position].parent;
        table.entries[position..].rotate_left(1);
    }
    table.save();
    write_slot(MESSAGE_SLOT, message);
    table.get(id).snapshot.restore()
}
