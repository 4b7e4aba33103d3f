//! The end of a process, and the calls that wait for it. Sources: `_exit(2)`, `wait(2)`.

use super::FIRST_PROCESS;
use super::family::{ProcessFamily, SUPERVISOR};
use crate::kernel::CallStop::{Ended, Errno, Wait};
use crate::kernel::arguments::{Address, Signed, choices, flags};
use crate::kernel::calls::calls;
use crate::kernel::signals::SentSignal;
use crate::kernel::{Awaited, CallResult, CallStop, Kernel, USER_ID};
use libc::*;

flags! {
    struct WaitOptions {
        modelled: [WNOHANG, WEXITED, WNOWAIT],
        ignored: [
            WUNTRACED | WCONTINUED => "no process is ever stopped",
            __WALL | __WCLONE | __WNOTHREAD => "every child reports its end to the whole parent",
        ],
        otherwise: EINVAL,
    }
}

choices! {
    enum WaitScope { modelled: [P_ALL, P_PID, P_PGID, P_PIDFD], otherwise: EINVAL }
}

calls! { |kernel, _|
    /// As in a container, all processes of a node end with the first.
    SYS_exit_group(status: Signed) => Err(kernel.end_process(ProcessEnd::Exited(status & 255)));
    SYS_wait4(selector: Signed, to: Address, options: WaitOptions, usage: Address) => {
        let Some((child, end)) = kernel.family().await_child(selector, options, usage)? else { return Ok(0) };
        if to != 0 {
            kernel.caller.put_value(to, end.status())?;
        }
        Ok(child.into())
    };
    SYS_waitid(scope: WaitScope, id: Signed, to: Address, options: WaitOptions, usage: Address) => {
        let selector = match scope {
            WaitScope::P_ALL => -1,
            WaitScope::P_PID if id > 0 => id,
            WaitScope::P_PGID if id >= 0 => -id,
            WaitScope::P_PIDFD => kernel.family().process_of(id)?,
            _ => return Err(Errno(EINVAL)),
        };
        let sent = kernel.family().await_child(selector, options, usage)?.map(|(child, end)| end.signal(child));
        if to == 0 { Ok(0) } else { kernel.caller.put_signal_info(to, sent.unwrap_or_default()) }
    };
}

#[derive(Clone, Copy)]
pub(in crate::kernel) enum ProcessEnd {
    Exited(i32),
    Killed(i32),
}

impl ProcessEnd {
    fn status(self) -> i32 {
        match self {
            Self::Exited(status) => status << 8,
            Self::Killed(signal) => signal,
        }
    }

    /// Returns the signal that reports the end of a child.
    fn signal(self, child: i32) -> SentSignal {
        let (code, value) = match self {
            Self::Exited(status) => (CLD_EXITED, status),
            Self::Killed(signal) => (CLD_KILLED, signal),
        };
        SentSignal {
            number: SIGCHLD,
            code,
            origin: [child, USER_ID as i32],
            value: value as usize,
            thread_id: None,
        }
    }
}

impl Kernel {
    /// Ends the current process, and with the first one the whole program.
    pub(in crate::kernel) fn end_process(&mut self, end: ProcessEnd) -> CallStop {
        if let ProcessEnd::Killed(signal @ (SIGSEGV | SIGBUS | SIGILL | SIGFPE | SIGABRT)) = end
            && self.runs_image()
            && !self.cluster.supervision.allows_panics
            // That is how databases stop when they cannot write their log.
            && !(signal == SIGABRT && self.files.has_met_disk_error())
        {
            return self.crashed(signal);
        }
        match end {
            _ if self.caller.process.id() != FIRST_PROCESS => self.end_child(end),
            ProcessEnd::Exited(status) => {
                if self.has_other_processes() {
                    self.notice(format_args!(
                        "its other processes end with the first; a server must stay in the foreground"
                    ));
                }
                _ = self.exit(status);
            }
            ProcessEnd::Killed(SIGKILL) => _ = self.kill("SIGKILL"),
            ProcessEnd::Killed(signal) => _ = self.kill(&format!("signal {signal}")),
        }
        Ended
    }

    fn end_child(&mut self, end: ProcessEnd) {
        self.abandon_all_mutexes();
        self.semaphores().undo();
        self.release_memory();
        self.close_descriptors(false);
        self.family().leave(end);
    }
}

impl ProcessFamily<'_> {
    /// Passes the caller's children to the supervisor, and reports its end to its parent.
    fn leave(&mut self, end: ProcessEnd) {
        let ids = self.caller.process.attributes.ids;
        for orphan in self.live_processes().into_iter().filter(|other| other.parent == ids.own) {
            let attributes = &mut self.get(orphan.own).expect("it has not ended").attributes;
            attributes.ids.parent = SUPERVISOR;
            if let Some(number) = attributes.parent_death_signal() {
                self.post_signal(
                    orphan.own,
                    SentSignal { number, code: SI_USER, value: 0, ..end.signal(ids.own) },
                );
            }
        }
        self.post_signal(ids.parent, end.signal(ids.own));
        self.table.zombies.retain(|(zombie, _)| zombie.parent != ids.own);
        if self.get(ids.parent).is_some_and(|parent| parent.signals.awaits_children()) {
            self.table.zombies.push((ids, end));
        }
        let process = &mut self.caller.process;
        process.threads = Default::default();
        process.timers = Default::default();
        process.signals = Default::default();
        process.attributes.has_ended = true;
        self.objects.notify(Awaited::Child);
    }

    /// Returns a selected child that has ended, or `None` if there is none yet and the call does not wait.
    fn await_child(
        &mut self,
        selector: i32,
        options: WaitOptions,
        usage: usize,
    ) -> CallResult<Option<(i32, ProcessEnd)>> {
        let mut children = self.selected_processes(selector);
        children.retain(|ids| ids.parent == self.caller.process.id());
        let zombies = &mut self.table.zombies;
        let (child, end) =
            match zombies.iter().position(|(ids, _)| children.iter().any(|child| child.own == ids.own)) {
                Some(index) if options.has(WNOWAIT) => zombies[index],
                Some(index) => zombies.remove(index),
                None if children.is_empty() => return Err(Errno(ECHILD)),
                None if options.has(WNOHANG) => return Ok(None),
                None => return Err(Wait(Awaited::Child)),
            };
        if usage != 0 {
            self.caller.put_struct(usage, |_: &mut rusage| {})?;
        }
        Ok(Some((child.own, end)))
    }
}
