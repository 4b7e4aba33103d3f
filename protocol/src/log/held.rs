//! The messages and responses that wait until the log is durable.

use super::{LogPhase, TypedLog};
use seedfast_boundary::{NodeId, Outbox};
use seedfast_typed::__private::PreparedOutput;
use seedfast_typed::{Context, ReplyTo, TypedProcess, TypedService};
use std::collections::VecDeque;

/// Maximum number and total length of the outputs that wait for a stalled device.
const MAX_OUTPUTS: usize = 65_536;
const MAX_BYTES: usize = 64 << 20;

#[derive(Default)]
pub(super) struct HeldForLog {
    /// Each output, after the number up to which the log has to be durable.
    queue: VecDeque<(u64, PreparedOutput)>,
    bytes: usize,
}

impl HeldForLog {
    pub(super) fn release(&mut self, durable: u64, out: &mut Outbox) {
        while let Some((_, output)) = self.queue.pop_front_if(|(awaited, _)| *awaited <= durable) {
            self.bytes -= output.size();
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

    fn hold(&mut self, output: PreparedOutput, out: &mut Outbox) -> bool {
        if matches!(self.phase, LogPhase::Halted) {
            return false;
        }
        if self.durable == self.appended {
            output.send(out);
            return true;
        }
        let fits = self.held.queue.len() < MAX_OUTPUTS && self.held.bytes + output.size() <= MAX_BYTES;
        if fits {
            self.held.bytes += output.size();
            self.held.queue.push_back((self.appended, output));
        }
        fits
    }
}
