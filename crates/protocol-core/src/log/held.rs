//! The messages, responses and steps that wait until the log is durable.

use super::{LogPhase, TypedLog};
use seedfast_boundary::{NodeId, Outbox};
use seedfast_typed::{Context, PreparedOutput, ReplyTo, TypedProcess, TypedService};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::VecDeque;
use std::fmt::Debug;

/// Maximum number and total length of the outputs that wait for a stalled device.
const MAX_OUTPUTS: usize = 65_536;
const MAX_BYTES: usize = 64 << 20;

#[derive(Default)]
pub(super) struct HeldForLog {
    /// Each output, after the number up to which the log has to be durable.
    queue: VecDeque<(u64, PreparedOutput)>,
    /// The number and the total length of those that are no steps. Production has no steps, so they must take no room.
    count: usize,
    bytes: usize,
}

impl HeldForLog {
    pub(super) fn release(&mut self, durable: u64, out: &mut Outbox) {
        while let Some((_, output)) = self.queue.pop_front_if(|(awaited, _)| *awaited <= durable) {
            if !output.is_step() {
                self.count -= 1;
                self.bytes -= output.size();
            }
            output.send(out);
        }
    }
}

impl<R, S> TypedLog<R, S> {
    /// Sends a message once everything that was appended so far is durable, and at once if it already is. The receiver
    /// may be this node. Such messages and responses keep their order.
    ///
    /// Returns false if it was dropped, as the network might do, because 65,536 of them or 64 MiB wait for the device, or
    /// the log has halted.
    pub fn send_when_durable<P: TypedProcess>(
        &mut self,
        to: NodeId,
        message: &P::Message,
        cx: &mut Context<'_, P>,
    ) -> bool {
        self.hold(PreparedOutput::message(to, message, cx), cx.out)
    }

    /// Like [`send_when_durable`](Self::send_when_durable), for the response to a request.
    pub fn respond_when_durable<P: TypedService>(
        &mut self,
        reply: ReplyTo,
        response: &P::Response,
        cx: &mut Context<'_, P>,
    ) -> bool {
        self.hold(PreparedOutput::response(reply, response, cx.out), cx.out)
    }

    /// Like [`send_when_durable`](Self::send_when_durable), for a [step](Context::step) that is true only once the log
    /// is durable, such as a vote. It keeps its place among the held messages, and a crash discards it with them.
    pub fn step_when_durable<P: TypedProcess, T: Serialize + DeserializeOwned + Debug>(
        &mut self,
        step: impl FnOnce() -> T,
        cx: &mut Context<'_, P>,
    ) {
        if let Some(step) = PreparedOutput::step(step, cx.out) {
            self.hold(step, cx.out);
        }
    }

    fn hold(&mut self, output: PreparedOutput, out: &mut Outbox) -> bool {
        if matches!(self.phase, LogPhase::Halted) {
            return false;
        }
        if self.durable == self.appended {
            output.send(out);
            return true;
        }
        if !output.is_step() {
            if self.held.count >= MAX_OUTPUTS || self.held.bytes + output.size() > MAX_BYTES {
                return false;
            }
            self.held.count += 1;
            self.held.bytes += output.size();
        }
        self.held.queue.push_back((self.appended, output));
        true
    }
}
