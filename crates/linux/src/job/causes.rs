//! Names the cause when the machine denies a request of Seedfast, or a job ends unexpectedly.

use super::sys_job::hard_limit;
use crate::platform::executable::sys_reaper::KILLED_CHILD;
use seedfast_campaign::executor::EXHAUSTED;
use seedfast_campaign::files::plain;
use std::fs::read_to_string;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

/// Returns the sentence for an action that has failed in a process, which still exists.
pub(crate) fn denied(action: &str, error: &io::Error, process: u32) -> String {
    let remedy = match error.raw_os_error() {
        Some(libc::EAGAIN) => "raise `ulimit -u` or the container's `pids.max`, or run fewer jobs",
        Some(libc::EMFILE) => "raise `ulimit -n`",
        Some(libc::ENFILE) => "raise `fs.file-max`",
        Some(libc::EFBIG) => "remove the limit of `ulimit -f`",
        Some(libc::ENOMEM) if has_most_mappings(process) => "raise `vm.max_map_count`",
        Some(libc::ENOMEM | libc::ENOSPC) => {
            limit_of_reservations().unwrap_or("free some memory, or run fewer jobs")
        }
        _ => return format!("this machine does not let Seedfast {action} ({})", plain(error)),
    };
    format!("{EXHAUSTED}this machine does not let Seedfast {action} ({}); {remedy}", plain(error))
}

fn memory_setting(name: &str) -> Option<usize> {
    read_to_string(format!("/proc/sys/vm/{name}")).ok()?.trim().parse().ok()
}

fn has_most_mappings(process: u32) -> bool {
    /// Linux keeps room for splitting the neighbours of a mapping.
    const MARGIN: usize = 8;
    let mappings = read_to_string(format!("/proc/{process}/maps")).unwrap_or_default().lines().count();
    memory_setting("max_map_count").is_some_and(|most| mappings + MARGIN >= most)
}

/// Returns the remedy, if the machine counts memory that is reserved and never used.
fn limit_of_reservations() -> Option<&'static str> {
    let limits = [
        (hard_limit(libc::RLIMIT_DATA).is_some(), "remove the limit of `ulimit -d`"),
        (hard_limit(libc::RLIMIT_AS).is_some(), "remove the limit of `ulimit -v`"),
        (memory_setting("overcommit_memory") == Some(2), "set `vm.overcommit_memory` to 0"),
    ];
    limits.into_iter().find_map(|(applies, remedy)| applies.then_some(remedy))
}

/// Returns the number of processes that Linux has killed for a lack of memory, in the machine or in a control group.
pub(super) fn out_of_memory_kills() -> Option<u64> {
    read_to_string("/proc/vmstat").ok()?.lines().find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok())
}

/// Returns the sentence for a job that has ended while it ran a node.
pub(super) fn ended(status: ExitStatus, node: &str, has_lacked_memory: bool) -> String {
    let of_child = status.code().filter(|code| (KILLED_CHILD + 1..=KILLED_CHILD + 64).contains(code));
    let status = of_child.map_or(status, |code| ExitStatus::from_raw(code - KILLED_CHILD));
    let event = format!("a process of Seedfast ended while it ran {node} ({status})");
    match status.signal() {
        Some(libc::SIGKILL) if has_lacked_memory => {
            format!(
                "{EXHAUSTED}{event}, and Linux reports a kill for a lack of memory; provide more, or run fewer jobs"
            )
        }
        Some(libc::SIGKILL) if hard_limit(libc::RLIMIT_CPU).is_some() => {
            format!("{event}: it reached `ulimit -t`, or another process killed it")
        }
        Some(libc::SIGXCPU) => format!("{EXHAUSTED}{event}; remove the limit of `ulimit -t`"),
        Some(libc::SIGSYS) => format!("{event}; if a filter of system calls applies, run without it"),
        // Rust aborts when an allocation fails.
        Some(libc::SIGABRT) if let Some(remedy) = limit_of_reservations() => {
            format!("{event}; if an allocation failed, {remedy}")
        }
        Some(libc::SIGABRT | libc::SIGBUS | libc::SIGFPE | libc::SIGILL | libc::SIGSEGV | libc::SIGTRAP) => {
            format!(
                "{event}: Seedfast itself or a judge has crashed, which is no verdict on the programs; please report it"
            )
        }
        Some(_) => format!("{event}: another process sent that signal"),
        None => format!("{event}; a judge must not exit"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_blamed_only_if_linux_reports_a_kill() {
        let of_child = ExitStatus::from_raw((KILLED_CHILD + libc::SIGKILL) << 8);
        assert!(ended(of_child, "a-0", true).contains("lack of memory"));
        assert!(ended(of_child, "a-0", false).contains("another process"));
        assert!(ended(ExitStatus::from_raw(libc::SIGSEGV), "a-0", true).contains("has crashed"));
    }
}
