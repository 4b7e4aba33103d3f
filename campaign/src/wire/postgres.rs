//! Version 3 of PostgreSQL's protocol, with simple and extended queries.
//!
//! The server responds to messages in their order, and after an error discards those up to the next `Sync`.

use super::{WireCursor, WireExchange, WireMessage, printable, sql};
use crate::base::text::count;
use std::collections::BTreeMap;

const CANCEL_REQUEST: usize = 80_877_102;
const ENCRYPTION_REQUESTS: [usize; 2] = [80_877_103, 80_877_104];

#[derive(Clone, Default)]
struct PostgresStatement<'a> {
    sql: &'a [u8],
    parameter_types: Vec<usize>,
    column_types: Vec<usize>,
}

#[derive(Clone, Default)]
struct PostgresPortal<'a> {
    statement: &'a [u8],
    text: String,
    result_formats: Vec<usize>,
}

struct PostgresSession<'a> {
    server: WireCursor<'a>,
    statements: BTreeMap<&'a [u8], PostgresStatement<'a>>,
    portals: BTreeMap<&'a [u8], PostgresPortal<'a>>,
    exchanges: Vec<WireExchange>,
    notifications: Vec<WireExchange>,
    /// The results that belong to no exchange yet.
    results: Vec<String>,
    /// The end of the server's last message that belongs to an exchange.
    replied: usize,
    /// Whether there was an error since the server was last ready.
    has_failed: bool,
    is_in_transaction: bool,
    /// The statement that was parsed, and not executed since.
    prepared: Option<String>,
}

fn message<'a>(from: &mut WireCursor<'a>) -> Option<(u8, WireCursor<'a>)> {
    let mut ahead = *from;
    let kind = ahead.byte()?;
    let length = ahead.big_endian(4)?.checked_sub(4)?;
    let body = WireCursor::new(ahead.take(length)?);
    *from = ahead;
    Some((kind, body))
}

fn numbers(from: &mut WireCursor<'_>, width: usize) -> Option<Vec<usize>> {
    (0..from.big_endian(2)?).map(|_| from.big_endian(width)).collect()
}

/// Reads the parameters of a `Bind`, or a row. One format applies to all values, and none means text.
fn values(from: &mut WireCursor<'_>, formats: &[usize], types: &[usize]) -> Option<Vec<String>> {
    let indices = 0..from.big_endian(2)?;
    let value = |index| {
        let length = from.big_endian(4)?;
        if length == u32::MAX as usize {
            return Some("NULL".into());
        }
        let bytes = from.take(length)?;
        let is_binary = formats.get(index).or(formats.first()) == Some(&1);
        let decoded = types.get(index).filter(|_| is_binary).and_then(|oid| binary(*oid, bytes));
        Some(decoded.unwrap_or_else(|| sql::literal(bytes)))
    };
    indices.map(value).collect()
}

/// Decodes the binary form of a type, given its number in `pg_type`.
fn binary(oid: usize, bytes: &[u8]) -> Option<String> {
    const BOOL: usize = 16;
    const INT8: usize = 20;
    const INT2: usize = 21;
    const INT4: usize = 23;
    const FLOAT4: usize = 700;
    const FLOAT8: usize = 701;
    const NUMERIC: usize = 1700;
    const UUID: usize = 2950;
    const JSONB: usize = 3802;
    Some(match oid {
        BOOL => (bytes != [0]).to_string(),
        INT2 => i16::from_be_bytes(bytes.try_into().ok()?).to_string(),
        INT4 => i32::from_be_bytes(bytes.try_into().ok()?).to_string(),
        INT8 => i64::from_be_bytes(bytes.try_into().ok()?).to_string(),
        FLOAT4 => f32::from_be_bytes(bytes.try_into().ok()?).to_string(),
        FLOAT8 => f64::from_be_bytes(bytes.try_into().ok()?).to_string(),
        NUMERIC => numeric(WireCursor::new(bytes))?,
        UUID => {
            let hex = format!("{:032x}", u128::from_be_bytes(bytes.try_into().ok()?));
            format!("'{}'", [0..8, 8..12, 12..16, 16..20, 20..32].map(|part| &hex[part]).join("-"))
        }
        JSONB => sql::literal(bytes.get(1..)?),
        _ => return None,
    })
}

