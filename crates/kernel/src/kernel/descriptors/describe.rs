//! How objects that are no files appear in reports, in `fstat` and in `/proc`.

use super::{ObjectKind, ObjectTable};
use crate::kernel::Kernel;
use crate::kernel::base::ObjectId;
use crate::kernel::console::ConsoleKind;
use libc::{S_IFCHR, S_IFIFO, S_IFSOCK};

impl ObjectTable {
    pub(in crate::kernel) fn kind_of(&self, id: ObjectId) -> Option<&ObjectKind> {
        self.peek(id).map(|object| &object.kind)
    }

    /// Returns the type and the permissions of an object that is no file.
    pub(in crate::kernel) fn object_mode(&self, id: ObjectId) -> u32 {
        match self.kind_of(id) {
            Some(kind) if kind.is_socket() => S_IFSOCK | 0o777,
            Some(kind) if kind.is_pipe() => S_IFIFO | 0o600,
            Some(kind) if kind.is_anonymous() => 0o600,
            _ => S_IFCHR | 0o666,
        }
    }

    /// Returns the inode of an object that is no file. The ends of a pipe share one, and so do anonymous objects.
    pub(in crate::kernel) fn object_inode_number(&self, id: ObjectId) -> u64 {
        const ANONYMOUS: u64 = 1;
        match self.kind_of(id) {
            Some(kind) if kind.is_anonymous() => ANONYMOUS,
            Some(ObjectKind::Pipe(end)) => ANONYMOUS + 1 + end.pipe.borrow().number as u64,
            _ => ANONYMOUS + 1 + id as u64,
        }
    }

    /// Returns the target of an object's link in `/proc/self/fd`.
    pub(in crate::kernel) fn object_link(&self, id: ObjectId) -> String {
        let class = match self.kind_of(id) {
            Some(kind) if kind.is_socket() => return format!("socket:[{}]", self.object_inode_number(id)),
            Some(kind) if kind.is_pipe() => return format!("pipe:[{}]", self.object_inode_number(id)),
            Some(ObjectKind::Counter(_)) => "eventfd",
            Some(ObjectKind::Timer { .. }) => "timerfd",
            Some(ObjectKind::Signals(_)) => "signalfd",
            Some(ObjectKind::Watcher(_)) => return "anon_inode:inotify".into(),
            Some(ObjectKind::Process(_)) => "pidfd",
            Some(ObjectKind::Epoll(_)) => "eventpoll",
            Some(ObjectKind::Ring(_)) => "io_uring",
            // The only device without an inode is the standard input.
            _ => return "/dev/null".into(),
        };
        format!("anon_inode:[{class}]")
    }
}

impl Kernel {
    /// Describes an object in the user's terms.
    pub(in crate::kernel) fn describe_object(&self, id: ObjectId) -> String {
        let Some(kind) = self.objects.kind_of(id) else { return "a closed descriptor".into() };
        match kind {
            ObjectKind::File(open) => self.files.path_of(open.inode()),
            ObjectKind::Zero { is_full } => if *is_full { "/dev/full" } else { "/dev/zero" }.into(),
            ObjectKind::Console(ConsoleKind::Output) => "standard output".into(),
            ObjectKind::Console(ConsoleKind::Errors) => "standard error".into(),
            ObjectKind::Console(_) => "the device for observations".into(),
            ObjectKind::Null => "/dev/null".into(),
            ObjectKind::Random => "/dev/urandom".into(),
            ObjectKind::Socket(socket) => self.network.describe_socket(socket, &self.cluster.names),
            ObjectKind::Pipe(_) if self.objects.fifo_inode(id).is_some() => "a FIFO".into(),
            ObjectKind::Pipe(_) => "a pipe".into(),
            ObjectKind::Unix(socket) => socket.describe(),
            ObjectKind::Netlink(_) => "a netlink socket".into(),
            ObjectKind::Terminal(end) if end.is_master => format!("the master of /dev/pts/{}", end.number),
            ObjectKind::Terminal(end) => format!("/dev/pts/{}", end.number),
            ObjectKind::Counter(_) => "an eventfd".into(),
            ObjectKind::Timer { .. } => "a timerfd".into(),
            ObjectKind::Signals(_) => "a signalfd".into(),
            ObjectKind::Watcher(_) => "an inotify instance".into(),
            ObjectKind::Process(id) => format!("a pidfd of process {id}"),
            ObjectKind::Epoll(_) => "an epoll instance".into(),
            ObjectKind::Ring(_) => "an io_uring".into(),
        }
    }
}
