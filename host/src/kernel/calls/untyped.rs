//! The table of system calls, and those that need no state beyond the clocks and the memory.

use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::descriptors::{IoBuffers, ObjectKind};
use crate::kernel::{CallResult, Kernel, SystemCall, pseudo};
use libc::*;

impl Kernel {
    /// Attempts a call of a thread.
    #[expect(non_upper_case_globals, reason = "libc names the system calls so")]
    pub(super) fn dispatch_untyped(&mut self, thread: usize, call: &SystemCall) -> CallResult {
        let [a, b, c, d, e, f] = call.arguments;
        let (fd, here) = (a as i32, AT_FDCWD);
        match call.number {
            SYS_socketpair => self.pipe(d, b as i32, b as i32 & 0xf != SOCK_STREAM),

            SYS_io_uring_setup => self.ring_setup(a as u32, b),
            SYS_io_uring_enter => self.ring_enter(fd, b as u32, c as u32, d as u32, e),
            SYS_io_uring_register => self.ring_register(fd, b as u32, c),

            SYS_socket => self.socket(a as i32, b as i32),
            SYS_bind => self.bind(fd, b, c as u32),
            SYS_listen => self.listen(fd),
            SYS_accept => self.accept(fd, b, c, 0),
            SYS_accept4 => self.accept(fd, b, c, d as i32),
            SYS_connect => self.connect(fd, b, c as u32),
            SYS_shutdown => self.shutdown(fd, b as i32),
            SYS_getsockname => self.socket_name(fd, b, c, false),
            SYS_getpeername => self.socket_name(fd, b, c, true),
            SYS_setsockopt => self.set_option(fd, b as i32, c as i32, d, e as u32),
            SYS_getsockopt => self.get_option(fd, b as i32, c as i32, d, e),
            SYS_sendto => self.send(fd, IoBuffers::One(b, c), d as i32, (e, f as u32)),
            SYS_recvfrom => self.recv(fd, IoBuffers::One(b, c), d as i32, (e, f)),
            SYS_sendmsg => self.transfer_message(fd, b, c as i32, true),
            SYS_recvmsg => self.transfer_message(fd, b, c as i32, false),
            SYS_sendmmsg => self.transfer_first_message(fd, b, d as i32, true),
            SYS_recvmmsg => self.transfer_first_message(fd, b, d as i32, false),
            pseudo::RESOLVE => self.resolve(a, b),

            SYS_open => self.open(here, a, b as i32, c as u32),
            SYS_openat => self.open(fd, b, c as i32, d as u32),
            SYS_creat => self.open(here, a, O_CREAT | O_WRONLY | O_TRUNC, b as u32),
            SYS_mkdir => self.make_directory(here, a, b as u32),
            SYS_mkdirat => self.make_directory(fd, b, c as u32),
            SYS_unlink => self.remove(here, a, false),
            SYS_rmdir => self.remove(here, a, true),
            SYS_unlinkat => self.remove(fd, b, c as i32 & AT_REMOVEDIR != 0),
            SYS_rename => self.rename((here, a), (here, b), 0),
            SYS_renameat => self.rename((fd, b), (c as i32, d), 0),
            SYS_renameat2 => self.rename((fd, b), (c as i32, d), e as u32),
            SYS_link => self.link((here, a), (here, b)),
            SYS_linkat => self.link((fd, b), (c as i32, d)),
            SYS_getdents64 => self.list(fd, b, c as u32 as usize),
            SYS_stat | SYS_lstat => self.status(here, a, b, false),
            SYS_fstat => self.status(fd, 0, b, false),
            SYS_newfstatat => self.status(fd, b, c, false),
            SYS_statx => self.status(fd, b, e, true),
            SYS_statfs => self.file_system_status(b),
            SYS_chmod => self.find(here, a).map(|inode| self.set_permissions(inode, b as u32)),
            SYS_fchmodat => self.find(fd, b).map(|inode| self.set_permissions(inode, c as u32)),
            SYS_fchmod => self.inode_of(fd).map(|inode| self.set_permissions(inode, b as u32)),
            SYS_access | SYS_chown => self.find(here, a).map(|_| 0),
            SYS_faccessat | SYS_faccessat2 => self.find(fd, b).map(|_| 0),
            SYS_readlink => self.read_link((here, a), b, c),
            SYS_readlinkat => self.read_link((fd, b), c, d),
            SYS_getcwd => self.working_directory(a, b),
            SYS_chdir => self.change_directory(a),
            // A node runs one process, so that no lock of a file is ever contended.
            SYS_flock | SYS_fchown => self.object_id(fd).map(|_| 0),

            pseudo::PANIC => self.panic(a, b),
            pseudo::FAULT | pseudo::SPIN | pseudo::REAL_CLOCK => Err(self.stopped(thread, call)),

            SYS_mmap => self.map(a, b, c as i32, d as i32, e as i32, f),
            SYS_munmap => {
                self.space.map(Some(a), b, PROT_NONE);
                Ok(0)
            }
            SYS_mprotect => {
                self.space.protect(a, b, c as i32);
                Ok(0)
            }
            SYS_madvise => {
                if c as i32 == MADV_DONTNEED {
                    self.space.discard(a, b);
                }
                Ok(0)
            }
            SYS_mremap => Err(Errno(ENOMEM)),

            _ => self.describe_machine(call),
        }
    }

    /// Attempts the calls that only ask about the machine, or set what is not simulated.
    #[expect(non_upper_case_globals, reason = "libc names the system calls so")]
    fn describe_machine(&mut self, call: &SystemCall) -> CallResult {
        match call.number {
            SYS_umask => Ok(crate::kernel::files::UMASK.into()),
            SYS_utimensat | SYS_mlock | SYS_munlock | SYS_mlockall | SYS_msync => Ok(0),
            // Callers have to cope with kernels that lack these, and then use calls that are simulated.
            SYS_pidfd_open | SYS_openat2 | SYS_mbind | SYS_get_mempolicy | SYS_mincore => Err(Errno(ENOSYS)),
            SYS_fork | SYS_vfork | SYS_clone | SYS_clone3 | SYS_execve | SYS_execveat => {
                Err(Refused("a child process"))
            }
            SYS_symlink | SYS_symlinkat => Err(Refused("a symbolic link")),
            SYS_inotify_init | SYS_inotify_init1 => Err(Refused("inotify")),
            _ => Err(Refused("a system call")),
        }
    }

    fn map(
        &mut self,
        at: usize,
        length: usize,
        protection: i32,
        flags: i32,
        fd: i32,
        offset: usize,
    ) -> CallResult {
        if flags & MAP_ANONYMOUS == 0 {
            return self.ring_memory(fd, offset)?.ok_or(Refused("a mapped file"));
        }
        let fixed = (flags & MAP_FIXED != 0).then_some(at);
        self.space.map(fixed, length, protection).map(|start| start as i64).ok_or(Errno(ENOMEM))
    }
}
