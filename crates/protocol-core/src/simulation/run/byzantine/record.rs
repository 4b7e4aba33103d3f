//! What a Byzantine node has sent to which nodes, for the report of a failure and for the evidence of a campaign.

use seedfast_boundary::{NodeId, PeerSet, one_line};
use seedfast_harness::reporting::clipped;
use seedfast_sim::LieVerb;
use seedfast_sim::evidence::{Doubt, Evidence, WarningKind};
use seedfast_worker::panics::quietly;
use std::collections::VecDeque;

pub(super) const SUBJECT: &str = "byzantine";
/// Number of the latest lies that a failure lists. Shrinking ends a rule soon after the one that matters.
const LISTED_LIES: usize = 3;
/// Maximum number of characters of a message, and of the beginning that a lie shares with its truth.
const MESSAGE_WIDTH: usize = 160;
const SHARED_WIDTH: usize = 80;

pub(super) struct SentLie {
    pub(super) does: LieVerb,
    pub(super) to: PeerSet,
    pub(super) truth: Vec<u8>,
    /// `None` if the message is only withheld.
    pub(super) lie: Option<Vec<u8>>,
}

pub(in crate::simulation) struct LieRecord {
    node: NodeId,
    describe: fn(&[u8]) -> Option<String>,
    latest: VecDeque<SentLie>,
    /// The numbers of lies and of withheld messages, once for each receiver.
    pub(super) lies: u64,
    withheld: u64,
    /// The first panic of the user's function.
    pub(super) panic: Option<String>,
}

/// Shortens a text whose first `shared` characters are those of another, so that the difference stays visible.
fn around_difference(text: &str, shared: usize) -> String {
    if shared <= SHARED_WIDTH {
        return clipped(text, MESSAGE_WIDTH);
    }
    let head: String = text.chars().take(SHARED_WIDTH / 2).collect();
    let rest: String = text.chars().skip(shared - SHARED_WIDTH / 2).collect();
    clipped(&format!("{head}...{rest}"), MESSAGE_WIDTH)
}

impl LieRecord {
    pub(super) fn new(node: NodeId, describe: fn(&[u8]) -> Option<String>) -> Self {
        LieRecord { node, describe, latest: VecDeque::new(), lies: 0, withheld: 0, panic: None }
    }

    pub(super) fn add(&mut self, entry: SentLie) {
        let count = if entry.lie.is_some() { &mut self.lies } else { &mut self.withheld };
        *count += entry.to.len() as u64;
        match self.latest.iter_mut().find(|own| own.truth == entry.truth && own.lie == entry.lie) {
            Some(same) => same.to = same.to.or(entry.to),
            None => self.latest.push_front(entry),
        }
        if self.latest.len() > LISTED_LIES {
            // A node may withhold far more than it lies, and a lie is the likelier cause.
            let withheld = self.latest.iter().rposition(|own| own.lie.is_none());
            self.latest.remove(withheld.unwrap_or(LISTED_LIES));
        }
    }

    pub(super) fn sentence(&self, entry: &SentLie) -> String {
        let text = |frame: &[u8]| match quietly(|| (self.describe)(frame)) {
            Ok(Some(text)) => one_line(&text),
            _ => format!("{} bytes that are no valid message", frame.len()),
        };
        let node = self.node;
        let to = entry.to.iter().map(|node| node.to_string()).collect::<Vec<_>>().join(" and ");
        let truth = text(&entry.truth);
        let Some(lie) = entry.lie.as_deref().map(text) else {
            return format!("{node} withholds from {to} {}", clipped(&truth, MESSAGE_WIDTH));
        };
        let shared = truth.chars().zip(lie.chars()).take_while(|(one, other)| one == other).count();
        let relation = if entry.does == LieVerb::Add { "beside" } else { "and not" };
        let [lie, truth] = [lie, truth].map(|text| around_difference(&text, shared));
        format!("{node} sends {to} {lie}, {relation} {truth}")
    }

    /// Returns a line for each of the latest lies, the oldest first.
    pub(in crate::simulation) fn describe(&self) -> String {
        self.latest.iter().rev().map(|entry| format!("\n{}", self.sentence(entry))).collect()
    }

    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        let subject = evidence.of(SUBJECT);
        subject.count("nodes", 1).count("lies", self.lies).count("withheld messages", self.withheld);
        if let Some(panic) = &self.panic {
            let doubt = Doubt::new(
                "its function has panicked, so the node sent the truth",
                "let it accept any message",
            );
            subject.warn(WarningKind::LiePanics, doubt.with_example(panic));
        }
    }
}
