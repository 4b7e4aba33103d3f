//! Version 3 of PostgreSQL's protocol, with simple and extended queries.
//!
//! The server responds to messages in their order, and after an error discards those up to the next `Sync`.

mod time;
pub(super) mod types;

use super::sql::{SqlDialect, SqlRequest};
use super::text::escaped;
use super::{WireCursor, WireExchange, WireMessage, printable, sql};
use seedfast_campaign::text::count;
use seedfast_sim::BTreeMap;

const CANCEL_REQUEST: usize = 80_877_102;
/// The field of an error that has the code `duplicate_prepared_statement`.
const DUPLICATE_STATEMENT: &[u8] = b"C42P05";
const ENCRYPTION_REQUESTS: [usize; 2] = [80_877_103, 80_877_104];

/// What is known about the values of a statement.
#[derive(Clone, Default)]
struct PostgresDescription {
    parameter_types: Vec<usize>,
    column_types: Vec<usize>,
    column_formats: Vec<usize>,
}

#[derive(Clone, Default)]
struct PostgresStatement<'a> {
    /// It is `None` if SQL's `PREPARE` has made the statement.
    sql: Option<&'a [u8]>,
    description: PostgresDescription,
}

/// A statement with its values. It has a copy, because the statement may be replaced while it is open.
#[derive(Clone, Default)]
struct PostgresPortal<'a> {
    statement_name: &'a [u8],
    statement: PostgresStatement<'a>,
    request: Option<SqlRequest>,
}

/// What the client has created in the server with extended queries.
#[derive(Default)]
struct PostgresObjects<'a> {
    statements: BTreeMap<&'a [u8], PostgresStatement<'a>>,
    /// The latest description of each text. Some drivers parse a statement again without types, and rely on that.
    described: BTreeMap<&'a [u8], PostgresDescription>,
    portals: BTreeMap<&'a [u8], PostgresPortal<'a>>,
}

