//! A recorded turn in readable form. Its input and outputs are converted to the events of a trace, whose printer formats
//! them. What a recording contains beyond those events follows after a comma.

use seedfast_boundary::{
    Completion, Durability, Duration, Input, Instant, LIBRARY_LINE, NodeId, ObservationKind, OperationId,
    Output, Process, Range, Start, Step, one_line,
};
use seedfast_campaign::matches_words;
use seedfast_runtime::recording::ReplayedTurn;
use seedfast_sim::trace::{
    Actor, Event, EventKind, RemoteAction, SendOutcome, TracedStep, TurnCause, UNNUMBERED, shown_bytes,
};

/// Formats the turns of one incarnation.
pub(crate) struct TurnFormatter {
    pub(crate) node: NodeId,
    pub(crate) incarnation: u32,
    /// The monotonic time of the first turn. Printed times are relative to it.
    pub(crate) began: Instant,
}

impl TurnFormatter {
    /// Time since the first turn.
    pub(crate) fn since(&self, turn: &ReplayedTurn) -> Duration {
        turn.now.monotonic.since(self.began)
    }

    /// Returns the lines of a turn that `words` select; all of its lines if `words` is empty.
    pub(crate) fn format_turn(
        &self,
        turn: &ReplayedTurn,
        process: &dyn Process,
        writes: &[(OperationId, String)],
        words: &[String],
    ) -> String {
        let (at, who) = (Instant::ZERO + self.since(turn), Actor::Node(self.node.0));
        let event = |what| Event { index: 0, offset: 0, at, who, incarnation: self.incarnation, what };
        let input = event(EventKind::Turn { local: turn.now, reason: cause(&turn.input) });
        let mut lines = vec![(format!("{input}{}", input_details(&turn.input, process)), input)];
        for (_, line) in writes.iter().filter(|(op, _)| *op == LIBRARY_LINE) {
            let event = event(EventKind::Observe { kind: ObservationKind::LOG.0, bytes: line.as_bytes() });
            lines.push((event.to_string(), event));
        }
        for output in &turn.outputs {
            let (event, description) = (event(self.effect(output)), description(output, process, writes));
            let line = format!("{}{}", event.described(description.as_deref()), output_details(output));
            lines.push((line, event));
        }
        lines.retain(|(line, event)| matches_words(&event.what, line, words));
        lines.into_iter().map(|(line, _)| one_line(&line) + "\n").collect()
    }

    pub(crate) fn effect<'a>(&self, output: &'a Output) -> EventKind<'a> {
        let sent = |to| SendOutcome { message: UNNUMBERED, to, at: None, copy: None, fate: "on its way" };
        let remote = |op, action, peer: NodeId, region, range| EventKind::Remote {
            op,
            action,
            peer: peer.0,
            region,
            range,
            bytes: &[],
        };
        match *output {
            Output::Send { to, kind, group, ref frame } => {
                let messages = to.iter().map(|node| sent(node.0)).collect();
                EventKind::Send { kind: kind.0, group: group.0, frame, messages }
            }
            Output::Timer { id, at } => {
                EventKind::SetTimer { id: id.0, due: at.map(|at| Instant::ZERO + at.since(self.began)) }
            }
            Output::Submit { op, device, ref chain, durability } => {
                let steps = chain.iter().map(step).collect();
                EventKind::Submit { op, device: device.0, durable: durability == Durability::Durable, steps }
            }
            Output::Read { op, device, range } => EventKind::Read { op, device: device.0, range },
            Output::Respond { connection, ref bytes } => {
                EventKind::Respond { connection: connection.0, sent: sent(255), bytes }
            }
            Output::Observe { kind, ref bytes } => EventKind::Observe { kind: kind.0, bytes },
            Output::RemoteWrite { op, to, region, at, ref buffer, durability } => {
                let flushes = durability == Durability::Durable;
                let action = if flushes { RemoteAction::WriteAndFlush } else { RemoteAction::Write };
                remote(op, action, to, region, Range { at, length: buffer.len() as u64 })
            }
            Output::Grant { op, to, region, range, .. } => remote(op, RemoteAction::Grant, to, region, range),
            Output::Revoke { op, region } => {
                remote(op, RemoteAction::Revoke, self.node, region, Range::default())
            }
            Output::Peer { node, ref address } => {
                EventKind::Peer { node: node.0, address: address.as_deref() }
            }
            Output::Halt { ref why } => EventKind::Halt { why },
        }
    }
}

