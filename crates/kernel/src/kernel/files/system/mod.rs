//! The initial tree: the directories, devices and files that libraries expect.
//!
//! The entries of a directory are created when it is first used, so that a new node costs almost nothing. Their inode
//! numbers are fixed, because libc reads some files only once in a process, which must not show in a later run.

mod machine;
mod net;
mod tasks;

use super::inodes::{CharacterDevice, Inode, InodeKind, LinkTarget, Mount};
use super::names::ROOT;
use super::paths::ResolvedFile;
use super::root::TREE_INODES;
use super::{FileCall, InodeId, NodeFiles, WORKING_DIRECTORY};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::ObjectId;
use crate::kernel::console::{ANTITHESIS_DIRECTORY, ANTITHESIS_PATH, ConsoleKind, OBSERVATIONS_PATH};
use crate::kernel::descriptors::ObjectKind;
use crate::kernel::machine::RELEASE;
use crate::kernel::processes::ProcessTable;
use crate::kernel::settings::container::MOUNTABLE_DEVICES;
use crate::kernel::terminals::{TerminalDevice, TerminalTable};
use crate::platform::{FileContents, has_magic};
use InodeKind::{Device, Directory, Generated, Link};
use libc::ENOENT;
use std::borrow::Cow;
use std::sync::Arc;
use tasks::ProcEntry;

/// What the generated files show of the node, beside its files and the caller.
pub(super) struct NodeView<'a> {
    pub(super) network: &'a crate::kernel::network::NetworkStack,
    pub(super) setup: &'a crate::kernel::NodeSetup,
    pub(super) processes: &'a mut ProcessTable,
    pub(super) terminals: &'a mut TerminalTable,
}

