//! The processes of a node.
//!
//! The rest of the kernel knows only the *current* process, whose state is in `Kernel::program` and `Kernel::space`. The
//! others are parked, and a switch exchanges the two. Between turns the first process is current, so a program without
//! children never switches. Open objects, locks and the console belong to the node, and stay in place.

mod ending;
mod execution;
mod family;
mod semaphores;
mod spawning;

pub(super) use ending::ProcessEnd;
pub(super) use family::ProcessIds;
pub(super) use semaphores::SemaphoreTable;

use super::calls::CallEntry;
use super::descriptors::ProcessDescriptors;
use super::files::InodeId;
use super::process::ProcessAttributes;
use super::signals::SignalTable;
use super::threads::ThreadTable;
use super::time::timers::SignalTimers;
use super::{CallResult, Kernel, MappingTable, PROCESS_ID, RunningProgram, earlier};
use crate::platform::executable::ProcessImage;
use std::mem::swap;

pub(super) const TABLES: &[&[CallEntry]] =
    &[spawning::CALLS, execution::CALLS, ending::CALLS, family::CALLS, semaphores::CALLS];

/// The id of the process that the supervisor starts.
pub(super) const FIRST_PROCESS: i32 = PROCESS_ID as i32;

/// What each process has for itself.
pub(super) struct ParkedProcess {
    pub(super) attributes: ProcessAttributes,
    pub(super) threads: ThreadTable,
    pub(super) timers: SignalTimers,
    signals: SignalTable,
    descriptors: ProcessDescriptors,
    working_directory: InodeId,
    umask: u32,
    pub(super) mappings: MappingTable,
    image: Option<Box<ProcessImage>>,
}

#[derive(Default)]
pub(super) struct ProcessTable {
    pub(super) parked: Vec<ParkedProcess>,
    /// The processes that have ended and were not awaited yet.
    zombies: Vec<(ProcessIds, ProcessEnd)>,
    /// The parents that are suspended until a child executes a program or ends.
    loans: Vec<spawning::ParentLoan>,
    /// The number of ids that threads and processes have taken.
    created: i32,
}

impl ProcessTable {
    /// Returns the id for the next thread or process.
    pub(super) fn next_id(&self) -> i32 {
        FIRST_PROCESS + self.created
    }

    pub(super) fn take_id(&mut self) -> i32 {
        self.created += 1;
        self.next_id() - 1
    }

    pub(super) fn is_suspended(&self, id: i32) -> bool {
        self.loans.iter().any(|loan| loan.parent == id)
    }
}

impl Kernel {
    /// Makes a call take simulated time. A loop that starts processes would otherwise cost minutes for a simulated second.
    fn take_time(&mut self, nanos: u64) -> CallResult<()> {
        if std::mem::replace(&mut self.call.stage, 1) == 0 { Err(self.pause(nanos)) } else { Ok(()) }
    }

    #[inline(always)]
    pub(super) fn process_id(&self) -> i32 {
        self.program.process.ids.own
    }

    #[inline(always)]
    pub(super) fn has_other_processes(&self) -> bool {
        !self.program.processes.parked.is_empty()
    }

    /// Whether the current process runs an executable rather than a function.
    #[inline(always)]
    pub(super) fn runs_image(&self) -> bool {
        self.space.image.is_some()
    }

    /// Makes a process the current one, and returns whether it exists. One that has ended is dropped here.
    #[inline(always)]
    pub(super) fn switch_to(&mut self, id: i32) -> bool {
        if id == self.process_id() { !self.program.process.has_ended } else { self.unpark(id) }
    }

