//! A protocol that serves clients, and the process around it.

use crate::encoding::{REQUEST_LEVELS, decode_bounded};
use crate::{Context, ReplyTo, Typed, TypedProcess, decode, describe_value};
use seedfast_boundary::{Buffer, Input, Kind, NodeId, Now, Outbox, Process};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;

/// The response to bytes that are no request. It has no checksum, so it cannot be mistaken for a value.
pub const MALFORMED_REQUEST: &[u8] = b"malformed request";

/// A node that serves the requests of clients.
///
/// Simulated and real clients retry by the same rules, which [`disposition`](Self::disposition) and
/// [`is_idempotent`](Self::is_idempotent) give them.
///
/// ```
/// # use seedfast_boundary::*;
/// # use seedfast_typed::*;
/// # impl TypedProcess for Counter {
/// #     type Message = ();
/// #     fn start(&mut self, _: &Start, _: &mut Context<'_, Self>) {}
/// #     fn receive(&mut self, _: NodeId, _: (), _: &mut Context<'_, Self>) {}
/// # }
/// struct Counter(u64);
///
/// impl TypedService for Counter {
///     type Request = u64;
///     type Response = u64;
///
///     fn request(&mut self, amount: u64, reply: ReplyTo, cx: &mut Context<'_, Self>) {
///         self.0 += amount;
///         cx.respond(reply, &self.0);
///     }
///
///     fn is_idempotent(amount: &u64) -> bool {
///         *amount == 0
///     }
/// }
/// ```
pub trait TypedService: TypedProcess + 'static {
    /// What clients send. Reports show its `Debug` form.
    type Request: Serialize + DeserializeOwned + Debug;
    /// What clients receive. Reports show its `Debug` form.
    type Response: Serialize + DeserializeOwned + Debug;

    /// Processes a request. Pass `reply` to [`Context::respond`], in this turn or in a later one.
    fn request(&mut self, request: Self::Request, reply: ReplyTo, cx: &mut Context<'_, Self>);

    /// Returns what a response means for its request. By default, every response is a result.
    fn disposition(_response: &Self::Response) -> Disposition {
        Disposition::Completed
    }

    /// Whether a client may send a request again although it may have been executed. That is true of a read, and of a
    /// write that the protocol deduplicates. A plain put is not idempotent: it could overwrite a later one.
    fn is_idempotent(_request: &Self::Request) -> bool {
        false
    }

    /// Whether only an administrator may send a request, such as a change of members. A real node that has
    /// passwords refuses it from all clients but those with a password of its `--admin-password-file`.
    fn is_administrative(_request: &Self::Request) -> bool {
        false
    }
}

/// What a response means for its request.
///
/// ```
/// # use seedfast_boundary::*;
/// # use seedfast_typed::*;
/// enum Response {
///     Written,
///     NotLeader(Option<NodeId>),
///     LostLeadership,
/// }
///
/// fn disposition(response: &Response) -> Disposition {
///     match response {
///         Response::Written => Disposition::Completed,
///         Response::NotLeader(leader) => Disposition::Redirect(*leader),
///         Response::LostLeadership => Disposition::InDoubt,
///     }
/// }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Disposition {
    /// The response is the result.
    Completed,
    /// The request was not executed, and never will be. The client sends it to this node, or else to the next one.
    Redirect(Option<NodeId>),
    /// The request may have been executed, or may be executed later.
    InDoubt,
}

impl<S: TypedService> Context<'_, S> {
    /// Sends the response to a request.
    pub fn respond(&mut self, reply: ReplyTo, response: &S::Response) {
        reply.respond(response, self.out);
    }
}

/// Whether these bytes are a request that only an administrator may send.
pub fn is_administrative<S: TypedService>(request: &[u8]) -> bool {
    decode_bounded(request, REQUEST_LEVELS).is_ok_and(|request| S::is_administrative(&request))
}

/// Whether these bytes are a response that is the result of its request.
pub fn is_completed<S: TypedService>(response: &[u8]) -> bool {
    decode::<(u64, S::Response)>(response)
        .is_ok_and(|(_, response)| S::disposition(&response) == Disposition::Completed)
}

/// The [`Process`] of a [`TypedService`].
pub struct ServingProcess<S>(pub Typed<S>);

impl<S: TypedService> Process for ServingProcess<S> {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let Input::Request { connection, ref bytes, .. } = input else { return self.0.turn(now, input, out) };
        match decode_bounded(bytes, REQUEST_LEVELS).ok().zip(ReplyTo::of(&input)) {
            Some((request, reply)) => {
                self.0.enter(now, out, |service, cx| service.request(request, reply, cx))
            }
            // A runtime holds room for a request until it has a response.
            None => out.respond(connection, Buffer::copy_from(MALFORMED_REQUEST)),
        }
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        self.0.describe(kind, frame)
    }

    fn describe_request(&self, request: &[u8]) -> Option<String> {
        decode_bounded::<S::Request>(request, REQUEST_LEVELS).ok().as_ref().map(describe_value)
    }

    fn describe_response(&self, response: &[u8]) -> Option<String> {
        decode::<(u64, S::Response)>(response).ok().map(|(_, response)| describe_value(&response))
    }

    fn describe_state(&self) -> Option<String> {
        self.0.describe_state()
    }
}
