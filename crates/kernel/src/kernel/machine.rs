//! The calls that describe the machine and its use, and its source of randomness.

use super::CallStop::Errno;
use super::base::arguments::{Address, Length, choices, flags};
use super::calls::calls;
use super::{CallResult, Caller};
use crate::kernel::base::{CLOCK_TICK, MICRO};
use libc::*;
use seedfast_boundary::random::Random;

/// The version of Linux that programs see.
pub(super) const RELEASE: &str = "6.1.0";
/// The memory of every node, in bytes.
pub(super) const MEMORY: u64 = 16 << 30;
/// The resident memory that every program reports, in bytes. The true amount depends on earlier runs.
pub(super) const RESIDENT: u64 = 16 << 20;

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
    SYS_getrandom(to: Address, length: Length, flags: RandomFlags) => {
        if flags.has(GRND_RANDOM) && flags.has(GRND_INSECURE) {
            return Err(Errno(EINVAL));
        }
        fill_randomly(kernel.caller.writable(to, length)?, &mut kernel.random);
        Ok(length as i64)
    };
    SYS_uname(to: Address) => kernel.caller.put_system_name(to, kernel.cluster.own_name(kernel.setup.node));
    /// The machine has 16 GiB of memory, nearly all of it free, and no load.
    SYS_sysinfo(to: Address) => {
        let threads: usize = kernel.processes().map(|process| process.threads.running()).sum();
        kernel.caller.put_system_info(to, 1 + threads + kernel.program.processes.zombies().len())
    };
    /// The resident memory is constant, and the counters are zero.
    SYS_getrusage(scope: UsageScope, to: Address) => match scope {
        UsageScope::RUSAGE_SELF | UsageScope::RUSAGE_THREAD => {
            let used = kernel.caller.processor_time();
            kernel.caller.put_usage(to, used, RESIDENT)
        }
        UsageScope::RUSAGE_CHILDREN => kernel.caller.put_usage(to, 0, 0),
    };
    SYS_times(to: Address) => {
        let used = kernel.caller.processor_time() / CLOCK_TICK;
        if to != 0 {
            kernel.caller.put_struct(to, |times: &mut tms| times.tms_utime = used as i64)?;
        }
        Ok((kernel.caller.now() / CLOCK_TICK) as i64)
    };
}

fn fill_randomly(bytes: &mut [u8], random: &mut Random) {
    for chunk in bytes.chunks_mut(8) {
        chunk.copy_from_slice(&random.next().to_le_bytes()[..chunk.len()]);
    }
}

impl Caller {
    fn put_system_name(&mut self, to: usize, host: &str) -> CallResult {
        let set = |field: &mut [c_char], text: &str| {
            field.iter_mut().zip(text.bytes()).for_each(|(to, byte)| *to = byte as c_char)
        };
        self.put_struct(to, |name: &mut utsname| {
            set(&mut name.sysname, "Linux");
            set(&mut name.nodename, host);
            set(&mut name.release, RELEASE);
            set(&mut name.version, "#1 SMP");
            set(&mut name.machine, "x86_64");
            set(&mut name.domainname, "(none)");
        })?;
        Ok(0)
    }

    fn put_system_info(&mut self, to: usize, tasks: usize) -> CallResult {
        let uptime = self.now().div_ceil(1_000_000_000);
        self.put_struct(to, |info: &mut sysinfo| {
            info.uptime = uptime as i64;
            info.totalram = MEMORY;
            info.freeram = MEMORY - RESIDENT;
            info.procs = tasks as u16;
            info.mem_unit = 1;
        })?;
        Ok(0)
    }

    /// Writes a `rusage` with nanoseconds of processor time and bytes of resident memory.
    fn put_usage(&mut self, to: usize, used: u64, resident: u64) -> CallResult {
        self.put_struct(to, |usage: &mut rusage| usage.ru_maxrss = (resident >> 10) as i64)?;
        self.put_duration(to, used, MICRO)
    }
}
