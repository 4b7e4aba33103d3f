//! Draws the Byzantine nodes of a seed, and what they do to their messages.

use super::drawing::ScheduleDraft;
use super::search::ProtocolSearch;
use super::shapes::shuffle;
use crate::sampler::Draw;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{LieRule, LieVerb, Timed};

/// The probability of each further Byzantine node that the limit allows. Most attacks need all of them.
const FURTHER_PERCENT: u64 = 80;
/// The numbers of rules of one node. Two rules let it send two parts of its peers different lies.
const RULE_COUNTS: [u64; 4] = [1, 1, 2, 3];
const VERBS: [LieVerb; 4] = [LieVerb::Withhold, LieVerb::Replace, LieVerb::Replace, LieVerb::Add];
/// A node that always lies is soon outvoted, and one that seldom does reaches later states.
const SHARE_PERCENTS: [u32; 5] = [100, 100, 50, 20, 5];
const ECHO_PERCENT: u64 = 35;
/// The lengths of a rule that ends, in timeouts.
const TIMEOUTS: [u64; 3] = [1, 4, 16];

impl ScheduleDraft<'_> {
    /// Makes nodes Byzantine from the start, because what a node has promised while it was honest would mislead judges.
    pub(super) fn add_byzantine_nodes(&mut self, search: &ProtocolSearch<'_>, draw: &mut Draw) {
        let founders = search.groups.iter().copied().fold(PeerSet::EMPTY, PeerSet::or);
        let mut candidates: Vec<u8> = founders.iter().map(|node| node.0).collect();
        shuffle(&mut candidates, draw);
        let mut faulty = PeerSet::EMPTY;
        for node in candidates {
            if !search.assumptions.allows_byzantine(faulty.with(NodeId(node)), search.groups) {
                continue;
            }
            faulty = faulty.with(NodeId(node));
            self.schedule.faults.push(Timed::new(0, PlannedStrike::new(node, StrikeEffect::Byzantine)));
            for _ in 0..draw.one_of(&RULE_COUNTS) {
                let mut rule = draw_rule(founders.without(NodeId(node)), draw);
                let mut at = draw.time(&search.window);
                match draw.between(0, 4) {
                    0..=1 => at = 0,
                    2 => {}
                    _ => rule.lasts = Some(search.timeout * draw.one_of(&TIMEOUTS)),
                }
                self.schedule.faults.push(Timed::new(at, PlannedStrike::new(node, StrikeEffect::Lie(rule))));
            }
            if !draw.percent(FURTHER_PERCENT) {
                return;
            }
        }
    }
}

fn draw_rule(peers: PeerSet, draw: &mut Draw) -> LieRule {
    let mut rule = LieRule::new(draw.one_of(&VERBS));
    rule.key = draw.between(0, u32::MAX.into()) as u32;
    rule.share = draw.one_of(&SHARE_PERCENTS) * (LieRule::ALL / 100);
    rule.echoes = rule.does != LieVerb::Withhold && draw.percent(ECHO_PERCENT);
    match draw.between(0, 3) {
        0 => {}
        1 => rule.splits = true,
        _ => {
            rule.to = peers.iter().map(|node| node.0).collect();
            shuffle(&mut rule.to, draw);
            rule.to.truncate(draw.between(1, peers.len().max(2) as u64 - 1) as usize);
            rule.to.sort_unstable();
        }
    }
    rule.kinds = match draw.between(0, 4) {
        0..=1 => Vec::new(),
        // Many protocols have fewer kinds.
        2 => vec![draw.node(LieRule::KINDS).min(draw.node(LieRule::KINDS))],
        _ => (0..LieRule::KINDS).filter(|_| draw.percent(50)).collect(),
    };
    rule
}
