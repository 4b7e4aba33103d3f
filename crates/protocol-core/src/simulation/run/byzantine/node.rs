//! The host of a Byzantine node, over all of its incarnations.

use super::changes::RepeatedChange;
use super::record::{LieRecord, SentLie};
use super::{Liar, LieMaker};
use crate::definition::InspectableProcess;
use crate::simulation::run::host::lines::add_line;
use seedfast_boundary::checksum::xxh3_64;
use seedfast_boundary::random::{Random, mix};
use seedfast_boundary::{Input, Instant, Kind, NodeId, Now, Outbox, Output, PeerSet, is_describing};
use seedfast_sim::{DirectedStep, LieRule, LieVerb, Nanos, catch_script};
use seedfast_typed::{InterceptedMessage, message_in};
use std::collections::VecDeque;
use std::marker::PhantomData;

/// Number of the latest messages that a node keeps. It keeps as many older ones.
const RECENT_MESSAGES: usize = 32;
/// Number of lies that a rule keeps, so that each receiver and each retransmission gets the same one.
const KEPT_LIES: usize = 64;
/// A node halts after this many turns and messages within [`FLOOD_WINDOW`]. Its own lies may have sent it into a loop,
/// which would end the run as a livelock or a storm that no honest node has caused.
const FLOOD_LIMIT: usize = 5_000;
const FLOOD_WINDOW: Nanos = 100_000_000;

struct ActiveRule {
    rule: LieRule,
    until: Nanos,
    /// The latest lies, each after the hash of its truth; `None` if the function has made none.
    lies: VecDeque<(u64, Option<Vec<u8>>)>,
    changes: Vec<RepeatedChange>,
}

impl ActiveRule {
    /// Returns those of `receivers` to which the rule applies for a message.
    fn select(&self, kind: Kind, receivers: PeerSet, random: &mut Random) -> PeerSet {
        let LieRule { to, kinds, share, splits, .. } = &self.rule;
        let has_kind = kinds.is_empty() || kinds.contains(&(kind.0 % LieRule::KINDS));
        let is_drawn = random.below(LieRule::ALL.into()) < u64::from(*share);
        let part = PeerSet(random.next());
        let is_listed = |node: &NodeId| to.is_empty() || to.contains(&node.0);
        let is_selected = |node: &NodeId| has_kind && is_drawn && (!splits || part.contains(*node));
        receivers.iter().filter(is_listed).filter(is_selected).collect()
    }
}

pub(in crate::simulation) struct ByzantineNode {
    node: NodeId,
    maker: LieMaker,
    rules: Vec<ActiveRule>,
    /// The recent messages, and after them a uniform sample of the older ones.
    earlier: Vec<Vec<u8>>,
    /// Number of messages that have entered `earlier`.
    seen: usize,
    /// What a directed test has made it send in its next turn.
    forged: Vec<InterceptedMessage>,
    /// The number of the present window of time, and the turns and messages within it.
    activity: (u64, usize),
    pub(in crate::simulation) record: LieRecord,
}

impl ByzantineNode {
    pub(in crate::simulation) fn new(node: NodeId, maker: LieMaker) -> Self {
        ByzantineNode {
            node,
            record: LieRecord::new(node, maker.describe),
            maker,
            rules: Vec::new(),
            earlier: Vec::new(),
            seen: 0,
            forged: Vec::new(),
            activity: (0, 0),
        }
    }

    pub(in crate::simulation) fn begin(&mut self, at: Instant, rule: LieRule) {
        let until = rule.lasts.map_or(Nanos::MAX, |lasts| at.as_nanos() + lasts);
        self.rules.push(ActiveRule { rule, until, lies: VecDeque::new(), changes: Vec::new() });
    }

    /// Ends the rules that have a duration.
    pub(in crate::simulation) fn heal(&mut self) {
        self.rules.retain(|active| active.rule.lasts.is_none());
    }

    pub(in crate::simulation) fn forge(&mut self, to: PeerSet, frame: Vec<u8>) {
        self.forged.push(InterceptedMessage { to, kind: Kind(0), frame });
    }

