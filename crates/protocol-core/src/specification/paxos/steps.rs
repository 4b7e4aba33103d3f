//! What the nodes of a Paxos report.

use seedfast_boundary::PeerSet;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// A step of Paxos with ballots of type `B` and values of type `V`. Report it with the message that announces it, also
/// if a node only counts its own promise or vote. A resent message may repeat its step.
///
/// A range of slots is `first..u64::MAX` for the rest of a log, and `slot..slot + 1` for a single slot or register.
///
/// - A hash can stand for a large value, and no-ops are values like any other.
/// - Report a node's own promise or vote before the step that relies on it. A sole acceptor that decides at once also
///   reports `Decides` with `step_when_durable`.
/// - A resent promise may repeat its step only until the node promises or votes in a higher ballot.
/// - An acceptor that has not voted in a slot lists no vote for that slot, even if it stores a placeholder.
/// - In `Recovers`, one promise for the whole log is `vec![(promised, 0..u64::MAX)]`.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// # use seedfast::PaxosStep;
/// fn decide(slot: u64, value: &str, cx: &mut Context<'_, impl TypedProcess>) {
///     cx.step(|| PaxosStep::<u64, String>::Decides { slot, value: value.to_owned() });
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum PaxosStep<B, V> {
    /// Phase 1a: the node asks for promises of `ballot` in `slots`.
    Prepares { ballot: B, slots: Range<u64> },
    /// Phase 1b: the node promises `ballot`, and reports its last vote in each of `slots` that has one.
    Promises { ballot: B, slots: Range<u64>, votes: Vec<PaxosVote<B, V>> },
    /// Phase 2a: the node proposes `value`, which a majority of `acceptors` can choose.
    Proposes { ballot: B, slot: u64, value: V, acceptors: PeerSet },
    /// Phase 2a of CASPaxos: the node has found `old` in the register `slot`, and proposes `new`. A read proposes `old`.
    Replaces { ballot: B, slot: u64, old: V, new: V, acceptors: PeerSet },
    /// Phase 2b: the node has durably accepted the proposal of `ballot` in `slot`.
    Votes { ballot: B, slot: u64 },
    /// The node treats `value` as chosen in `slot`.
    Decides { slot: u64, value: V },
    /// The node has read these `promises` and `votes` from its device. A snapshot replaces the slots before `first_slot`.
    Recovers { promises: Vec<(B, Range<u64>)>, votes: Vec<PaxosVote<B, V>>, first_slot: u64 },
}

/// A vote of an acceptor. Of several in one slot, the one with the highest ballot is its last.
///
/// ```
/// # use seedfast_protocol::{PaxosStep, PaxosVote};
/// // The acceptor has voted for "a" in slot 0 and ballot 3, and now promises ballot 5.
/// let promise = PaxosStep::Promises { ballot: 5, slots: 0..u64::MAX, votes: vec![PaxosVote::new(0, 3, "a")] };
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PaxosVote<B, V> {
    /// The slot, or the key of the register.
    pub slot: u64,
    /// The ballot in which the value was proposed.
    pub ballot: B,
    /// The value.
    pub value: V,
}

impl<B, V> PaxosVote<B, V> {
    /// Returns the vote for `value` in `slot` and `ballot`.
    pub fn new(slot: u64, ballot: B, value: V) -> Self {
        PaxosVote { slot, ballot, value }
    }
}
