//! Seeds in which the two sides of a partition are asked for rival changes of members.
//!
//! A minority is cut off and gets one change. While the others elect a leader, one of their voters moves to the minority,
//! and the rest get another change. Both sides may then have a leader that has decided nothing, and a pending membership
//! of which they are a majority. Independent faults and steps hardly ever get there: a change is decided within a round
//! trip, and the operator carries a pending one to the next leader.

use super::OperationsDraft;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_harness::RIVALS_TIMEOUTS;
use seedfast_harness::sampler::MILLI;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Fault, Nanos, Network, OperatorStep, Timed};
use std::ops::Range;

/// The share of these seeds that first make the size even. Only then can two single changes have disjoint majorities.
const EVEN_PERCENT: u64 = 85;
/// The number of drawn changes of which a side gets the one that suits it best.
const PROPOSALS: usize = 8;
/// The times for the first election and for a round, in timeouts.
const PRELUDE: u64 = RIVALS_TIMEOUTS.0;
const ROUND: u64 = RIVALS_TIMEOUTS.1;
/// The greatest latency of the moving voter, as in seeds with triggers.
const LONGEST_LATENCY: Nanos = 100 * MILLI;

impl OperationsDraft<'_> {
    pub(super) fn add_rivals(&mut self, window: &Range<Nanos>) {
        if self.members.len() % 2 == 1 && self.draw.percent(EVEN_PERCENT) {
            // Two members have no minority.
            let even = (0..PROPOSALS).find_map(|_| self.next_members().filter(|next| next.len() > 2));
            let even = even.unwrap_or(self.members);
            self.request_at(window.start, self.members, (self.members, even), false);
            self.members = even;
        }
        let mut at = window.start + PRELUDE * self.timeout;
        while at + ROUND * self.timeout < window.end {
            self.add_round(at..at + ROUND * self.timeout);
            at += ((PRELUDE + ROUND) * self.timeout).max(window.end / 8);
        }
    }

    fn add_round(&mut self, time: Range<Nanos>) -> Option<()> {
        let (members, all) = (self.members, self.candidates.or(self.others));
        let mut near: PeerSet = all.and_not(members).iter().filter(|_| self.draw.percent(50)).collect();
        for _ in members.majority()..members.len() {
            near = near.with(self.any_of(members.and_not(near))?);
        }
        let voter = self.any_of(members.and_not(near))?;
        let far = all.and_not(near).without(voter);
        let moves_at = time.start + self.draw.between(self.timeout / 2, self.timeout * 3 / 2);
        self.add_split([near, far.with(voter)], time.start..moves_at);
        self.add_split([near.with(voter), far], moves_at..time.end);
        self.slow_down(voter, time.start..moves_at);

        let first = self.best_for(near.with(voter), members)?;
        let second = self.best_for(far, first)?;
        // A repetition would carry the first change to the other side.
        self.request_at(time.start + 1, near, (members, first), true);
        self.request_at(moves_at, far, (members, second), false);
        for changed in [first, second] {
            self.request_at(time.end, members, (changed, members), false);
        }
        Some(())
    }

    /// Draws members of which a side has a large share, and that keep within the sizes together with their rival.
    fn best_for(&mut self, side: PeerSet, rival: PeerSet) -> Option<PeerSet> {
        let proposals: Vec<PeerSet> = (0..PROPOSALS).filter_map(|_| self.next_members()).collect();
        let fits = |next: &PeerSet| {
            self.takes_sets() || self.counts.contains(&(next.len() + rival.len() - self.members.len()))
        };
        proposals.into_iter().filter(fits).max_by_key(|next| 100 * next.and(side).len() / next.len())
    }

    fn request_at(&mut self, at: Nanos, side: PeerSet, (from, to): (PeerSet, PeerSet), once: bool) {
        if let Some(server) = self.any_of(side.and(self.members).and(self.servers)).filter(|_| from != to) {
            let step = OperatorStep { once, delay: None, ..self.change(from, to) };
            self.entries.push(Timed::new(at, PlannedStrike::new(server.0, StrikeEffect::Operator(step))));
        }
    }

    fn add_split(&mut self, sides: [PeerSet; 2], time: Range<Nanos>) {
        let sides = sides.map(|side| side.iter().map(|node| node.0).collect::<Vec<_>>());
        let strike =
            PlannedStrike::new(sides[0][0], StrikeEffect::Split { sides, lasts: time.end - time.start });
        self.entries.push(Timed::new(time.start, strike));
    }

    /// On fast links, no drawn time would fall between a vote and the first message of the winner.
    fn slow_down(&mut self, node: NodeId, time: Range<Nanos>) {
        let latency = (self.timeout / self.draw.one_of(&[4, 8])).min(LONGEST_LATENCY);
        let (network, lasts) = (Network::between(latency / 2, latency), time.end - time.start);
        let slow = Fault::Degrade { from: None, to: Some(node.0), network, lasts };
        self.entries.push(Timed::new(time.start, slow));
    }
}
