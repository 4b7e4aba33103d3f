//! AMQP 0-9-1, the protocol of RabbitMQ. Each channel has its replies in order, and its confirmations by number.

mod methods;
#[cfg(test)]
mod tests;

use super::request::{DataAccess, TypedRequest, is_among};
use super::{WireCursor, WireExchange, WireMessage};
use crate::wire::AMQP;
use methods::{AmqpMethod, ChannelId, methods};
use seedfast_sim::BTreeMap;
use std::collections::VecDeque;

/// The first bytes of a client. Some libraries announce the same protocol as 0-9.
const PROTOCOL_HEADERS: [&[u8]; 2] = [b"AMQP\0\0\x09\x01", b"AMQP\x01\x01\0\x09"];
/// The replies without `-ok`. In the handshake the server asks, but to the client its next method is a reply.
const OTHER_REPLIES: &str = "basic.get-empty connection.secure connection.start connection.tune";
const HANDSHAKE: &str = "connection.secure-ok connection.start-ok";
/// The beginnings of the methods that only set up a connection or a channel.
const ROUTINE: [&str; 6] = ["basic.cancel", "basic.qos", "channel.", "confirm.", "connection.", "tx.select"];

/// The requests of a channel that await a reply, as indices of exchanges.
#[derive(Default)]
struct AmqpChannel {
    synchronous: VecDeque<usize>,
    /// The publications by their tags, in ascending order.
    unconfirmed: VecDeque<(usize, usize)>,
    /// The number of publications since `confirm.select`.
    published: Option<usize>,
    is_transactional: bool,
}

fn typed(method: &AmqpMethod) -> TypedRequest {
    let access = match method.name {
        name if ROUTINE.iter().any(|start| name.starts_with(start)) => DataAccess::Routine,
        "basic.publish" => DataAccess::Cumulative,
        // Clients poll with it, and a message stays queued until it is acknowledged.
        "basic.get" if !method.has_flag("no-ack") => DataAccess::Read,
        _ if method.has_flag("passive") => DataAccess::Read,
        _ => DataAccess::Write,
    };
    let is_generated =
        method.target.starts_with("amq.gen-") || method.target.starts_with("amq.rabbitmq.reply-to.");
    let target = if access == DataAccess::Routine || is_generated { "" } else { &method.target };
    TypedRequest::of_operation(AMQP, method.name, target, access)
}

impl AmqpChannel {
    /// Returns the exchange of a client's method, which gets this index.
    fn request(&mut self, method: &AmqpMethod, index: usize) -> WireExchange {
        let mut exchange = WireExchange::of_request(method.range.clone(), method.text());
        exchange.typed = typed(method);
        exchange.traits.is_routine = exchange.typed.access == DataAccess::Routine;
        exchange.traits.is_multiplexed = true;
        exchange.traits.is_in_transaction =
            self.is_transactional && is_among(method.name, "basic.ack basic.nack basic.publish basic.reject");
        self.is_transactional |= method.name == "tx.select";
        if method.name == "confirm.select" {
            self.published.get_or_insert(0);
        }
        if let ("basic.publish", Some(published)) = (method.name, &mut self.published) {
            *published += 1;
            self.unconfirmed.push_back((*published, index));
        } else if method.is_synchronous() || is_among(method.name, HANDSHAKE) {
            self.synchronous.push_back(index);
        } else {
            exchange.traits.is_one_way = true;
        }
        exchange
    }

    /// Removes and returns the requests to which a server's method replies.
    fn answered_by(&mut self, method: &AmqpMethod) -> Vec<usize> {
        if is_among(method.name, "basic.ack basic.nack") {
            let lowest = if method.has_flag("multiple") { 0 } else { method.tag };
            let start = self.unconfirmed.partition_point(|(tag, _)| *tag < lowest);
            let end = self.unconfirmed.partition_point(|(tag, _)| *tag <= method.tag);
            self.unconfirmed.drain(start..end).map(|(_, index)| index).collect()
        } else if method.name.ends_with(".close") {
            self.unconfirmed.drain(..).map(|(_, index)| index).chain(self.synchronous.pop_front()).collect()
        } else if method.name.ends_with("-ok") || is_among(method.name, OTHER_REPLIES) {
            self.synchronous.pop_front().into_iter().collect()
        } else {
            Vec::new()
        }
    }
}

pub(super) fn decode(mut client: WireCursor<'_>, server: WireCursor<'_>) -> Option<Vec<WireExchange>> {
    client.take(8).filter(|header| PROTOCOL_HEADERS.contains(header))?;
    let mut exchanges = vec![WireExchange::of_request(0..client.at, "AMQP 0-9-1".to_owned())];
    exchanges[0].typed = TypedRequest::of_operation(AMQP, "header", "", DataAccess::Routine);
    exchanges[0].traits.is_routine = true;
    let mut channels = BTreeMap::<ChannelId, AmqpChannel>::new();
    channels.entry((0, 0)).or_default().synchronous.push_back(0);
    for method in methods(client) {
        exchanges.push(channels.entry(method.channel).or_default().request(&method, exchanges.len()));
    }
    for method in methods(server) {
        let is_error = is_among(method.name, "basic.nack basic.return channel.close connection.close");
        let answered = channels.entry(method.channel).or_default().answered_by(&method);
        for &index in &answered {
            exchanges[index].reply = Some(WireMessage { range: method.range.clone(), text: method.text() });
            exchanges[index].traits.is_error = is_error;
        }
        if answered.is_empty() {
            exchanges
                .push_mut(WireExchange::of_server(method.range.clone(), method.text()))
                .traits
                .is_error = is_error;
        }
    }
    Some(exchanges)
}