fn step(step: &Step) -> TracedStep<'_> {
    match step {
        Step::Write { at, buffer } => TracedStep::Write { at: *at, bytes: buffer },
        Step::Barrier => TracedStep::Barrier,
        Step::Drain => TracedStep::Drain,
        Step::Persist(range) => TracedStep::Persist(*range),
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
pub(crate) fn cause(input: &Input) -> TurnCause<'_> {
    let message = UNNUMBERED;
    match *input {
        Input::Start(Start { ref entropy, queue_depth, frame_limit, ref devices, .. }) => {
            TurnCause::Start { entropy, queue_depth, frame_limit, devices: devices.clone() }
        }
        Input::Receive { from, kind, .. } => {
            TurnCause::Receive { message, from: from.0, kind: kind.0, changed: None }
        }
        Input::Timer { id } => TurnCause::Timer { id: id.0 },
        Input::EndOfBurst => TurnCause::EndOfBurst,
        Input::Completed { op, ref result } => {
            let result = match result {
                Completion::Done => "done",
                Completion::Data(_) => "data",
                Completion::Failed(_) => "failed",
                Completion::Unknown => "unknown",
                Completion::Volatile => "volatile",
            };
            TurnCause::Completed { op, result, data: None }
        }
        Input::Request { connection, session, sequence, .. } => {
            TurnCause::Request { message, connection: connection.0, session: session.0, sequence }
        }
        Input::Writable { peer } => TurnCause::Writable { peer: peer.0 },
        Input::Closed { connection } => TurnCause::Closed { connection: connection.0 },
        Input::Control(ref command) => {
            TurnCause::Control { connection: command.connection.0, bytes: &command.bytes }
        }
        Input::Landed { from, region, range } => TurnCause::Landed { from: from.0, region, range },
        Input::QueueRelease(release) => {
            TurnCause::QueueRelease { peer: release.peer.0, bytes: release.bytes }
        }
        _ => unreachable!("the input `{}` has no printed form", input.name()),
    }
}

fn input_details(input: &Input, process: &dyn Process) -> String {
    match input {
        Input::Start(start) => start
            .devices
            .iter()
            .map(|device| format!(", {:?} of {}", device.media, device.capacity))
            .collect(),
        Input::Receive { kind, frame, .. } => {
            format!(", {}", process.describe(*kind, frame).unwrap_or_else(|| shown_bytes(frame).to_string()))
        }
        Input::Completed { result: Completion::Data(data), .. } => format!(", {}", shown_bytes(data)),
        Input::Completed { result: Completion::Failed(why), .. } => format!(": {why:?}"),
        Input::Request { bytes, .. } => {
            format!(", {}", process.describe_request(bytes).unwrap_or_else(|| shown_bytes(bytes).to_string()))
        }
        Input::Control(command) => format!(", connection {}", command.connection.0),
        _ => String::new(),
    }
}

/// Describes the frame, the response or the write of an output.
fn description(output: &Output, process: &dyn Process, writes: &[(OperationId, String)]) -> Option<String> {
    match output {
        Output::Send { kind, frame, .. } => {
            Some(format!("kind {}, {}", kind.0, process.describe(*kind, frame)?))
        }
        Output::Respond { bytes, .. } => {
            Some(process.describe_response(bytes).unwrap_or_else(|| shown_bytes(bytes).to_string()))
        }
        Output::Submit { op, .. } => described_write(*op, writes),
        _ => None,
    }
}

pub(crate) fn described_write(op: OperationId, writes: &[(OperationId, String)]) -> Option<String> {
    let texts: Vec<&str> =
        writes.iter().filter(|write| write.0 == op).map(|write| write.1.as_str()).collect();
    (!texts.is_empty()).then(|| texts.join(", "))
}

fn output_details(output: &Output) -> String {
    match output {
        Output::RemoteWrite { buffer, .. } => format!(", {}", shown_bytes(buffer)),
        Output::Grant { device, .. } => format!(", device {}", device.0),
        _ => String::new(),
    }
}
