//! The protocol of Redis, in versions 2 and 3.

use super::request::{RequestSubject, TypedRequest};
use super::scripts::RedisScript;
use super::text::escaped;
use super::{WireCursor, WireExchange, WireMessage, lua};

/// Maximum depth of nested values.
const DEEPEST: usize = 16;
/// The ports of Redis and of Sentinel.
const USUAL_PORTS: [u16; 2] = [6379, 26379];

struct RespElement {
    kind: u8,
    /// The elements of an aggregate, or the one text of any other value.
    parts: Vec<String>,
}

impl RespElement {
    fn read(from: &mut WireCursor<'_>, depth: usize) -> Option<Self> {
        let kind = from.byte()?;
        let line = from.line()?;
        let parts = match kind {
            b'$' | b'*' | b'_' if line == "-1" || line.is_empty() => {
                return Some(RespElement { kind: b'_', parts: vec!["nil".into()] });
            }
            b'+' | b'-' | b':' | b',' | b'(' | b'#' => vec![line],
            b'$' | b'!' | b'=' => {
                let bytes = from.take(line.parse().ok()?)?;
                // A verbatim string begins with its format, such as `txt:`.
                let text = escaped(if kind == b'=' { bytes.get(4..)? } else { bytes });
                from.take(2)?;
                vec![if matches!(&*text, "" | "nil") || text.contains(' ') {
                    format!("'{text}'")
                } else {
                    text
                }]
            }
            b'*' | b'~' | b'>' | b'%' | b'|' if depth < DEEPEST => {
                let count =
                    line.parse::<usize>().ok()?.checked_mul(if b"%|".contains(&kind) { 2 } else { 1 })?;
                (0..count).map(|_| Some(Self::read(from, depth + 1)?.text())).collect::<Option<_>>()?
            }
            _ => return None,
        };
        // Attributes precede the value that they describe.
        if kind == b'|' { Self::read(from, depth + 1) } else { Some(RespElement { kind, parts }) }
    }

    fn text(&self) -> String {
        if b"*~>%".contains(&self.kind) {
            format!("[{}]", self.parts.join(", "))
        } else {
            self.parts.concat()
        }
    }

    /// Returns which part of a command is a script.
    fn script_index(&self) -> Option<usize> {
        let second = self.parts.get(1)?;
        match &*self.name() {
            "EVAL" | "EVAL_RO" => Some(1),
            "SCRIPT" | "FUNCTION" if second.eq_ignore_ascii_case("LOAD") => Some(self.parts.len() - 1),
            _ => None,
        }
    }

    fn name(&self) -> String {
        self.parts.first().map(|name| name.to_ascii_uppercase()).unwrap_or_default()
    }
}

/// The stream of a server.
struct RespReplies<'a> {
    server: WireCursor<'a>,
    has_subscribed: bool,
    /// The number of further channels that the server will confirm for the previous command.
    confirmations: usize,
    pushed: Vec<WireExchange>,
}

impl RespReplies<'_> {
    /// Returns the reply to a command, and whether it is an error. Collects the messages of subscriptions before it.
    fn reply_to(&mut self, command: &str) -> Option<(WireMessage, bool)> {
        loop {
            let mut ahead = self.server;
            let value = RespElement::read(&mut ahead, 0)?;
            let message = WireMessage { range: self.server.at..ahead.at, text: value.text() };
            self.server = ahead;
            let name = value.name();
            let is_of_channel = name.ends_with("MESSAGE") || name.ends_with("SUBSCRIBE");
            let is_pushed =
                value.kind == b'>' || (self.has_subscribed && value.kind == b'*' && is_of_channel);
            if is_pushed && name.ends_with("SUBSCRIBE") && self.confirmations > 0 {
                self.confirmations -= 1;
            } else if !is_pushed || name == command {
                return Some((message, b"-!".contains(&value.kind)));
            }
            self.pushed.push(WireExchange::of_server(message.range, message.text));
        }
    }

    /// Reads the commands that a primary streams to its replica, and skips the snapshot before them.
    fn replicate(&mut self) {
        while let Some(skipped) =
            self.server.rest.windows(2).position(|pair| matches!(pair, [b'*', b'1'..=b'9']))
        {
            self.server.take(skipped);
            let mut ahead = self.server;
            let Some(command) = RespElement::read(&mut ahead, 0) else {
                self.server.byte();
                continue;
            };
            let text = format!("replicates {}", command.parts.join(" "));
            let exchange = self.pushed.push_mut(WireExchange::of_server(self.server.at..ahead.at, text));
            exchange.traits.is_routine = matches!(&*command.name(), "PING" | "SELECT" | "REPLCONF");
            self.server = ahead;
        }
    }
}

