//! Finds the requests in the traffic of a run: by the decoder of their protocol, or else by the turns of a conversation.

use super::resends::MARGIN;
use crate::wire::shape::{DataAccess, RequestShape};
use crate::wire::{
    self, ExchangeTraits, ScriptNames, TypedRequest, WireExchange, WireMessage, WireProtocol, printable,
};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{Conversation, Nanos, RequestPlace, StreamWrite};

/// A request, or a pipeline of requests that the caller has sent in one write.
pub(super) struct SeenRequest {
    pub(super) place: RequestPlace,
    pub(super) at: Nanos,
    pub(super) shape: RequestShape,
    /// A number of its shape, which is the same in all tests.
    pub(super) shape_id: u32,
    /// The name of its script of Redis, if the traffic has the source of that.
    pub(super) script_name: String,
    /// A hash of its text.
    pub(super) digest: u64,
    pub(super) reply_digest: u64,
    pub(super) has_reply: bool,
    pub(super) traits: ExchangeTraits,
    pub(super) protocol: WireProtocol,
    /// Whether its caller, and its server, is restarted after a kill.
    pub(super) restarts: [bool; 2],
    /// The request and its reply in words. Baselines do not keep them.
    pub(super) texts: [String; 2],
}

fn hash(text: &str) -> u64 {
    seedfast_boundary::checksum::xxh3_64(text.as_bytes())
}

/// Returns the requests of all connections in the order of their times.
pub(super) fn requests(conversations: &[Conversation]) -> Vec<SeenRequest> {
    let mut scripts = ScriptNames::default();
    let mut all: Vec<_> = conversations.iter().flat_map(|one| of_conversation(one, &mut scripts)).collect();
    for request in &mut all {
        request.script_name = scripts.get(&request.shape.script).unwrap_or_default().to_owned();
        scripts.complete(&mut request.texts[0]);
    }
    all.shared_sort_by_key(|request| request.at);
    all
}

/// Returns the write that has the last byte of a request.
fn last_write<'a>(conversation: &'a Conversation, exchange: &WireExchange) -> Option<&'a StreamWrite> {
    let end = exchange.request.as_ref()?.range.end as u64;
    let writes = &conversation.writes[0];
    writes[..writes.partition_point(|write| write.written < end)].last()
}

/// Returns how many bytes the server had written before it had read this many.
fn written_before(conversation: &Conversation, read: u64) -> u64 {
    let writes = &conversation.writes[1];
    let next = writes.get(writes.partition_point(|write| write.read < read));
    next.map_or(conversation.end.reply, |write| write.written)
}

fn of_conversation(conversation: &Conversation, scripts: &mut ScriptNames) -> Vec<SeenRequest> {
    let [sent, replied] = &conversation.bytes;
    let (protocol, mut exchanges) = wire::decode(sent, replied, conversation.port).unwrap_or_default();
    scripts.learn(&exchanges);
    exchanges.retain(|exchange| exchange.request.is_some());
    let is_cut = (sent.len() as u64) < conversation.end.request;
    if is_cut || exchanges.last().is_none_or(|last| last.traits.is_upgrade) {
        let decoded =
            exchanges.last().and_then(|last| last.request.as_ref()).map_or(0, |last| last.range.end);
        exchanges.extend(turns(conversation, decoded as u64));
    }
    let batches =
        exchanges.chunk_by(|one, next| last_write(conversation, one) == last_write(conversation, next));
    let mut requests = Vec::new();
    let mut answered = 0;
    for batch in batches {
        requests.extend(of_batch(conversation, protocol, batch, answered));
        answered = batch
            .iter()
            .rev()
            .find_map(|one| one.reply.as_ref())
            .map_or(answered, |reply| reply.range.end as u64);
    }
    requests.split_inclusive_mut(|request| !request.traits.is_in_transaction).for_each(name_commit);
    requests
}

/// Makes the `COMMIT` of a transaction stand for the first of its statements that change most.
fn name_commit(transaction: &mut [SeenRequest]) {
    if let [statements @ .., commit] = transaction
        && commit.shape.name == "COMMIT"
        && let Some(main) = statements.iter().rev().max_by_key(|statement| statement.shape.access)
    {
        commit.shape.name = format!("{} .. COMMIT", main.shape.name);
        commit.shape.subject.clone_from(&main.shape.subject);
        commit.shape.access = main.shape.access;
        commit.shape_id ^= main.shape_id;
        commit.digest ^= main.digest;
    }
}

