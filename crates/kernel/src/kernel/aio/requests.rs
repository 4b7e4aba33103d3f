//! The requests in flight. Each is attempted in every round of its process, until it has a result.

use super::submission::AioOperation;
use crate::kernel::CallStop::{Ended, Errno, Refused, Unmodelled, Wait};
use crate::kernel::base::ObjectId;
use crate::kernel::descriptors::IoBuffers;
use crate::kernel::{Awaited, CallResult, CallState, Kernel, SystemCall};
use crate::platform::{AioControlBlock, address_of_copy};
use libc::{
    EAGAIN, EBADF, ESPIPE, RWF_NOWAIT, SYS_fdatasync, SYS_fsync, SYS_io_submit, SYS_preadv, SYS_pwritev,
};

pub(super) struct AioRequest {
    pub(super) process: i32,
    /// The thread that submitted it.
    pub(super) thread: usize,
    pub(super) context: usize,
    pub(super) block_address: usize,
    pub(super) block: AioControlBlock,
    pub(super) operation: AioOperation,
    /// What its descriptor and its `eventfd` referred to at the submission. It holds a reference to both.
    pub(super) object: ObjectId,
    pub(super) counter: Option<ObjectId>,
    /// Whether `io_submit` waits for its end.
    pub(super) is_synchronous: bool,
    pub(super) state: CallState,
}

impl AioRequest {
    pub(super) fn is_poll(&self) -> bool {
        matches!(self.operation, AioOperation::Poll(_))
    }

    pub(super) fn is_at_disk(&self) -> bool {
        self.state.ticket.is_some() || self.state.paused.is_some()
    }

    pub(super) fn blocks_thread(&self, thread: usize) -> bool {
        self.is_synchronous && self.thread == thread
    }

    /// Returns the call as which a story shows it. That points into the request.
    fn as_call(&mut self) -> Option<SystemCall> {
        let fd = self.block.fd as usize;
        Some(match &mut self.operation {
            AioOperation::Transfer { writes, buffers, .. } => {
                let arguments =
                    [fd, address_of_copy(&mut buffers[..]), buffers.len(), self.block.offset as usize];
                SystemCall::new(if *writes { SYS_pwritev } else { SYS_preadv }, &arguments)
            }
            AioOperation::Sync { is_data_only } => {
                SystemCall::new(if *is_data_only { SYS_fdatasync } else { SYS_fsync }, &[fd])
            }
            AioOperation::Poll(_) => return None,
        })
    }
}

impl Kernel {
    /// Returns when the next request is due. None is while its process cannot run.
    pub(in crate::kernel) fn requests_deadline(&self) -> Option<u64> {
        let is_active =
            |request: &&AioRequest| self.active_processes().any(|process| process.id() == request.process);
        self.objects
            .aio
            .requests
            .values()
            .filter(is_active)
            .filter_map(|request| request.state.next_attempt())
            .min()
    }

    /// Attempts the requests of the current process, in the order of their submission.
    #[inline]
    pub(in crate::kernel) fn advance_requests(&mut self) {
        if !self.objects.aio.requests.is_empty() {
            let serials = Vec::from_iter(self.own_requests().map(|(serial, _)| *serial));
            // A request that ends the program leaves no others.
            let _ = serials.into_iter().try_for_each(|serial| self.advance_request(serial));
        }
    }

