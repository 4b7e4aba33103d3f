//! Serves the reads that wait, within the limit of one burst.

use super::{PendingRead, Service, Waiter};
use crate::buffer::Buffer;
use crate::client::Status;
use crate::id::NodeId;
use crate::machine::ChunkedMachine;
use crate::outbox::Outbox;
use crate::time::Duration;

/// Limit in bytes of the responses to queries in one burst. The remaining queries continue in the next burst.
const ANSWERED: usize = 1 << 20;

impl<M: ChunkedMachine> Service<M> {
    /// Removes and returns the next read that may be served, if the heartbeat round `confirmed` shows that this node
    /// still leads. There is a limit for each burst, because responses are sent only after the burst: until then no
    /// heartbeat is sent, and a client that does not read its responses is not noticed.
    pub(crate) fn next_read(&mut self, confirmed: u64) -> Option<PendingRead> {
        let is_ready = |read: &PendingRead| read.point.index <= self.applied && read.point.round <= confirmed;
        if self.is_busy() || !self.reads.front().is_some_and(is_ready) {
            return None;
        }
        self.reads.pop_front()
    }

    /// Serves a read from the current state. Its response counts towards the limit of this burst.
    pub(crate) fn read(
        &mut self,
        waiter: Waiter,
        query: Buffer,
        staleness: Option<Duration>,
        leader: Option<NodeId>,
        out: &mut Outbox,
    ) {
        self.reply.clear();
        self.machine.query(&query, &mut self.reply);
        if let Some(staleness) = staleness {
            self.reply.splice(..0, staleness.as_nanos().to_le_bytes());
        }
        waiter.respond(Status::Done, leader, &self.reply, out);
        out.pool().recycle(query);
        self.answered += self.reply.len();
    }

    /// Whether the limit of responses in one burst is reached.
    pub(crate) fn is_busy(&self) -> bool {
        self.answered >= ANSWERED
    }

    /// Ends a burst. Its responses are sent now, so the next burst may produce as many.
    pub(crate) fn end_burst(&mut self) {
        self.answered = 0;
    }
}
