//! The end of a process, and the calls that wait for it. Sources: `_exit(2)`, `wait(2)`.

use super::INIT;
use super::family::ProcessFamily;
use crate::kernel::CallStop::{Ended, Errno, Wait};
use crate::kernel::base::arguments::{Address, Signed, choices, flags};
use crate::kernel::calls::calls;
use crate::kernel::process::ProcessAttributes;
use crate::kernel::signals::SentSignal;
use crate::kernel::{Awaited, CallResult, CallStop, Kernel};
use libc::*;
use seedfast_sim::BTreeSet;

flags! {
    struct WaitOptions {
        modelled: [WNOHANG, WEXITED, WUNTRACED, WCONTINUED, WNOWAIT],
        ignored: [__WALL | __WCLONE | __WNOTHREAD => "every child reports its end to the whole parent"],
        otherwise: EINVAL,
    }
}

choices! {
    enum WaitScope { modelled: [P_ALL, P_PID, P_PGID, P_PIDFD], otherwise: EINVAL }
}

calls! { |kernel, _|
    /// As in a container, all processes of a node end with the first.
    SYS_exit_group(status: Signed) => {
        kernel.finish_disk_requests()?;
        Err(kernel.end_process(ProcessEnd::Exited(status & 255)))
    };
    SYS_wait4(selector: Signed, to: Address, options: WaitOptions, usage: Address) => {
        if options.has(WEXITED | WNOWAIT) {
            return Err(Errno(EINVAL));
        }
        let options = WaitOptions(options.0 | WEXITED as u32);
        let selector = (selector != -1).then_some(selector);
        let Some((child, _, change)) = kernel.family().await_child(selector, options, usage)? else { return Ok(0) };
        if to != 0 {
            kernel.caller.put_value(to, change.status())?;
        }
        Ok(child.into())
    };
    SYS_waitid(scope: WaitScope, id: Signed, to: Address, options: WaitOptions, usage: Address) => {
        let selector = match scope {
            _ if !options.has(WEXITED | WUNTRACED | WCONTINUED) => return Err(Errno(EINVAL)),
            WaitScope::P_ALL => None,
            WaitScope::P_PID if id > 0 => Some(id),
            WaitScope::P_PGID if id >= 0 => Some(-id),
            WaitScope::P_PIDFD => Some(kernel.family().process_of(id)?),
            _ => return Err(Errno(EINVAL)),
        };
        let change = kernel.family().await_child(selector, options, usage)?;
        let sent = change.map(|(child, user, change)| change.signal(child, user));
        if to == 0 { Ok(0) } else { kernel.caller.put_signal_info(to, sent.unwrap_or_default()) }
    };
}

#[derive(Clone, Copy)]
pub(in crate::kernel) enum ProcessEnd {
    Exited(i32),
    Killed(i32),
}

/// A process that has ended and was not awaited yet.
pub(in crate::kernel) struct ZombieProcess {
    pub(in crate::kernel) attributes: ProcessAttributes,
    pub(in crate::kernel) name: Vec<u8>,
    end: ProcessEnd,
}

impl ZombieProcess {
    pub(in crate::kernel) fn status(&self) -> i32 {
        ChildChange::Ended(self.end).status()
    }
}

/// What a parent can wait for.
#[derive(Clone, Copy)]
pub(in crate::kernel) enum ChildChange {
    Ended(ProcessEnd),
    Stopped(i32),
    Continued,
}

impl ChildChange {
    fn status(self) -> i32 {
        match self {
            Self::Ended(ProcessEnd::Exited(status)) => W_EXITCODE(status, 0),
            Self::Ended(ProcessEnd::Killed(signal)) => signal,
            Self::Stopped(signal) => W_STOPCODE(signal),
            Self::Continued => 0xffff,
        }
    }

    /// Returns the option with which a parent waits for it.
    fn option(self) -> i32 {
        match self {
            Self::Ended(_) => WEXITED,
            Self::Stopped(_) => WUNTRACED,
            Self::Continued => WCONTINUED,
        }
    }

    /// Returns the signal that reports it.
    pub(in crate::kernel) fn signal(self, child: i32, user: u32) -> SentSignal {
        let (code, value) = match self {
            Self::Ended(ProcessEnd::Exited(status)) => (CLD_EXITED, status),
            Self::Ended(ProcessEnd::Killed(signal)) => (CLD_KILLED, signal),
            Self::Stopped(signal) => (CLD_STOPPED, signal),
            Self::Continued => (CLD_CONTINUED, SIGCONT),
        };
        SentSignal {
            number: SIGCHLD,
            code,
            origin: [child, user as i32],
            value: value as usize,
            thread_id: None,
        }
    }
}

impl Kernel {
    /// Ends the current process, and with the first one the whole program.
    pub(in crate::kernel) fn end_process(&mut self, end: ProcessEnd) -> CallStop {
        self.note_process_end(if let ProcessEnd::Exited(status) = end { Some(status) } else { None });
        if let ProcessEnd::Killed(signal @ (SIGSEGV | SIGBUS | SIGILL | SIGFPE | SIGTRAP | SIGABRT)) = end
            && self.caller.process.space.has_own_runtime()
            && !self.allows_crashes()
            // That is how databases stop when they cannot write their log.
            && !(signal == SIGABRT && self.files.has_met_disk_error())
            && let Err(stop) = self.crashed(signal)
        {
            return stop;
        }
        if let ProcessEnd::Exited(status @ 1..) = end
            && let Some(message) = self.fatal_error(status)
            && let Err(stop) = self.crashed_in_runtime(&message)
        {
            return stop;
        }
        match end {
            _ if self.caller.process.id() != self.program.processes.first_id() => self.end_child(end),
            ProcessEnd::Exited(status) => {
                if self.has_descendants() {
                    self.notice(format_args!(
                        "its other processes end with the first; a server must stay in the foreground"
                    ));
                }
                _ = self.exit(status);
            }
            ProcessEnd::Killed(signal) => self.end_by_signal(signal),
        }
        Ended
    }

