//! I30, replicas keep up: every replica that is not impaired applies each decided slot within the bound, while clients
//! continue to write.

use super::prefix::StablePrefix;
use super::{By, Oracle, ProtocolStep, Verdict, broken};
use crate::deadlines::Deadlines;
use seedfast_core::Instant;
use seedfast_core::paxos::Slot;

/// A time, and the number of commands executed by then. That number bounds the size of a state transfer.
type Moment = (Instant, u64);

/// Records when each slot was decided.
pub struct Lag {
    deadlines: Deadlines,
    healed: bool,
    /// Number of commands executed so far.
    served: u64,
    /// The first slot that was decided after faults had ended.
    first: u64,
    /// For each slot from `first` on, the time at which the first replica observed it as decided.
    decided: Vec<Moment>,
    /// The time from which each node has to keep up; `None` while it is impaired.
    since: Vec<Option<Moment>>,
}

impl Lag {
    /// Creates the oracle for a group of `nodes` replicas.
    pub fn new(nodes: usize, deadlines: Deadlines) -> Self {
        let since = vec![Some((Instant::ZERO, 0)); nodes];
        Lag { deadlines, healed: false, served: 0, first: 0, decided: Vec::new(), since }
    }

    /// Records that faults have ended.
    pub fn healed(&mut self, at: Instant) {
        self.healed = true;
        self.since.iter_mut().flatten().for_each(|since| *since = (at, self.served));
    }

    /// Records that the impairment of a node began, or ended if `is` is false.
    pub fn impaired(&mut self, at: Instant, node: usize, is: bool) {
        self.since[node] = (!is).then_some((at, self.served));
    }

    /// Counts `commands` more executed commands.
    pub fn served(&mut self, commands: u64) {
        self.served += commands;
    }

    /// Checks at time `at`, whenever a client takes a turn; `is_excused` returns whether a node need not keep up.
    ///
    /// # Errors
    /// I30 if a replica lags by more than the bound.
    pub fn look(&self, at: Instant, applied: &StablePrefix, is_excused: impl Fn(usize) -> bool) -> Verdict {
        let Some(newest) = self.decided.len().checked_sub(1) else { return Ok(()) };
        for (node, since) in self.since.iter().enumerate() {
            let Some(since) = since else { continue };
            let next = applied.applied(node).map_or(0, |slot| slot.0 + 1);
            let missing = next.saturating_sub(self.first) as usize;
            let Some(decided) = self.decided.get(missing) else { continue };
            let (begins, commands) = *decided.max(since);
            if at <= begins + self.deadlines.converged(commands) || is_excused(node) {
                continue;
            }
            let (next, newest) = (Slot(self.first + missing as u64), Slot(self.first + newest as u64));
            let waited = at.since(begins);
            let what = format!(
                "n{node} has not applied slot {next} {waited} after its decision; others are at slot {newest}"
            );
            return broken("I30", what);
        }
        Ok(())
    }
}

impl Oracle for Lag {
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        if let ProtocolStep::Restart { .. } = step
            && let Some(since) = &mut self.since[by.index()]
        {
            *since = (by.at, self.served);
        }
        if let ProtocolStep::Decide { slot, .. } = step
            && self.healed
        {
            if self.decided.is_empty() {
                self.first = slot.0;
            }
            // Slots may be decided out of order. For a skipped slot the bound starts at this time.
            let known = (slot.0 + 1).saturating_sub(self.first) as usize;
            if known > self.decided.len() {
                self.decided.resize(known, (by.at, self.served));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use seedfast_core::NodeId;

    /// Two nodes: the first has applied slots 5 and 6, decided at seconds 1 and 2; the other has applied only slot 5.
    fn behind() -> (Lag, StablePrefix) {
        let (mut lag, mut applied) = (Lag::new(2, DEADLINES), StablePrefix::new(2));
        lag.healed(Instant::ZERO);
        assert_holds(
            &mut lag,
            &[at(0).after_millis(1_000).decide(5, 7), at(0).after_millis(2_000).decide(6, 7)],
        );
        for node in 0..2 {
            assert_holds(&mut applied, &[at(node).install(5, 1), at(node).apply(5, 7, 1, &[])]);
        }
        assert_holds(&mut applied, &[at(0).apply(6, 7, 1, &[])]);
        (lag, applied)
    }

    #[test]
    fn a_replica_that_does_not_catch_up_is_caught() {
        let (lag, mut applied) = behind();
        assert_eq!(lag.look(second(10), &applied, |_| false), Ok(()));
        let violation = lag.look(second(11), &applied, |_| false).unwrap_err();
        assert_eq!(violation.invariant, "I30");
        assert!(violation.what.starts_with("n1 has not applied slot 6"), "{}", violation.what);
        assert_eq!(lag.look(second(11), &applied, |node| node == 1), Ok(()));
        assert_holds(&mut applied, &[at(1).apply(6, 7, 1, &[])]);
        assert_eq!(lag.look(second(60), &applied, |_| false), Ok(()));
    }

    #[test]
    fn a_large_state_takes_longer() {
        let (mut lag, applied) = behind();
        lag.served(1_000);
        lag.impaired(second(3), 1, false);
        assert_eq!(lag.look(second(19), &applied, |_| false), Ok(()));
        assert_eq!(lag.look(second(20), &applied, |_| false).unwrap_err().invariant, "I30");
    }

    #[test]
    fn a_replica_that_recovers_has_the_full_bound_to_catch_up() {
        let (mut lag, mut applied) = behind();
        lag.impaired(second(3), 1, true);
        applied.started(NodeId(1), seedfast_core::Incarnation(2));
        assert_eq!(lag.look(second(60), &applied, |_| false), Ok(()));
        lag.impaired(second(50), 1, false);
        assert_holds(&mut lag, &[at(1).after_millis(60_000).restart(b(1, 0), &[])]);
        assert_eq!(lag.look(second(68), &applied, |_| false), Ok(()));
        assert_eq!(lag.look(second(69), &applied, |_| false).unwrap_err().invariant, "I30");
    }
}