/// Writes the contents of a file.
#[derive(Clone, Copy)]
pub(super) enum FileGenerator {
    Text(&'static str),
    OfNode(fn(&mut FileCall<'_>) -> String),
    /// The number of the inode says which file of which task it is.
    OfTask,
}

const fn text(text: &'static str) -> InodeKind {
    Generated(FileGenerator::Text(text))
}

const fn of_node(generate: fn(&mut FileCall<'_>) -> String) -> InodeKind {
    Generated(FileGenerator::OfNode(generate))
}

const fn link(path: &'static str) -> InodeKind {
    Link(LinkTarget::Path(Cow::Borrowed(path.as_bytes())))
}

/// The inodes that the kernel refers to, which are the first of [`TREE`].
pub(in crate::kernel) const HOME: InodeId = 1;
const PROC: InodeId = 2;
const TERMINALS: InodeId = 3;
pub(super) const SHARED_MEMORY: InodeId = 4;
pub(super) const DATA: InodeId = 5;
/// The inode of `/dev/pts/0`.
const FIRST_TERMINAL: InodeId = 1 << 31;
/// The inode behind `/proc/self/exe`. Those of programs' files follow it.
pub(super) const EXECUTABLE: InodeId = TREE.len();

pub const USUAL_USERS: &str =
    "root:x:0:0:root:/root:/bin/sh\nservice:x:1000:1000::/srv:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n";
pub const USUAL_GROUPS: &str = "root:x:0:\nservice:x:1000:\nnogroup:x:65534:\n";
/// The only entries of [`TREE`] on the disk that a node with a root of its own has, as from a container engine.
const ENGINE_FILES: [&str; 5] =
    ["/etc/hostname", "/etc/hosts", "/etc/mtab", "/etc/resolv.conf", ANTITHESIS_DIRECTORY];

/// The index of an entry is its inode.
const TREE: &[(&str, InodeKind)] = &[
    ("", Directory),
    (WORKING_DIRECTORY, Directory),
    ("/proc", Directory),
    ("/dev/pts", Directory),
    ("/dev/shm", Directory),
    ("/data", Directory),
    ("/run", Directory),
    ("/run/lock", Directory),
    ("/tmp", Directory),
    ("/var", Directory),
    ("/var/lib", Directory),
    ("/var/lock", link("/run/lock")),
    ("/var/log", Directory),
    ("/var/run", Directory),
    ("/var/tmp", Directory),
    ("/dev", Directory),
    ("/dev/fd", link("/proc/self/fd")),
    ("/dev/full", Device(CharacterDevice::Full)),
    ("/dev/null", Device(CharacterDevice::Null)),
    ("/dev/ptmx", Device(CharacterDevice::Terminal(TerminalDevice::Multiplexer))),
    ("/dev/random", Device(CharacterDevice::Random)),
    ("/dev/stderr", link("/proc/self/fd/2")),
    ("/dev/stdin", link("/proc/self/fd/0")),
    ("/dev/stdout", link("/proc/self/fd/1")),
    ("/dev/tty", Device(CharacterDevice::Terminal(TerminalDevice::Controlling))),
    ("/dev/urandom", Device(CharacterDevice::Urandom)),
    ("/dev/zero", Device(CharacterDevice::Zero)),
    (ANTITHESIS_PATH, Device(CharacterDevice::Console(ConsoleKind::Antithesis))),
    (OBSERVATIONS_PATH, Device(CharacterDevice::Console(ConsoleKind::Observations))),
    ("/etc", Directory),
    ("/etc/group", text(USUAL_GROUPS)),
    ("/etc/hostname", of_node(machine::host_name)),
    ("/etc/hosts", of_node(machine::hosts)),
    ("/etc/localtime", of_node(machine::time_zone)),
    ("/etc/machine-id", of_node(machine::machine_id)),
    ("/etc/mtab", link("../proc/self/mounts")),
    ("/etc/os-release", text("PRETTY_NAME=\"Seedfast\"\nNAME=\"Seedfast\"\nID=seedfast\nVERSION_ID=\"1\"\n")),
    ("/etc/passwd", text(USUAL_USERS)),
    ("/etc/resolv.conf", of_node(|call| call.node.network.resolver_configuration(call.progress))),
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
    ("/proc/cpuinfo", of_node(machine::processors)),
    ("/proc/loadavg", of_node(machine::load)),
    ("/proc/meminfo", of_node(machine::memory)),
    ("/proc/mounts", link("self/mounts")),
    ("/proc/self", link("")),
    ("/proc/thread-self", link("")),
    ("/proc/locks", of_node(|call| call.list_locks())),
    ("/proc/tty", Directory),
    ("/proc/tty/drivers", text(machine::TERMINAL_DRIVERS)),
    ("/proc/vmstat", of_node(machine::paging)),
    ("/proc/stat", of_node(machine::activity)),
    ("/proc/uptime", of_node(machine::uptime)),
    ("/proc/version", of_node(|_| format!("Linux version {RELEASE} (seedfast) #1 SMP\n"))),
    ("/proc/net", Directory),
    ("/proc/net/arp", text(net::ARP)),
    ("/proc/net/dev", of_node(net::devices)),
    ("/proc/net/if_inet6", text(net::IPV6_ADDRESSES)),
    ("/proc/net/igmp", of_node(net::groups)),
    ("/proc/net/igmp6", of_node(net::ipv6_groups)),
    ("/proc/net/ipv6_route", of_node(net::ipv6_routes)),
    ("/proc/net/netlink", of_node(net::netlink)),
    ("/proc/net/packet", text(net::PACKET)),
    ("/proc/net/raw", of_node(net::raw::<{ libc::AF_INET }>)),
    ("/proc/net/raw6", of_node(net::raw::<{ libc::AF_INET6 }>)),
    ("/proc/net/route", of_node(net::routes)),
    ("/proc/net/snmp", of_node(net::tcp_statistics)),
    ("/proc/net/sockstat", of_node(net::socket_counts)),
    ("/proc/net/sockstat6", of_node(net::ipv6_socket_counts)),
    ("/proc/net/tcp", of_node(net::tcp::<{ libc::AF_INET }>)),
    ("/proc/net/tcp6", of_node(net::tcp::<{ libc::AF_INET6 }>)),
    ("/proc/net/udp", of_node(net::udp::<{ libc::AF_INET }>)),
    ("/proc/net/udp6", of_node(net::udp::<{ libc::AF_INET6 }>)),
    ("/proc/net/unix", of_node(net::unix)),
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
    ("/proc/sys/vm/min_free_kbytes", text("67584\n")),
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
    (ANTITHESIS_DIRECTORY, Directory),
    ("/run/antithesis/sdk.jsonl", link(ANTITHESIS_PATH)),
];

/// The files of `/proc/sys/fs` that are numbered down from [`FIRST_TERMINAL`]. In [`TREE`] they would renumber the files of
/// all programs, and with that change their traces.
const AIO_FILES: [(&str, InodeKind); 2] = [
    ("aio-max-nr", of_node(|_| format!("{}\n", crate::kernel::aio::MOST_EVENTS))),
    ("aio-nr", of_node(|call| format!("{}\n", call.objects.aio.reserved_events()))),
];

/// Returns the device that a mount of this path of the machine shows, if any.
pub(super) fn mountable_device(path: &std::path::Path) -> Option<InodeKind> {
    let path = path.to_str().filter(|path| MOUNTABLE_DEVICES.contains(path))?;
    TREE.iter().find(|(own, _)| *own == path).map(|(_, kind)| kind.clone())
}

impl NodeFiles {
    /// Creates an inode of the initial tree. The program owns the directories on the disk, so it can write anywhere.
    fn add_system_inode(&mut self, id: InodeId, path: &str, kind: InodeKind) {
        let mount = match path.split('/').nth(1) {
            _ if id == TERMINALS => Mount::Terminals,
            Some("dev") => Mount::Memory,
            Some("proc") => Mount::Proc,
            Some("sys") => Mount::Sys,
            _ => Mount::Disk,
        };
        let permissions = match (&kind, mount) {
            _ if id == SHARED_MEMORY || path.ends_with("/tmp") || path == "/run/lock" => 0o1777,
            (Link(_), _) => 0o777,
            (Device(_), _) => 0o666,
            (Directory, Mount::Disk | Mount::Memory | Mount::Terminals) => 0o755,
            (Directory, _) => 0o555,
            (_, Mount::Disk) => 0o644,
            _ => 0o444,
        };
        let mut inode = Inode::new(kind, mount, permissions, self.formatted_at);
        inode.is_unpopulated = matches!(inode.kind, Directory) && id < TREE.len();
        let is_own = (inode.is_unpopulated && mount == Mount::Disk) || path == ANTITHESIS_PATH;
        if is_own && (id != ROOT || self.machine.root.tree.is_none()) {
            inode.owner = self.machine.root.owner;
        }
        self.inodes.insert(id, inode);
    }

    /// Whether this is the device at [`ANTITHESIS_PATH`].
    pub(super) fn takes_assertions(&self, file: ResolvedFile) -> bool {
        let kind = file.inode().map(|id| &self.inode(id).kind);
        matches!(kind, Some(Device(CharacterDevice::Console(ConsoleKind::Antithesis))))
    }

    /// Creates an inode under a number whose former use may still be open.
    fn renew_inode(&mut self, id: InodeId, inode: Inode) {
        let opens = self.inodes.get(&id).map_or(0, |former| former.opens);
        self.inodes.insert(id, Inode { opens, ..inode });
    }

    /// Creates the root and its entries, before the first path is resolved.
    pub(super) fn plant_tree(&mut self) {
        if !self.inodes.contains_key(&ROOT) {
            self.add_system_inode(ROOT, "", Directory);
            self.populate(ROOT);
        }
    }

    pub(super) fn populate(&mut self, directory: InodeId) {
        if !std::mem::take(&mut self.inode_mut(directory).is_unpopulated) {
            return;
        }
        if TREE[directory].0 == "/proc/sys/fs" {
            for (id, (name, kind)) in (0..FIRST_TERMINAL).rev().zip(AIO_FILES) {
                self.add_system_inode(id, &format!("/proc/sys/fs/{name}"), kind);
                self.names.install((directory, name.into()), id);
            }
        }
        for (id, (path, kind)) in TREE.iter().enumerate() {
            if let Some([b'/', name @ ..]) = path.as_bytes().strip_prefix(TREE[directory].0.as_bytes())
                && !name.contains(&b'/')
            {
                self.add_system_inode(id, path, kind.clone());
                if directory != ROOT
                    || self.machine.root.tree.is_none()
                    || self.inode(id).mount != Mount::Disk
                {
                    self.names.install((directory, name.to_vec()), id);
                }
            }
        }
    }

    pub(super) fn add_engine_files(&mut self) {
        let marker = self.make_room("/.dockerenv");
        if self.names.get(marker.0, &marker.1).is_none() {
            let inode = self.add_inode(Inode::new(text(""), Mount::Disk, 0o755, self.formatted_at));
            self.names.install(marker, inode);
        }
        for (id, (path, kind)) in TREE.iter().enumerate().filter(|(_, (path, _))| ENGINE_FILES.contains(path))
        {
            let entry = self.make_room(path);
            // A mount takes precedence.
            if self.names.get(entry.0, &entry.1).is_none_or(|former| TREE_INODES.contains(&former)) {
                self.add_system_inode(id, path, kind.clone());
                self.names.install(entry, id);
            }
        }
    }

    /// Returns the link below which the test's replacements for the files of `/proc/self` are stored, if a name means that.
    pub(super) fn own_task_link(&mut self, directory: InodeId, name: &[u8]) -> Option<InodeId> {
        (directory == PROC && matches!(name, b"self" | b"1000")).then(|| self.own_child(PROC, b"self"))?
    }

    /// Puts a file into `/dev/shm` while the node runs, unless it is there.
    pub(in crate::kernel) fn install_in_memory(&mut self, path: &str, contents: &[u8]) -> InodeId {
        let name = path.strip_prefix("/dev/shm/").expect("only this directory is in memory").as_bytes();
        self.plant_tree();
        self.names.get(ROOT, b"dev").into_iter().for_each(|devices| self.populate(devices));
        self.names.get(SHARED_MEMORY, name).unwrap_or_else(|| {
            let inode = self.add_inode(Inode::new(InodeKind::File, Mount::Memory, 0o444, self.formatted_at));
            self.inode_mut(inode).owner = self.machine.root.owner;
            self.names.install((SHARED_MEMORY, name.to_vec()), inode);
            self.store.generate(inode, contents);
            inode
        })
    }

    /// Puts a file of the test under an absolute path, and creates the directories that lead to it.
    pub(super) fn install(&mut self, path: &str, contents: &Arc<FileContents>) {
        let entry = self.make_room(path);
        let inode = self.add_initial(entry, InodeKind::File, if has_magic(contents) { 0o755 } else { 0o644 });
        self.store.install(inode, contents);
        self.machine.copies.add(inode, contents);
    }
}

impl FileCall<'_> {
    /// Whether a stored entry exists. Those of processes and terminals outlast them.
    fn is_current(&self, directory: InodeId, inode: InodeId) -> bool {
        match directory {
            PROC => ProcEntry::of(inode).is_none(),
            TERMINALS => inode
                .checked_sub(FIRST_TERMINAL)
                .is_none_or(|number| self.node.terminals.is_listed(number as u32)),
            _ => true,
        }
    }

    pub(super) fn child(&mut self, directory: InodeId, name: &[u8]) -> Option<InodeId> {
        if ProcEntry::of(directory).is_some() {
            return self.task_child(directory, name);
        }
        self.files.populate(directory);
        let found = self.files.names.get(directory, name).filter(|inode| self.is_current(directory, *inode));
        let own = self.caller.process.id();
        // These two links depend on who looks them up.
        let path = match (directory, name) {
            (PROC, b"self") => own.to_string(),
            (PROC, b"thread-self") => format!("{own}/task/{}", self.caller.process.caller_id()?),
            (PROC, _) => return found.or_else(|| self.task_child(PROC, name)),
            _ => {
                return found
                    .or_else(|| self.files.import_lower(directory, name))
                    .or_else(|| self.import(directory, name));
            }
        };
        self.files.inode_mut(found?).kind = Link(LinkTarget::Path(path.into_bytes().into()));
        found
    }

    pub(super) fn children(&mut self, directory: InodeId) -> Vec<(Vec<u8>, InodeId)> {
        if ProcEntry::of(directory).is_some() {
            return self.task_children(directory);
        }
        self.files.populate(directory);
        self.files.import_all_lower(directory);
        let mut children = if directory == PROC { self.task_children(PROC) } else { Vec::new() };
        let stored =
            self.files.names.entries(directory).filter(|(_, inode)| self.is_current(directory, *inode));
        children.extend(stored.map(|(name, inode)| (name.to_vec(), inode)));
        children
    }

    /// Opens a device, and returns the descriptor.
    pub(super) fn open_device(&mut self, device: CharacterDevice, flags: i32) -> CallResult {
        let kind = match device {
            CharacterDevice::Terminal(device) => return self.open_terminal(device, flags),
            CharacterDevice::Null => ObjectKind::Null,
            CharacterDevice::Zero => ObjectKind::Zero { is_full: false },
            CharacterDevice::Full => ObjectKind::Zero { is_full: true },
            CharacterDevice::Random | CharacterDevice::Urandom => ObjectKind::Random,
            CharacterDevice::Console(console) => ObjectKind::Console(console),
        };
        self.objects.open(self.caller, kind, flags)
    }

    /// Opens a terminal, and gives a new one its file in `/dev/pts`.
    fn open_terminal(&mut self, device: TerminalDevice, flags: i32) -> CallResult {
        let object = self.objects.next_id();
        let fd = self.node.terminals.open(self.caller, self.objects, device, flags)?;
        if let Some(end) = self.objects.terminal(object).filter(|end| end.is_master) {
            let id = FIRST_TERMINAL + end.number as usize;
            let kind = Device(CharacterDevice::Terminal(TerminalDevice::Slave(end.number)));
            let inode = Inode::new(kind, Mount::Terminals, 0o620, self.caller.wall_clock().into());
            self.files.renew_inode(id, Inode { owner: self.caller.credentials().owner(), ..inode });
            self.files.names.install((TERMINALS, end.number.to_string().into()), id);
        }
        Ok(fd)
    }

    pub(in crate::kernel) fn open_slave(&mut self, number: u32, flags: i32) -> CallResult {
        self.open_descriptor(FIRST_TERMINAL + number as usize, flags)
    }

    /// Returns what `readlink` reports.
    pub(super) fn link_text(&mut self, link: &LinkTarget) -> CallResult<Vec<u8>> {
        Ok(match link {
            LinkTarget::Path(path) => path.to_vec(),
            LinkTarget::Executable(id) if self.inspected(*id)?.space.executable_inode().is_none() => {
                format!("{WORKING_DIRECTORY}/{}", self.inspected(*id)?.space.launch().arguments[0]).into()
            }
            magic => match self.follow_magic(magic)? {
                ResolvedFile::Inode(inode) => self.files.absolute_path(inode),
                ResolvedFile::Anonymous(id) => self.objects.object_link(id).into(),
            },
        })
    }

    /// Returns where a link leads that has no path.
    pub(super) fn follow_magic(&mut self, link: &LinkTarget) -> CallResult<ResolvedFile> {
        Ok(match *link {
            LinkTarget::Descriptor(id, fd) => {
                self.files.file_of(self.inspected(id)?.descriptors.entry(fd).or(Err(Errno(ENOENT)))?.object)
            }
            LinkTarget::WorkingDirectory(id) => ResolvedFile::Inode(self.inspected(id)?.working_directory),
            LinkTarget::Executable(id) => {
                let image = self.inspected(id)?.space.executable_inode();
                ResolvedFile::Inode(image.or_else(|| self.own_executable()).ok_or(Errno(ENOENT))?)
            }
            LinkTarget::Path(_) => unreachable!("a path is walked"),
        })
    }

    fn contents(&mut self, inode: InodeId) -> CallResult<Option<Vec<u8>>> {
        match self.files.inode(inode).kind {
            Generated(FileGenerator::Text(text)) => Ok(Some(text.into())),
            Generated(FileGenerator::OfNode(generate)) => Ok(Some(generate(self).into())),
            _ => ProcEntry::of(inode).map(|entry| self.task_contents(entry)).transpose(),
        }
    }

    /// Writes the current contents of a file, if it is a generated one outside `/proc`.
    pub(super) fn generate(&mut self, inode: InodeId) {
        if self.files.inode(inode).mount != Mount::Proc
            && let Ok(Some(contents)) = self.contents(inode)
        {
            self.files.store.generate(inode, &contents);
        }
    }

    /// Reads a file of `/proc` into `scratch`. Each open file keeps the text that it has begun, so that no line is torn.
    pub(super) fn read_snapshot(&mut self, id: ObjectId, most: usize, at: Option<u64>) -> CallResult<()> {
        let open = self.open_inode(id)?;
        let start = at.unwrap_or(open.position) as usize;
        let inode = open.inode;
        let text = match open.snapshot.take() {
            Some(text) if start > 0 => text,
            _ => self.contents(inode)?.unwrap_or_default().into(),
        };
        let count = text.len().saturating_sub(start).min(most);
        self.caller.scratch.extend(&text[start.min(text.len())..][..count]);
        let open = self.open_inode(id)?;
        open.snapshot = Some(text);
        if at.is_none() {
            open.position += count as u64;
        }
        Ok(())
    }

    /// Returns the inode of a function's executable. That is the test, from which backtraces take names.
    fn own_executable(&mut self) -> Option<InodeId> {
        if !self.files.inodes.contains_key(&EXECUTABLE) {
            let kind = InodeKind::Real(crate::platform::SharedPages::of_executable()?.into());
            let inode = Inode::new(kind, Mount::Disk, 0o755, self.files.formatted_at);
            self.files.inodes.insert(EXECUTABLE, inode);
        }
        Some(EXECUTABLE)
    }
}
