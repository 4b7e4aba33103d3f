//! The initial tree: the directories, devices and files that libraries expect.
//!
//! The entries of a directory are created when it is first used, so that a new node costs almost nothing. Their inode
//! numbers are fixed, because libc reads some files only once in a process, which must not show in a later run.

mod machine;
mod process;

use super::inodes::{CharacterDevice, Inode, InodeKind, LinkTarget, Mount};
use super::names::ROOT;
use super::paths::ResolvedFile;
use super::{FileCall, InodeId, NodeFiles, WORKING_DIRECTORY};
use crate::kernel::CallStop::Errno;
use crate::kernel::console::{ANTITHESIS_PATH, ConsoleKind, OBSERVATIONS_PATH};
use crate::kernel::descriptors::{IoBuffers, ObjectKind};
use crate::kernel::machine::RELEASE;
use crate::kernel::{CallResult, PROCESS_ID};
use crate::platform::executable::format::has_magic;
use InodeKind::{Device, Directory, Generated, Link};
use libc::{AT_FDCWD, ENOENT};
use std::borrow::Cow;

/// What the generated files show of the node, beside its files and the caller.
pub(super) struct NodeView<'a> {
    pub(super) setup: &'a crate::kernel::NodeSetup,
}

/// Writes the contents of a file.
#[derive(Clone, Copy)]
pub(super) enum FileGenerator {
    Text(&'static str),
    OfNode(fn(&mut FileCall<'_>) -> String),
    /// The contents concern the thread with this id.
    OfThread(ThreadReport, i32),
}

type ThreadReport = fn(&mut FileCall<'_>, i32) -> String;

const fn text(text: &'static str) -> InodeKind {
    Generated(FileGenerator::Text(text))
}

const fn of_node(generate: fn(&mut FileCall<'_>) -> String) -> InodeKind {
    Generated(FileGenerator::OfNode(generate))
}

const fn of_main_thread(generate: ThreadReport) -> InodeKind {
    Generated(FileGenerator::OfThread(generate, PROCESS_ID as i32))
}

const fn link(path: &'static str) -> InodeKind {
    Link(LinkTarget::Path(Cow::Borrowed(path.as_bytes())))
}

/// The inodes that the kernel refers to, which are the first of [`TREE`].
pub(in crate::kernel) const HOME: InodeId = 1;
const DESCRIPTORS: InodeId = 2;
const TASKS: InodeId = 3;
pub(super) const SHARED_MEMORY: InodeId = 4;
/// The inode behind `/proc/self/exe`. Those of programs' files follow it.
pub(super) const EXECUTABLE: InodeId = TREE.len();
/// The inodes in `/proc/self/fd` and `/proc/self/task` are numbered from these.
const FIRST_DESCRIPTOR: InodeId = 1 << 32;
const FIRST_TASK: InodeId = 1 << 33;

const THREAD_FILES: [(&str, ThreadReport); 3] =
    [("comm", process::name), ("stat", process::stat), ("status", process::status)];
/// The distance from the inode of a task to that of its `comm`.
const NAME_FILE: usize = 1;
const INODES_PER_TASK: usize = 1 + THREAD_FILES.len();

/// The index of an entry is its inode.
const TREE: &[(&str, InodeKind)] = &[
    ("", Directory),
    (WORKING_DIRECTORY, Directory),
    ("/proc/1000/fd", Directory),
    ("/proc/1000/task", Directory),
    ("/dev/shm", Directory),
    ("/data", Directory),
    ("/run", Directory),
    ("/tmp", Directory),
    ("/var", Directory),
    ("/var/lib", Directory),
    ("/var/log", Directory),
    ("/var/run", Directory),
    ("/var/tmp", Directory),
    ("/dev", Directory),
    ("/dev/fd", link("/proc/self/fd")),
    ("/dev/full", Device(CharacterDevice::Full)),
    ("/dev/null", Device(CharacterDevice::Null)),
    ("/dev/random", Device(CharacterDevice::Random)),
    ("/dev/stderr", link("/proc/self/fd/2")),
    ("/dev/stdin", link("/proc/self/fd/0")),
    ("/dev/stdout", link("/proc/self/fd/1")),
    ("/dev/urandom", Device(CharacterDevice::Urandom)),
    ("/dev/zero", Device(CharacterDevice::Zero)),
    (ANTITHESIS_PATH, Device(CharacterDevice::Console(ConsoleKind::Antithesis))),
    (OBSERVATIONS_PATH, Device(CharacterDevice::Console(ConsoleKind::Observations))),
    ("/etc", Directory),
    ("/etc/group", text("root:x:0:\nservice:x:1000:\nnogroup:x:65534:\n")),
    ("/etc/hostname", of_node(machine::host_name)),
    ("/etc/hosts", of_node(machine::hosts)),
    ("/etc/localtime", of_node(machine::time_zone)),
    ("/etc/machine-id", of_node(machine::machine_id)),
    ("/etc/mtab", link("../proc/self/mounts")),
    ("/etc/os-release", text("PRETTY_NAME=\"Seedfast\"\nNAME=\"Seedfast\"\nID=seedfast\nVERSION_ID=\"1\"\n")),
    (
        "/etc/passwd",
        text(
            "root:x:0:0:root:/root:/bin/sh\nservice:x:1000:1000::/srv:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n",
        ),
    ),
    ("/etc/resolv.conf", text("nameserver 127.0.0.1\n")),
    ("/etc/timezone", text("Etc/UTC\n")),
    ("/etc/ssl", Directory),
    ("/etc/ssl/cert.pem", link("certs/ca-certificates.crt")),
    ("/etc/ssl/certs", Directory),
    ("/etc/ssl/certs/ca-certificates.crt", of_node(machine::root_certificates)),
    ("/etc/pki", Directory),
    ("/etc/pki/tls", Directory),
    ("/etc/pki/tls/cert.pem", link("/etc/ssl/cert.pem")),
    ("/usr", Directory),
    ("/usr/lib", Directory),
    ("/usr/lib/ssl", Directory),
    ("/usr/lib/ssl/cert.pem", link("/etc/ssl/cert.pem")),
    ("/proc", Directory),
    ("/proc/cpuinfo", of_node(machine::processors)),
    ("/proc/loadavg", of_node(machine::load)),
    ("/proc/meminfo", of_node(machine::memory)),
    ("/proc/mounts", link("self/mounts")),
    ("/proc/self", link("1000")),
    ("/proc/stat", of_node(machine::activity)),
    ("/proc/uptime", of_node(machine::uptime)),
    ("/proc/version", of_node(|_| format!("Linux version {RELEASE} (seedfast) #1 SMP\n"))),
    ("/proc/1000", Directory),
    ("/proc/1000/cgroup", text("0::/\n")),
    ("/proc/1000/cmdline", of_node(|call| call.caller.process.space.launch().arguments.join("\0") + "\0")),
    ("/proc/1000/comm", of_main_thread(process::name)),
    ("/proc/1000/cwd", Link(LinkTarget::WorkingDirectory)),
    ("/proc/1000/environ", of_node(|call| call.caller.process.space.launch().environment.join("\0") + "\0")),
    ("/proc/1000/exe", Link(LinkTarget::Executable)),
    ("/proc/1000/limits", of_node(process::limits)),
    ("/proc/1000/maps", of_node(process::maps)),
    ("/proc/1000/mountinfo", of_node(machine::mount_details)),
    ("/proc/1000/mounts", of_node(machine::mounts)),
    ("/proc/1000/root", link("/")),
    ("/proc/1000/stat", of_main_thread(process::stat)),
    ("/proc/1000/statm", of_node(process::memory)),
    ("/proc/1000/status", of_main_thread(process::status)),
    ("/proc/sys", Directory),
    ("/proc/sys/fs", Directory),
    ("/proc/sys/fs/file-max", text("9223372036854775807\n")),
    ("/proc/sys/fs/nr_open", text("1048576\n")),
    ("/proc/sys/fs/pipe-max-size", text("1048576\n")),
    ("/proc/sys/kernel", Directory),
    ("/proc/sys/kernel/hostname", of_node(machine::host_name)),
    ("/proc/sys/kernel/osrelease", of_node(|_| format!("{RELEASE}\n"))),
    ("/proc/sys/kernel/ostype", text("Linux\n")),
    ("/proc/sys/kernel/pid_max", text("4194304\n")),
    ("/proc/sys/kernel/random", Directory),
    ("/proc/sys/kernel/random/boot_id", of_node(machine::boot_id)),
    ("/proc/sys/kernel/random/uuid", of_node(|call| machine::uuid(call.random))),
    ("/proc/sys/net", Directory),
    ("/proc/sys/net/core", Directory),
    ("/proc/sys/net/core/somaxconn", text("4096\n")),
    ("/proc/sys/net/ipv4", Directory),
    ("/proc/sys/net/ipv4/ip_local_port_range", text("32768\t60999\n")),
    ("/proc/sys/vm", Directory),
    ("/proc/sys/vm/max_map_count", text("65530\n")),
    ("/proc/sys/vm/overcommit_memory", text("0\n")),
    ("/sys", Directory),
    ("/sys/devices", Directory),
    ("/sys/devices/system", Directory),
    ("/sys/devices/system/cpu", Directory),
    ("/sys/devices/system/cpu/cpu0", Directory),
    ("/sys/devices/system/cpu/cpu1", Directory),
    ("/sys/devices/system/cpu/online", text("0-1\n")),
    ("/sys/devices/system/cpu/possible", text("0-1\n")),
    ("/sys/devices/system/cpu/present", text("0-1\n")),
    ("/sys/fs", Directory),
    ("/sys/fs/cgroup", Directory),
    ("/sys/fs/cgroup/cgroup.controllers", text("cpu memory\n")),
    ("/sys/fs/cgroup/cpu.max", text("max 100000\n")),
    ("/sys/fs/cgroup/memory.max", text("max\n")),
];

impl NodeFiles {
    /// Creates an inode of the initial tree. The program owns the directories on the disk, so it can write anywhere.
    fn add_system_inode(&mut self, id: InodeId, path: &str, kind: InodeKind) {
        let mount = match path.split('/').nth(1) {
            Some("dev") => Mount::Memory,
            Some("proc") => Mount::Proc,
            Some("sys") => Mount::Sys,
            _ => Mount::Disk,
        };
        let permissions = match (&kind, mount) {
            _ if id == SHARED_MEMORY || path.ends_with("/tmp") => 0o1777,
            (Link(_), _) => 0o777,
            (Device(_), _) => 0o666,
            (Directory, Mount::Disk | Mount::Memory) => 0o755,
            (Directory, _) => 0o555,
            (_, Mount::Disk) => 0o644,
            _ => 0o444,
        };
        let mut inode = Inode::new(kind, mount, permissions, self.formatted_at);
        inode.is_unpopulated = matches!(inode.kind, Directory) && id < TREE.len();
        if !(inode.is_unpopulated && mount == Mount::Disk) {
            inode.owner = 0;
        }
        self.inodes.insert(id, inode);
    }

    /// Creates the root and its entries, before the first path is resolved.
    pub(super) fn plant_tree(&mut self) {
        if !self.inodes.contains_key(&ROOT) {
            self.add_system_inode(ROOT, "", Directory);
            self.populate(ROOT);
        }
    }

    fn populate(&mut self, directory: InodeId) {
        if !std::mem::take(&mut self.inode_mut(directory).is_unpopulated) {
            return;
        }
        for (id, (path, kind)) in TREE.iter().enumerate() {
            if let Some([b'/', name @ ..]) = path.as_bytes().strip_prefix(TREE[directory].0.as_bytes())
                && !name.contains(&b'/')
            {
                self.add_system_inode(id, path, kind.clone());
                self.names.install((directory, name.to_vec()), id);
            }
        }
    }

    fn add_process_entry(&mut self, directory: InodeId, name: impl ToString, id: InodeId, kind: InodeKind) {
        if !self.inodes.contains_key(&id) {
            self.add_system_inode(id, "/proc", kind);
            self.names.install((directory, name.to_string().into()), id);
        }
    }

    /// Puts a file of the test under an absolute path, and creates the directories that lead to it.
    pub(super) fn install(&mut self, path: &str, contents: &[u8]) {
        self.plant_tree();
        let mut names =
            path.split('/').filter(|name| !matches!(*name, "" | ".")).map(str::as_bytes).peekable();
        let mut inode = ROOT;
        while let Some(name) = names.next() {
            self.populate(inode);
            let (kind, permissions) = match self.names.get(inode, name) {
                _ if names.peek().is_none() => {
                    (InodeKind::File, if has_magic(contents) { 0o755 } else { 0o644 })
                }
                Some(directory) if self.is_directory(directory) => {
                    inode = directory;
                    continue;
                }
                _ => (Directory, 0o755),
            };
            let entry = (inode, name.to_vec());
            inode = self.add_inode(Inode::new(kind, Mount::Disk, permissions, self.formatted_at));
            self.names.install(entry, inode);
        }
        self.store.install(inode, contents);
    }
}

impl FileCall<'_> {
    /// Creates the entries that a directory should have by now.
    fn update_directory(&mut self, directory: InodeId) {
        match directory {
            DESCRIPTORS => {
                for (fd, _) in self.caller.open_descriptors().collect::<Vec<_>>() {
                    self.files.add_process_entry(
                        directory,
                        fd,
                        FIRST_DESCRIPTOR + fd as usize,
                        Link(LinkTarget::Descriptor(fd)),
                    );
                }
            }
            TASKS => {
                for thread in process::thread_ids(self) {
                    let task = FIRST_TASK + thread as usize * INODES_PER_TASK;
                    self.files.add_process_entry(directory, thread, task, Directory);
                    for (id, (name, generate)) in (task + 1..).zip(THREAD_FILES) {
                        self.files.add_process_entry(
                            task,
                            name,
                            id,
                            Generated(FileGenerator::OfThread(generate, thread)),
                        );
                    }
                    self.files.inode_mut(task + NAME_FILE).permissions = 0o666;
                }
            }
            _ => self.files.populate(directory),
        }
    }

    /// Whether an inode is visible. Those of closed descriptors and ended threads are not.
    fn is_current(&self, inode: InodeId) -> bool {
        match inode {
            FIRST_TASK.. => {
                process::thread_ids(self).contains(&(((inode - FIRST_TASK) / INODES_PER_TASK) as i32))
            }
            FIRST_DESCRIPTOR..FIRST_TASK => {
                self.caller.path_object_id((inode - FIRST_DESCRIPTOR) as i32).is_ok()
            }
            _ => true,
        }
    }

    /// A process sees only itself in `/proc`, in the directory that is stored under the id of the first.
    fn stored_name<'a>(&self, directory: InodeId, name: &'a [u8]) -> &'a [u8] {
        if i64::from(self.caller.process.id()) == PROCESS_ID
            || TREE.get(directory).is_none_or(|(path, _)| *path != "/proc")
        {
            return name;
        }
        match name {
            b"1000" => b"",
            _ if name == b"self" || name == self.caller.process.id().to_string().as_bytes() => b"1000",
            _ => name,
        }
    }

    pub(super) fn child(&mut self, directory: InodeId, name: &[u8]) -> Option<InodeId> {
        self.update_directory(directory);
        let found = self.files.names.get(directory, self.stored_name(directory, name));
        found.or_else(|| self.import(directory, name)).filter(|inode| self.is_current(*inode))
    }

    pub(super) fn children(&mut self, directory: InodeId) -> Vec<(Vec<u8>, InodeId)> {
        self.update_directory(directory);
        let current = self.files.names.entries(directory).filter(|(_, inode)| self.is_current(*inode));
        current.map(|(name, inode)| (name.to_vec(), inode)).collect()
    }

    /// Opens a device, and returns the descriptor.
    pub(super) fn open_device(&mut self, device: CharacterDevice, flags: i32) -> CallResult {
        let kind = match device {
            CharacterDevice::Null => ObjectKind::Null,
            CharacterDevice::Zero => ObjectKind::Zero { is_full: false },
            CharacterDevice::Full => ObjectKind::Zero { is_full: true },
            CharacterDevice::Random | CharacterDevice::Urandom => ObjectKind::Random,
            CharacterDevice::Console(console) => ObjectKind::Console(console),
        };
        self.objects.open(self.caller, kind, flags)
    }

    /// Returns what `readlink` reports.
    pub(super) fn link_text(&mut self, link: &LinkTarget) -> CallResult<Vec<u8>> {
        let file = match link {
            LinkTarget::Path(path) => return Ok(path.to_vec()),
            LinkTarget::Executable if self.caller.process.space.has_own_runtime() => {
                ResolvedFile::Inode(self.executable().ok_or(Errno(ENOENT))?)
            }
            LinkTarget::Executable => {
                return Ok(format!(
                    "{WORKING_DIRECTORY}/{}",
                    self.caller.process.space.launch().arguments[0]
                )
                .into());
            }
            LinkTarget::Descriptor(fd) => self.origin(*fd)?,
            LinkTarget::WorkingDirectory => self.origin(AT_FDCWD)?,
        };
        Ok(match file {
            ResolvedFile::Inode(inode) => self.files.absolute_path(inode),
            ResolvedFile::Anonymous(id) => self.objects.object_link(id).into(),
        })
    }

    /// Returns where a link leads that has no path.
    pub(super) fn follow_magic(&mut self, link: &LinkTarget) -> CallResult<ResolvedFile> {
        match link {
            LinkTarget::Descriptor(fd) => self.origin(*fd),
            LinkTarget::WorkingDirectory => self.origin(AT_FDCWD),
            LinkTarget::Executable => self.executable().map(ResolvedFile::Inode).ok_or(Errno(ENOENT)),
            LinkTarget::Path(_) => unreachable!("a path is walked"),
        }
    }

    /// Takes a write to a file that changes the kernel's state. Returns false for any other file.
    pub(super) fn write_generated(&mut self, inode: InodeId, buffers: IoBuffers) -> CallResult<bool> {
        let Some(thread) = self.thread_named_by(inode) else { return Ok(false) };
        let length = self.caller.length_of(buffers)?;
        self.caller.gather(buffers, length)?;
        self.caller.process.threads.set_name(thread, &self.caller.scratch.clone());
        Ok(true)
    }

    /// Returns the thread that a write to a file renames, which is how glibc names another thread.
    fn thread_named_by(&self, inode: InodeId) -> Option<usize> {
        let index = inode.checked_sub(FIRST_TASK).filter(|index| index % INODES_PER_TASK == NAME_FILE)?;
        self.caller.process.threads.by_id((index / INODES_PER_TASK) as i32).ok()
    }

    /// Writes the current contents of a file, if it is a generated one.
    pub(super) fn generate(&mut self, inode: InodeId) {
        let contents = match self.files.inode(inode).kind {
            Generated(FileGenerator::Text(text)) => text.to_owned(),
            Generated(FileGenerator::OfNode(generate)) => generate(self),
            Generated(FileGenerator::OfThread(generate, _)) if inode < FIRST_TASK => {
                generate(self, self.caller.process.id())
            }
            Generated(FileGenerator::OfThread(generate, thread)) => generate(self, thread),
            _ => return,
        };
        self.files.store.generate(inode, contents.as_bytes());
    }

    /// Returns the inode of the process's executable. That of a function is the test, from which backtraces take names.
    pub(super) fn executable(&mut self) -> Option<InodeId> {
        if let Some(inode) = self.caller.process.space.executable_inode() {
            return Some(inode);
        }
        if !self.files.inodes.contains_key(&EXECUTABLE) {
            let kind = InodeKind::Real(crate::platform::sys_mappings::SharedPages::of_executable()?.into());
            let inode = Inode::new(kind, Mount::Disk, 0o755, self.files.formatted_at);
            self.files.inodes.insert(EXECUTABLE, Inode { owner: 0, ..inode });
        }
        Some(EXECUTABLE)
    }
}
