//! The processes of a node.
//!
//! A [`NodeProcess`] owns all that belongs to one process. The *current* one, whose call is being attempted, is with the
//! [caller](super::Caller), and the others are parked in the [`ProcessTable`]. Between turns the first process is current,
//! so a program without children never switches. Open objects, locks and the console belong to the node.

mod ending;
mod execution;
mod family;
mod namespace;
mod semaphores;
mod sharing;
mod spawning;

pub(super) use ending::{ChildChange, ProcessEnd, ZombieProcess};
pub(super) use family::{ProcessFamily, ProcessIds};
pub(super) use namespace::{INIT, InitKind};
pub(super) use semaphores::SemaphoreTable;

use super::calls::CallEntry;
use super::descriptors::ObjectTable;
use super::descriptors::ProcessDescriptors;
use super::files::InodeId;
use super::process::ProcessAttributes;
use super::signals::SignalTable;
use super::threads::ThreadTable;
use super::time::timers::SignalTimers;
use super::{Kernel, PROCESS_ID, RunningProgram, earlier};
use crate::platform::AddressSpace;

pub(super) const TABLES: &[&[CallEntry]] =
    &[spawning::CALLS, execution::CALLS, ending::CALLS, family::CALLS, semaphores::CALLS];

/// The id of the process that the supervisor starts first, outside a container.
const FIRST_PROCESS: i32 = PROCESS_ID as i32;
/// The ids of each start begin at a multiple of this number.
const ID_BLOCK: i32 = 1_000;
/// The number of ids after which they begin anew, well below `pid_max`.
const ID_RANGE: i32 = 4_000 * ID_BLOCK;

/// Everything that a process has for itself.
pub(super) struct NodeProcess {
    pub(super) attributes: ProcessAttributes,
    pub(super) threads: ThreadTable,
    pub(super) timers: SignalTimers,
    pub(super) signals: SignalTable,
    pub(super) descriptors: ProcessDescriptors,
    pub(super) working_directory: InodeId,
    /// The permissions that new files do not get.
    pub(super) umask: u32,
    pub(super) mappings: super::memory::MappingTable,
    pub(super) space: AddressSpace,
    /// It is set for as long as another process has the same memory.
    shared_memory: Option<sharing::SharedMemoryId>,
}

impl NodeProcess {
    /// Returns the first process of a program, before it has a thread.
    pub(super) fn first(space: AddressSpace) -> Box<Self> {
        Box::new(NodeProcess {
            attributes: ProcessAttributes::default(),
            threads: ThreadTable::default(),
            timers: SignalTimers::default(),
            signals: SignalTable::default(),
            descriptors: ProcessDescriptors::default(),
            working_directory: super::files::HOME,
            umask: 0o022,
            mappings: Default::default(),
            space,
            shared_memory: None,
        })
    }

    #[inline(always)]
    pub(super) fn id(&self) -> i32 {
        self.attributes.ids.own
    }

    /// Returns the name of its oldest thread.
    pub(super) fn name(&self) -> &[u8] {
        self.threads
            .records()
            .min_by_key(|(_, record)| record.id)
            .map_or(&[], |(thread, _)| self.threads.name(thread))
    }
}

#[derive(Default)]
pub(super) struct ProcessTable {
    #[expect(clippy::vec_box, reason = "a switch moves only a pointer")]
    pub(super) parked: Vec<Box<NodeProcess>>,
    /// The processes that have ended and were not awaited yet.
    zombies: Vec<ZombieProcess>,
    suspended: Vec<sharing::SuspendedParent>,
    /// The number of ids that threads and processes have taken.
    created: i32,
    /// The distance of the first id from [`FIRST_PROCESS`].
    offset: i32,
    pub(super) init: InitKind,
    /// The first id that was taken in each tick of the clock, and the beginning of that tick.
    start_times: Vec<(i32, u64)>,
}

impl ProcessTable {
    /// Returns the id of the process that the supervisor has started.
    #[inline(always)]
    pub(super) fn first_id(&self) -> i32 {
        FIRST_PROCESS + self.offset
    }

    /// Returns the id for the next thread or process.
    pub(super) fn next_id(&self) -> i32 {
        self.first_id() + self.created
    }

    pub(super) fn take_id(&mut self, now: u64) -> i32 {
        let tick = now - now % super::base::CLOCK_TICK;
        if self.start_times.last().is_none_or(|(_, last)| *last != tick) {
            self.start_times.push((self.next_id(), tick));
        }
        self.created += 1;
        self.next_id() - 1
    }

    /// Returns when a thread or a process was created.
    pub(super) fn start_time(&self, id: i32) -> u64 {
        let earlier = &self.start_times[..self.start_times.partition_point(|(first, _)| *first <= id)];
        earlier.last().map_or(0, |(_, tick)| *tick)
    }

    pub(super) fn zombies(&self) -> &[ZombieProcess] {
        &self.zombies
    }

    /// Whether the threads of a process may run and make calls: it has not ended, and is neither stopped nor suspended.
    #[inline]
    fn is_active(&self, process: &NodeProcess) -> bool {
        !(process.attributes.has_ended || process.attributes.is_stopped || self.is_suspended(process.id()))
    }
}

