//! HTTP/2 without TLS (RFC 9113), with prior knowledge or after an upgrade. Each stream is an exchange.

mod frames;
mod grpc;
#[cfg(test)]
mod tests;

use super::request::{RequestSubject, TypedRequest};
use super::{HTTP2_PREFACE, WireCursor, WireExchange, WireMessage};
use frames::{GoAway, HalfConnection, HalfStream};
use seedfast_sim::sorting::SharedSort;

const ERROR_CODES: &str = "NO_ERROR PROTOCOL_ERROR INTERNAL_ERROR FLOW_CONTROL_ERROR SETTINGS_TIMEOUT STREAM_CLOSED \
    FRAME_SIZE_ERROR REFUSED_STREAM CANCEL COMPRESSION_ERROR CONNECT_ERROR ENHANCE_YOUR_CALM INADEQUATE_SECURITY \
    HTTP_1_1_REQUIRED";

fn error_name(code: usize) -> String {
    ERROR_CODES.split(' ').nth(code).map_or_else(|| format!("error {code}"), str::to_owned)
}

fn go_away_text(GoAway { code, reason, .. }: &GoAway) -> String {
    format!("GOAWAY {} {reason}", error_name(*code)).trim_end().to_owned()
}

fn message(half: &HalfStream, first_line: &str) -> Option<WireMessage> {
    let end = if half.is_ended { "" } else { " (incomplete)" };
    Some(WireMessage {
        range: half.range()?,
        text: format!("{first_line}{}{end}", half.fields.with_body(&half.body)),
    })
}

fn add_response(exchange: &mut WireExchange, response: &HalfStream) {
    let status = response.fields.get(":status");
    exchange.reply = status.and_then(|status| message(response, status));
    exchange.traits.status = status.and_then(|status| status.parse().ok());
    exchange.traits.is_error = exchange.traits.status >= Some(500);
}

/// Adds that either side has ended a stream before its response was complete.
fn add_interruptions(
    exchange: &mut WireExchange,
    id: usize,
    [request, response]: [&HalfStream; 2],
    go_away: Option<&GoAway>,
) {
    exchange.traits.cancelled_at = request.reset.as_ref().map(|(frame, _)| frame.start);
    let (frame, text) = match (&response.reset, go_away) {
        _ if response.is_ended => return,
        (Some((frame, code)), _) => (frame, format!("RST_STREAM {}", error_name(*code))),
        (None, Some(go_away)) if go_away.last_stream < id => {
            (&go_away.range, format!("refused by {}", go_away_text(go_away)))
        }
        _ => return,
    };
    exchange.traits.is_error = true;
    exchange.reply = Some(match exchange.reply.take() {
        Some(part) => WireMessage {
            range: part.range.start..frame.end.max(part.range.end),
            text: format!("{}, then {text}", part.text),
        },
        None => WireMessage { range: frame.clone(), text },
    });
}

/// Returns the exchange of a connection on which no request could be made.
fn handshake(preface: std::ops::Range<usize>, mut server: WireCursor<'_>) -> WireExchange {
    let mut exchange = WireExchange::of_request(preface, "start HTTP/2".into());
    exchange.typed = TypedRequest::new("start", RequestSubject::Unknown);
    let start = server.at;
    exchange.traits.is_routine = true;
    exchange.traits.is_error = server.rest.starts_with(b"HTTP/1");
    exchange.reply = match exchange.traits.is_error {
        true => server.line().map(|text| WireMessage { range: start..server.at, text }),
        false => frames::server_preface(server).map(|range| WireMessage { range, text: "ok".into() }),
    };
    exchange
}

/// Appends the exchanges if this is HTTP/2. The last of those that are given is the upgrade or tunnel that led to it.
pub(super) fn decode(
    mut client: WireCursor<'_>,
    server: WireCursor<'_>,
    exchanges: &mut Vec<WireExchange>,
) -> Option<()> {
    let start = client.at;
    let preface = client.take_up_to(HTTP2_PREFACE.len());
    // After an upgrade, the server responds without waiting for the preface.
    let is_early = !exchanges.is_empty()
        && HTTP2_PREFACE.starts_with(preface)
        && frames::server_preface(server).is_some();
    if preface != HTTP2_PREFACE && !is_early {
        return None;
    }
    let requests = HalfConnection::read(client)?;
    let responses = HalfConnection::read(server)?;
    let absent = HalfStream::default();
    let halves = |id| [&requests, &responses].map(|side| side.streams.get(&id).unwrap_or(&absent));
    let go_away = responses.go_away.as_ref();
    let first = exchanges.len().saturating_sub(1);
    if let Some(upgrade) = exchanges.last_mut() {
        upgrade.traits.is_upgrade = false;
        if upgrade.traits.status == Some(101) {
            add_response(upgrade, halves(1)[1]);
            add_interruptions(upgrade, 1, halves(1), go_away);
        }
    }
    let mut streamed = Vec::new();
    for &id in requests.streams.keys() {
        let [request, response] = halves(id);
        let Some(method) = request.fields.get(":method") else { continue };
        let target = request.fields.get(":path").or(request.fields.get(":authority")).unwrap_or_default();
        let exchange = exchanges.push_mut(WireExchange::default());
        if grpc::is_grpc(request) {
            exchange.request = grpc::request(target, request, &mut streamed);
            exchange.typed = grpc::typed(target);
        } else {
            exchange.request = message(request, &format!("{method} {target}"));
            exchange.typed = request.fields.request(method, target, &request.body);
        }
        // A proxy may respond to a call in plain HTTP.
        if grpc::is_grpc(response) {
            grpc::add_response(exchange, target, response, &mut streamed);
        } else {
            add_response(exchange, response);
        }
        add_interruptions(exchange, id, [request, response], go_away);
    }
    let handshake = handshake(start..client.at, server);
    if exchanges.is_empty() || handshake.traits.is_error {
        exchanges.push(handshake);
    }
    exchanges.append(&mut streamed);
    if let Some(go_away) = go_away {
        let exchange =
            exchanges.push_mut(WireExchange::of_server(go_away.range.clone(), go_away_text(go_away)));
        exchange.traits.is_routine = go_away.code == 0;
    }
    exchanges[first..].iter_mut().for_each(|exchange| exchange.traits.is_multiplexed = true);
    exchanges.shared_sort_by_key(|exchange| {
        exchange.request.as_ref().map_or(usize::MAX, |request| request.range.start)
    });
    Some(())
}