/// Takes as one request what the caller writes between two reads, from an offset on.
fn turns(conversation: &Conversation, from: u64) -> Vec<WireExchange> {
    let message = |side: usize, start: u64, end: u64| {
        let range = start as usize..end as usize;
        let text = conversation.bytes[side].get(range.clone()).map(printable).unwrap_or_default();
        (start < end).then_some(WireMessage { range, text })
    };
    // After a timeout, the caller may write a request again without having read anything.
    let is_repeated = |one: &StreamWrite, next: &StreamWrite| {
        let halves = conversation.bytes[0].split_at_checked(next.written as usize);
        one.at + MARGIN <= next.at
            && halves.is_some_and(|(before, after)| after.starts_with(&before[one.written as usize..]))
    };
    let turns = conversation.writes[0].chunk_by(|one, next| one.read == next.read && !is_repeated(one, next));
    let starts = turns.map(|turn| turn[0].written).filter(|start| *start >= from);
    let bounds = Vec::from_iter(starts.chain([conversation.end.request]));
    let exchange = |pair: &[u64]| WireExchange {
        request: message(0, pair[0], pair[1]),
        typed: TypedRequest::of_unknown(
            conversation.bytes[0].get(pair[0] as usize..pair[1] as usize).unwrap_or_default(),
        ),
        reply: message(1, written_before(conversation, pair[1]), written_before(conversation, pair[1] + 1)),
        ..WireExchange::default()
    };
    bounds.windows(2).map(exchange).collect()
}

fn shape_of(exchange: &WireExchange) -> Option<RequestShape> {
    let request = exchange.request.as_ref()?;
    let mut shape = RequestShape::of(&exchange.typed);
    if exchange.traits.is_routine {
        shape.access = DataAccess::Routine;
    }
    if shape.name.is_empty() {
        // Of encrypted requests, only the sizes differ.
        shape.detail = request.range.len().isqrt().to_string();
    }
    Some(shape)
}

