//! I9, ballots are owned: a ballot is used only by the node that it names, and only in one of that node's incarnations.

use super::{By, Oracle, ProtocolStep, Verdict, broken};
use seedfast_core::Incarnation;
use seedfast_core::paxos::Ballot;
use seedfast_sim::BTreeMap;

/// The incarnation that uses each ballot.
#[derive(Default)]
pub struct Ownership {
    incarnations: BTreeMap<Ballot, Incarnation>,
    /// The last ballot that was checked, as a cache: a leader sends many proposals under one ballot.
    last: Option<(Ballot, Incarnation)>,
}

impl Oracle for Ownership {
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        let (ProtocolStep::Prepare { ballot, .. }
        | ProtocolStep::Propose { ballot, .. }
        | ProtocolStep::Leader { ballot }) = *step
        else {
            return Ok(());
        };
        if ballot.node() != by.node || ballot == Ballot::ZERO {
            return broken("I9", format!("{} used ballot {ballot}, which is not its own", by.node));
        }
        if self.last == Some((ballot, by.incarnation)) {
            return Ok(());
        }
        let first = *self.incarnations.entry(ballot).or_insert(by.incarnation);
        if first != by.incarnation {
            return broken(
                "I9",
                format!(
                    "{} used ballot {ballot} in incarnation {} and again in incarnation {}",
                    by.node, first.0, by.incarnation.0
                ),
            );
        }
        self.last = Some((ballot, by.incarnation));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;

    #[test]
    fn a_new_ballot_for_each_incarnation_passes() {
        let story = [
            at(0).prepare(b(1, 0), 0),
            at(0).leader(b(1, 0)),
            at(0).propose(b(1, 0), 0, 7, &[0, 1], &[]),
            at(0).incarnation(2).prepare(b(2, 0), 0),
            at(1).prepare(b(2, 1), 0),
        ];
        assert_holds(&mut Ownership::default(), &story);
    }

    #[test]
    fn a_ballot_of_another_node_and_one_used_in_two_incarnations_are_caught() {
        assert_breaks(&mut Ownership::default(), "I9", &[at(0).prepare(b(1, 1), 0)]);
        assert_breaks(&mut Ownership::default(), "I9", &[at(0).leader(b(1, 1))]);
        let again = [at(0).prepare(b(1, 0), 0), at(0).incarnation(2).propose(b(1, 0), 0, 7, &[0, 1], &[])];
        assert_breaks(&mut Ownership::default(), "I9", &again);
    }
}
