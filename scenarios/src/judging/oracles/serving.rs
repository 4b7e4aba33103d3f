//! I27, a working quorum serves: while a quorum of nodes is not impaired and clients have commands in flight, the time
//! between two executed commands does not exceed the bound.

use super::{Verdict, broken};
use seedfast_core::{Duration, Instant};

/// Measures how long clients wait without any command being executed.
pub struct Availability {
    bound: Duration,
    /// The time of the last check.
    looked: Instant,
    /// Whether a command was in flight at the last check.
    waiting: bool,
    /// The time since the last executed command, counting only periods with a command in flight.
    unserved: Duration,
}

impl Availability {
    /// Creates the oracle. At most `bound` may pass between two executed commands.
    pub fn new(bound: Duration) -> Self {
        Availability { bound, looked: Instant::ZERO, waiting: false, unserved: Duration::ZERO }
    }

    /// Restarts the bound at `at`, because a fault or an impairment began or ended.
    pub fn disturbed(&mut self, at: Instant) {
        (self.looked, self.unserved) = (at, Duration::ZERO);
    }

    /// Checks after a client took a turn at `at`. `waiting` is whether any command is in flight now, and `served` is
    /// whether one was executed.
    ///
    /// # Errors
    /// I27 if the bound has passed.
    pub fn look(&mut self, at: Instant, waiting: bool, served: bool) -> Verdict {
        if self.waiting {
            self.unserved = self.unserved + at.since(self.looked);
        }
        let unserved = self.unserved;
        (self.looked, self.waiting) = (at, waiting);
        if served {
            self.unserved = Duration::ZERO;
        }
        if unserved <= self.bound {
            return Ok(());
        }
        let what =
            format!("a quorum is not impaired and clients wait, but no command was executed for {unserved}");
        broken("I27", what)
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::second;
    use super::*;

    #[test]
    fn only_a_gap_in_which_clients_wait_counts() {
        let mut serving = Availability::new(Duration::from_secs(6));
        assert_eq!(serving.look(second(1), true, false), Ok(()));
        assert_eq!(serving.look(second(6), false, true), Ok(()), "answered after 5 seconds");
        assert_eq!(serving.look(second(60), true, false), Ok(()), "no command was in flight");
        assert_eq!(serving.look(second(63), false, false), Ok(()), "the client gave up");
        assert_eq!(serving.look(second(80), true, false), Ok(()));
        assert_eq!(serving.look(second(83), true, false), Ok(()), "six seconds in all");
        serving.disturbed(second(83));
        assert_eq!(serving.look(second(89), true, false), Ok(()));
        assert_eq!(serving.look(second(90), true, true).unwrap_err().invariant, "I27");
    }
}