/// Decodes digits of base 10,000, the first of which has the exponent `weight`.
fn numeric(mut from: WireCursor<'_>) -> Option<String> {
    let length = from.big_endian(2)?;
    let weight = isize::from(from.big_endian(2)? as i16);
    let sign = *["", "-"].get(from.big_endian(2)? >> 14)?;
    let scale = from.big_endian(2)?;
    let digits: Vec<usize> = (0..length).map(|_| from.big_endian(2)).collect::<Option<_>>()?;
    let digit = |index: isize| format!("{:04}", digits.get(index as usize).unwrap_or(&0));
    let whole = String::from_iter((0..=weight).map(digit));
    let fraction = String::from_iter((weight + 1..).take(scale.div_ceil(4)).map(digit));
    let point = if scale > 0 { "." } else { "" };
    Some(format!("{sign}{:0>1}{point}{}", whole.trim_start_matches('0'), &fraction[..scale]))
}

fn error(body: &[u8]) -> String {
    let field = |code| body.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(&[code]));
    b"SM".map(|code| printable(field(code).unwrap_or_default())).join(": ")
}

fn completion(tag: &str, rows: &[Vec<String>]) -> String {
    match tag.rsplit(' ').next().and_then(|changed| changed.parse().ok()) {
        _ if !rows.is_empty() => sql::rows(rows),
        Some(changed) => count(changed, "row"),
        // This is also the response to the `COMMIT` of a transaction that has failed.
        None if tag == "ROLLBACK" => "rolled back".into(),
        None => "ok".into(),
    }
}

impl<'a> PostgresSession<'a> {
    /// Reads the server's messages through one of the kinds `ends`. Returns `None` if the stream ends before.
    fn read_through(&mut self, ends: &[u8], statement: &'a [u8], formats: &[usize]) -> Option<()> {
        let statement = self.statements.entry(statement).or_default();
        let mut rows = Vec::new();
        while !self.has_failed || ends.contains(&b'Z') {
            let start = self.server.at;
            let (kind, mut body) = message(&mut self.server)?;
            match kind {
                b't' => statement.parameter_types = numbers(&mut body, 4)?,
                b'T' => {
                    let columns = 0..body.big_endian(2)?;
                    let column_type =
                        |_| WireCursor::new(&body.until(0).and(body.take(18))?[6..]).big_endian(4);
                    statement.column_types = columns.map(column_type).collect::<Option<_>>()?;
                }
                b'D' => rows.push(values(&mut body, formats, &statement.column_types)?),
                b'd' => rows.push(vec![printable(body.rest)]),
                b'C' | b's' | b'I' => {
                    let tag = printable(body.until(0).unwrap_or_default());
                    self.results.push(completion(&tag, &std::mem::take(&mut rows)));
                }
                b'E' => {
                    self.has_failed = true;
                    self.results.push(error(body.rest));
                }
                b'A' => {
                    body.take(4)?;
                    let text =
                        format!("notifies {} {}", printable(body.until(0)?), sql::literal(body.until(0)?));
                    self.notifications.push(WireExchange::of_server(start..self.server.at, text));
                }
                b'Z' => self.is_in_transaction = body.rest != b"I",
                _ => {}
            }
            if ends.contains(&kind) {
                break;
            }
        }
        Some(())
    }

    fn add(&mut self, request: WireMessage, is_answered: bool, is_routine: bool) {
        let exchange = self.exchanges.push_mut(WireExchange::default());
        exchange.traits.is_routine = is_routine || sql::is_routine(&request.text);
        exchange.traits.is_error = self.has_failed;
        exchange.traits.is_in_transaction = self.is_in_transaction;
        exchange.request = Some(request);
        let text = match (std::mem::take(&mut self.results).join("; "), self.has_failed) {
            (_, false) if !is_answered => return,
            (results, _) if !results.is_empty() => results,
            (_, true) if is_answered => "skipped after the error".into(),
            (_, true) => return,
            _ => "ok".into(),
        };
        let start = self.replied.min(self.server.at.saturating_sub(1));
        exchange.reply = Some(WireMessage { range: start..self.server.at, text });
        self.replied = self.server.at;
    }