/// `answered` is where the replies to the earlier requests end.
fn of_batch(
    conversation: &Conversation,
    protocol: WireProtocol,
    batch: &[WireExchange],
    answered: u64,
) -> Option<SeenRequest> {
    let last = batch.last()?;
    let request = batch[0].request.as_ref()?.range.start as u64;
    // A decoder counts to a reply what precedes it, such as the end of the last one. A fault there would be too early.
    let earliest = written_before(conversation, last.request.as_ref()?.range.end as u64);
    // A pipeline loses all of its replies, as it does if its requests are lost. Those of a transaction precede its result.
    let first = match shape_of(&batch[0])?.is_transaction() {
        true => answered,
        false => batch.iter().find_map(|one| one.reply.as_ref()).map_or(0, |reply| reply.range.start as u64),
    };
    let reply = last.reply.as_ref().map(|reply| match earliest < reply.range.end as u64 {
        true => earliest.max(first),
        false => reply.range.start as u64,
    });
    // The delivery after an acknowledgement is no reply, but a fault there shows how a consumer handles redeliveries.
    let later = written_before(conversation, last.request.as_ref()?.range.end as u64 + 1);
    let reply =
        reply.or((conversation.bytes[0].starts_with(b"AMQP") && earliest < later).then_some(earliest));
    let joined = |part: fn(&WireExchange) -> Option<&WireMessage>| {
        Vec::from_iter(batch.iter().filter_map(part).map(|message| message.text.as_str())).join("; ")
    };
    let texts = [joined(|exchange| exchange.request.as_ref()), joined(|exchange| exchange.reply.as_ref())];
    let mut shape = RequestShape::of_batch(batch.iter().filter_map(shape_of));
    let RequestPlace { caller, server, .. } = conversation.end;
    Some(SeenRequest {
        place: RequestPlace { request, reply: reply.unwrap_or(conversation.end.reply), ..conversation.end },
        at: last_write(conversation, last)?.at,
        shape_id: hash(&format!("{caller} {server} {}", std::mem::take(&mut shape.detail))) as u32,
        shape,
        script_name: String::new(),
        digest: hash(&texts[0]),
        reply_digest: hash(&texts[1]),
        has_reply: reply.is_some(),
        traits: last.traits,
        protocol,
        restarts: conversation.restarts,
        texts,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the names and the offsets of the requests, given the writes of both sides. Each side reads at once.
    fn places(writes: &[(usize, &[u8])]) -> Vec<(String, u64, Option<u64>)> {
        let mut conversation = Conversation::default();
        for &(side, bytes) in writes {
            let [written, read] = [side, 1 - side].map(|side| conversation.bytes[side].len() as u64);
            conversation.writes[side].push(StreamWrite { at: 0, written, read });
            conversation.bytes[side].extend(bytes);
        }
        conversation.end.request = conversation.bytes[0].len() as u64;
        conversation.end.reply = conversation.bytes[1].len() as u64;
        let found = requests(&[conversation]).into_iter();
        found
            .map(|one| (one.shape.name, one.place.request, one.has_reply.then_some(one.place.reply)))
            .collect()
    }

    #[test]
    fn an_unknown_protocol_has_a_request_for_each_turn() {
        let found = places(&[(1, b"hi\n"), (0, b"add "), (0, b"1\n"), (1, b"ok\n"), (0, b"\x01\x02")]);
        assert_eq!(found, [("ADD".into(), 0, Some(3)), (String::new(), 6, None)]);
    }

    #[test]
    fn a_pipeline_is_one_request_whose_replies_are_all_lost() {
        let found =
            places(&[(0, b"*1\r\n$4\r\nTIME\r\n*2\r\n$4\r\nINCR\r\n$1\r\na\r\n"), (1, b":7\r\n:1\r\n")]);
        assert_eq!(found, [("INCR".into(), 0, Some(0))]);
    }

    #[test]
    fn a_transaction_loses_the_acknowledgements_of_its_commands_too() {
        let sent = (0, &b"*1\r\n$5\r\nMULTI\r\n*2\r\n$4\r\nINCR\r\n$1\r\na\r\n*1\r\n$4\r\nEXEC\r\n"[..]);
        let replied = (1, &b"+OK\r\n+QUEUED\r\n*1\r\n:1\r\n"[..]);
        let found = places(&[sent, replied, sent, replied]);
        assert_eq!([found[0].2, found[1].2], [Some(0), Some(22)]);
    }

    #[test]
    fn what_a_broker_sends_after_an_acknowledgement_gets_the_faults_of_a_reply() {
        let ack = (0, &b"\x01\0\x01\0\0\0\x0d\0\x3c\0\x50\0\0\0\0\0\0\0\x01\0\xce"[..]);
        let found = places(&[(0, b"AMQP\0\0\x09\x01"), ack, (1, b"next"), ack]);
        assert_eq!(found[1..], [("AMQP basic.ack".into(), 8, Some(0)), ("AMQP basic.ack".into(), 29, None)]);
    }

    #[test]
    fn a_script_has_its_name_on_every_connection() {
        let conversation = |command: &str, script: &str| {
            let parts = [command, script, "0"].map(|part| format!("${}\r\n{part}\r\n", part.len()));
            let mut conversation = Conversation::default();
            conversation.writes[0].push(StreamWrite::default());
            conversation.bytes[0] = format!("*3\r\n{}", parts.concat()).into();
            conversation
        };
        let found = requests(&[
            conversation("EVALSHA", "4997427d08ae8e3bd595c723a65ae92240120dfd"),
            conversation("EVAL", "-- unlock"),
        ]);
        assert_eq!([&found[0].script_name, &found[1].script_name], ["unlock"; 2]);
        assert_eq!(found[0].texts[0], "EVALSHA <unlock> 0");
    }

    #[test]
    fn the_reply_of_postgres_begins_after_the_end_of_the_last_one() {
        let execute = (0, &b"E\0\0\0\x09\0\0\0\0\0S\0\0\0\x04"[..]);
        let done = (1, &b"C\0\0\0\x05\0Z\0\0\0\x05I"[..]);
        let found =
            places(&[(0, b"\0\0\0\x08\0\x03\0\0"), (1, b"Z\0\0\0\x05I"), execute, done, execute, done]);
        assert_eq!(Vec::from_iter(found.iter().filter_map(|(.., reply)| *reply)), [0, 6, 18]);
    }
}
