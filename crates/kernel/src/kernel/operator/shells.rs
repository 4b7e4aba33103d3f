//! Lets a stop signal reach the server that a shell has started without `exec`.
//!
//! A shell without a trap dies of the signal, and all processes of the node would end with it. systemd signals every
//! process of a service, so here the shell's children get the signal first, and the shell when they have ended.
//! Meanwhile the shell is stopped, because it must not go on with its script.

use crate::kernel::Kernel;
use crate::kernel::signals::SentSignal;

const SHELLS: [&str; 5] = ["sh", "ash", "bash", "dash", "zsh"];

impl Kernel {
    /// Whether the current process runs a shell, also as the interpreter of a script.
    pub(in crate::kernel) fn is_shell(&self) -> bool {
        let space = &self.caller.process.space;
        space.has_own_runtime()
            && space
                .launch()
                .arguments
                .first()
                .is_some_and(|path| SHELLS.contains(&path.rsplit('/').next().unwrap_or_default()))
    }

    fn children_of(&self, parent: i32) -> Vec<i32> {
        self.live_processes().iter().filter(|ids| ids.parent == parent).map(|ids| ids.own).collect()
    }

    fn set_stopped(&mut self, shell: i32, is_stopped: bool) {
        if let Some(shell) = self.family().get(shell) {
            shell.attributes.is_stopped = is_stopped;
        }
    }

    /// Whether a process is a shell that the signal would end while it has children.
    fn would_abandon_children(&mut self, process: i32, signal: i32) -> bool {
        let is_plain_shell =
            |kernel: &mut Self| kernel.is_shell() && kernel.caller.process.signals.has_default_action(signal);
        !self.children_of(process).is_empty() && self.in_process(process, is_plain_shell) == Some(true)
    }

    /// Sends a stop signal to the commands of a first process that is a shell, and returns whether it is one.
    pub(in crate::kernel) fn signal_behind_shell(&mut self, signal: i32) -> bool {
        let first = self.program.processes.first_id();
        if !self.would_abandon_children(first, signal) {
            return false;
        }
        // A container engine signals only the first process, so the image has this problem in production too.
        if self.setup.container.root.is_some() {
            self.notice(format_args!(
                "only the shell receives the stop signal; start the server with `exec`, as the last command"
            ));
            return false;
        }
        let mut pending = vec![first];
        while let Some(process) = pending.pop() {
            if self.would_abandon_children(process, signal) {
                self.program.signalled_shells.insert(process, signal);
                self.set_stopped(process, true);
                pending.extend(self.children_of(process));
            } else {
                self.family().post_signal(process, SentSignal::from_supervisor(signal));
            }
        }
        true
    }

    /// Delivers the signal of a shell whose last child, the current process, is ending.
    pub(in crate::kernel) fn signal_waiting_shell(&mut self) {
        let parent = self.caller.process.attributes.ids.parent;
        if let Some(&signal) = self.program.signalled_shells.get(&parent)
            && self.children_of(parent).len() == 1
        {
            self.set_stopped(parent, false);
            self.family().post_signal(parent, SentSignal::from_supervisor(signal));
        }
    }
}
