//! The commands of one read, which are submitted to the replicas together.
//!
//! The route of a batch depends on all of its commands. If all are read-only, each is a query outside the log, and one
//! read-index round serves them all. If one can write, all of them go through the log, which preserves their order. A
//! query outside the log sees some state after its arrival: this could already contain a later write of the batch, or
//! still lack an earlier one that is not decided yet.
//!
//! The bytes of responses in progress for a client are bounded by an estimate of their sizes, taken from the stored
//! values. A read therefore waits for large writes before it on the same connection: until they are applied, the
//! estimate would be too small.

use super::reads::ReadSettings;
use super::replies::Replies;
use super::service::{Counter, RespService};
use crate::resp::translate::Translation;
use alloc::vec::Vec;
use core::ops::Range;
use seedfast_core::SessionId;
use seedfast_core::buffer::BufferMut;
use seedfast_core::client::{REQUEST_HEADER, Request, Verb};
use seedfast_core::runtime::clients::Connection;

/// Commands of one client that were parsed and not submitted yet.
#[derive(Default)]
pub(super) struct Batch {
    payloads: Vec<u8>,
    commands: Vec<QueuedCommand>,
    /// The number of commands that were submitted.
    submitted: usize,
    in_log: bool,
    /// The number of queries outside the log in progress, of this and of earlier batches.
    queries_in_flight: usize,
    logged_in_flight: usize,
    /// Bytes of the writes submitted since the log last had no command of this connection in progress.
    written: usize,
}

struct QueuedCommand {
    sequence: u64,
    payload: Range<usize>,
    asked: Translation,
    settings: ReadSettings,
}

/// A read waits if the writes in progress before it exceed this number of bytes.
const WRITTEN: usize = 16 << 10;
/// The maximum number of commands in a batch, so that the first never waits long for the last.
const MOST: usize = 1024;
/// A batch takes no further command once it holds this number of bytes.
const LARGE: usize = 256 << 10;
/// The maximum unused capacity of a short pipelined request, in bytes.
const MAX_SPARE: usize = 1024;
/// An empty batch keeps at most this capacity, in bytes.
const KEPT: usize = 16 << 10;

impl Batch {
    /// Returns whether all commands were submitted.
    pub(super) fn is_empty(&self) -> bool {
        self.submitted == self.commands.len()
    }

    /// Returns whether the batch accepts another command.
    pub(super) fn has_room(&self) -> bool {
        self.commands.len() < MOST && self.payloads.len() < LARGE
    }

    /// Returns the number of bytes of commands in the batch.
    pub(super) fn held(&self) -> usize {
        self.payloads.len()
    }

    /// Returns the buffer to which the next command's encoding must be appended.
    #[inline]
    pub(super) fn payloads(&mut self) -> &mut Vec<u8> {
        &mut self.payloads
    }

    /// Adds the command whose encoding was appended from `start` on.
    #[inline]
    pub(super) fn push(&mut self, start: usize, sequence: u64, asked: Translation, settings: ReadSettings) {
        let payload = start..self.payloads.len();
        self.commands.push(QueuedCommand { sequence, payload, asked, settings });
    }

    /// Decides the route of the batch, which is complete.
    pub(super) fn close(&mut self) {
        self.in_log = self.logged_in_flight > 0 || self.commands.iter().any(|command| command.asked.write);
    }

    /// Submits as many commands as the connection has space for. Returns whether there was any.
    pub(super) fn submit(
        &mut self,
        connection: &Connection,
        replies: &mut Replies,
        service: &RespService,
    ) -> bool {
        if self.is_empty() || self.in_log && self.queries_in_flight > 0 {
            return false;
        }
        let before = self.submitted;
        let (mut writes, mut questions) = (0, 0);
        while let Some(command) = self.commands.get(self.submitted)
            && connection.has_room()
            && !(command.asked.reads && self.written > WRITTEN)
        {
            if command.asked.write {
                self.written += command.payload.len();
            }
            let verb = match (command.asked.write, self.in_log) {
                (true, _) => Verb::Once,
                (false, true) => Verb::QueryInLog,
                (false, false) => Verb::Query,
            };
            if self.in_log {
                replies.in_log(command.sequence);
            }
            let (verb, acknowledged_below) = match command.settings.allowed().filter(|_| !self.in_log) {
                Some(allowed) => {
                    replies.anywhere(command.sequence, command.settings.staleness.is_some());
                    (Verb::QueryAnywhere, allowed.as_nanos())
                }
                None => (verb, 0),
            };
            let payload = &self.payloads[command.payload.clone()];
            let mut frame = service.buffer();
            if replies.len() > 1 && frame.capacity() > 2 * payload.len() + MAX_SPARE {
                // A pipeline would keep the buffers of large responses, which count only with their requests.
                frame = BufferMut::with_capacity(REQUEST_HEADER + payload.len());
            }
            Request { verb, acknowledged_below, payload }.encode(&mut frame);
            let group = service.settings().groups.group_of(command.asked.slot);
            connection.request(group, SessionId::NONE, command.sequence, frame.freeze());
            writes += usize::from(command.asked.write);
            questions += usize::from(!command.asked.write);
            self.submitted += 1;
        }
        let handed = self.submitted - before;
        service.add(Counter::Writes, writes);
        if self.in_log {
            self.logged_in_flight += handed;
            service.add(Counter::ReadsInLog, questions);
        } else {
            self.queries_in_flight += handed;
            service.add(Counter::Reads, questions);
        }
        if self.is_empty() {
            self.commands.clear();
            self.commands.shrink_to(KEPT / size_of::<QueuedCommand>());
            self.submitted = 0;
            self.payloads.clear();
            self.payloads.shrink_to(KEPT);
        }
        handed > 0
    }

    /// Records that a submitted command has its response.
    #[inline]
    pub(super) fn answered(&mut self, in_log: bool) {
        let in_flight = if in_log { &mut self.logged_in_flight } else { &mut self.queries_in_flight };
        *in_flight -= 1;
        if self.logged_in_flight == 0 {
            self.written = 0;
        }
    }
}