/// Returns the bytes of one part of a command.
fn argument(mut command: WireCursor<'_>, index: usize) -> Option<&[u8]> {
    command.line()?;
    for _ in 0..index {
        RespElement::read(&mut command, 1)?;
    }
    let length = command.line()?.strip_prefix('$')?.parse().ok()?;
    command.take(length)
}

/// Reads a command. One that is a plain line looks like that of any other protocol, and needs `may_be_inline`.
fn command(client: &mut WireCursor<'_>, may_be_inline: bool) -> Option<RespElement> {
    if client.rest.starts_with(b"*") {
        let start = *client;
        let mut command = RespElement::read(client, 0)?;
        if let Some(index) = command.script_index()
            && let Some(script) = argument(start, index)
        {
            command.parts[index] = lua::abridged(script);
        }
        return Some(command);
    }
    client
        .rest
        .first()
        .filter(|first| may_be_inline && (first.is_ascii_alphabetic() || first.is_ascii_whitespace()))?;
    let line = std::iter::from_fn(|| client.line()).find(|line| !line.is_empty())?;
    Some(RespElement { kind: b'*', parts: line.split(' ').map(str::to_owned).collect() })
}

pub(super) fn decode(
    mut client: WireCursor<'_>,
    server: WireCursor<'_>,
    port: u16,
) -> Option<Vec<WireExchange>> {
    let mut replies = RespReplies { server, has_subscribed: false, confirmations: 0, pushed: Vec::new() };
    let mut exchanges = Vec::<WireExchange>::new();
    let mut is_queuing = false;
    let mut is_replica = false;
    // The number of commands, from this one on, to which the client wants no reply.
    let mut unanswered = 0;
    loop {
        let unread = client;
        let start = client.at;
        let Some(mut command) = command(&mut client, USUAL_PORTS.contains(&port) || start > 0) else {
            break;
        };
        let name = command.name();
        if matches!(&*name, "AUTH" | "HELLO") {
            command.parts.truncate(1);
        }
        let mut text = command.parts.join(" ");
        match &*text.to_ascii_uppercase() {
            "CLIENT REPLY OFF" => unanswered = usize::MAX,
            "CLIENT REPLY SKIP" => unanswered = unanswered.max(2),
            "CLIENT REPLY ON" | "RESET" => unanswered = 0,
            _ => {}
        }
        // The commands of a transaction take effect together, with its `EXEC`.
        let queued = exchanges.pop_if(|last| is_queuing && !last.traits.is_error);
        let mut typed = TypedRequest::of_command(&command.parts);
        if let Some(source) = command.script_index().and_then(|index| argument(unread, index)) {
            typed.script = RedisScript::of_source(source);
        }
        if name == "MULTI" {
            typed.subject = RequestSubject::Transaction(Vec::new());
        }
        if let Some(WireExchange { request: Some(queued), typed: mut transaction, .. }) = queued {
            text = queued.text + "; " + &text;
            if let RequestSubject::Transaction(commands) = &mut transaction.subject {
                commands.extend((name != "EXEC").then_some(typed));
            }
            typed = transaction;
        }
        is_queuing = name == "MULTI" || (is_queuing && !matches!(&*name, "EXEC" | "DISCARD"));
        replies.has_subscribed |= name.ends_with("SUBSCRIBE");
        let exchange =
            exchanges.push_mut(WireExchange { typed, ..WireExchange::of_request(start..client.at, text) });
        exchange.traits.is_routine = matches!(
            &*name,
            "AUTH" | "HELLO" | "CLIENT" | "COMMAND" | "INFO" | "PING" | "SELECT" | "REPLCONF"
        );
        exchange.traits.is_one_way = is_replica;
        exchange.traits.is_in_transaction = is_queuing;
        if unanswered > 0 {
            unanswered -= 1;
            exchange.traits.is_one_way = true;
            continue;
        }
        // A primary sends empty lines while it prepares a snapshot.
        replies.server.take(replies.server.rest.iter().take_while(|byte| **byte == b'\n').count());
        if let Some((reply, is_error)) = replies.reply_to(&name) {
            // Libraries probe for what the server has.
            exchange.traits.is_error = is_error
                && !matches!(&*name, "CLIENT" | "HELLO" | "COMMAND")
                && !reply.text.starts_with("NOSCRIPT");
            exchange.reply = Some(reply);
            if name.ends_with("SUBSCRIBE") && !is_error {
                replies.confirmations = command.parts.len().saturating_sub(2);
            }
            if name == "PSYNC" && !is_error {
                is_replica = true;
                replies.replicate();
            }
        }
    }
    exchanges.first()?;
    replies.reply_to("");
    exchanges.append(&mut replies.pushed);
    Some(exchanges)
}
