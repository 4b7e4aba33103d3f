//! Clients of the native protocol, through the production client library: commands in a session are retransmitted to
//! any replica under the same number; commands outside every session are retried only if they were rejected.

use super::client::{OperationOutcome, encode};
use super::cluster::ReplicaPorts;
use seedfast_core::client::Verb;
use seedfast_core::random::Random;
use seedfast_core::{Duration as Span, NodeId};
use seedfast_scenarios::client::operations::{PlannedOperation, ReadMode};
use seedfast_server::client::{Client, Failed, FailureReason, Patience};
use std::time::Instant;

/// Minimum and maximum timeout of one attempt.
const ATTEMPT_MILLIS: (u64, u64) = (100, 1_200);
/// Maximum delay before a request is sent to another replica.
const PAUSE_MILLIS: u64 = 40;

/// A native client.
pub(crate) struct Native {
    client: Client,
    random: Random,
}

impl Native {
    /// Creates a client of these replicas.
    pub(crate) fn new(replicas: &[ReplicaPorts], mut random: Random) -> Self {
        let addresses = replicas
            .iter()
            .map(|replica| (NodeId(replica.id), format!("127.0.0.1:{}", replica.native)))
            .collect();
        let (least, most) = ATTEMPT_MILLIS;
        let patience = Patience {
            attempt: Span::from_millis(least + random.below(most - least)),
            min_delay: Span::from_millis(1),
            max_delay: Span::from_millis(PAUSE_MILLIS),
        };
        Native { client: Client::with_patience(addresses, patience), random }
    }

    /// Sends the operation until there is a response, until it must not be sent again, or until the time is over.
    pub(crate) fn ask(&mut self, operation: &PlannedOperation, until: Instant) -> OperationOutcome {
        let mut payload = Vec::new();
        encode(operation, &mut payload);
        let verb = match operation.read_mode {
            ReadMode::Confirmed => Verb::Query,
            ReadMode::InLog => Verb::QueryInLog,
            ReadMode::NotARead if self.random.below(8) == 0 => Verb::Once,
            ReadMode::NotARead => Verb::Command,
        };
        self.call(verb, &payload, until)
    }

    /// Like [`ask`](Self::ask), for a request that is already encoded.
    pub(crate) fn call(&mut self, verb: Verb, payload: &[u8], until: Instant) -> OperationOutcome {
        if self.random.below(200) == 0 {
            self.client.discard_session();
        }
        let before = self.client.invalid_frames();
        let result = self.client.call(verb, payload, until.saturating_duration_since(Instant::now()));
        if self.client.invalid_frames() > before {
            return OperationOutcome::InvalidResponse("a response could not be decoded".into());
        }
        match result {
            Ok(reply) => OperationOutcome::Reply(reply),
            Err(Failed::Refused(why @ (FailureReason::Malformed | FailureReason::InvalidReply(_)))) => {
                OperationOutcome::InvalidResponse(why.to_string())
            }
            Err(Failed::Refused(_)) => OperationOutcome::Refused,
            Err(Failed::Unknown(_)) => OperationOutcome::Doubt,
        }
    }
}
