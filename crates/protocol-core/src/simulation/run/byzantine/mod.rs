//! Byzantine nodes (`docs/protocols/byzantine.md`). Such a node runs the user's code, and its host edits what it sends.
//!
//! - `node` is that host, and executes the rules that `crates/harness/src/rules/lies.rs` draws; `record` reports what it has done
//! - `fields` finds the fields of a value in its encoding, and `changes` changes one of them

mod changes;
mod fields;
mod node;
mod record;
#[cfg(test)]
mod tests;

pub(super) use node::ByzantineNode;

use super::nodes::RunningNodes;
use changes::{FieldChanger, RepeatedChange};
use fields::FieldTable;
use record::SUBJECT;
use seedfast_boundary::random::Random;
use seedfast_boundary::{BufferMut, NodeId, PeerSet};
use seedfast_harness::reporting::add_note;
use seedfast_sim::evidence::{Doubt, Evidence, WarningKind};
use seedfast_typed::{TypedProcess, decode, decode_start, encode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;
use std::sync::Arc;

const DEPLOYMENT_NOTE: &str = "only the protocol was tested against lies. The real transport believes its members, so `serve` needs members that trust each other";

/// What the function of `Protocol::byzantine` makes a lie with. `M` is the type of the messages.
///
/// ```
/// use seedfast_protocol::Liar;
///
/// #[derive(serde::Serialize, serde::Deserialize)]
/// struct Signed {
///     vote: (u64, Option<String>),
///     signature: u64,
/// }
/// # fn sign(_: &(u64, Option<String>), _: seedfast_protocol::prelude::NodeId) -> u64 { 0 }
///
/// fn lie(truth: Signed, liar: &mut Liar<'_, Signed>) -> Signed {
///     let vote = liar.change_one_field(truth.vote);
///     Signed { signature: sign(&vote, liar.node), vote }
/// }
/// ```
#[derive(Debug)]
#[non_exhaustive]
pub struct Liar<'a, M> {
    /// The Byzantine node. Sign only with its key.
    pub node: NodeId,
    /// A generator that is seeded with the key of the fault and with the true message.
    pub random: Random,
    earlier: &'a [Vec<u8>],
    /// The latest changes of this fault, if it repeats them in later messages.
    repeated: Option<&'a mut Vec<RepeatedChange>>,
    message: PhantomData<fn() -> M>,
}

impl<M: Serialize + DeserializeOwned> Liar<'_, M> {
    /// Returns one of the messages that the node has sent or received, including its lies. Half of them are recent.
    pub fn earlier(&mut self) -> Option<M> {
        draw_earlier(self.earlier, &mut self.random)
    }

    /// Changes one field of a message or of any part of one, at any depth. The field gets a nearby value, an extreme one,
    /// or one from an earlier message. The result always decodes, and equals `value` only if no other was found.
    pub fn change_one_field<T: Serialize + DeserializeOwned>(&mut self, value: T) -> T {
        let Some(table) = FieldTable::of(&value) else { return value };
        let mut changer = FieldChanger {
            table: &table,
            random: &mut self.random,
            parse: &|bytes| {
                decode_start::<T>(bytes).and_then(|(value, rest)| Some((FieldTable::of(&value)?, rest.len())))
            },
            earlier: &|random| FieldTable::of(&draw_earlier::<M>(self.earlier, random)?),
        };
        let changed = changer.change(self.repeated.as_deref_mut());
        changed.and_then(|bytes| Some(decode_start(&bytes)?.0)).unwrap_or(value)
    }
}

fn draw_earlier<M: DeserializeOwned>(frames: &[Vec<u8>], random: &mut Random) -> Option<M> {
    decode(frames.get(random.below(frames.len() as u64) as usize)?).ok()
}

type LieFunction = dyn Fn(&[u8], Liar<'_, ()>) -> Option<Vec<u8>> + Send + Sync;

/// The user's function, on encoded messages.
#[derive(Clone)]
pub struct LieMaker {
    make: Arc<LieFunction>,
    describe: fn(&[u8]) -> Option<String>,
}

impl LieMaker {
    /// Wraps the user's function for the messages of `P`.
    pub fn new<P: TypedProcess + 'static>(
        lie: impl Fn(P::Message, &mut Liar<'_, P::Message>) -> P::Message + Send + Sync + 'static,
    ) -> Self {
        let make = move |truth: &[u8], Liar { node, random, earlier, repeated, .. }: Liar<'_, ()>| {
            let mut liar = Liar { node, random, earlier, repeated, message: PhantomData };
            Some(encode(&lie(decode(truth).ok()?, &mut liar), BufferMut::new()).to_vec())
        };
        let describe = |frame: &[u8]| {
            let message = decode(frame).ok()?;
            Some(P::describe_message(&message).unwrap_or_else(|| format!("{message:?}")))
        };
        LieMaker { make: Arc::new(make), describe }
    }
}

impl RunningNodes {
    pub(super) fn is_byzantine(&self, node: NodeId) -> bool {
        self.slots.get(usize::from(node.0)).is_some_and(|slot| slot.byzantine.get().is_some())
    }

    pub(super) fn byzantine(&self) -> PeerSet {
        PeerSet::first(self.slots.len()).iter().filter(|node| self.is_byzantine(*node)).collect()
    }

    pub(super) fn each_byzantine(&self, mut visit: impl FnMut(&mut ByzantineNode)) {
        self.slots
            .iter()
            .filter_map(|slot| slot.byzantine.get())
            .for_each(|node| visit(&mut node.borrow_mut()));
    }

    /// Reports on the lies of a protocol with the statement. Only the seeds of a search are expected to have any.
    pub(super) fn byzantine_evidence(&self, evidence: &mut Evidence, is_searched: bool) {
        add_note(evidence, SUBJECT, DEPLOYMENT_NOTE);
        let mut has_lied = false;
        self.each_byzantine(|node| {
            node.record.evidence(evidence);
            has_lied |= node.record.lies > 0;
        });
        if is_searched {
            evidence.of(SUBJECT).expect(WarningKind::NoLies, has_lied, || {
                let remedy = "check that its limit allows a node, and that its function changes messages";
                Doubt::new("no node has sent a lie", remedy)
            });
        }
    }
}
