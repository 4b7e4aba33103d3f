//! The ids of a process, its group and its session. Sources: `credentials(7)`, `setpgid(2)`, `pidfd_open(2)`.
//!
//! The first process leads its own session, as under systemd, and is a child of the supervisor. [`super::namespace`] has
//! what differs in a container.

use super::{FIRST_PROCESS, INIT, NodeProcess, ProcessTable};
use crate::kernel::CallStop::Errno;
use crate::kernel::base::arguments::{Signed, flags};
use crate::kernel::calls::calls;
use crate::kernel::descriptors::{ObjectKind, ObjectTable};
use crate::kernel::process::ProcessAttributes;
use crate::kernel::{Awaited, CallResult, Caller, Kernel};
use libc::*;

flags! {
    struct ProcessFileFlags { modelled: [PIDFD_NONBLOCK], otherwise: EINVAL }
}

calls! { |kernel, _|
    SYS_getpid() => Ok(kernel.caller.process.id().into());
    SYS_getppid() => Ok(kernel.caller.process.attributes.ids.parent.into());
    SYS_getpgrp() => Ok(kernel.caller.process.attributes.ids.group.into());
    SYS_getpgid(process: Signed) => Ok(kernel.family().named_process(process)?.group.into());
    SYS_getsid(process: Signed) => Ok(kernel.family().named_process(process)?.session.into());
    /// The first process of a node leads its session already, as under systemd.
    SYS_setsid() => kernel.family().begin_session();
    SYS_setpgid(process: Signed, group: Signed) => kernel.family().join_group(process, group);
    SYS_pidfd_open(process: Signed, flags: ProcessFileFlags) => {
        if process <= 0 || kernel.family().named_process(process)?.own != process {
            return Err(Errno(EINVAL));
        }
        kernel.objects.open(&mut kernel.caller, ObjectKind::Process(process), flags.bits() | O_CLOEXEC)
    };
}

#[derive(Clone, Copy)]
pub(in crate::kernel) struct ProcessIds {
    pub(in crate::kernel) own: i32,
    pub(in crate::kernel) parent: i32,
    pub(in crate::kernel) group: i32,
    pub(in crate::kernel) session: i32,
    /// The ancestor that the supervisor has started: the first process, or a command.
    pub(in crate::kernel) origin: i32,
}

impl ProcessIds {
    /// Returns the ids of a process that the supervisor starts.
    pub(super) fn of_leader(id: i32) -> Self {
        ProcessIds { own: id, parent: INIT, group: id, session: id, origin: id }
    }
}

impl Default for ProcessIds {
    fn default() -> Self {
        ProcessIds::of_leader(FIRST_PROCESS)
    }
}

/// All processes of a node, for the calls that concern others than the caller.
pub(in crate::kernel) struct ProcessFamily<'a> {
    pub(in crate::kernel) caller: &'a mut Caller,
    pub(in crate::kernel) objects: &'a mut ObjectTable,
    pub(in crate::kernel) table: &'a mut ProcessTable,
}

impl Kernel {
    pub(in crate::kernel) fn family(&mut self) -> ProcessFamily<'_> {
        ProcessFamily::new(&mut self.caller, &mut self.objects, &mut self.program.processes)
    }

    pub(in crate::kernel) fn has_process_ended(&self, id: i32) -> bool {
        !self.program.processes.is_supervisor(id) && self.processes().all(|process| process.id() != id)
    }
}

impl<'a> ProcessFamily<'a> {
    pub(in crate::kernel) fn new(
        caller: &'a mut Caller,
        objects: &'a mut ObjectTable,
        table: &'a mut ProcessTable,
    ) -> Self {
        ProcessFamily { caller, objects, table }
    }

    /// Returns the processes that have not ended, in no fixed order.
    pub(in crate::kernel) fn members(&mut self) -> impl Iterator<Item = &mut NodeProcess> {
        let all = [&mut self.caller.process].into_iter().chain(&mut self.table.parked);
        all.map(|process| &mut **process).filter(|process| !process.attributes.has_ended)
    }

    pub(in crate::kernel) fn first_id(&self) -> i32 {
        self.table.first_id()
    }

    /// Returns a process, unless it has ended.
    pub(in crate::kernel) fn get(&mut self, id: i32) -> Option<&mut NodeProcess> {
        self.members().find(|process| process.id() == id)
    }

    /// Like [`Self::get`], for a change that wakes threads.
    pub(in crate::kernel) fn with_objects(
        &mut self,
        id: i32,
    ) -> Option<(&mut NodeProcess, &mut ObjectTable)> {
        let mut all = [&mut self.caller.process].into_iter().chain(&mut self.table.parked);
        Some((all.find(|process| process.id() == id && !process.attributes.has_ended)?, self.objects))
    }

