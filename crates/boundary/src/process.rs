//! The trait that a protocol implements, for simulation and for deployment alike.

use crate::id::GroupId;
use crate::input::Input;
use crate::outbox::Outbox;
use crate::time::Now;
use alloc::boxed::Box;
use alloc::string::String;

/// The amount of client requests that a process accepts now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    /// Maximum number of requests.
    pub requests: usize,
    /// Maximum total length of the requests in bytes, with [`EACH`](Self::EACH) added for each request.
    pub bytes: usize,
    /// The first request that needs room may count as many bytes as this, even if that is more than `bytes`.
    pub first: usize,
    /// A request of more bytes than this needs no room, because it is refused at once.
    pub largest: usize,
}

impl Room {
    /// Bytes that are counted for each request in addition to its length.
    pub const EACH: usize = 16;
    /// Room for any number of requests of any length.
    pub const ANY: Room = Room { requests: usize::MAX, bytes: usize::MAX, first: 0, largest: usize::MAX };
}

/// A deterministic state machine that runs one turn at a time.
///
/// A turn is deterministic (its outputs follow from the inputs so far, [`Start`](crate::Start) included), isolated
/// (nothing else runs meanwhile), atomic (no output takes effect before the turn ends) and checked (contracts are
/// evaluated at its end). A process that uses another clock or other randomness is detected when its seed is run again.
pub trait Process {
    /// Processes one input at local time `now` and pushes its effects into `out`, in order. The driver of the process
    /// keeps a handle to the input's buffer and recycles it after the turn.
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox);

    /// Returns how many more client requests a group accepts now without refusing one. The driver holds back
    /// further requests for a while, so that clients wait instead of being refused. This is a hint, not a guarantee.
    fn room(&self, _group: GroupId) -> Room {
        Room::ANY
    }

    /// Estimates the size in bytes of the response to this request. The driver uses it to produce no more than
    /// clients read. It is an estimate because the state may change before the response is produced.
    fn response_size(&self, _group: GroupId, _request: &[u8]) -> usize {
        0
    }

    /// Describes a frame for readers of a trace. `kind` is the kind with which the frame was sent.
    fn describe(&self, _kind: crate::Kind, _frame: &[u8]) -> Option<String> {
        None
    }

    /// Describes a client's request for readers of a trace.
    fn describe_request(&self, _request: &[u8]) -> Option<String> {
        None
    }

    /// Describes a response to a client for readers of a trace.
    fn describe_response(&self, _response: &[u8]) -> Option<String> {
        None
    }

    /// Describes the current state for readers of `replay --at`.
    fn describe_state(&self) -> Option<String> {
        None
    }

    /// Returns a summary of the state, for an oracle that inspects the process after each turn.
    fn signature(&self) -> u64 {
        0
    }
}

impl<P: Process + ?Sized> Process for Box<P> {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        (**self).turn(now, input, out);
    }

    fn describe_state(&self) -> Option<String> {
        (**self).describe_state()
    }

    fn room(&self, group: GroupId) -> Room {
        (**self).room(group)
    }

    fn response_size(&self, group: GroupId, request: &[u8]) -> usize {
        (**self).response_size(group, request)
    }

    fn describe(&self, kind: crate::Kind, frame: &[u8]) -> Option<String> {
        (**self).describe(kind, frame)
    }

    fn describe_request(&self, request: &[u8]) -> Option<String> {
        (**self).describe_request(request)
    }

    fn describe_response(&self, response: &[u8]) -> Option<String> {
        (**self).describe_response(response)
    }

    fn signature(&self) -> u64 {
        (**self).signature()
    }
}
