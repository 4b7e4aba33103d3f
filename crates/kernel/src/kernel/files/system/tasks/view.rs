//! The tasks of a node, as far as `/proc` shows them. Nothing here can change the kernel.

use crate::kernel::base::ObjectId;
use crate::kernel::credentials::ProcessCredentials;
use crate::kernel::descriptors::ObjectTable;
use crate::kernel::files::NodeFiles;
use crate::kernel::memory::MappingTable;
use crate::kernel::process::ProcessAttributes;
use crate::kernel::processes::{InitKind, NodeProcess, ProcessIds, ProcessTable, ZombieProcess};
use crate::kernel::terminals::TerminalTable;
use crate::kernel::threads::{ThreadRecord, ThreadState};
use crate::kernel::{CallPhase, Caller};
use seedfast_sim::sorting::SharedSort;

#[derive(Clone, Copy)]
pub(in crate::kernel::files::system) struct NodeTasks<'a> {
    pub(super) caller: &'a Caller,
    pub(super) processes: &'a ProcessTable,
    pub(super) terminals: &'a TerminalTable,
    pub(super) objects: &'a ObjectTable,
    pub(super) files: &'a NodeFiles,
}

/// A thread, a zombie, or the supervisor.
#[derive(Clone, Copy)]
pub(super) struct TaskView<'a> {
    pub(super) node: NodeTasks<'a>,
    pub(super) id: i32,
    /// The ids of its process.
    pub(super) ids: ProcessIds,
    pub(super) process: Option<&'a NodeProcess>,
    pub(super) zombie: Option<&'a ZombieProcess>,
    /// Its number in the process. A main thread that has ended before the others has none.
    pub(super) thread: Option<usize>,
}

impl<'a> NodeTasks<'a> {
    pub(super) fn live(self) -> impl Iterator<Item = &'a NodeProcess> {
        [&self.caller.process].into_iter().chain(&self.processes.parked).map(|process| &**process)
    }

    /// Returns the main task of each process, in no fixed order.
    pub(super) fn all(self) -> impl Iterator<Item = TaskView<'a>> {
        let bare = move |ids: ProcessIds| TaskView {
            node: self,
            id: ids.own,
            ids,
            process: None,
            zombie: None,
            thread: None,
        };
        let live = self.live().map(move |process| TaskView {
            process: Some(process),
            thread: process.threads.by_id(process.id()).ok(),
            ..bare(process.attributes.ids)
        });
        let zombies = self
            .processes
            .zombies()
            .iter()
            .map(move |zombie| TaskView { zombie: Some(zombie), ..bare(zombie.attributes.ids) });
        live.chain(zombies).chain(self.processes.supervisor().map(bare))
    }

    /// Returns the ids of all processes, the oldest first.
    pub(super) fn process_ids(self) -> impl Iterator<Item = ProcessIds> {
        let mut ids = Vec::from_iter(self.all().map(|task| task.ids));
        ids.shared_sort_by_key(|ids| ids.own);
        ids.into_iter()
    }

    pub(super) fn get(self, id: i32) -> Option<TaskView<'a>> {
        self.all().flat_map(TaskView::threads).find(|task| task.id == id)
    }

    /// Counts the tasks whose state has one of these letters.
    pub(in crate::kernel::files::system) fn count(self, letters: &str) -> usize {
        self.all().flat_map(TaskView::threads).filter(|task| letters.contains(&task.state()[..1])).count()
    }
}

impl<'a> TaskView<'a> {
    /// Returns this task, and the other running threads of its process.
    fn threads(self) -> impl Iterator<Item = Self> {
        let records = self.process.into_iter().flat_map(|process| process.threads.records());
        let others = records.filter(move |(_, record)| record.is_running() && record.id != self.id);
        [self].into_iter().chain(others.map(move |(thread, record)| TaskView {
            id: record.id,
            thread: Some(thread),
            ..self
        }))
    }

    pub(super) fn thread_ids(self) -> impl Iterator<Item = i32> {
        self.threads().map(|task| task.id)
    }

    pub(super) fn record(&self) -> Option<&'a ThreadRecord> {
        self.process?.threads.peek(self.thread?)
    }

    pub(super) fn attributes(&self) -> Option<&'a ProcessAttributes> {
        self.process.map(|process| &process.attributes).or(self.zombie.map(|zombie| &zombie.attributes))
    }

    /// Returns the mappings of its process, which after `vfork` may be with a parent or a child.
    pub(super) fn mappings(&self) -> Option<&'a MappingTable> {
        let own = self.process?;
        let holder = self.node.live().find(|other| other.shares_memory_with(own) && !other.space.is_lent());
        Some(&holder.unwrap_or(own).mappings)
    }

    pub(super) fn limits(&self, resource: u32) -> [u64; 2] {
        self.attributes().unwrap_or(&ProcessAttributes::default()).limits(resource)
    }

    pub(super) fn credentials(&self) -> ProcessCredentials {
        self.attributes().map_or_else(ProcessCredentials::of_supervisor, |own| own.credentials.clone())
    }

    pub(super) fn object(&self, fd: i32) -> Option<ObjectId> {
        Some(self.process?.descriptors.entry(fd).ok()?.object)
    }

    pub(super) fn name(&self) -> String {
        let name = match (self.process, self.thread) {
            (Some(process), Some(thread)) => process.threads.name(thread),
            (Some(process), None) => process.name(),
            (None, _) if let Some(zombie) = self.zombie => &zombie.name,
            (None, _) if self.node.processes.init == InitKind::Engine => b"docker-init",
            (None, _) => b"init",
        };
        String::from_utf8_lossy(name).into()
    }

    /// Returns the letter of the state, and its name.
    pub(super) fn state(&self) -> &'static str {
        let (Some(process), Some(record)) = (self.process, self.record()) else {
            return if self.node.processes.is_supervisor(self.id) { "S (sleeping)" } else { "Z (zombie)" };
        };
        match record.state {
            _ if self.node.caller.process.caller_id() == Some(self.id) => "R (running)",
            _ if process.attributes.is_stopped => "T (stopped)",
            _ if self.node.processes.is_suspended(process.id()) => "D (disk sleep)",
            ThreadState::Waiting(_, call) if call.ticket.is_some() || call.phase == CallPhase::Suspended => {
                "D (disk sleep)"
            }
            // A pause stands for work or for a preemption.
            ThreadState::Waiting(_, call) if call.paused.is_none() => "S (sleeping)",
            _ => "R (running)",
        }
    }
}