    fn unpark(&mut self, id: i32) -> bool {
        let RunningProgram { processes, process, threads, timers, signals, descriptors, files, .. } =
            &mut self.program;
        let Some(index) = processes.parked.iter().position(|other| other.attributes.ids.own == id) else {
            return false;
        };
        let other = &mut processes.parked[index];
        swap(&mut other.attributes, process);
        swap(&mut other.threads, threads);
        swap(&mut other.timers, timers);
        swap(&mut other.signals, signals);
        swap(&mut other.descriptors, &mut descriptors.own);
        swap(&mut other.working_directory, &mut files.working_directory);
        swap(&mut other.umask, &mut files.umask);
        swap(&mut other.mappings, &mut self.space.mappings);
        swap(&mut other.image, &mut self.space.image);
        if other.attributes.has_ended {
            processes.parked.swap_remove(index);
        }
        true
    }

    /// Runs `action`, which must not end a process, with another process as the current one.
    pub(super) fn in_process<T>(&mut self, id: i32, action: impl FnOnce(&mut Self) -> T) -> Option<T> {
        let own = self.process_id();
        let result = self.switch_to(id).then(|| action(self));
        self.switch_to(own);
        result
    }

    /// Returns the first result of `search` in any process, the oldest first. The copy of a function is left out.
    pub(super) fn find_in_processes<T>(&mut self, search: impl Fn(&mut Self) -> Option<T>) -> Option<T> {
        if !self.has_other_processes() {
            return search(self);
        }
        let search = |kernel: &mut Self| if kernel.is_forked_function() { None } else { search(kernel) };
        self.live_processes().into_iter().find_map(|ids| self.in_process(ids.own, search)?)
    }

    /// Returns the processes that have not ended, the oldest first.
    pub(super) fn live_processes(&self) -> Vec<ProcessIds> {
        let parked = self.program.processes.parked.iter().map(|other| &other.attributes);
        let all = parked.chain([&self.program.process]).filter(|process| !process.has_ended);
        let mut ids: Vec<_> = all.map(|process| process.ids).collect();
        ids.sort_unstable_by_key(|ids| ids.own);
        ids
    }

    /// Lets every process take its signals and attempt its waiting calls.
    pub(super) fn advance_processes(&mut self) {
        for ProcessIds { own, .. } in self.live_processes() {
            if !self.program.processes.is_suspended(own)
                && self.switch_to(own)
                && self.expire_timers().and_then(|()| self.apply_default_actions()).is_ok()
            {
                self.advance_rings();
                self.attempt_waiting();
            }
        }
    }

    /// Returns the id, the threads and the timers of each process that is not suspended.
    fn active_processes(&self) -> impl Iterator<Item = (i32, &ThreadTable, &SignalTimers)> + Clone {
        let RunningProgram { processes, threads, timers, .. } = &self.program;
        let parked =
            processes.parked.iter().map(|other| (other.attributes.ids.own, &other.threads, &other.timers));
        parked.chain([(self.process_id(), threads, timers)]).filter(|(id, ..)| !processes.is_suspended(*id))
    }

    /// Switches to one of the processes that have a ready thread, and returns whether there is any.
    pub(super) fn draw_process(&mut self) -> bool {
        let ready = self.active_processes().filter(|(_, threads, _)| threads.has_ready());
        let mut ready: Vec<i32> = ready.map(|(id, ..)| id).collect();
        // The order of the parked ones depends on switches, of which a diagnostic replay has more.
        ready.sort_unstable();
        let drawn = if ready.len() > 1 { self.random.below(ready.len() as u64) as usize } else { 0 };
        ready.get(drawn).is_some_and(|id| self.switch_to(*id))
    }

    /// Returns when the first waiting call or timer of any process is due.
    #[inline]
    pub(super) fn processes_deadline(&self) -> Option<u64> {
        let deadline =
            |threads: &ThreadTable, timers| earlier(threads.next_attempt(), self.timers_deadline(timers));
        if !self.has_other_processes() {
            return deadline(&self.program.threads, &self.program.timers);
        }
        self.active_processes().filter_map(|(_, threads, timers)| deadline(threads, timers)).min()
    }

    /// Discards all processes, without closing what they have open.
    pub(crate) fn discard_processes(&mut self) {
        self.program = RunningProgram::default();
        (self.space.mappings, self.space.image) = Default::default();
    }
}