    fn end_child(&mut self, end: ProcessEnd) {
        self.search_own_buffers(false);
        self.end_command(end);
        self.signal_waiting_shell();
        self.abandon_all_mutexes();
        self.semaphores().undo();
        self.release_memory();
        self.terminals().leave();
        self.close_descriptors(false);
        self.family().leave(end);
    }
}

impl ProcessFamily<'_> {
    /// Passes the caller's children on, and reports its end to its parent.
    fn leave(&mut self, end: ProcessEnd) {
        let ids = self.caller.process.attributes.ids;
        let stopped = self.members().filter(|process| process.attributes.is_stopped);
        let mut stopped_groups = stopped.map(|process| process.attributes.ids.group).collect::<BTreeSet<_>>();
        stopped_groups.retain(|group| !self.is_orphaned(*group));
        let adopter = self.adopter(ids.parent);
        for orphan in self.live_processes().into_iter().filter(|other| other.parent == ids.own) {
            let attributes = self.attributes(orphan.own).expect("it has not ended");
            attributes.ids.parent = adopter;
            if let Some(number) = attributes.parent_death_signal() {
                self.post_signal(orphan.own, self.caller.process.own_signal(number, SI_USER, None));
            }
        }
        for mut zombie in Vec::from_iter(
            self.table.zombies.extract_if(.., |zombie| zombie.attributes.ids.parent == ids.own),
        ) {
            zombie.attributes.ids.parent = adopter;
            self.report_end(zombie);
        }
        let name = self.caller.process.name().to_vec();
        self.report_end(ZombieProcess { name, attributes: self.caller.process.attributes.clone(), end });
        let process = &mut self.caller.process;
        process.threads = Default::default();
        process.timers = Default::default();
        process.signals = Default::default();
        process.attributes.has_ended = true;
        for group in stopped_groups {
            if self.is_orphaned(group) {
                self.post_hang_up(-group);
            }
        }
    }

    /// Returns the first process from `ancestor` upwards that adopts orphans.
    fn adopter(&mut self, mut ancestor: i32) -> i32 {
        while let Some(process) = self.get(ancestor)
            && !process.attributes.adopts_orphans()
        {
            ancestor = process.attributes.ids.parent;
        }
        // The search leaves a container above its first process, and above a command.
        ancestor.max(INIT)
    }

    fn report_end(&mut self, zombie: ZombieProcess) {
        let ids = zombie.attributes.ids;
        self.post_signal(
            ids.parent,
            ChildChange::Ended(zombie.end).signal(ids.own, zombie.attributes.credentials.user.real),
        );
        if self.get(ids.parent).is_some_and(|parent| parent.signals.awaits_children()) {
            self.table.zombies.push(zombie);
        }
        self.objects.notify(Awaited::Child);
    }

    /// Returns the first change of these children that the options ask for. Without `WNOWAIT`, it is reported only once.
    fn take_change(&mut self, children: &[i32], options: WaitOptions) -> Option<(i32, u32, ChildChange)> {
        let zombies = &mut self.table.zombies;
        if let Some(index) = zombies.iter().position(|zombie| children.contains(&zombie.attributes.ids.own)) {
            let ZombieProcess { attributes, end, .. } = &zombies[index];
            let change = (attributes.ids.own, attributes.credentials.user.real, ChildChange::Ended(*end));
            if !options.has(WNOWAIT) {
                zombies.remove(index);
            }
            return Some(change);
        }
        let changed =
            self.members().filter_map(|process| Some((process.id(), process.attributes.unreported?)));
        let wanted = changed.filter(|(id, change)| children.contains(id) && options.has(change.option()));
        let (child, change) = wanted.min_by_key(|(id, _)| *id)?;
        if !options.has(WNOWAIT) {
            self.attributes(child)?.unreported = None;
        }
        Some((child, self.attributes(child)?.credentials.user.real, change))
    }

    /// Returns a selected child that has changed and its user, or `None` if there is none and the call does not wait.
    fn await_child(
        &mut self,
        selector: Option<i32>,
        options: WaitOptions,
        usage: usize,
    ) -> CallResult<Option<(i32, u32, ChildChange)>> {
        let own = self.caller.process.id();
        let selected = self.selected_processes(selector).into_iter();
        let mut children = Vec::from_iter(selected.filter(|ids| ids.parent == own).map(|ids| ids.own));
        children.retain(|child| options.has(WEXITED) || self.get(*child).is_some());
        match self.take_change(&children, options) {
            None if children.is_empty() => Err(Errno(ECHILD)),
            None if !options.has(WNOHANG) => Err(Wait(Awaited::Child)),
            Some(change) if usage != 0 => {
                self.caller.put_struct(usage, |_: &mut rusage| {}).map(|()| Some(change))
            }
            change => Ok(change),
        }
    }
}
