//! Finds the stack that sends a request. Asking an interpreter for it ruins the process, so that takes a run of its own.

use super::images::frames_of;
use super::place;
use crate::kernel::Kernel;
use crate::kernel::network::ConversationLog;
use seedfast_sim::FailureName;
use std::cell::RefCell;
use std::rc::Rc;

impl Kernel {
    /// Makes this node record its traffic in a log that all nodes share.
    pub fn log_conversations(&mut self, log: Rc<RefCell<ConversationLog>>) {
        self.network.usage.conversations = Some(log);
    }

    /// Ends the run if the call of this thread has sent the request that is sought.
    pub(in crate::kernel) fn stop_at_sought_request(&mut self, thread: usize) {
        let Some(log) = self.network.usage.conversations.clone() else { return };
        if !std::mem::take(&mut log.borrow_mut().is_at_sought) || !self.supervisor.is_running {
            return;
        }
        let frames = match self.caller.process.space.as_function() {
            Some(function) => place::frames(&function.backtrace(thread)),
            None => self.script_frames(thread).unwrap_or_else(|| frames_of(&self.code_places(thread))),
        };
        log.borrow_mut().sender = frames;
        self.violate(FailureName::SoughtRequest, "has sent the request that was sought");
        self.end_program(false);
    }
}
