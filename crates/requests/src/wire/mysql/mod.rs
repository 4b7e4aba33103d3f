//! The protocol of MySQL and MariaDB, with queries as text and as prepared statements.

pub(super) mod types;

use super::sql::{SqlDialect, SqlRequest};
use super::text::{LONGEST_TEXT, bounded};
use super::{WireCursor, WireExchange, WireMessage, printable, sql};
use seedfast_campaign::text::count;
use seedfast_sim::BTreeMap;
use types::{MysqlType, binary, is_set, row};

/// Capabilities. Those from bit 32 on are MariaDB's.
const COMPRESSED_OR_ENCRYPTED: u64 = 1 << 5 | 1 << 11 | 1 << 26;
const DEPRECATE_EOF: u64 = 1 << 24;
const OPTIONAL_METADATA: u64 = 1 << 25 | 1 << 36;
const QUERY_ATTRIBUTES: u64 = 1 << 27;

/// Flags of the server's status.
const IN_TRANSACTION: u64 = 1;
const MORE_RESULTS: u64 = 8;
const CURSOR_EXISTS: u64 = 0x40;
const NO_BACKSLASH_ESCAPES: u64 = 0x200;
/// Only MariaDB reports this mode.
const ANSI_QUOTES: u64 = 0x8000;

/// The first bytes of responses.
const OK: u8 = 0;
const NULL_OR_FILE: u8 = 0xfb;
const EOF: u8 = 0xfe;
const ERROR: u8 = 0xff;

/// Commands.
const QUIT: u8 = 0x01;
const INIT_DB: u8 = 0x02;
const QUERY: u8 = 0x03;
const PING: u8 = 0x0e;
const PREPARE: u8 = 0x16;
const EXECUTE: u8 = 0x17;
const SEND_LONG_DATA: u8 = 0x18;
const CLOSE: u8 = 0x19;
const RESET: u8 = 0x1a;
const FETCH: u8 = 0x1c;
const BULK_EXECUTE: u8 = 0xfa;

/// The id by which a client of MariaDB executes a statement before the response to its `PREPARE`.
const LAST_PREPARED: u64 = 0xffff_ffff;

#[derive(Clone, Default)]
struct MysqlStatement<'a> {
    sql: &'a [u8],
    parameters: usize,
    /// A client sends the types only when they change, and so does MariaDB.
    parameter_types: Vec<MysqlType>,
    column_types: Vec<MysqlType>,
    long_data: BTreeMap<usize, Vec<u8>>,
}

struct MysqlSession<'a> {
    server: WireCursor<'a>,
    capabilities: u64,
    statements: BTreeMap<u64, MysqlStatement<'a>>,
    last_prepared: u64,
    status: u64,
    /// The number of files that the server has asked for, and the client has not yet sent.
    awaited_files: usize,
    /// The error with which the current response has ended.
    error: Option<String>,
}

/// Returns the sequence number and the payload of a packet.
fn packet<'a>(from: &mut WireCursor<'a>) -> Option<(u8, WireCursor<'a>)> {
    let mut ahead = *from;
    let length = ahead.little_endian(3)? as usize;
    let packet = (ahead.byte()?, WireCursor::new(ahead.take(length)?));
    *from = ahead;
    Some(packet)
}

fn encoded_number(from: &mut WireCursor<'_>) -> Option<u64> {
    match from.byte()? {
        0xfc => from.little_endian(2),
        0xfd => from.little_endian(3),
        0xfe => from.little_endian(8),
        small => Some(small.into()),
    }
}

fn encoded_bytes<'a>(from: &mut WireCursor<'a>) -> Option<&'a [u8]> {
    let length = encoded_number(from)?;
    from.take(length as usize)
}

