//! Passes a replayed turn to the exporter.

use super::merge::MergedTurn;
use crate::lines::{TurnFormatter, cause, described_write};
use seedfast_boundary::{Input, Instant, LIBRARY_LINE, NodeId, OWN_MESSAGES, Output};
use seedfast_campaign::otlp::{
    ExportDecoder, ExportError, RequestChannel, RequestKey, TraceExporter, TurnTrigger, storage_name,
};

pub(super) fn add(
    mut turn: MergedTurn<'_>,
    decoder: &dyn ExportDecoder,
    exporter: &mut TraceExporter,
) -> Result<(), ExportError> {
    let MergedTurn { node, at, process, .. } = turn;
    add_input(&turn, decoder, exporter)?;
    for (_, line) in process.writes.iter().filter(|(op, _)| *op == LIBRARY_LINE) {
        exporter.log(node, line.as_bytes());
    }
    for output in process.out.outputs() {
        if turn.has_effects || matches!(output, Output::Observe { .. }) {
            add_output(&mut turn, output, decoder, exporter)?;
        }
    }
    if turn.is_last {
        exporter.abandon(node, None, at);
    }
    Ok(())
}

fn add_input(
    turn: &MergedTurn<'_>,
    decoder: &dyn ExportDecoder,
    exporter: &mut TraceExporter,
) -> Result<(), ExportError> {
    let MergedTurn { node, at, input, sent, process, .. } = *turn;
    let trigger = match input {
        Input::Receive { from, kind, frame, .. } => {
            let text =
                exporter.has_waiting_request().then(|| process.process.describe(*kind, frame)).flatten();
            TurnTrigger::Message { from: from.0, sent, label: exporter.label(text, "message") }
        }
        Input::Timer { id } => {
            let own = described_write(OWN_MESSAGES, &process.writes);
            TurnTrigger::Timer(id.0, own.map(|text| exporter.label(Some(text), "message")))
        }
        _ => TurnTrigger::of(&cause(input)),
    };
    exporter.begin_turn(node, at, trigger)?;
    match input {
        Input::Request { connection, session, sequence, bytes, .. } => {
            let text = decoder.describe_request(bytes).or_else(|| process.process.describe_request(bytes));
            let label = exporter.label(text, "request");
            let channel = RequestChannel { node, connection: connection.0, stream: 0 };
            let key = RequestKey { session: session.0, sequence: *sequence };
            let attempt = exporter.begin_attempt(channel, key, label, None);
            exporter.receive_request(attempt);
        }
        Input::Closed { connection } => exporter.abandon(node, Some(connection.0), at),
        _ => {}
    }
    Ok(())
}

fn add_output(
    turn: &mut MergedTurn<'_>,
    output: &Output,
    decoder: &dyn ExportDecoder,
    exporter: &mut TraceExporter,
) -> Result<(), ExportError> {
    let MergedTurn { node, at, process, .. } = *turn;
    match *output {
        Output::Send { to, ref frame, .. } => {
            if let Some(sent) = exporter.send(node, at) {
                turn.links.send(node, to.iter(), frame, sent);
            }
        }
        Output::Timer { id, .. } => exporter.set_timer(node, at, id.0),
        Output::Submit { op, .. }
        | Output::Read { op, .. }
        | Output::RemoteWrite { op, .. }
        | Output::Grant { op, .. }
        | Output::Revoke { op, .. } => {
            let effect =
                TurnFormatter { node: NodeId(node), incarnation: 0, began: Instant::ZERO }.effect(output);
            let label = exporter.named(storage_name(&effect), || described_write(op, &process.writes));
            exporter.submit(node, at, op, label);
        }
        Output::Respond { connection, ref bytes } => {
            let text = decoder.describe_response(bytes).or_else(|| process.process.describe_response(bytes));
            let label = exporter.label(text, "response");
            let channel = RequestChannel { node, connection: connection.0, stream: 0 };
            exporter.respond(channel, decoder.response_key(bytes), at, label)?;
        }
        Output::Observe { kind, ref bytes } => {
            exporter.observe(node, kind, bytes, || decoder.describe_step(kind, bytes));
        }
        Output::Peer { .. } | Output::Halt { .. } => {}
    }
    Ok(())
}
