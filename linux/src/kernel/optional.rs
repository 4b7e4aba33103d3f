//! What servers try and can do without: calls that need privileges, and facilities that a build of Linux may lack.

use super::CallStop::{Errno, Refused};
use super::arguments::Address;
use super::calls::calls;
use super::{CallResult, Kernel};
use libc::*;

/// The versions of `capget(2)`. The first has one word for each of the three sets, and the others have two.
const CAPABILITY_VERSIONS: [u32; 3] = [0x1998_0330, 0x2007_1026, 0x2008_0522];

calls! { |kernel, _|
    /// A program has no capabilities.
    SYS_capget(header: Address, sets: Address) => match kernel.capability_bytes(header) {
        Ok(_) | Err(Errno(EINVAL)) if sets == 0 => Ok(0),
        length => kernel.put_fields(sets, length?, &[]),
    };
    /// A program has no capabilities.
    SYS_capset(header: Address, sets: Address) => {
        let length = kernel.capability_bytes(header)?;
        if kernel.space.bytes(sets, length)?.iter().all(|byte| *byte == 0) { Ok(0) } else { Err(Errno(EPERM)) }
    };
    /// A program has no capabilities.
    SYS_mount() => Err(Errno(EPERM));
    /// A program has no capabilities.
    SYS_sethostname() => Err(Errno(EPERM));
    /// An executable gets `ENOSYS`. A function is refused, with its line.
    SYS_inotify_init() => kernel.without_inotify();
    /// An executable gets `ENOSYS`. A function is refused, with its line.
    SYS_inotify_init1() => kernel.without_inotify();
    /// `ENOSYS`, as in a kernel that is built without them.
    SYS_io_setup() => Err(Errno(ENOSYS));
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

impl Kernel {
    /// Returns the length of the sets of capabilities. An unknown version is replaced with the newest.
    fn capability_bytes(&mut self, header: usize) -> CallResult<usize> {
        let version = self.get_u32(header)?;
        if !CAPABILITY_VERSIONS.contains(&version) {
            return self.put(header, &CAPABILITY_VERSIONS[2].to_ne_bytes()).and(Err(Errno(EINVAL)));
        }
        let process = self.get_u32(header + 4)? as i32;
        if self.program.threads.by_id(process).is_err() {
            self.named_process(process)?;
        }
        Ok(if version == CAPABILITY_VERSIONS[0] { 12 } else { 24 })
    }

    /// The user cannot take the call out of an executable, and most of those fall back to polling.
    fn without_inotify(&self) -> CallResult {
        Err(if self.runs_image() { Errno(ENOSYS) } else { Refused("inotify") })
    }
}