    /// Attempts a request. It fails only if that has ended the program.
    pub(super) fn advance_request(&mut self, serial: usize) -> CallResult<()> {
        let mut request = self.objects.aio.requests.remove(&serial).expect("it is in flight");
        // The main thread stands in for a submitter that has ended.
        let thread = self.caller.process.threads.id_of(request.thread).map_or(0, |_| request.thread);
        let own_thread = std::mem::replace(&mut self.caller.process.signals.caller, thread);
        let own_call = std::mem::replace(&mut self.caller.call, request.state);
        let result = self.may_continue().and_then(|()| self.attempt_request(&mut request));
        request.state = std::mem::replace(&mut self.caller.call, own_call);
        self.caller.process.signals.caller = own_thread;
        let call = SystemCall::new(SYS_io_submit, &[]);
        match result {
            Ok(value) => self.complete_request(request, value),
            Err(Errno(number)) => self.complete_request(request, -i64::from(number)),
            Err(Wait(_)) => _ = self.objects.aio.requests.insert(serial, request),
            Err(Refused(what)) => self.refuse(thread, &call, what),
            Err(Unmodelled(words, value)) => self.refuse(thread, &call, &words.describe(value)),
            Err(Ended) => {}
        }
        if self.supervisor.is_running { Ok(()) } else { Err(Ended) }
    }

    fn attempt_request(&mut self, request: &mut AioRequest) -> CallResult {
        let AioControlBlock { fd, offset, .. } = request.block;
        let object = request.object;
        match request.operation {
            AioOperation::Sync { is_data_only } => self.with_files(|call| call.sync(object, is_data_only)),
            AioOperation::Poll(interest) => {
                match self.poll_object(object, interest.into(), self.caller.now()).ok_or(Errno(EBADF))?.events
                {
                    0 => Err(Wait(Awaited::Polled)),
                    events => Ok(events.into()),
                }
            }
            AioOperation::Transfer { writes, ref mut buffers, flags } => {
                let buffers = IoBuffers::vector(address_of_copy(&mut buffers[..]), buffers.len());
                let kind = &self.objects.get(object)?.kind;
                if kind.is_socket() && offset != 0 {
                    return Err(Errno(ESPIPE));
                }
                let at = kind.is_seekable().then_some(offset as u64);
                if !writes {
                    return self.read_with(fd, buffers, at, flags);
                }
                // A direct write that extends its file would have to wait for the journal.
                if flags.has(RWF_NOWAIT) && !request.is_synchronous {
                    let (_, length) = self.with_files(|call| call.file_cursor(object))?;
                    if offset as u64 + self.caller.length_of(buffers)? as u64 > length {
                        return Err(Errno(EAGAIN));
                    }
                }
                self.write_with(fd, buffers, at, flags)
            }
        }
    }

    /// Ends the selected requests of the current process early, and returns whether there were any. One that has
    /// transferred bytes reports those in place of `result`.
    pub(super) fn end_requests(&mut self, result: i64, is_selected: impl Fn(&AioRequest) -> bool) -> bool {
        let process = self.caller.process.id();
        let ended = self
            .objects
            .aio
            .requests
            .extract_if(.., |_, request| request.process == process && is_selected(request));
        let ended = Vec::from_iter(ended);
        let has_any = !ended.is_empty();
        for (_, request) in ended {
            let transferred = request.state.transferred as i64;
            self.complete_request(request, if transferred > 0 { transferred } else { result });
        }
        has_any
    }

    fn complete_request(&mut self, mut request: AioRequest, result: i64) {
        if let Some(context) = self.objects.aio.context(request.process, request.context) {
            context.in_flight -= 1;
            let event = [request.block.user_data, request.block_address as u64, result as u64, 0];
            context.ring.push(&mut self.caller, event).expect("the kernel keeps the ring mapped");
            self.objects.notify(Awaited::AioEvent);
            if let Some(counter) = request.counter {
                // A counter that is full is readable already.
                let _ = self.objects.add_to_counter(counter, 1);
            }
            if self.caller.process.space.has_own_runtime() {
                self.note_result(result);
            }
            if self.diagnosis.is_some()
                && result != -i64::from(EAGAIN)
                && self.caller.path_object_id(request.block.fd) == Ok(request.object)
                && let Some(call) = request.as_call()
            {
                self.narrate_request(request.thread, &call, result);
            }
        }
        [request.object].into_iter().chain(request.counter).for_each(|held| self.release(held));
    }
}