    /// Follows the client's next message.
    fn follow(&mut self, client: &mut WireCursor<'a>) -> Option<()> {
        let start = client.at;
        let (kind, mut body) = message(client)?;
        let request = |text| WireMessage { range: start..client.at, text };
        match kind {
            b'Q' => {
                let text = sql::statement(body.until(0)?, '$', &[]);
                // A stream of replication is no result, and is left to the reader of unknown protocols.
                let is_stream = text.starts_with("START_REPLICATION");
                let is_answered = self.read_through(b"ZW", b"", &[]).is_some();
                self.add(request(text), is_answered, false);
                self.has_failed = false;
                if is_stream {
                    self.exchanges.last_mut()?.traits.is_upgrade = true;
                    self.server.take_up_to(usize::MAX);
                    return None;
                }
            }
            b'P' => {
                let name = body.until(0)?;
                let sql = body.until(0)?;
                let parameter_types = numbers(&mut body, 4)?;
                self.statements
                    .insert(name, PostgresStatement { sql, parameter_types, column_types: Vec::new() });
                self.prepared = Some(format!("prepare {}", sql::statement(sql, '$', &[])));
                self.read_through(b"1", name, &[]);
            }
            b'B' => {
                let portal = body.until(0)?;
                let statement = body.until(0)?;
                let parsed = self.statements.entry(statement).or_default();
                let formats = numbers(&mut body, 2)?;
                let values = values(&mut body, &formats, &parsed.parameter_types)?;
                let text = match parsed.sql {
                    [] => format!("EXECUTE {}({})", printable(statement), values.join(", ")),
                    sql => sql::statement(sql, '$', &values),
                };
                self.portals.insert(
                    portal,
                    PostgresPortal { statement, text, result_formats: numbers(&mut body, 2)? },
                );
                self.read_through(b"2", statement, &[]);
            }
            b'D' => {
                let is_portal = body.byte()? == b'P';
                let name = body.until(0)?;
                let statement =
                    if is_portal { self.portals.entry(name).or_default().statement } else { name };
                self.read_through(b"Tn", statement, &[]);
            }
            b'E' => {
                let portal = self.portals.entry(body.until(0)?).or_default().clone();
                let is_answered =
                    self.read_through(b"CsI", portal.statement, &portal.result_formats).is_some();
                self.prepared = None;
                self.add(request(portal.text), is_answered, false);
            }
            b'C' => _ = self.read_through(b"3", b"", &[]),
            b'S' | b'F' => {
                let is_answered = self.read_through(b"Z", b"", &[]).is_some();
                if let Some(text) = self.prepared.take() {
                    self.add(request(text), is_answered, true);
                } else if !self.results.is_empty() {
                    self.add(request("(the implicit commit)".into()), is_answered, false);
                }
                let last = self.exchanges.last_mut()?;
                last.traits.is_in_transaction = self.is_in_transaction;
                self.has_failed = false;
            }
            b'd' => {
                self.exchanges.last_mut()?.request.as_mut()?.text += &format!(" {}", printable(body.rest))
            }
            _ => {}
        }
        Some(())
    }
}

pub(super) fn decode<'a>(
    mut client: WireCursor<'a>,
    mut server: WireCursor<'a>,
) -> Option<Vec<WireExchange>> {
    loop {
        let length = client.big_endian(4)?.checked_sub(4)?;
        let code = WireCursor::new(client.take(length)?).big_endian(4)?;
        if code == CANCEL_REQUEST {
            let mut exchange = WireExchange::of_request(0..client.at, "cancel a query".into());
            exchange.traits.is_one_way = true;
            return Some(vec![exchange]);
        }
        let is_plain =
            ENCRYPTION_REQUESTS.contains(&code) && server.byte().is_none_or(|answer| answer == b'N');
        if code == 3 << 16 || code == (3 << 16) + 2 || (is_plain && client.rest.is_empty()) {
            break;
        }
        if !is_plain {
            return None;
        }
    }
    let mut session = PostgresSession {
        server,
        statements: BTreeMap::new(),
        portals: BTreeMap::new(),
        exchanges: Vec::new(),
        notifications: Vec::new(),
        results: Vec::new(),
        replied: 0,
        has_failed: false,
        is_in_transaction: false,
        prepared: None,
    };
    let is_answered = session.read_through(b"Z", b"", &[]).is_some();
    session.add(WireMessage { range: 0..client.at, text: "log in".into() }, is_answered, true);
    while session.follow(&mut client).is_some() {}
    // A server that shuts down sends an error to its idle clients.
    let start = session.server.at;
    session.read_through(b"E", b"", &[]);
    let farewell = session.results.pop().map(|text| WireExchange::of_server(start..session.server.at, text));
    Some(session.exchanges.into_iter().chain(session.notifications).chain(farewell).collect())
}
