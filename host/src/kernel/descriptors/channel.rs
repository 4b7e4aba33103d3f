//! Pairs of sockets.

use super::{IoBuffers, ObjectId, ObjectKind, OpenObject};
use crate::kernel::CallStop::Errno;
use crate::kernel::poll::{HUNG_UP, READ_ENDED, READABLE, WRITABLE, when};
use crate::kernel::{CallResult, Kernel};
use libc::*;
use std::collections::VecDeque;

const CAPACITY: usize = 64 << 10;

impl Kernel {
    /// Lets the end `id` of a channel read the end of its bytes.
    pub(in crate::kernel) fn end_channel(&mut self, id: ObjectId) {
        if let Ok(OpenObject { kind: ObjectKind::Channel { is_ended, .. }, .. }) = self.object(id) {
            *is_ended = true;
        }
        self.edge(id);
    }

    pub(in crate::kernel) fn pipe(&mut self, to: usize, flags: i32, has_datagrams: bool) -> CallResult {
        self.put_free_pair(to)?;
        for other in [self.next_object_id() + 1, self.next_object_id()] {
            let lengths = has_datagrams.then(VecDeque::new);
            self.open_object(
                ObjectKind::Channel { unread: VecDeque::new(), other, is_ended: false, lengths },
                flags,
            )?;
        }
        Ok(0)
    }

    pub(super) fn read_channel(&mut self, id: ObjectId, most: usize, flags: i32) -> CallResult<()> {
        let ObjectKind::Channel { unread, other, is_ended, lengths } = &mut self.object(id)?.kind else {
            return Ok(());
        };
        if !*is_ended && lengths.as_ref().map_or(unread.is_empty(), VecDeque::is_empty) {
            return Err(Errno(EAGAIN));
        }
        let count =
            lengths.as_ref().and_then(VecDeque::front).map_or(unread.len().min(most), |length| *length);
        let (bytes, other) = (unread.make_contiguous()[..count].to_vec(), *other);
        if flags & MSG_PEEK == 0 {
            unread.drain(..count);
            lengths.as_mut().map(VecDeque::pop_front);
        }
        self.scratch = bytes;
        self.wake(other, WRITABLE);
        Ok(())
    }

    pub(super) fn write_channel(&mut self, other: ObjectId, buffers: IoBuffers) -> CallResult {
        let count = self.gather(buffers, 4 * CAPACITY)?;
        let Some(OpenObject { kind: ObjectKind::Channel { unread, is_ended: false, lengths, .. }, .. }) =
            &mut self.program.descriptors.objects[other]
        else {
            return Err(Errno(EPIPE));
        };
        if unread.len() >= CAPACITY {
            return Err(Errno(EAGAIN));
        }
        unread.extend(&self.scratch);
        lengths.iter_mut().for_each(|lengths| lengths.push_back(count));
        self.edge(other);
        Ok(count as i64)
    }

    pub(in crate::kernel) fn channel_readiness(&self, kind: &ObjectKind) -> u32 {
        let ObjectKind::Channel { unread, other, is_ended, lengths } = kind else { return 0 };
        let other = self.peek_object(*other).map(|other| &other.kind);
        let is_full = matches!(other, Some(ObjectKind::Channel { unread, .. }) if unread.len() >= CAPACITY);
        when(!lengths.as_ref().map_or(unread.is_empty(), |lengths| lengths.is_empty()), READABLE)
            | when(*is_ended, READABLE | READ_ENDED)
            | when(!is_full, WRITABLE)
            | when(other.is_none(), HUNG_UP)
    }
}