impl MysqlStatement<'_> {
    fn read_types(&mut self, from: &mut WireCursor<'_>, count: usize, has_names: bool) -> Option<()> {
        self.parameter_types.clear();
        for _ in 0..count {
            self.parameter_types.push((from.byte()?, from.byte()? & 0x80 != 0));
            if has_names {
                encoded_bytes(from)?;
            }
        }
        Some(())
    }

    fn read_values(
        &mut self,
        from: &mut WireCursor<'_>,
        count: usize,
        has_names: bool,
    ) -> Option<Vec<String>> {
        let nulls = from.take(count.div_ceil(8))?;
        if count > 0 && from.byte()? == 1 {
            self.read_types(from, count, has_names)?;
        }
        let value = |index| match self.long_data.remove(&index) {
            Some(bytes) => Some(sql::literal(&bytes)),
            None if is_set(nulls, index) => Some("NULL".into()),
            None => binary(from, *self.parameter_types.get(index)?),
        };
        (0..count).map(value).collect()
    }

    fn execution(
        &mut self,
        dialect: SqlDialect,
        mut from: WireCursor<'_>,
        has_names: bool,
    ) -> Option<SqlRequest> {
        // The flags and the number of iterations.
        from.take(5)?;
        let count = if has_names { encoded_number(&mut from)? as usize } else { self.parameters };
        Some(dialect.statement(self.sql, &self.read_values(&mut from, count, has_names)?))
    }

    fn bulk_execution(&mut self, dialect: SqlDialect, mut from: WireCursor<'_>) -> Option<SqlRequest> {
        const HAS_TYPES: u64 = 128;
        if from.little_endian(2)? & HAS_TYPES != 0 {
            self.read_types(&mut from, self.parameters, false)?;
        }
        let mut text = String::new();
        while !from.rest.is_empty() && !self.parameter_types.is_empty() && text.len() <= LONGEST_TEXT {
            let value = |kind: &MysqlType| match from.byte()? {
                0 => binary(&mut from, *kind),
                1 => Some("NULL".into()),
                2 => Some("DEFAULT".into()),
                3 => Some("IGNORE".into()),
                _ => None,
            };
            let values: Vec<_> = self.parameter_types.iter().map(value).collect::<Option<_>>()?;
            text += if text.is_empty() { "" } else { "; " };
            text += &dialect.statement(self.sql, &values).text;
        }
        Some(SqlRequest { text: bounded(text), ..dialect.statement(self.sql, &[]) })
    }
}

impl<'a> MysqlSession<'a> {
    fn has(&self, capability: u64) -> bool {
        self.capabilities & capability != 0
    }

    fn dialect(&self) -> SqlDialect {
        let escaping_quotes: &[u8] = match self.status & (NO_BACKSLASH_ESCAPES | ANSI_QUOTES) {
            0 => b"'\"",
            ANSI_QUOTES => b"'",
            _ => b"",
        };
        SqlDialect { is_mysql: true, escaping_quotes }
    }

