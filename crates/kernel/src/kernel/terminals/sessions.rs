//! Controlling terminals and their foreground groups. Sources: `credentials(7)`, `TIOCSCTTY(2const)`, `tcsetpgrp(3)`.

use super::{TerminalCalls, TerminalEnd, TerminalTable};
use crate::kernel::CallStop::{Errno, Wait};
use crate::kernel::process::ProcessAttributes;
use crate::kernel::processes::ProcessFamily;
use crate::kernel::{Awaited, CallResult};
use libc::{EINVAL, EIO, ENOTTY, EPERM, SIGCONT, SIGHUP, SIGTTOU};

/// The session that a terminal controls.
#[derive(Clone, Copy)]
pub(super) struct TerminalSession {
    pub(super) leader: i32,
    pub(super) foreground: i32,
}

impl TerminalSession {
    pub(super) fn signal(self, family: &mut ProcessFamily<'_>, signal: i32) {
        family.post_to_selected(-self.foreground, signal);
    }
}

impl TerminalTable {
    pub(in crate::kernel) fn foreground(&self, number: u32) -> Option<i32> {
        Some(self.terminals.get(&number)?.session?.foreground)
    }

    /// Gives a free terminal to the leader of a session that has none. Returns whether the leader has it now.
    pub(super) fn try_attach(&mut self, number: u32, process: &mut ProcessAttributes) -> bool {
        let ids = process.ids;
        let session = &mut self.get(number).session;
        if ids.own == ids.session && process.terminal.is_none() && session.is_none() {
            *session = Some(TerminalSession { leader: ids.own, foreground: ids.group });
            process.terminal = Some(number);
            self.hung_up.retain(|former| former.leader != ids.own);
        }
        ids.own == ids.session && process.terminal == Some(number)
    }
}

impl TerminalCalls<'_> {
    fn controls_caller(&self, number: u32) -> bool {
        self.family.caller.process.attributes.terminal == Some(number)
    }

    /// Returns when the caller may use a terminal. In the background, its group receives `signal` instead.
    pub(super) fn check_foreground(&mut self, number: u32, signal: i32) -> CallResult<()> {
        let group = self.family.caller.process.attributes.ids.group;
        if !self.controls_caller(number) || self.table.foreground(number) == Some(group) {
            return Ok(());
        }
        if self.family.caller.process.blocks_or_ignores(signal) {
            return if signal == SIGTTOU { Ok(()) } else { Err(Errno(EIO)) };
        }
        if self.family.is_orphaned(group) {
            return Err(Errno(EIO));
        }
        self.family.post_to_selected(-group, signal);
        Err(Wait(Awaited::Signal))
    }

    /// Returns the session of a terminal, which a slave reveals only to its members.
    pub(super) fn session(&mut self, end: TerminalEnd) -> CallResult<Option<TerminalSession>> {
        if end.is_master || self.controls_caller(end.number) {
            Ok(self.table.get(end.number).session)
        } else {
            Err(Errno(ENOTTY))
        }
    }

    pub(super) fn set_foreground(&mut self, number: u32, from: usize) -> CallResult<()> {
        self.check_foreground(number, SIGTTOU)
            .map_err(|stop| if stop == Errno(EIO) { Errno(ENOTTY) } else { stop })?;
        let foreground: i32 = self.family.caller.get(from)?;
        if foreground < 0 {
            return Err(Errno(EINVAL));
        }
        if !self.controls_caller(number) {
            return Err(Errno(ENOTTY));
        }
        let leader = self.family.caller.process.attributes.ids.session;
        if self.family.session_of_group(foreground)? != leader {
            return Err(Errno(EPERM));
        }
        self.table.get(number).session = Some(TerminalSession { leader, foreground });
        Ok(())
    }

    /// Takes a terminal from its session, and returns that.
    fn detach(&mut self, number: u32) -> Option<TerminalSession> {
        for process in self.family.members() {
            process.attributes.terminal.take_if(|own| *own == number);
        }
        self.table.get(number).session.take()
    }

    /// Takes the terminal from the caller. If that is the leader, the whole session loses it, and is returned.
    fn detach_caller(&mut self) -> Option<TerminalSession> {
        let own = &mut self.family.caller.process.attributes;
        let number = own.terminal.take().filter(|_| own.ids.own == own.ids.session)?;
        self.detach(number)
    }

    pub(super) fn give_up(&mut self, end: TerminalEnd) -> CallResult<()> {
        if end.is_master || !self.controls_caller(end.number) {
            return Err(Errno(ENOTTY));
        }
        if let Some(session) = self.detach_caller() {
            for signal in [SIGHUP, SIGCONT] {
                // The group may have ended.
                let _ = self.family.signal_selected(Some(-session.foreground), signal);
            }
        }
        Ok(())
    }

    /// Handles the close of a master. The leader is signalled now, and the foreground group when the leader ends.
    pub(super) fn hang_up(&mut self, number: u32) {
        self.table.get(number).master = None;
        if let Some(session) = self.detach(number) {
            self.family.post_hang_up(session.leader);
            self.table.hung_up.push(session);
        }
    }

    /// Handles the end of the calling process.
    pub(in crate::kernel) fn leave(&mut self) {
        if let Some(session) = self.detach_caller() {
            session.signal(&mut self.family, SIGHUP);
        }
        let own = self.family.caller.process.id();
        for session in self.table.hung_up.extract_if(.., |session| session.leader == own) {
            self.family.post_hang_up(-session.foreground);
        }
    }
}
