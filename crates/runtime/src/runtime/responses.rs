//! Bounds the responses of a burst whose sizes were only forecast.

use super::clients::{Clients, Limits};
use crate::outbox::Outbox;
use crate::output::Output;
use seedfast_boundary::with_bounded_responses;

pub(super) struct BurstResponses {
    pub(super) clients: Clients,
    limits: Limits,
    /// Bytes of the responses of the current burst.
    pub(super) bytes: usize,
}

impl BurstResponses {
    /// Returns `None` if the process estimates its responses itself.
    pub(super) fn of(clients: &Clients) -> Option<Self> {
        Some(BurstResponses { limits: clients.forecast_limits()?, clients: clients.clone(), bytes: 0 })
    }

    /// Whether further requests and timers wait for the next burst.
    #[inline]
    pub(super) fn is_full(&self) -> bool {
        self.bytes > self.limits.producing
    }

    /// Runs a turn, and evicts the connections whose responses do not fit into it.
    #[inline]
    pub(super) fn bound(&self, out: &mut Outbox, turn: impl FnOnce(&mut Outbox)) {
        for connection in with_bounded_responses(out, turn) {
            self.clients.evict_unanswered(connection);
        }
    }

    /// Counts the responses among the outputs of a turn. Messages and completions get their turns even in a full burst,
    /// so responses beyond the total limit are discarded with their connections.
    #[inline]
    pub(super) fn count(&mut self, outputs: &mut [Output]) {
        for output in outputs {
            let Output::Respond { connection, bytes } = output else { continue };
            if self.bytes + bytes.len() > self.limits.total {
                self.clients.evict_unanswered(*connection);
                *bytes = Default::default();
            }
            self.bytes += bytes.len();
        }
    }
}
