//! Where and whether a client sends a request again. Simulated and real clients share these rules.

use seedfast_boundary::{Duration, NodeId, PeerSet};

/// The time after which a real client by default sends an idempotent request again. It still accepts the late response.
pub const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// The first pause, once as many attempts have failed as there are servers. It doubles with each further round.
const MIN_BACKOFF: Duration = Duration::from_millis(10);
/// Maximum pause between two attempts. It is below a usual election timeout, so that a new leader is found soon.
const MAX_BACKOFF: Duration = Duration::from_millis(100);

/// Why an attempt brought no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AttemptFailure {
    /// The request was not sent, or the node refused it. The node may have named a better one.
    NotExecuted(Option<NodeId>),
    /// The attempt timed out, its connection broke, or the node responded that the request is in doubt.
    InDoubt,
}

/// The attempts of one request.
#[derive(Clone, Debug)]
pub(crate) struct RequestAttempts {
    servers: PeerSet,
    target: NodeId,
    /// The servers at which an attempt of this round has failed.
    tried: PeerSet,
    backoff: Duration,
    is_idempotent: bool,
    is_in_doubt: bool,
}

impl RequestAttempts {
    /// Begins with an attempt at `first`, which is one of `servers`.
    pub(crate) fn new(servers: PeerSet, first: NodeId, is_idempotent: bool) -> Self {
        let tried = PeerSet::EMPTY;
        RequestAttempts {
            servers,
            target: first,
            tried,
            backoff: MIN_BACKOFF,
            is_idempotent,
            is_in_doubt: false,
        }
    }

    /// Returns the node of the current attempt. After a failure, that is where the next request should begin too.
    pub(crate) fn target(&self) -> NodeId {
        self.target
    }

    /// Changes the servers for the attempts after the current one. There must be at least one.
    pub(crate) fn set_servers(&mut self, servers: PeerSet) {
        self.servers = servers;
    }

    /// Whether a failed attempt may have been executed. A later refusal does not change that.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.is_in_doubt
    }

    /// Ends the current attempt. Returns the pause before the next one, or `None` if the request must not be repeated.
    pub(crate) fn fail(&mut self, failure: AttemptFailure) -> Option<Duration> {
        self.is_in_doubt |= failure == AttemptFailure::InDoubt;
        self.tried = self.tried.with(self.target);
        let mut pause = Duration::ZERO;
        if self.servers.and_not(self.tried).is_empty() {
            self.tried = PeerSet::EMPTY;
            pause = self.backoff;
            self.backoff = self.backoff.times(2).min(MAX_BACKOFF);
        }
        // A round tries each server once, so that stale redirects cannot keep a client from the leader.
        let untried = || self.servers.iter().filter(|node| !self.tried.contains(*node));
        let named = untried().find(|node| failure == AttemptFailure::NotExecuted(Some(*node)));
        let next = untried().find(|node| *node > self.target).or_else(|| untried().next());
        self.target = named.or(next).expect("a round ends when all servers were tried");
        (self.is_idempotent || !self.is_in_doubt).then_some(pause)
    }
}

#[cfg(test)]
mod tests {
    use super::AttemptFailure::{InDoubt, NotExecuted};
    use super::*;

    #[test]
    fn a_cycle_of_redirects_does_not_hide_the_other_servers() {
        let mut attempts = RequestAttempts::new(PeerSet::first(3), NodeId(0), false);
        let steps = [2, 0, 200].map(|named| {
            let pause = attempts.fail(NotExecuted(Some(NodeId(named))));
            (attempts.target().0, pause.unwrap())
        });
        assert_eq!(steps, [(2, Duration::ZERO), (1, Duration::ZERO), (2, MIN_BACKOFF)]);
        assert!(!attempts.is_in_doubt());
    }

    #[test]
    fn only_an_idempotent_request_is_repeated_while_in_doubt() {
        assert_eq!(RequestAttempts::new(PeerSet::first(3), NodeId(0), false).fail(InDoubt), None);
        let mut attempts = RequestAttempts::new(PeerSet::first(1), NodeId(0), true);
        assert_eq!(attempts.fail(InDoubt), Some(MIN_BACKOFF));
        let pauses: Vec<_> = (0..9).map(|_| attempts.fail(NotExecuted(None))).collect();
        assert_eq!(pauses[8], Some(MAX_BACKOFF));
        assert!(attempts.is_in_doubt());
    }
}