    /// Returns the processes that have not ended, the oldest first.
    pub(super) fn live_processes(&self) -> Vec<ProcessIds> {
        let all = self.table.parked.iter().chain([&self.caller.process]).map(|process| &process.attributes);
        let mut ids = Vec::from_iter(all.filter(|own| !own.has_ended).map(|own| own.ids));
        ids.sort_unstable_by_key(|ids| ids.own);
        ids
    }

    /// Returns the same, and then those that have ended and were not awaited.
    fn all_processes(&self) -> impl Iterator<Item = ProcessIds> {
        self.live_processes().into_iter().chain(self.table.zombies.iter().map(|zombie| zombie.attributes.ids))
    }

    /// Returns the attributes of a process, even if it is a zombie.
    pub(in crate::kernel) fn attributes(&mut self, id: i32) -> Option<&mut ProcessAttributes> {
        match self.table.zombies.iter().position(|zombie| zombie.attributes.ids.own == id) {
            Some(index) => Some(&mut self.table.zombies[index].attributes),
            None => Some(&mut self.get(id)?.attributes),
        }
    }

    /// Returns the process that a call names by its id or that of a thread, where 0 stands for the caller.
    pub(in crate::kernel) fn named_process(&self, id: i32) -> CallResult<ProcessIds> {
        let mut live = [&self.caller.process].into_iter().chain(&self.table.parked);
        match live.find(|process| id == 0 || process.threads.by_id(id).is_ok()) {
            Some(process) => Ok(process.attributes.ids),
            None => self
                .all_processes()
                .chain(self.table.supervisor())
                .find(|ids| ids.own == id)
                .ok_or(Errno(ESRCH)),
        }
    }

    /// Like Linux, this also accepts a process that has not founded its group yet.
    pub(in crate::kernel) fn session_of_group(&self, group: i32) -> CallResult<i32> {
        let mut all = self.all_processes().chain(self.table.supervisor());
        all.find(|ids| ids.group == group || ids.own == group).map(|ids| ids.session).ok_or(Errno(ESRCH))
    }

    /// Whether no member of a group has a parent in another group of the same session.
    pub(in crate::kernel) fn is_orphaned(&self, group: i32) -> bool {
        let all = self.live_processes();
        let is_controlled = |member: &ProcessIds| {
            all.iter().any(|parent| {
                parent.own == member.parent && parent.group != group && parent.session == member.session
            })
        };
        !all.iter().filter(|ids| ids.group == group).any(is_controlled)
    }

    /// Returns the processes that the first argument of `kill` or `waitpid` selects. `None` stands for their -1, because
    /// here that is the group of process 1.
    pub(in crate::kernel) fn selected_processes(&self, selector: Option<i32>) -> Vec<ProcessIds> {
        let is_selected = |ids: &ProcessIds| match selector {
            Some(id @ 1..) => ids.own == id,
            Some(0) => ids.group == self.caller.process.attributes.ids.group,
            None => ids.own != self.caller.process.id() && ids.own != INIT,
            Some(negated) => -ids.group == negated,
        };
        self.all_processes().filter(is_selected).collect()
    }

    /// Returns the process that a descriptor refers to.
    pub(in crate::kernel) fn process_of(&mut self, fd: i32) -> CallResult<i32> {
        match self.objects.get(self.caller.object_id(fd)?)?.kind {
            ObjectKind::Process(id) => Ok(id),
            _ => Err(Errno(EBADF)),
        }
    }

    fn begin_session(&mut self) -> CallResult {
        let own = self.caller.process.id();
        if self.all_processes().any(|ids| ids.group == own) {
            return Err(Errno(EPERM));
        }
        let ids = &mut self.caller.process.attributes.ids;
        ids.group = own;
        ids.session = own;
        self.caller.process.attributes.terminal = None;
        self.objects.notify(Awaited::Child);
        Ok(own.into())
    }

    fn join_group(&mut self, process: i32, group: i32) -> CallResult {
        let (caller, target) = (self.caller.process.attributes.ids, self.named_process(process)?);
        let group = if group == 0 { target.own } else { group };
        let exists = self.all_processes().any(|ids| (ids.group, ids.session) == (group, caller.session));
        if group < 0 || ![0, target.own].contains(&process) {
            return Err(Errno(EINVAL));
        }
        if caller.own != target.own && caller.own != target.parent {
            return Err(Errno(ESRCH));
        }
        if target.session == target.own
            || target.session != caller.session
            || (group != target.own && !exists)
        {
            return Err(Errno(EPERM));
        }
        if let Some(attributes) = self.attributes(target.own) {
            attributes.ids.group = group;
        }
        // The parent may be waiting for a group that has no other member.
        self.objects.notify(Awaited::Child);
        Ok(0)
    }
}
