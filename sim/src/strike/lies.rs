//! What a Byzantine node does to its messages. Only the scene of a protocol knows their types, so it executes this.

use super::StrikeEffect;
use crate::plan::description::Narrowing;
use crate::schedule::{Nanos, Ppm};
use serde::{Deserialize, Serialize};

/// A Byzantine node withholds or changes some of the messages that it sends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LieRule {
    /// What happens to a message.
    pub does: LieVerb,
    /// The receivers to which it applies; empty for all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<u8>,
    /// The kinds of the messages, modulo [`KINDS`](Self::KINDS); empty for all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<u8>,
    /// The share of those messages. A lower share selects a subset, so shrinking keeps the remaining lies.
    pub share: Ppm,
    /// Whether each message gets its own part of the receivers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub splits: bool,
    /// Whether the node receives its own lies, so that its later messages fit them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub echoes: bool,
    /// The key of all its draws, together with the true message.
    #[serde(default)]
    pub key: u32,
    /// Duration of the fault, which the heal also ends. Without one it outlasts the heal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lasts: Option<Nanos>,
}

/// What a [`LieRule`] does to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LieVerb {
    /// It is not sent.
    Withhold,
    /// A lie is sent instead.
    Replace,
    /// A lie is sent beside it.
    Add,
}

impl LieRule {
    /// A plan is drawn without knowing how many kinds of messages there are, so it selects among this many classes.
    pub const KINDS: u8 = 8;
    /// The share that selects every message.
    pub const ALL: Ppm = 1_000_000;

    /// Creates a rule for all messages and receivers, which outlasts the heal.
    pub fn new(does: LieVerb) -> Self {
        LieRule {
            does,
            to: Vec::new(),
            kinds: Vec::new(),
            share: Self::ALL,
            splits: false,
            echoes: false,
            key: 0,
            lasts: None,
        }
    }

    pub(super) fn sentence(&self, host: &str, receivers: &str, lasts: &str) -> String {
        let mut messages = match self.share {
            Self::ALL => "its messages".to_owned(),
            share => format!("{} % of its messages", share.div_ceil(10_000)),
        };
        if !self.kinds.is_empty() {
            let kinds: Vec<String> = self.kinds.iter().map(u8::to_string).collect();
            messages += &format!(" of kind {}", kinds.join(" or "));
        }
        let what = match self.does {
            LieVerb::Withhold => format!("withholds {messages} from"),
            LieVerb::Replace => format!("lies in {messages} to"),
            LieVerb::Add => format!("adds a lie to {messages} to"),
        };
        let part = if self.splits { "some of " } else { "" };
        let receivers = if self.to.is_empty() { "the other nodes" } else { receivers };
        let time = if self.lasts.is_some() { format!("for {lasts}") } else { "permanently".to_owned() };
        let echo = if self.echoes { ", and receives its own lies" } else { "" };
        format!("{host} {what} {part}{receivers} {time}{echo}")
    }
}

impl Narrowing for LieRule {
    fn narrower(&self, nodes: u8, end: Nanos) -> Vec<StrikeEffect> {
        let subsets = |own: &[u8], count: u8| {
            let all: Vec<u8> = if own.is_empty() { (0..count).collect() } else { own.to_vec() };
            let without = |gone: &u8| all.iter().copied().filter(|other| other != gone).collect();
            let singles = all.iter().map(|one| vec![*one]);
            singles.chain(all.iter().filter(|_| all.len() > 2).map(without)).collect::<Vec<Vec<u8>>>()
        };
        let mut found = vec![
            LieRule { lasts: self.lasts.or(Some(end)), ..self.clone() },
            LieRule { echoes: false, ..self.clone() },
            LieRule { splits: false, ..self.clone() },
        ];
        if self.does == LieVerb::Add {
            found.push(LieRule { does: LieVerb::Replace, ..self.clone() });
        }
        found.extend(
            subsets(&self.kinds, Self::KINDS).into_iter().map(|kinds| LieRule { kinds, ..self.clone() }),
        );
        found.extend(subsets(&self.to, nodes).into_iter().map(|to| LieRule { to, ..self.clone() }));
        found.into_iter().filter(|other| other != self).map(StrikeEffect::Lie).collect()
    }

    fn breadth(&self, nodes: u64) -> u64 {
        let size = |own: &[u8], all: u64| if own.is_empty() { all } else { own.len() as u64 };
        let extras = [self.lasts.is_none(), self.echoes, self.splits, self.does == LieVerb::Add];
        size(&self.to, nodes)
            + size(&self.kinds, Self::KINDS.into())
            + extras.map(u64::from).iter().sum::<u64>()
    }
}