    /// Returns the server's next packet, unless it is an error.
    fn next(&mut self) -> Option<WireCursor<'a>> {
        loop {
            let (_, payload) = packet(&mut self.server)?;
            match payload.rest {
                // MariaDB reports progress in this form.
                [ERROR, 0xff, 0xff, ..] => {}
                [ERROR, _, _, b'#', _, _, _, _, _, message @ ..] | [ERROR, _, _, message @ ..] => {
                    self.error = Some(format!("ERROR: {}", printable(message)));
                    return None;
                }
                _ => return Some(payload),
            }
        }
    }

    /// Reads the status in a packet `OK` or `EOF`, and returns the number of rows that were changed.
    fn end(&mut self, mut packet: WireCursor<'_>) -> Option<u64> {
        let mut changed = 0;
        if packet.byte()? == EOF && !self.has(DEPRECATE_EOF) {
            packet.take(2)?;
        } else {
            changed = encoded_number(&mut packet)?;
            encoded_number(&mut packet)?;
        }
        self.status = packet.little_endian(2)?;
        Some(changed)
    }

    fn definitions(&mut self, count: u64) -> Option<Vec<MysqlType>> {
        const UNSIGNED: u8 = 0x20;
        let column_type =
            |_| self.next()?.rest.last_chunk::<6>().map(|[kind, flags, ..]| (*kind, flags & UNSIGNED != 0));
        let types = (0..count).map(column_type).collect::<Option<_>>()?;
        if !self.has(DEPRECATE_EOF) {
            let packet = self.next()?;
            self.end(packet)?;
        }
        Some(types)
    }

    fn rows(&mut self, types: &[MysqlType], is_binary: bool) -> Option<String> {
        let mut rows = Vec::new();
        loop {
            let packet = self.next()?;
            if packet.rest.starts_with(&[EOF]) {
                self.end(packet)?;
                return Some(sql::rows(&rows));
            }
            rows.push(row(packet, types, is_binary).unwrap_or_else(|| vec![sql::unknown(None, packet.rest)]));
        }
    }

    fn results(&mut self, query: &SqlRequest, types: &mut Vec<MysqlType>, is_binary: bool) -> Option<String> {
        let changes_rows = matches!(&*query.typed.verb, "INSERT INTO" | "UPDATE" | "DELETE FROM");
        let mut results = Vec::new();
        while results.is_empty() || self.status & MORE_RESULTS != 0 {
            self.status &= !CURSOR_EXISTS;
            let mut first = self.next()?;
            match *first.rest.first()? {
                NULL_OR_FILE => self.awaited_files += 1,
                OK => {
                    let changed = self.end(first)?;
                    results.push(if changed > 0 || changes_rows {
                        count(changed, "row")
                    } else {
                        "ok".into()
                    });
                }
                _ => {
                    let columns = encoded_number(&mut first)?;
                    if self.has(OPTIONAL_METADATA) && first.byte() == Some(0) {
                        self.definitions(0)?;
                    } else {
                        *types = self.definitions(columns)?;
                    }
                    // The status that announces a cursor ends the definitions, or else an empty list of rows.
                    let rows = if self.status & CURSOR_EXISTS == 0 {
                        self.rows(types, is_binary)?
                    } else {
                        String::new()
                    };
                    results.push(if self.status & CURSOR_EXISTS == 0 { rows } else { "a cursor".into() });
                }
            }
        }
        Some(results.join("; "))
    }

    fn prepare(&mut self, sql: &'a [u8]) -> Option<String> {
        let mut statement = MysqlStatement { sql, ..MysqlStatement::default() };
        statement.parameters = self.dialect().count_parameters(sql);
        self.last_prepared = LAST_PREPARED;
        self.statements.insert(LAST_PREPARED, statement.clone());
        let mut first = self.next()?;
        first.byte()?;
        self.last_prepared = first.little_endian(4)?;
        let columns = first.little_endian(2)?;
        statement.parameters = first.little_endian(2)? as usize;
        for count in [statement.parameters as u64, columns].into_iter().filter(|count| *count > 0) {
            statement.column_types = self.definitions(count)?;
        }
        self.statements.insert(self.last_prepared, statement);
        Some("ok".into())
    }

    /// Skips a response that has no rows. The first packet of the next one has the number 1.
    fn skip_response(&mut self) -> Option<String> {
        let mut last = self.next()?;
        while self.server.rest.get(3).is_some_and(|number| *number != 1) {
            last = self.next()?;
        }
        if last.rest.starts_with(&[OK]) {
            self.end(last);
        }
        Some("ok".into())
    }

    /// Returns a command and the text of its response, unless none is due.
    fn follow(&mut self, mut command: WireCursor<'a>) -> Option<(SqlRequest, Option<String>)> {
        let dialect = self.dialect();
        let has_attributes = self.has(QUERY_ATTRIBUTES);
        match command.byte()? {
            QUIT | CLOSE => None,
            QUERY => {
                if has_attributes {
                    let count = encoded_number(&mut command)? as usize;
                    encoded_number(&mut command)?;
                    MysqlStatement::default().read_values(&mut command, count, true);
                }
                let query = dialect.statement(command.rest, &[]);
                let response = self.results(&query, &mut Vec::new(), false);
                Some((query, response))
            }
            PREPARE => Some((dialect.statement(command.rest, &[]).prepared(), self.prepare(command.rest))),
            kind @ (EXECUTE | BULK_EXECUTE | FETCH | RESET | SEND_LONG_DATA) => {
                let id = Some(command.little_endian(4)?)
                    .filter(|id| *id != LAST_PREPARED)
                    .unwrap_or(self.last_prepared);
                let statement = self.statements.entry(id).or_default();
                let mut types = statement.column_types.clone();
                let query = match kind {
                    EXECUTE => statement.execution(dialect, command, has_attributes),
                    BULK_EXECUTE => statement.bulk_execution(dialect, command),
                    FETCH => return Some((SqlRequest::command("fetch", "rows"), self.rows(&types, true))),
                    RESET => {
                        statement.long_data.clear();
                        return Some((SqlRequest::command("reset", "a statement"), self.skip_response()));
                    }
                    _ => {
                        let parameter = command.little_endian(2)? as usize;
                        statement.long_data.entry(parameter).or_default().extend(command.rest);
                        return None;
                    }
                };
                let query = query.unwrap_or_else(|| dialect.statement(statement.sql, &[]));
                let response = self.results(&query, &mut types, true);
                self.statements.entry(id).or_default().column_types = types;
                Some((query, response))
            }
            INIT_DB => Some((SqlRequest::command("USE", &printable(command.rest)), self.skip_response())),
            PING => Some((SqlRequest::command("ping", ""), self.skip_response())),
            other => Some((SqlRequest::command("command", &format!("{other:#04x}")), self.skip_response())),
        }
    }

    fn exchange(
        &mut self,
        mut exchange: WireExchange,
        start: usize,
        response: Option<String>,
        is_query: bool,
    ) -> WireExchange {
        exchange.traits.is_error = self.error.is_some();
        exchange.traits.is_routine |= !is_query;
        exchange.traits.is_in_transaction = self.status & IN_TRANSACTION != 0;
        exchange.reply =
            self.error.take().or(response).map(|text| WireMessage { range: start..self.server.at, text });
        exchange
    }
}

