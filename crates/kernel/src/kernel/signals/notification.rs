//! Signal-driven input and output (`O_ASYNC` in `fcntl(2)`): the owner of a socket or a pipe receives `SIGIO`.

use crate::kernel::base::{ObjectId, READABLE, WRITABLE};
use crate::kernel::{CallResult, CallStop, Kernel};
use libc::*;

/// The owner of an object, and the object's state when it was last examined.
#[derive(Clone, Copy, Default)]
pub(in crate::kernel) struct ObjectOwner {
    /// A process, or a group if it is negative.
    selector: i32,
    input_version: u64,
    was_writable: bool,
}

impl Kernel {
    pub(in crate::kernel) fn object_owner(&self, id: ObjectId) -> i32 {
        self.objects.owners.get(&id).map_or(0, |owner| owner.selector)
    }

    pub(in crate::kernel) fn set_object_owner(&mut self, id: ObjectId, selector: i32) -> CallResult {
        if selector == 0 {
            self.objects.owners.remove(&id);
            return Ok(0);
        }
        if self.family().selected_processes(Some(selector)).is_empty() {
            return Err(CallStop::Errno(ESRCH));
        }
        self.objects.owners.insert(id, ObjectOwner { selector, ..ObjectOwner::default() });
        self.take_notification(id);
        Ok(0)
    }

    /// Returns the owner of an object if new input or new room has arrived since the last call, and it asked for signals.
    fn take_notification(&mut self, id: ObjectId) -> Option<i32> {
        let now = self.caller.now();
        let former = self.objects.owners.remove(&id)?;
        let input = self.poll_object(id, READABLE, now)?;
        let is_writable = self.poll_object(id, WRITABLE, now)?.events & WRITABLE != 0;
        let owner = ObjectOwner { input_version: input.version, was_writable: is_writable, ..former };
        self.objects.owners.insert(id, owner);
        let has_input = input.events != 0 && input.version != former.input_version;
        let is_wanted = self.objects.peek(id)?.flags & O_ASYNC != 0;
        (is_wanted && (has_input || (is_writable && !former.was_writable))).then_some(owner.selector)
    }

    #[cold]
    pub(in crate::kernel) fn notify_owners(&mut self) {
        for id in Vec::from_iter(self.objects.owners.keys().copied()) {
            let Some(selector) = self.take_notification(id) else { continue };
            self.family().post_to_selected(selector, SIGIO);
        }
    }
}
