//! The wire protocol of MongoDB: commands in `OP_MSG`, and in the `OP_QUERY` with which drivers begin.

mod bson;
#[cfg(test)]
mod tests;

use super::compression::MOST_INFLATED;
use super::request::{DataAccess, TypedRequest, is_among};
use super::text::{described, escaped};
use super::{WireCursor, WireExchange, WireMessage};
use crate::wire::MONGODB;
use bson::{BsonDocument, BsonValue, sized};
use seedfast_sim::BTreeMap;
use std::ops::Range;

const OP_REPLY: u64 = 1;
const OP_QUERY: u64 = 2004;
const OP_COMPRESSED: u64 = 2012;
const OP_MSG: u64 = 2013;
const CHECKSUM_PRESENT: u64 = 1;
const MORE_TO_COME: u64 = 2;

/// The commands that drivers and replicas send by themselves. Their arguments and results are not shown.
const ROUTINE: &str = "authenticate buildInfo endSessions getnonce hello isMaster killCursors logout ping \
    replSetHeartbeat replSetUpdatePosition saslContinue saslStart";
/// The other commands whose arguments or results have credentials.
const SENSITIVE: &str = "copydb copydbgetnonce copydbsaslstart createUser updateUser usersInfo";
const READS: &str = "abortTransaction aggregate collStats count dbStats distinct explain find getMore getParameter \
    listCollections listDatabases listIndexes replSetGetConfig replSetGetStatus serverStatus";
/// The fields that concern the session or the topology, and not one command.
const OMITTED_FIELDS: &str = "apiVersion autocommit electionId lsid ok operationTime opTime ordered";

struct MongoMessage {
    range: Range<usize>,
    id: u64,
    response_to: u64,
    /// Whether its sender awaits no response.
    has_more_to_come: bool,
    /// The command or its result, or else a description of the bytes.
    body: Result<BsonDocument, String>,
}

/// Returns the body of an `OP_MSG`, with each sequence of documents as a further field.
fn sections(mut from: WireCursor<'_>, flags: u64) -> Option<BsonDocument> {
    let checksum_length = if flags & CHECKSUM_PRESENT == 0 { 0 } else { 4 };
    let mut body = BsonDocument::default();
    let mut sequences = Vec::new();
    while from.rest.len() > checksum_length {
        if from.byte()? == 0 {
            body = BsonDocument::read(&mut from, 0)?;
            continue;
        }
        let mut sequence = sized(&mut from)?;
        let name = escaped(sequence.until(0)?);
        let documents = std::iter::from_fn(|| BsonDocument::read(&mut sequence, 0));
        sequences.push((name, BsonValue::Array(documents.map(BsonValue::Document).collect())));
    }
    // The data matters more than the options, so it follows the name of the command.
    let second = body.0.len().min(1);
    body.0.splice(second..second, sequences);
    Some(body)
}

impl MongoMessage {
    fn read(stream: &mut WireCursor<'_>) -> Option<Self> {
        let start = stream.at;
        let mut from = sized(stream)?;
        let mut message = MongoMessage {
            range: start..stream.at,
            id: from.little_endian(4)?,
            response_to: from.little_endian(4)?,
            has_more_to_come: false,
            body: Err(described(from.rest, MONGODB)),
        };
        // A message whose body cannot be read still has its place.
        _ = match from.little_endian(4)? {
            OP_COMPRESSED => message.read_compressed(from),
            opcode => message.read_body(opcode, from),
        };
        Some(message)
    }

    fn read_compressed(&mut self, mut from: WireCursor<'_>) -> Option<()> {
        let opcode = from.little_endian(4)?;
        from.take(4)?;
        let compressor = *["noop", "snappy", "zlib", "zstd"].get(usize::from(from.byte()?))?;
        self.body = Err(described(from.rest, compressor));
        let plain = match compressor {
            "noop" => from.rest.to_vec(),
            "zlib" => {
                miniz_oxide::inflate::decompress_to_vec_zlib_with_limit(from.rest, MOST_INFLATED).ok()?
            }
            _ => return None,
        };
        self.read_body(opcode, WireCursor::new(&plain))
    }

    fn read_body(&mut self, opcode: u64, mut from: WireCursor<'_>) -> Option<()> {
        let flags = from.little_endian(4)?;
        self.body = Ok(match opcode {
            OP_MSG => {
                self.has_more_to_come = flags & MORE_TO_COME != 0;
                sections(from, flags)?
            }
            OP_QUERY => {
                from.until(0).filter(|collection| collection.ends_with(b".$cmd"))?;
                // The numbers of documents to skip and to return.
                from.take(8)?;
                let mut query = BsonDocument::read(&mut from, 0)?;
                match query.remove("$query") {
                    Some(BsonValue::Document(command)) => command,
                    _ => query,
                }
            }
            OP_REPLY => {
                // The cursor, the position in it, and the number of documents.
                from.take(16)?;
                BsonDocument::read(&mut from, 0)?
            }
            _ => return None,
        });
        Some(())
    }
}

