//! Finds the addresses of databases in text: URLs, connection strings, constructors and settings. Passwords are dropped.

use super::ServerEngine;
use crate::sources::{mentions, pattern};

/// The distance in lines within which settings belong together.
const NEARBY_LINES: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AddressPart {
    Host,
    Port,
    User,
    Database,
}

impl AddressPart {
    /// Returns what a setting or a variable with this name holds.
    fn named(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase().replace("__", "_");
        let ends = |endings: &str| endings.split(' ').any(|ending| name.ends_with(ending));
        let parts = [
            ("host hostname _server", Self::Host),
            ("port", Self::Port),
            ("user username", Self::User),
            ("database dbname db_name database_name postgres_name _db", Self::Database),
        ];
        parts.into_iter().find(|(endings, _)| ends(endings)).map(|(_, part)| part)
    }

    /// Whether a value is such a part. Those that pass need no escaping in SQL, in a shell or in a URL.
    fn accepts(self, value: &str) -> bool {
        match self {
            Self::Port => value.parse::<u16>().is_ok_and(|port| port > 1024),
            _ => pattern!(r"^\w[\w.-]{0,62}$").is_match(value),
        }
    }
}

/// A part of an address. Without the scheme of an engine, it is of the project's SQL database.
pub(super) type AddressClue<'a> = (Option<&'static str>, AddressPart, &'a str);

/// Returns the scheme of the engine that a line or a name mentions, also within a word such as `StrictRedis`.
fn scheme_in(text: &str) -> Option<&'static str> {
    let is_redis = mentions(&text.to_ascii_lowercase(), "redis|valkey");
    if is_redis { Some("redis") } else { Some(ServerEngine::named(text)?.scheme) }
}

fn usual_port(scheme: &str) -> &'static str {
    match scheme {
        "postgres" => "5432",
        "mysql" => "3306",
        _ => "6379",
    }
}

/// Whether the name of a setting refers to any database.
fn is_of_database(name: &str) -> bool {
    // `PGBOSS_PORT` only begins like the variables of PostgreSQL.
    let words = pattern!(
        r"(?i)redis|valkey|postgres|mysql|mariadb|(^|[_.])(db|database|datasource|sql|pg(sql|host|port|user|password|database|url|dsn)?)([_.]|$)"
    );
    words.is_match(name)
}

