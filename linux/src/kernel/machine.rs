//! The calls that describe the machine and its use, and its source of randomness.

use super::CallStop::Errno;
use super::arguments::{Address, Length, choices, flags};
use super::calls::calls;
use super::time::MICRO;
use super::{CallResult, Kernel};
use libc::*;
use std::mem::offset_of;

/// The version of Linux that programs see.
pub(super) const RELEASE: &str = "6.1.0";
/// The memory of every node, in bytes.
pub(super) const MEMORY: u64 = 16 << 30;
/// The resident memory that every program reports, in bytes. The true amount depends on earlier runs.
pub(super) const RESIDENT: u64 = 16 << 20;
/// The unit of `times`, in nanoseconds.
pub(super) const CLOCK_TICK: u64 = 10_000_000;

flags! {
    struct RandomFlags {
        modelled: [],
        ignored: [GRND_NONBLOCK | GRND_RANDOM | GRND_INSECURE => "the generator is always ready"],
        otherwise: EINVAL,
    }
}

choices! {
    enum UsageScope { modelled: [RUSAGE_SELF, RUSAGE_THREAD, RUSAGE_CHILDREN], otherwise: EINVAL }
}

calls! { |kernel, _|
    /// The bytes come from the seed.
    SYS_getrandom(to: Address, length: Length, flags: RandomFlags) =>
        if flags.has(GRND_RANDOM) && flags.has(GRND_INSECURE) { Err(Errno(EINVAL)) } else { kernel.fill_randomly(to, length) };
    SYS_uname(to: Address) => kernel.put_system_name(to);
    /// The machine has 16 GiB of free memory, and no load.
    SYS_sysinfo(to: Address) => kernel.put_system_info(to);
    /// The resident memory is constant, and the counters are zero.
    SYS_getrusage(scope: UsageScope, to: Address) => kernel.put_usage(scope, to);
    SYS_times(to: Address) => {
        let used = kernel.caller.processor_time() / CLOCK_TICK;
        if to != 0 {
            kernel.caller.put_fields(to, size_of::<tms>(), &[(0, &used.to_ne_bytes())])?;
        }
        Ok((kernel.caller.now() / CLOCK_TICK) as i64)
    };
}

impl Kernel {
    pub(super) fn fill_randomly(&mut self, to: usize, length: usize) -> CallResult {
        for chunk in self.caller.writable(to, length)?.chunks_mut(8) {
            chunk.copy_from_slice(&self.random.next().to_le_bytes()[..chunk.len()]);
        }
        Ok(length as i64)
    }

    fn put_system_name(&mut self, to: usize) -> CallResult {
        let name = self.cluster.names[usize::from(self.setup.node)].clone();
        let fields = [
            (offset_of!(utsname, sysname), &b"Linux"[..]),
            (offset_of!(utsname, nodename), name.as_bytes()),
            (offset_of!(utsname, release), RELEASE.as_bytes()),
            (offset_of!(utsname, version), b"#1 SMP"),
            (offset_of!(utsname, machine), b"x86_64"),
            (offset_of!(utsname, domainname), b"(none)"),
        ];
        self.caller.put_fields(to, size_of::<utsname>(), &fields)
    }

    fn put_system_info(&mut self, to: usize) -> CallResult {
        let (uptime, memory) =
            (self.caller.now().div_ceil(1_000_000_000).to_ne_bytes(), MEMORY.to_ne_bytes());
        let fields = [
            (offset_of!(sysinfo, uptime), &uptime[..]),
            (offset_of!(sysinfo, totalram), &memory),
            (offset_of!(sysinfo, freeram), &memory),
            (offset_of!(sysinfo, procs), &[2]),
            (offset_of!(sysinfo, mem_unit), &[1]),
        ];
        self.caller.put_fields(to, size_of::<sysinfo>(), &fields)
    }

    fn put_usage(&mut self, scope: UsageScope, to: usize) -> CallResult {
        let (used, resident) = match scope {
            UsageScope::RUSAGE_SELF | UsageScope::RUSAGE_THREAD => {
                (self.caller.processor_time(), RESIDENT >> 10)
            }
            UsageScope::RUSAGE_CHILDREN => (0, 0),
        };
        self.caller.put_fields(
            to,
            size_of::<rusage>(),
            &[(offset_of!(rusage, ru_maxrss), &resident.to_ne_bytes())],
        )?;
        self.caller.put_duration(to, used, MICRO)
    }
}