fn shown_fields(mut document: BsonDocument) -> Option<String> {
    document.0.retain(|(name, _)| !name.starts_with('$') && !is_among(name, OMITTED_FIELDS));
    (!document.0.is_empty()).then(|| document.text())
}

fn is_hidden(verb: &str) -> bool {
    is_among(verb, ROUTINE) || is_among(verb, SENSITIVE)
}

fn access(verb: &str, command: &BsonDocument) -> DataAccess {
    // The server executes a write with a number only once, and drivers give each inserted document its `_id`.
    let is_retryable = command.get("txnNumber").is_some();
    if is_among(verb, ROUTINE) {
        DataAccess::Routine
    } else if is_among(verb, READS) && !command.has_nested(&["$out", "$merge"]) {
        DataAccess::Read
    } else if !is_retryable && command.has_nested(&["$inc", "$mul", "$pop", "$push"]) {
        DataAccess::Cumulative
    } else {
        DataAccess::Write
    }
}

fn request(message: MongoMessage) -> WireExchange {
    let mut command = match message.body {
        Ok(command) if !command.0.is_empty() => command,
        body => return WireExchange::of_request(message.range, body.err().unwrap_or_default()),
    };
    let (verb, operand) = command.0.remove(0);
    // The operand of `getMore` is its cursor.
    let collection = match command.remove("collection").unwrap_or(operand) {
        BsonValue::String(name) if !is_hidden(&verb) => name,
        _ => String::new(),
    };
    let typed = TypedRequest::of_operation(MONGODB, &verb, &collection, access(&verb, &command));
    let mut exchange = WireExchange { typed, ..WireExchange::default() };
    exchange.traits.is_routine = is_among(&verb, ROUTINE);
    // The reply to a monitor is due only when the topology changes.
    exchange.traits.is_one_way = message.has_more_to_come || command.get("maxAwaitTimeMS").is_some();
    exchange.traits.is_in_transaction =
        command.get("autocommit").is_some() && !is_among(&verb, "abortTransaction commitTransaction");
    let mut words = vec![verb.clone(), collection];
    words.extend((!is_hidden(&verb)).then_some(command).and_then(shown_fields));
    words.retain(|word| !word.is_empty());
    exchange.request = Some(WireMessage { range: message.range, text: words.join(" ") });
    exchange
}

fn has_failed(result: &BsonDocument) -> bool {
    result.get("ok").is_some_and(|ok| is_among(&ok.text(), "0 false"))
        || ["writeErrors", "writeConcernError"].iter().any(|name| result.get(name).is_some())
}

fn result_text(verb: &str, mut result: BsonDocument) -> String {
    if let Some(message) = result.get("errmsg") {
        let code = result.get("codeName").map_or_else(|| "error".to_owned(), BsonValue::text);
        return format!("{}: {}", code.trim_matches('"'), message.text());
    }
    if is_hidden(verb) && !has_failed(&result) {
        return "ok".to_owned();
    }
    if let Some(BsonValue::Document(cursor)) = result.get("cursor")
        && let Some(batch) = cursor.get("firstBatch").or(cursor.get("nextBatch"))
    {
        return batch.text();
    }
    result.remove("topologyVersion");
    shown_fields(result).unwrap_or_else(|| "ok".to_owned())
}

pub(super) fn decode(mut client: WireCursor<'_>, mut server: WireCursor<'_>) -> Option<Vec<WireExchange>> {
    let first =
        MongoMessage::read(&mut client).filter(|first| first.response_to == 0 && first.body.is_ok())?;
    let mut replies: BTreeMap<_, _> = std::iter::from_fn(|| MongoMessage::read(&mut server))
        .map(|reply| (reply.response_to, reply))
        .collect();
    let mut exchanges = Vec::new();
    let mut streamed = Vec::new();
    for message in std::iter::successors(Some(first), |_| MongoMessage::read(&mut client)) {
        let mut awaited = Some(message.id);
        let exchange = exchanges.push_mut(request(message));
        while let Some(reply) = awaited.and_then(|id| replies.remove(&id)) {
            // In a stream of replies, each responds to the one before it.
            awaited = reply.has_more_to_come.then_some(reply.id);
            let is_error = reply.body.as_ref().is_ok_and(has_failed);
            let text =
                reply.body.map_or_else(|bytes| bytes, |result| result_text(&exchange.typed.verb, result));
            if exchange.reply.is_none() {
                exchange.traits.is_error = is_error;
                exchange.reply = Some(WireMessage { range: reply.range, text });
            } else if !exchange.traits.is_routine {
                streamed.push(WireExchange::of_server(reply.range, text));
            }
        }
    }
    exchanges.append(&mut streamed);
    Some(exchanges)
}
