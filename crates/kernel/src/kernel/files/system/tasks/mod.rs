//! The directories of `/proc` for *tasks*, which are processes and threads. Source: `proc_pid(5)`.
//!
//! An inode's number says which entry of which task it is, and each use checks that against the kernel's tables. So the
//! rest of the kernel does nothing to keep `/proc` current.

mod memory;
mod status;
mod view;

pub(super) use view::NodeTasks;

use super::machine;
use super::{FileGenerator, PROC, link};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::descriptors::IoBuffers;
use crate::kernel::files::inodes::{Inode, InodeKind, LinkTarget, Mount};
use crate::kernel::files::shared::is_shared;
use crate::kernel::files::{FileCall, InodeId, OpenInode};
use crate::kernel::processes::{INIT, InitKind, NodeProcess, ProcessFamily};
use crate::kernel::settings::container::FileOwner;
use TaskItem::{DescriptorDetails, Descriptors, Fixed, Magic, OfNode, Report, Strings, Threads, Top};
use libc::{EACCES, EINVAL, ENOENT, ESRCH};
use seedfast_sim::BTreeSet;
use view::TaskView;

/// The lowest inode of a task.
const FIRST_INODE: InodeId = 1 << 33;

#[derive(Clone, Copy)]
enum TaskItem {
    /// The directory of the task.
    Top,
    Threads,
    Descriptors,
    DescriptorDetails,
    /// A link with the same text for all tasks.
    Fixed(&'static str),
    /// A link to a file that the process uses.
    Magic(fn(i32) -> LinkTarget),
    OfNode(fn(&mut FileCall<'_>) -> String),
    Report(fn(&TaskView<'_>) -> String),
    /// A file with strings from the memory of the process, and its contents for the supervisor.
    Strings(fn(&mut NodeProcess) -> Vec<u8>, &'static str),
}

/// The name, the permissions and the kind of each entry.
const ITEMS: &[(&str, u32, TaskItem)] = &[
    ("", 0o555, Top),
    ("task", 0o555, Threads),
    ("fd", 0o500, Descriptors),
    ("fdinfo", 0o500, DescriptorDetails),
    ("cgroup", 0o444, Report(|_| "0::/\n".into())),
    ("children", 0o444, Report(status::children)),
    ("cmdline", 0o444, Strings(memory::command_line, "/sbin/init\0")),
    ("comm", 0o644, Report(|task| task.name() + "\n")),
    ("cwd", 0o777, Magic(LinkTarget::WorkingDirectory)),
    ("environ", 0o400, Strings(memory::environment, "")),
    ("exe", 0o777, Magic(LinkTarget::Executable)),
    ("limits", 0o444, Report(status::limits)),
    ("maps", 0o444, Report(memory::maps)),
    ("mountinfo", 0o444, OfNode(machine::mount_details)),
    ("mounts", 0o444, OfNode(machine::mounts)),
    ("net", 0o777, Fixed("/proc/net")),
    ("oom_score", 0o444, Report(|task| format!("{}\n", (1_000 + status::oom_adjustment(task)) * 2 / 3))),
    ("oom_score_adj", 0o644, Report(|task| format!("{}\n", status::oom_adjustment(task)))),
    ("root", 0o777, Fixed("/")),
    ("stat", 0o444, Report(status::stat)),
    ("statm", 0o444, Report(memory::pages)),
    ("status", 0o444, Report(status::status)),
];

/// The directory of a task, or anything below it.
#[derive(Clone, Copy, Default)]
pub(super) struct ProcEntry {
    task: i32,
    /// Whether it lies below `/proc/PID/task`.
    is_of_thread: bool,
    /// The index in [`ITEMS`].
    item: usize,
    /// The name of an entry of `fd` or `fdinfo`.
    fd: Option<i32>,
}

impl ProcEntry {
    /// A directory lists its entries in the order of these numbers. A descriptor takes 21 bits, and an item 6.
    fn inode(self) -> InodeId {
        let fd = self.fd.map_or(0, |fd| fd as usize + 1);
        FIRST_INODE
            + ((self.task as usize) << 28 | usize::from(self.is_of_thread) << 27 | self.item << 21 | fd)
    }

    pub(super) fn of(inode: InodeId) -> Option<Self> {
        let bits = inode.checked_sub(FIRST_INODE).filter(|_| !is_shared(inode))?;
        let fd = (bits % (1 << 21)).checked_sub(1).map(|fd| fd as i32);
        Some(ProcEntry {
            task: (bits >> 28) as i32,
            is_of_thread: bits & 1 << 27 != 0,
            item: (bits >> 21) % (1 << 6),
            fd,
        })
    }

    fn kind(self) -> TaskItem {
        ITEMS[self.item].2
    }

    fn name(self) -> String {
        match (self.fd, self.kind()) {
            (Some(fd), _) => fd.to_string(),
            (None, Top) => self.task.to_string(),
            _ => ITEMS[self.item].0.into(),
        }
    }
}

impl OpenInode {
    /// Returns the process whose directory this is.
    pub(in crate::kernel) fn process(&self) -> Option<i32> {
        ProcEntry::of(self.inode)
            .filter(|entry| matches!(entry.kind(), Top) && !entry.is_of_thread)
            .map(|entry| entry.task)
    }
}

impl FileCall<'_> {
    pub(super) fn tasks(&self) -> NodeTasks<'_> {
        NodeTasks {
            caller: self.caller,
            processes: self.node.processes,
            terminals: self.node.terminals,
            objects: self.objects,
            files: self.files,
        }
    }

    /// Returns a process whose links the caller may follow.
    pub(super) fn inspected(&self, id: i32) -> CallResult<&NodeProcess> {
        let error = if self.node.processes.is_supervisor(id) { EACCES } else { ENOENT };
        self.tasks().live().find(|process| process.id() == id).ok_or(Errno(error))
    }

    fn task_entries(&self, directory: InodeId) -> Vec<ProcEntry> {
        let top = |is_of_thread| move |task| ProcEntry { task, is_of_thread, ..ProcEntry::default() };
        let Some(parent) = ProcEntry::of(directory) else {
            return self.tasks().process_ids().map(|ids| ids.own).map(top(false)).collect();
        };
        let Some(task) = self.tasks().get(parent.task) else { return Vec::new() };
        match parent.kind() {
            Top => {
                let absent = if parent.is_of_thread { "task" } else { "children" };
                (1..ITEMS.len())
                    .filter(|item| ITEMS[*item].0 != absent)
                    .map(|item| ProcEntry { item, ..parent })
                    .collect()
            }
            Threads => task.thread_ids().map(top(true)).collect(),
            _ => task
                .process
                .iter()
                .flat_map(|process| process.descriptors.open())
                .map(|(fd, _)| ProcEntry { fd: Some(fd), ..parent })
                .collect(),
        }
    }

    /// Lists the processes in `/proc`, or a directory of a task.
    pub(super) fn task_children(&mut self, directory: InodeId) -> Vec<(Vec<u8>, InodeId)> {
        let entries = self.task_entries(directory).into_iter();
        entries
            .filter_map(|entry| Some((entry.name().into(), self.update_entry(directory, entry)?)))
            .collect()
    }

    pub(super) fn task_child(&mut self, directory: InodeId, name: &[u8]) -> Option<InodeId> {
        if directory == (ProcEntry { task: self.caller.process.id(), ..ProcEntry::default() }).inode()
            && let Some(replacement) = self.files.names.get(self.files.names.get(PROC, b"self")?, name)
        {
            return Some(replacement);
        }
        // Docker's init has the output and the variables of its child, and scripts reach them that way.
        if directory == (ProcEntry { task: INIT, ..ProcEntry::default() }).inode()
            && matches!(name, b"fd" | b"environ")
            && self.node.processes.init == InitKind::Engine
        {
            let task = self.node.processes.first_id();
            let first = self.update_entry(PROC, ProcEntry { task, ..ProcEntry::default() })?;
            return self.task_child(first, name);
        }
        let name = str::from_utf8(name).ok()?;
        let number = name.parse::<i32>().ok().filter(|number| number.to_string() == name);
        let entry = match ProcEntry::of(directory) {
            // `/proc` also has a directory for each thread, which it does not list.
            None => ProcEntry { task: number?, ..ProcEntry::default() },
            Some(parent) => match parent.kind() {
                Top => self.task_entries(directory).into_iter().find(|entry| ITEMS[entry.item].0 == name)?,
                Threads => {
                    self.task_entries(directory).into_iter().find(|entry| Some(entry.task) == number)?
                }
                _ => ProcEntry { fd: Some(number?), ..parent },
            },
        };
        self.update_entry(directory, entry)
    }

    /// Creates or updates the inode of an entry, if its task and its descriptor exist.
    fn update_entry(&mut self, directory: InodeId, entry: ProcEntry) -> Option<InodeId> {
        let task = self.tasks().get(entry.task)?;
        let mut permissions = ITEMS[entry.item].1;
        let kind = match (entry.kind(), entry.fd) {
            (Descriptors, Some(fd)) => {
                // `lsof` takes the access mode from these bits.
                let object = self.objects.peek(task.object(fd)?)?;
                permissions =
                    (0o500 * u32::from(object.is_readable())) | (0o300 * u32::from(object.is_writable()));
                InodeKind::Link(LinkTarget::Descriptor(task.ids.own, fd))
            }
            (_, Some(fd)) => {
                task.object(fd)?;
                permissions = 0o444;
                InodeKind::Generated(FileGenerator::OfTask)
            }
            (Top | Threads | Descriptors | DescriptorDetails, None) => InodeKind::Directory,
            (Fixed(path), None) => link(path),
            (Magic(target), None) => InodeKind::Link(target(task.ids.own)),
            (OfNode(_) | Report(_) | Strings(..), None) => InodeKind::Generated(FileGenerator::OfTask),
        };
        // As in Linux, the files of a zombie belong to root.
        let owner = if matches!(entry.kind(), Top | Threads) || task.process.is_some() {
            task.credentials().effective_ids()
        } else {
            FileOwner::ROOT
        };
        let id = entry.inode();
        if directory == PROC && !self.files.inodes.contains_key(&id) {
            // The test may have put a directory of its own there.
            if self.files.names.get(PROC, entry.name().as_bytes()).is_some() {
                return None;
            }
            self.discard_ended_tasks();
        }

        let started = self.node.processes.start_time(entry.task);
        let time = i128::from(started) + i128::from(self.caller.clock().wall_offset);
        self.files.renew_inode(id, Inode { owner, ..Inode::new(kind, Mount::Proc, permissions, time) });
        // After a restart, the id of a thread may belong to another process.
        if self.files.names.entry_of(id).is_none_or(|entry| entry.0 != directory) {
            self.remove_name(id);
            self.files.names.install((directory, entry.name().into()), id);
        }
        Some(id)
    }

    fn remove_name(&mut self, inode: InodeId) {
        if let Some(entry) = self.files.names.entry_of(inode).as_deref().cloned() {
            self.files.names.set(&entry, None);
        }
    }

    /// Frees the unused inodes of tasks that are gone. A health check that runs `ps` would otherwise fill the memory.
    fn discard_ended_tasks(&mut self) {
        let tasks = self.tasks();
        let existing = BTreeSet::from_iter(tasks.all().flat_map(TaskView::thread_ids));
        let inodes = self.files.inodes.own.range(FIRST_INODE..);
        let is_used = |id, inode: &Inode| {
            inode.opens > 0 || ProcEntry::of(id).is_some_and(|entry| existing.contains(&entry.task))
        };
        let used = inodes.clone().filter(|(id, inode)| is_used(**id, inode)).map(|(id, _)| *id);
        let mut kept = BTreeSet::new();
        for mut id in used.chain(tasks.live().map(|process| process.working_directory)) {
            while id >= FIRST_INODE && kept.insert(id) {
                id = self.files.parent(id);
            }
        }
        for id in Vec::from_iter(inodes.map(|(id, _)| *id).filter(|id| !kept.contains(id))) {
            self.remove_name(id);
            self.files.inodes.remove(&id);
        }
    }

    pub(super) fn task_contents(&mut self, entry: ProcEntry) -> CallResult<Vec<u8>> {
        if ITEMS[entry.item].0 == "stat" {
            // Like each reading of the processor time, this advances it, so that a loop which waits for it ends.
            self.caller.processor_time();
        }
        let task = self.tasks().get(entry.task).ok_or(Errno(ESRCH))?;
        let id = task.ids.own;
        Ok(match entry.kind() {
            Report(report) => report(&task).into(),
            OfNode(generate) => generate(self).into(),
            Strings(_, text) if self.node.processes.is_supervisor(id) => {
                text.replace("init", &task.name()).into()
            }
            Strings(read, _) => ProcessFamily::new(self.caller, self.objects, self.node.processes)
                .get(id)
                .map(read)
                .unwrap_or_default(),
            _ => entry.fd.and_then(|fd| status::descriptor(&task, fd)).ok_or(Errno(ENOENT))?.into(),
        })
    }

    /// Takes a write to a file of a task. Returns false for any other file.
    pub(in crate::kernel::files) fn write_generated(
        &mut self,
        inode: InodeId,
        buffers: IoBuffers,
    ) -> CallResult<bool> {
        let Some(entry) = ProcEntry::of(inode) else { return Ok(false) };

        let length = self.caller.length_of(buffers)?;
        self.caller.gather(buffers, length)?;
        let number = String::from_utf8_lossy(&self.caller.scratch).trim_matches([' ', '\n', '\0']).parse();
        match (ITEMS[entry.item].0, number) {
            // This is how glibc names another thread.
            ("comm", _) => {
                let thread = self.caller.process.threads.by_id(entry.task).or(Err(Errno(EINVAL)))?;
                self.caller.process.threads.set_name(thread, &self.caller.scratch);
            }
            ("oom_score_adj", Ok(-1_000..0)) => return Err(Errno(EACCES)),
            ("oom_score_adj", Ok(value @ 0..=1_000)) => {
                let mut family = ProcessFamily::new(self.caller, self.objects, self.node.processes);
                family
                    .attributes(family.named_process(entry.task)?.own)
                    .ok_or(Errno(EACCES))?
                    .oom_adjustment = value;
            }
            _ => return Err(Errno(EINVAL)),
        }
        Ok(true)
    }
}
