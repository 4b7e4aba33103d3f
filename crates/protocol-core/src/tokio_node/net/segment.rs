//! The messages that carry streams. They are a wire format, so a change may only append variants.

use serde::{Deserialize, Serialize};

/// The message of a node with [streams](crate::TokioNode::streams).
///
/// The first field is the number of the connection at the sender. It is even at the end that has connected, and one more at
/// the end that has accepted. So two nodes need not agree on free numbers, and a node can connect to itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StreamSegment {
    /// Opens a connection to this port.
    Connect(u64, u16),
    /// Confirms that the port has a listener.
    Accept(u64),
    /// Carries the next bytes of the stream.
    Data(u64, Vec<u8>),
    /// Reports how many further bytes the sender's tasks have read, which makes room in the window.
    Consumed(u64, u32),
    /// Ends the sender's direction of the stream.
    Shutdown(u64),
    /// Refuses or aborts the connection.
    Reset(u64),
}

impl StreamSegment {
    /// Returns the number of the connection at the receiver.
    pub(super) fn receiver_number(&self) -> u64 {
        let (Self::Connect(number, _)
        | Self::Accept(number)
        | Self::Data(number, _)
        | Self::Consumed(number, _)
        | Self::Shutdown(number)
        | Self::Reset(number)) = self;
        number ^ 1
    }
}

/// A message that may be a segment. Implement it for an enum to have both streams and messages of your own.
pub trait StreamMessage: Sized {
    /// Whether the node's tasks receive messages. Otherwise the events of links are not kept for them either.
    #[doc(hidden)]
    const HAS_OTHER_VARIANTS: bool = true;

    /// Wraps a segment.
    fn from_segment(segment: StreamSegment) -> Self;

    /// Unwraps a segment.
    ///
    /// # Errors
    /// Returns any other message, which goes to [`TokioHandle::recv`](crate::TokioHandle::recv).
    fn into_segment(self) -> Result<StreamSegment, Self>;
}

impl StreamMessage for StreamSegment {
    const HAS_OTHER_VARIANTS: bool = false;

    fn from_segment(segment: StreamSegment) -> Self {
        segment
    }

    fn into_segment(self) -> Result<StreamSegment, Self> {
        Ok(self)
    }
}
