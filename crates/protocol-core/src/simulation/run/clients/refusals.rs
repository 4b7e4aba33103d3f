//! Requests that a node of an old build cannot decode.

use super::{ClientVerdict, ProtocolClients};
use crate::retry::AttemptFailure;
use seedfast_sim::{ClientOutbox, Nanos};
use seedfast_typed::TypedService;

impl<S: TypedService> ProtocolClients<S> {
    /// Ends the request at once, as the real client does. This attempt was not executed.
    pub(super) fn end_refused(
        &mut self,
        id: usize,
        sequence: u64,
        now: Nanos,
        out: &mut dyn ClientOutbox,
    ) -> ClientVerdict {
        let awaiting = self.clients[id].current.take_if(|current| current.awaited == Some(sequence));
        let Some(mut current) = awaiting else { return Ok(()) };
        self.issued[current.index].sequences.pop();
        // The next request begins at another node.
        current.attempts.fail(AttemptFailure::NotExecuted(None));
        self.end_request(id, &current, false, now, out)
    }
}