impl Kernel {
    #[inline(always)]
    pub(super) fn has_other_processes(&self) -> bool {
        !self.program.processes.parked.is_empty()
    }

    /// Whether the first process, which is current, has created others that still run.
    pub(super) fn has_descendants(&self) -> bool {
        let table = &self.program.processes;
        table.parked.iter().any(|other| other.attributes.ids.origin == table.first_id())
    }

    /// Makes a process the current one, and returns whether it exists. One that has ended is dropped here.
    #[inline(always)]
    pub(super) fn switch_to(&mut self, id: i32) -> bool {
        if id == self.caller.process.id() {
            !self.caller.process.attributes.has_ended
        } else {
            self.unpark(id)
        }
    }

    fn unpark(&mut self, id: i32) -> bool {
        let parked = &mut self.program.processes.parked;
        let Some(index) = parked.iter().position(|other| other.id() == id) else { return false };
        let former = std::mem::replace(&mut self.caller.process, parked.swap_remove(index));
        if !former.attributes.has_ended {
            parked.push(former);
        }
        if self.caller.process.has_shared_memory() {
            self.fetch_shared_memory();
        }
        true
    }

    /// Returns the processes that have not ended, in no fixed order.
    pub(super) fn processes(&self) -> impl Iterator<Item = &NodeProcess> + Clone {
        let all = self.program.processes.parked.iter().chain([&self.caller.process]);
        all.map(|process| &**process).filter(|process| !process.attributes.has_ended)
    }

    /// Runs `action`, which must not end a process, with another process as the current one.
    pub(super) fn in_process<T>(&mut self, id: i32, action: impl FnOnce(&mut Self) -> T) -> Option<T> {
        let own = self.caller.process.id();
        let result = self.switch_to(id).then(|| action(self));
        self.switch_to(own);
        result
    }

    /// Returns the first result of `search` in any process, the oldest first. A function and its child are left out while
    /// they have a thread in common.
    pub(super) fn find_in_processes<T>(&mut self, search: impl Fn(&mut Self) -> Option<T>) -> Option<T> {
        if !self.has_other_processes() {
            return search(self);
        }
        let search = |kernel: &mut Self| {
            let own = &kernel.caller.process;
            let shares_thread = own.space.borrows_thread() || kernel.program.processes.is_suspended(own.id());
            if shares_thread { None } else { search(kernel) }
        };
        self.live_processes().into_iter().find_map(|ids| self.in_process(ids.own, search)?)
    }

    /// Returns the processes that have not ended, the oldest first.
    pub(super) fn live_processes(&self) -> Vec<ProcessIds> {
        let mut ids: Vec<_> = self.processes().map(|process| process.attributes.ids).collect();
        ids.sort_unstable_by_key(|ids| ids.own);
        ids
    }

    /// Returns the processes that are neither stopped nor suspended.
    pub(super) fn active_processes(&self) -> impl Iterator<Item = &NodeProcess> + Clone {
        self.processes().filter(|process| self.program.processes.is_active(process))
    }

    /// Whether the current process is one of those. Any call may change that.
    #[inline]
    pub(super) fn is_caller_active(&self) -> bool {
        self.program.processes.is_active(&self.caller.process)
    }

    /// Switches to one of the processes that have a ready thread, and returns whether there is any.
    pub(super) fn draw_process(&mut self) -> bool {
        let ready = self.active_processes().filter(|process| !process.threads.ready().is_empty());
        let mut ready: Vec<i32> = ready.map(NodeProcess::id).collect();
        // The order of the parked ones depends on switches, of which a diagnostic replay has more.
        ready.sort_unstable();
        let drawn = if ready.len() > 1 { self.random.below(ready.len() as u64) as usize } else { 0 };
        ready.get(drawn).is_some_and(|id| self.switch_to(*id))
    }

    /// Returns when the first waiting call or timer of a process is due.
    #[inline]
    pub(super) fn process_deadline(&self, process: &NodeProcess) -> Option<u64> {
        earlier(process.threads.next_attempt(), process.timers.deadline(&self.caller))
    }

    /// Returns the same for all processes.
    #[inline]
    pub(super) fn processes_deadline(&self) -> Option<u64> {
        self.active_processes().filter_map(|process| self.process_deadline(process)).min()
    }

    /// Discards all processes, without closing what they have open.
    pub fn discard_processes(&mut self) {
        self.search_buffers(false);
        if self.supervisor.is_running && !self.supervisor.is_preparing {
            let blocks = self.program.processes.created / ID_BLOCK + 1;
            self.operator.used_ids = (self.operator.used_ids + blocks * ID_BLOCK) % ID_RANGE;
        }
        self.note_unavailable();
        self.program = RunningProgram::default();
        self.console.discard_incomplete_lines();
        self.objects = ObjectTable::default();
        self.files.discard_program();
        self.caller.process = NodeProcess::first(self.caller.process.space.on_same_node());
    }
}
