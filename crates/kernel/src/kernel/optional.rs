//! What servers try and can do without: calls that need privileges, and facilities that a build of Linux may lack.

use super::CallStop::Errno;
use super::calls::calls;
use super::descriptors::ObjectTable;
use super::sockets::TYPE_MASK;
use super::{Caller, SystemCall};
use libc::*;

calls! { |kernel, _|
    /// No program has the capability for these.
    SYS_mount() => Err(Errno(EPERM));
    /// No program has the capability for these.
    SYS_sethostname() => Err(Errno(EPERM));
    /// `ENOSYS`, as in a kernel that is built without them.
    SYS_perf_event_open() => Err(Errno(ENOSYS));
    /// `ENOSYS`, as in a kernel that is built without them.
    SYS_bpf() => Err(Errno(ENOSYS));
    /// `ENOSYS`, as in a kernel that is built without them.
    SYS_keyctl() => Err(Errno(ENOSYS));
    /// `ENOSYS`, as in a kernel that is built without them.
    SYS_userfaultfd() => Err(Errno(ENOSYS));
    /// `ENOSYS`, as in a kernel that is built without them.
    SYS_pkey_alloc() => Err(Errno(ENOSYS));
    /// `ENOSYS`, as in a kernel that is built without them.
    SYS_seccomp() => Err(Errno(ENOSYS));
    /// `ENOSYS`, as in a kernel that is built without them.
    SYS_landlock_create_ruleset() => Err(Errno(ENOSYS));
    /// `ENOSYS`, as in a kernel that is built without them.
    SYS_name_to_handle_at() => Err(Errno(ENOSYS));
}

/// Returns the error that an executable gets instead of a refusal, if the call also fails for an unprivileged service on
/// a Linux with few options. The user cannot take the call out, and servers are written to do without it.
#[cold]
#[expect(non_upper_case_globals, reason = "libc names the system calls so")]
pub(super) fn error_when_restricted(
    call: &SystemCall,
    caller: &Caller,
    objects: &ObjectTable,
) -> Option<i32> {
    let [first, second, third, ..] = call.arguments.map(|word| word as i32);
    Some(match call.number {
        SYS_chroot | SYS_pivot_root | SYS_umount2 | SYS_unshare | SYS_setns | SYS_setdomainname => EPERM,
        SYS_ptrace | SYS_process_vm_readv | SYS_process_vm_writev | SYS_pidfd_getfd | SYS_kcmp => EPERM,
        SYS_syslog | SYS_adjtimex | SYS_clock_adjtime | SYS_iopl | SYS_ioperm | SYS_acct | SYS_reboot => {
            EPERM
        }
        SYS_fanotify_init | SYS_quotactl | SYS_memfd_secret => ENOSYS,
        SYS_add_key | SYS_request_key | SYS_move_pages | SYS_migrate_pages => ENOSYS,
        SYS_sched_getattr | SYS_sched_setattr | SYS_futex_waitv | SYS_process_madvise => ENOSYS,
        SYS_prctl if first == PR_SET_MM => EPERM,
        SYS_prctl => EINVAL,
        SYS_socket if first == AF_NETLINK => EPROTONOSUPPORT,
        SYS_socket if second & TYPE_MASK as i32 == SOCK_RAW => EPERM,
        SYS_socket if matches!(third, IPPROTO_ICMP | IPPROTO_ICMPV6) => EACCES,
        SYS_socket => EPROTONOSUPPORT,
        SYS_ioctl if caller.object_id(first).is_ok_and(|id| objects.terminal(id).is_none()) => ENOTTY,
        SYS_getsockopt | SYS_setsockopt => ENOPROTOOPT,
        _ => return None,
    })
}