/// Returns the capabilities in the server's first packet.
fn offered(server: &mut WireCursor<'_>) -> Option<u64> {
    let (0, mut greeting @ WireCursor { rest: [10, b'0'..=b'9', ..], .. }) = packet(server)? else {
        return None;
    };
    greeting.until(0)?;
    let mut after = |skipped, width| greeting.take(skipped).and(greeting.little_endian(width));
    Some(after(13, 2)? | after(3, 2)? << 16 | after(7, 4)? << 32)
}

pub(super) fn decode<'a>(
    mut client: WireCursor<'a>,
    mut server: WireCursor<'a>,
) -> Option<Vec<WireExchange>> {
    let offered = offered(&mut server)?;
    let (_, mut login) = packet(&mut client)?;
    let capabilities =
        offered & (login.little_endian(4)? | login.take(24).and(login.little_endian(4))? << 32);
    if capabilities & COMPRESSED_OR_ENCRYPTED != 0 {
        return None;
    }
    let mut session = MysqlSession {
        server,
        capabilities,
        statements: BTreeMap::new(),
        last_prepared: 0,
        status: 0,
        awaited_files: 0,
        error: None,
    };
    let response = session.skip_response();
    let mut exchanges = vec![session.exchange(
        crate::wire::sql_exchange(0..client.at, SqlRequest::login()),
        server.at,
        response,
        false,
    )];
    loop {
        let start = client.at;
        let response_start = session.server.at;
        let Some((number, command)) = packet(&mut client) else { return Some(exchanges) };
        let is_query = matches!(command.rest, [QUERY | EXECUTE | BULK_EXECUTE | FETCH, ..]);
        if number > 0 || session.awaited_files > 0 {
            // It continues the login or a command. The numbers wrap around within a file, which an empty packet ends.
            session.awaited_files = session.awaited_files.saturating_sub(command.rest.is_empty().into());
            exchanges.last_mut()?.request.as_mut()?.range.end = client.at;
        } else if let Some((query, response)) = session.follow(command) {
            exchanges.push(session.exchange(
                crate::wire::sql_exchange(start..client.at, query),
                response_start,
                response,
                is_query,
            ));
        }
    }
}