    /// Runs a turn at the true time `at`. Nothing of it reaches a judge, and a panic only halts the node.
    pub(in crate::simulation) fn turn(
        &mut self,
        process: &mut dyn InspectableProcess,
        (at, now): (Instant, Now),
        input: Input,
        out: &mut Outbox,
    ) {
        if let Input::Receive { frame, .. } = &input {
            self.remember(message_in(frame));
        }
        self.rules.retain(|active| at.as_nanos() < active.until);
        let first = out.outputs().len();
        let is_described = is_describing(out);
        let result = catch_script(|| {
            process.intercept_messages();
            if !matches!(&input, Input::Control(command) if *command.bytes == *DirectedStep::FORGE_COMMAND) {
                process.turn(now, input, out);
            }
            process.release_messages(now, out, &mut |messages| {
                let mut sent = std::mem::take(&mut self.forged);
                messages.into_iter().for_each(|truth| self.edit(truth, is_described, &mut sent));
                sent
            });
        });
        out.outputs_mut().extract_if(first.., |output| matches!(output, Output::Observe { .. })).count();

        let window = at.as_nanos() / FLOOD_WINDOW;
        let before = if self.activity.0 == window { self.activity.1 } else { 0 };
        let sends = out.outputs()[first..].iter().filter(|output| matches!(output, Output::Send { .. }));
        self.activity = (window, before + 1 + sends.count());
        if result.is_err() || self.activity.1 > FLOOD_LIMIT {
            out.outputs_mut().truncate(first);
            out.halt(if result.is_err() {
                "the Byzantine node has panicked"
            } else {
                "the Byzantine node floods"
            });
        }
    }

    /// Adds what the node sends in place of a message. The first rule that takes it from a receiver wins.
    fn edit(
        &mut self,
        mut truth: InterceptedMessage,
        is_described: bool,
        sent: &mut Vec<InterceptedMessage>,
    ) {
        let hash = xxh3_64(&truth.frame);
        let mut place = sent.len();
        for index in 0..self.rules.len() {
            let LieRule { does, echoes, key, .. } = self.rules[index].rule;
            let mut random = Random::from_seed(hash ^ mix(key.into()));
            let to = self.rules[index].select(truth.kind, truth.to, &mut random);
            let precedes_truth = random.below(2) == 0;
            if to.is_empty() {
                continue;
            }
            let mut lie = None;
            if does != LieVerb::Withhold {
                let is_new = self.rules[index].lies.iter().all(|(own, _)| *own != hash);
                let Some(frame) = self.lie(index, &truth.frame, random) else { continue };
                let to = if echoes && is_new { to.with(self.node) } else { to };
                sent.push(InterceptedMessage { to, kind: truth.kind, frame: frame.clone() });
                place = if precedes_truth { sent.len() } else { place };
                lie = Some(frame);
            }
            if does != LieVerb::Add {
                truth.to = truth.to.and_not(to);
            }
            let entry = SentLie { does, to, truth: truth.frame.clone(), lie };
            if is_described {
                add_line(format!("LIE {}", self.record.sentence(&entry)));
            }
            self.record.add(entry);
        }
        self.remember(&truth.frame);
        sent.insert(place, truth);
    }

    /// Returns the lie of a rule for a message, unless the function has panicked or returned that message.
    fn lie(&mut self, index: usize, truth: &[u8], random: Random) -> Option<Vec<u8>> {
        let ActiveRule { rule, lies, changes, .. } = &mut self.rules[index];
        let hash = xxh3_64(truth);
        if let Some((_, lie)) = lies.iter().find(|(own, _)| *own == hash) {
            return lie.clone();
        }
        // Half of the rules keep to their changes, so that a proposal and the votes for it fit each other.
        let repeated = (rule.key % 2 == 1).then_some(changes);
        let liar = Liar { node: self.node, random, earlier: &self.earlier, repeated, message: PhantomData };
        let mut made = None;
        if let Err(panic) = catch_script(|| made = (self.maker.make)(truth, liar)) {
            self.record.panic.get_or_insert(panic);
        }
        let lie = made.filter(|lie| lie != truth);
        lies.push_front((hash, lie.clone()));
        lies.truncate(KEPT_LIES);
        lie.inspect(|lie| self.remember(lie))
    }

    /// Keeps a message. The one that it displaces enters the older ones by reservoir sampling.
    fn remember(&mut self, frame: &[u8]) {
        if frame.is_empty() || self.earlier.iter().any(|own| own == frame) {
            return;
        }
        self.seen += 1;
        if self.earlier.len() < 2 * RECENT_MESSAGES {
            return self.earlier.insert(0, frame.to_vec());
        }
        let displaced = self.earlier.remove(RECENT_MESSAGES - 1);
        self.earlier.insert(0, frame.to_vec());
        let place = mix(self.seen as u64) % (self.seen - RECENT_MESSAGES) as u64;
        if let Some(older) = self.earlier.get_mut(RECENT_MESSAGES + place as usize) {
            *older = displaced;
        }
    }
}