/// Returns the parts of the URLs in a line, and of Go's connection strings for MySQL.
fn of_urls(line: &str) -> Vec<AddressClue<'_>> {
    let url = pattern!(
        r#"\b(?<engine>redis|valkey|postgres|postgresql|mysql2?|mariadb)(\+\w+)?://((?<user>[^\s:@/"']*)(:[^\s"']*)?@)?(?<host>[\w.-]*)(:(?<port>\d+))?(/(?<database>[\w%{$-]+))?"#
    );
    let of_go =
        pattern!(r#"(?<user>\w+)(:[^\s"']*)?@tcp\((?<host>[\w.-]+)(:(?<port>\d+))?\)/(?<database>[\w%-]*)"#);
    // JDBC has the user in the query or in the next argument.
    let jdbc_user =
        pattern!(r#"jdbc:[^"]*(?:[?&]user=|", *")(\w+)"#).captures(line).and_then(|found| found.get(1));
    let mut clues = Vec::new();
    for found in url.captures_iter(line).chain(of_go.captures_iter(line)) {
        let group = |name: &str| found.name(name).map(|group| group.as_str());
        let Some(engine) = scheme_in(group("engine").unwrap_or("mysql")) else { continue };
        // The rest of `redis://{host}:{port}` is not known.
        let is_whole =
            group("host") != Some("") && !line[found.get(0).map_or(0, |all| all.end())..].starts_with(':');
        let user = group("user").or(jdbc_user.map(|user| user.as_str()));
        let parts = [
            (AddressPart::Host, group("host")),
            (AddressPart::Port, group("port").or(is_whole.then_some(usual_port(engine)))),
            (AddressPart::User, user.filter(|_| engine != "redis")),
            (AddressPart::Database, group("database")),
        ];
        clues.extend(parts.into_iter().filter_map(|(part, value)| Some((Some(engine), part, value?))));
    }
    clues
}

/// Returns the parts in `Redis("db", 6380)`, `Redis()` and `Addr: "db:6380"`.
fn of_redis_clients(line: &str) -> Vec<AddressClue<'_>> {
    let call = pattern!(
        r#"(?:Redis|Jedis|JedisPool|Valkey)\((?:["']([\w.-]+)["'](?:, *(\d+))?|(?:\*\*\w+|db=[\w.]+)?\))"#
    );
    let address = pattern!(r#"(?i)(?:addr|dial).*?["']([\w.-]*):(\d+)["']"#);
    let Some(found) = call.captures(line).or_else(|| address.captures(line)) else { return Vec::new() };
    let redis = "redis";
    let host = found.get(1).map_or("localhost", |host| host.as_str());
    let port =
        found.get(2).map(|port| port.as_str()).or((!line.contains("port")).then_some(usual_port(redis)));
    vec![(Some(redis), AddressPart::Host, host), (Some(redis), AddressPart::Port, port.unwrap_or_default())]
}

/// Returns the names and values in `host="db"`, `port: env.PORT || 5433` and `getenv("DB_HOST", "db")`.
fn settings_in(line: &str, has_bare_values: bool) -> Vec<(&str, &str)> {
    let quoted = pattern!(
        r#"(\w+)["'\])]*(?:: (?:str|int))? *(?::=|=>|\|\||\?\?|or |[:=,]) *(?:default=)?(?:["']([\w.-]+)["']|(\d+)\b)"#
    );
    let bare = pattern!(r#"([\w.]+)["']? *[:=] *["']?([\w.-]+)"#);
    let found = if has_bare_values { bare } else { quoted }.captures_iter(line);
    found
        .filter_map(|found| Some((found.get(1)?.as_str(), found.get(2).or(found.get(3))?.as_str())))
        .collect()
}

/// Returns all parts in a file. In a configuration file, strings need no quotes.
pub(super) fn clues_in(text: &str, is_configuration: bool) -> Vec<AddressClue<'_>> {
    let lower = text.to_ascii_lowercase();
    let lower: Vec<_> = lower.lines().collect();
    let mut clues = Vec::new();
    for (index, line) in text.lines().enumerate() {
        if mentions(line, "://|@tcp(") {
            clues.extend(of_urls(line));
            continue;
        }
        if !mentions(lower[index], "host|port|user|database|name|_db|edis|valkey|addr") {
            continue;
        }
        let first = index.saturating_sub(NEARBY_LINES);
        let nearby = lower[first..lower.len().min(index + NEARBY_LINES)].join("\n");
        let is_of_sql =
            nearby.contains("host") && mentions(&nearby, "database|dbname|db_name|\"engine\"|'engine'");
        let engine = enclosing(&lower[first..=index]).find_map(scheme_in);
        if engine == Some("redis") {
            clues.extend(of_redis_clients(line));
        }
        if engine.is_none() && !is_of_sql && !mentions(lower[index], "db_|database_|sql_") {
            continue;
        }
        let is_connection_string = pattern!(r"\b(host|user|dbname)=[\w.-]+( \w+=|[\x22'])").is_match(line);
        for (name, value) in settings_in(line, is_configuration || is_connection_string) {
            // Django calls the database `NAME`.
            let part =
                AddressPart::named(name).or((name == "NAME" && is_of_sql).then_some(AddressPart::Database));
            // `SMTP_HOST` and the application's own `PORT` may stand beside the settings of a database.
            let is_general = !name.contains(['_', '.']) && !line.contains("env.PORT");
            if is_general || is_of_database(name) {
                clues.extend(part.map(|part| (scheme_in(name).or(engine), part, value)));
            }
        }
    }
    clues.retain(|(_, part, value)| part.accepts(value));
    clues
}

/// Returns the last line, and the one that opens its block or its call.
fn enclosing<'a>(lines: &[&'a str]) -> impl Iterator<Item = &'a str> {
    let depth = |line: &str| line.len() - line.trim_start().len();
    let own = lines.last().copied().unwrap_or_default();
    let opening = lines.iter().rfind(|line| !line.trim().is_empty() && depth(line) < depth(own));
    let opening = opening.filter(|line| !mentions(line, "def |func |function |fn |=>"));
    [own].into_iter().chain(opening.copied())
}

#[cfg(test)]
mod tests {
    use super::clues_in;

    #[test]
    fn addresses_are_found_without_their_passwords() {
        for (text, expected) in [
            ("db = redis.Redis(\"db\", socket_timeout=5)", "db 6379"),
            ("Redis(host='cache', port=6380, password='x')", "cache 6380"),
            ("'postgresql+asyncpg://ann:p@ss/1@pg:5433/shop?x=1'", "pg 5433 ann shop"),
            ("Redis(**options)", "localhost 6379"),
            ("redis://hunter2@cache", "cache 6379"),
            ("f'redis://{host}:{port}'", ""),
            ("Open(\"ann:x@tcp(db:3307)/shop\")", "db 3307 ann shop"),
            ("redis.NewClient(&redis.Options{\n\tAddr: \":6380\",\n})", "6380"),
            ("connect(\"host=db user=ann password=x dbname=shop\")", "db ann shop"),
            (
                "new Pool({\n host: 'db',\n port: process.env.PGPORT || 5433,\n database: 'shop' })",
                "db 5433 shop",
            ),
            ("os.getenv('DB_HOST', 'db')\nSMTP_HOST = 'mail'", "db"),
            ("import redis\napp.run(host='web', port=8000)", ""),
        ] {
            let values = Vec::from_iter(clues_in(text, false).into_iter().map(|(_, _, value)| value));
            assert_eq!(values.join(" "), expected, "{text}");
        }
    }
}