struct PostgresSession<'a> {
    server: WireCursor<'a>,
    objects: PostgresObjects<'a>,
    exchanges: Vec<WireExchange>,
    notifications: Vec<WireExchange>,
    /// The results that belong to no exchange yet.
    results: Vec<String>,
    /// The end of the server's last message that belongs to an exchange.
    replied: usize,
    /// Whether there was an error since the server was last ready.
    has_failed: bool,
    is_in_transaction: bool,
    /// Whether the server awaits the data of a `COPY`. It ignores `Sync` meanwhile.
    is_copying: bool,
    dialect: SqlDialect,
    /// The statement that was parsed, and not executed since.
    prepared: Option<SqlRequest>,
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
        let is_binary = formats.get(index).or(formats.first()) == Some(&1);
        Some(match types::nullable(from)? {
            None => "NULL".into(),
            Some(bytes) if is_binary => types::literal(types.get(index).copied().unwrap_or(0), bytes),
            Some(bytes) => sql::literal(bytes),
        })
    };
    indices.map(value).collect()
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
    fn read_through(&mut self, ends: &[u8], described: &mut PostgresDescription) -> Option<()> {
        let mut copied = Vec::new();
        let mut rows = Vec::new();
        while !self.has_failed || ends.contains(&b'Z') {
            let start = self.server.at;
            let (kind, mut body) = message(&mut self.server)?;
            match kind {
                b't' => described.parameter_types = numbers(&mut body, 4)?,
                b'T' => {
                    let columns = 0..body.big_endian(2)?;
                    let column = |_| {
                        body.until(0)?;
                        let [_table, _number, oid, _size, _modifier, format] =
                            [4, 2, 4, 2, 4, 2].map(|width| body.big_endian(width));
                        oid.zip(format)
                    };
                    (described.column_types, described.column_formats) =
                        columns.map(column).collect::<Option<_>>()?;
                }
                b'D' => rows.push(values(&mut body, &described.column_formats, &described.column_types)?),
                b'G' => self.is_copying = true,
                b'd' => copied.extend(body.rest),
                b'C' | b's' | b'I' => {
                    let tag = printable(body.until(0).unwrap_or_default());
                    let result = self.results.push_mut(completion(&tag, &std::mem::take(&mut rows)));
                    if !copied.is_empty() {
                        *result += &format!(": {}", escaped(&std::mem::take(&mut copied)));
                    }
                }
                b'S' if let Some(value) = body.rest.strip_prefix(b"standard_conforming_strings\0") => {
                    self.dialect.escaping_quotes = if value == b"off\0" { b"'" } else { b"" };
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

    fn skip_through(&mut self, ends: &[u8]) -> Option<()> {
        self.read_through(ends, &mut PostgresDescription::default())
    }

    fn parse(&mut self, mut body: WireCursor<'a>) -> Option<()> {
        let name = body.until(0)?;
        let sql = body.until(0)?;
        let parameter_types = numbers(&mut body, 4)?;
        self.prepared = Some(self.dialect.statement(sql, &[]).prepared());
        let mut response = self.server;
        self.skip_through(b"1");
        let is_name_taken = message(&mut response).is_some_and(|(kind, fields)| {
            kind == b'E' && fields.rest.split(|byte| *byte == 0).any(|field| field == DUPLICATE_STATEMENT)
        });
        if !is_name_taken {
            let known = self.objects.described.get(sql).filter(|_| parameter_types.is_empty()).cloned();
            let description =
                known.unwrap_or(PostgresDescription { parameter_types, ..PostgresDescription::default() });
            self.objects.statements.insert(name, PostgresStatement { sql: Some(sql), description });
        }
        Some(())
    }

    fn bind(&mut self, mut body: WireCursor<'a>) -> Option<()> {
        let name = body.until(0)?;
        let statement_name = body.until(0)?;
        let mut statement = self.objects.statements.entry(statement_name).or_default().clone();
        let formats = numbers(&mut body, 2)?;
        let values = values(&mut body, &formats, &statement.description.parameter_types)?;
        statement.description.column_formats = numbers(&mut body, 2)?;
        let request = match statement.sql {
            Some(sql) => self.dialect.statement(sql, &values),
            None => {
                let mut request = SqlRequest::command("EXECUTE", &printable(statement_name));
                request.text += &format!("({})", values.join(", "));
                request
            }
        };
        self.objects
            .portals
            .insert(name, PostgresPortal { statement_name, statement, request: Some(request) });
        self.skip_through(b"2");
        Some(())
    }

    fn describe(&mut self, is_portal: bool, name: &'a [u8]) {
        let mut description = PostgresDescription::default();
        if self.read_through(b"Tn", &mut description).is_none() || self.has_failed {
            return;
        }
        if !is_portal {
            let statement = self.objects.statements.entry(name).or_default();
            self.objects.described.extend(statement.sql.map(|sql| (sql, description.clone())));
            statement.description = description;
            return;
        }
        let portal = self.objects.portals.entry(name).or_default();
        // A driver may have only the first execution of a statement described.
        if let Some(statement) = self.objects.statements.get_mut(portal.statement_name)
            && statement.sql == portal.statement.sql
        {
            statement.description.column_types.clone_from(&description.column_types);
        }
        portal.statement.description = description;
    }

    fn add(&mut self, exchange: WireExchange, is_answered: bool, is_routine: bool) {
        let exchange = self.exchanges.push_mut(exchange);
        exchange.traits.is_routine |= is_routine;
        exchange.traits.is_error = self.has_failed;
        exchange.traits.is_in_transaction = self.is_in_transaction;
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
        let range = start..client.at;
        let request = |query| crate::wire::sql_exchange(range, query);
        // After an error, a client need not end its `COPY`.
        self.is_copying &= matches!(kind, b'd' | b'H' | b'S');
        match kind {
            b'Q' => {
                let query = self.dialect.statement(body.until(0)?, &[]);
                // A stream of replication is no result, and is left to the reader of unknown protocols.
                let is_stream = query.typed.verb == "START_REPLICATION";
                let is_answered = self.skip_through(b"ZW").is_some();
                self.add(request(query), is_answered, false);
                self.has_failed = false;
                if is_stream {
                    self.exchanges.last_mut()?.traits.is_upgrade = true;
                    self.server.take_up_to(usize::MAX);
                    return None;
                }
            }
            b'P' => self.parse(body)?,
            b'B' => self.bind(body)?,
            b'D' => self.describe(body.byte()? == b'P', body.until(0)?),
            b'E' => {
                let name = body.until(0)?;
                let mut portal = self.objects.portals.entry(name).or_default().clone();
                let is_answered = self.read_through(b"CsI", &mut portal.statement.description).is_some();
                self.prepared = None;
                let query = portal
                    .request
                    .unwrap_or_else(|| SqlRequest::command("FETCH", &format!("FROM {}", printable(name))));
                self.add(request(query), is_answered, false);
            }
            b'C' => {
                match (body.byte()?, body.until(0)?) {
                    _ if self.has_failed => {}
                    (b'S', name) => _ = self.objects.statements.remove(name),
                    (_, name) => _ = self.objects.portals.remove(name),
                }
                self.skip_through(b"3");
            }
            b'S' if self.is_copying => {}
            b'S' | b'F' => {
                let is_answered = self.skip_through(b"Z").is_some();
                if let Some(query) = self.prepared.take() {
                    self.add(request(query), is_answered, true);
                } else if !self.results.is_empty() {
                    self.add(request(SqlRequest::command("", "(the implicit commit)")), is_answered, false);
                }
                let last = self.exchanges.last_mut()?;
                last.traits.is_in_transaction = self.is_in_transaction;
                self.has_failed = false;
            }
            b'd' => {
                // A message may end within a value.
                let mut data = body.rest.to_vec();
                while client.rest.starts_with(b"d")
                    && let Some((_, more)) = message(client)
                {
                    data.extend(more.rest);
                }
                self.exchanges.last_mut()?.request.as_mut()?.text += &format!(" {}", escaped(&data));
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
        let startup = client.take(length)?;
        let code = WireCursor::new(startup).big_endian(4)?;
        if code == CANCEL_REQUEST {
            let mut exchange =
                crate::wire::sql_exchange(0..client.at, SqlRequest::command("cancel", "a query"));
            exchange.traits.is_one_way = true;
            return Some(vec![exchange]);
        }
        // A request of Kafka for metadata begins with the same number, but names no user.
        let is_startup = code >> 16 == 3 && startup.windows(5).any(|name| name == b"user\0");
        let is_plain =
            ENCRYPTION_REQUESTS.contains(&code) && server.byte().is_none_or(|answer| answer == b'N');
        if is_startup || (is_plain && client.rest.is_empty()) {
            break;
        }
        if !is_plain {
            return None;
        }
    }
    let mut session = PostgresSession {
        server,
        objects: PostgresObjects::default(),
        exchanges: Vec::new(),
        notifications: Vec::new(),
        results: Vec::new(),
        replied: 0,
        has_failed: false,
        is_in_transaction: false,
        is_copying: false,
        dialect: SqlDialect { is_mysql: false, escaping_quotes: b"" },
        prepared: None,
    };
    let is_answered = session.skip_through(b"Z").is_some();
    session.add(crate::wire::sql_exchange(0..client.at, SqlRequest::login()), is_answered, true);
    while session.follow(&mut client).is_some() {}
    // A server that shuts down sends an error to its idle clients.
    let start = if session.results.is_empty() { session.server.at } else { session.replied };
    session.skip_through(b"E");
    let farewell = session.results.pop().map(|text| WireExchange::of_server(start..session.server.at, text));
    Some(session.exchanges.into_iter().chain(session.notifications).chain(farewell).collect())
}
