//! Who keeps an open object alive, and which subsystem closes it after its last reference.

use super::{ObjectKind, ProcessDescriptors};
use crate::kernel::base::ObjectId;
use crate::kernel::console::ConsoleKind;
use crate::kernel::{Awaited, CallResult, Kernel, SystemCall};
use libc::*;
use seedfast_boundary::requires;

impl Kernel {
    pub(in crate::kernel) fn open_console(&mut self) {
        const FREE: &str = "a new program has free descriptors";
        if self.setup.is_driven && !self.supervisor.is_preparing && !self.has_other_processes() {
            self.console.input = Some(self.objects.open_input_pipe(&mut self.caller).expect(FREE));
        } else {
            self.objects.open(&mut self.caller, ObjectKind::Null, O_RDONLY).expect(FREE);
        }
        for console in [ConsoleKind::Output, ConsoleKind::Errors] {
            self.objects.open(&mut self.caller, ObjectKind::Console(console), O_WRONLY).expect(FREE);
        }
    }

    pub(in crate::kernel) fn close_descriptor(&mut self, fd: i32) -> CallResult {
        let id = self.caller.path_object_id(fd)?;
        let table = &mut self.caller.process.descriptors;
        table.descriptors[fd as usize] = None;
        table.first_free = table.first_free.min(fd as usize);
        self.with_files(|call| call.drop_process_locks(id));
        // A `poll` of another thread reports the descriptor as invalid.
        self.objects.notify(Awaited::Object(id));
        self.release(id);
        Ok(0)
    }

    /// Removes a reference to an object, and the object with the last one.
    pub(in crate::kernel) fn release(&mut self, id: ObjectId) {
        let Ok(object) = self.objects.get(id) else { return };
        requires!("objects", object.references > 0, "object {id} is released more often than retained");
        object.references -= 1;
        if object.references == 0 {
            self.destroy(id);
        }
    }

    /// Releases the object of a call that has ended or was interrupted.
    #[inline]
    pub(in crate::kernel) fn release_held(&mut self) {
        if let Some((_, id)) = self.caller.call.held.take() {
            if self.caller.process.space.has_own_runtime()
                && let Some(index) = self.caller.process.descriptors.held.iter().position(|held| *held == id)
            {
                self.caller.process.descriptors.held.swap_remove(index);
            }
            self.release(id);
        }
    }

    /// [Holds](super::ObjectTable::hold) the object on which a call waits for a peer.
    #[inline]
    #[expect(non_upper_case_globals, reason = "libc names the system calls so")]
    pub(in crate::kernel) fn hold_for(&mut self, call: &SystemCall) {
        let fd = call.arguments[0] as i32;
        if let SYS_read | SYS_readv | SYS_preadv2 | SYS_write | SYS_writev | SYS_pwritev2 | SYS_accept
        | SYS_accept4 | SYS_connect | SYS_sendto | SYS_sendmsg | SYS_sendmmsg | SYS_recvfrom
        | SYS_recvmsg | SYS_recvmmsg = call.number
            && self.caller.call.ticket.is_none()
            && self.caller.call.paused.is_none()
            && let Ok(id) = self.caller.object_id(fd)
        {
            self.objects.hold(&mut self.caller, Some(fd), id);
        }
    }

    fn destroy(&mut self, id: ObjectId) {
        self.objects.notify(Awaited::Object(id));
        let Some(object) = self.objects.objects[id].take() else { return };
        self.objects.active.retain(|active| *active != id);
        self.with_files(|call| call.release_object(id, object.flags));
        match object.kind {
            ObjectKind::Socket(socket) => self.sockets().close_socket(&socket),
            ObjectKind::Unix(socket) => self.close_unix(id, *socket),
            ObjectKind::Watcher(_) => self.files.close_watcher(id),
            ObjectKind::Epoll(epoll) => {
                epoll.objects().for_each(|watched| self.objects.set_watched(watched, id, false))
            }
            ObjectKind::Pipe(end) => self.objects.close_pipe(id, &end),
            ObjectKind::Terminal(end) => self.terminals().close(id, end),
            ObjectKind::Ring(ring) => ring.objects().for_each(|held| self.release(held)),
            _ => {}
        }
    }

    /// Returns the descriptors with which a child begins.
    pub(in crate::kernel) fn fork_descriptors(&mut self) -> ProcessDescriptors {
        let descriptors = self.caller.process.descriptors.descriptors.clone();
        descriptors.iter().flatten().for_each(|entry| self.objects.retain(entry.object));
        ProcessDescriptors { descriptors, ..ProcessDescriptors::default() }
    }

    /// Releases what the current process has open when it ends, or when it executes another program.
    pub(in crate::kernel) fn close_descriptors(&mut self, is_for_exec: bool) {
        self.abandon_rings();
        self.abandon_contexts();
        let own = &mut self.caller.process.descriptors;
        let (held, rings) = (std::mem::take(&mut own.held), std::mem::take(&mut own.registered_rings));
        held.into_iter().chain(rings.into_values()).for_each(|id| self.release(id));
        for fd in 0..self.caller.process.descriptors.descriptors.len() as i32 {
            if self
                .caller
                .process
                .descriptors
                .entry(fd)
                .is_ok_and(|entry| entry.closes_on_exec || !is_for_exec)
            {
                self.close_descriptor(fd).expect("it is open");
            }
        }
    }

    pub(in crate::kernel) fn close_all(&mut self) {
        (0..self.objects.objects.len()).for_each(|id| self.destroy(id));
    }

    /// Returns when the next timer, operation of a ring or request of `io_submit` is due.
    pub(in crate::kernel) fn descriptors_deadline(&self) -> Option<u64> {
        let table = &self.objects;
        let deadlines = table.active.iter().filter_map(|id| match &table.objects[*id].as_ref()?.kind {
            ObjectKind::Timer(countdown) => countdown.deadline(&self.caller),
            ObjectKind::Ring(ring) => self.ring_deadline(ring),
            _ => None,
        });
        deadlines.chain(self.requests_deadline()).min()
    }
}
