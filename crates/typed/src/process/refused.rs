//! The messages that a node refuses to send or to deliver. Its host reports them.

use super::{Context, Typed, TypedProcess};
use crate::encoding::DecodeFailure;
use crate::{encode, is_too_deep};
use seedfast_boundary::{Buffer, HostNote, NodeId, Outbox, PeerSet, note};

impl<P: TypedProcess> Context<'_, P> {
    /// Encodes a message for these nodes, unless it is too deep for a node like this one.
    #[inline]
    pub(crate) fn encode_message(&mut self, to: PeerSet, message: &P::Message) -> Option<Buffer> {
        if is_too_deep(message) {
            *self.gaps = PeerSet(self.gaps.0 | to.0);
            report::<P>(self.node, &DecodeFailure::TooDeep, self.out);
            return None;
        }
        Some(encode(message, self.out.buffer()))
    }
}

impl<P: TypedProcess> Typed<P> {
    pub(super) fn deliver(
        protocol: &mut P,
        from: NodeId,
        decoded: Result<P::Message, DecodeFailure>,
        cx: &mut Context<'_, P>,
    ) {
        match decoded {
            Ok(message) => protocol.receive(from, message, cx),
            Err(failure) => report::<P>(from, &failure, cx.out),
        }
    }
}

#[cold]
pub(super) fn report<P: TypedProcess>(from: NodeId, failure: &DecodeFailure, out: &mut Outbox) {
    let why = format!("does not decode as `{}`: {}", std::any::type_name::<P::Message>(), failure.explain());
    note(out, HostNote::Undecodable { from, why });
}
