//! The variables that lead a project's code to the drafted servers. Each address is written anew, without its password.

use super::{ProjectServer, ServerEngine};
use crate::settings::ProjectSettings;
use crate::sources::{ProjectFile, mentions, pattern, variables_read_by};
use seedfast_campaign::{SECRET_PLACEHOLDER, is_secret_name, looks_generated};
use std::collections::BTreeMap;

/// A port of loopback leads to its server. Drivers of MySQL would take `localhost` for a Unix socket.
const HOST: &str = "127.0.0.1";

impl ProjectServer<'_> {
    /// Returns its address in the form of a `declared` one, which may be empty, and creates the login of that.
    fn url(&mut self, declared: &str) -> String {
        let parts = pattern!(r"^([\w:+]+://)(?:([\w.-]*).*@)?([^/?]*)(?:/([\w.-]+))?").captures(declared);
        let part = |index| Some(parts.as_ref()?.get(index)?.as_str());
        // The names of production do not belong in a file that is committed.
        let is_local = |_: &&str| !pattern!(r"\.[a-zA-Z]").is_match(part(3).unwrap_or_default());
        let user = part(2).filter(is_local).unwrap_or(self.user()).to_owned();
        let name = part(4).filter(is_local).unwrap_or(self.database()).to_owned();
        self.add_login(Some(&user), Some(&name));
        let schema = pattern!(r"[?&]((?:schema|search_path)=\w+)").captures(declared);
        let query = schema.map(|found| format!("?{}", &found[1])).unwrap_or_default();
        let address = format!("{HOST}:{}", self.port);
        match (self.scheme(), part(1)) {
            ("redis", _) => format!("redis://{address}/{}", part(4).unwrap_or("0")),
            ("mongodb", _) => format!("mongodb://{address}/{name}"),
            ("amqp", _) => format!("amqp://guest:guest@{address}"),
            ("memcached", scheme) => format!("{}{address}", scheme.unwrap_or_default()),
            (_, Some(scheme)) if scheme.starts_with("jdbc:") => {
                format!("{scheme}{address}/{name}?user={user}")
            }
            (_, Some(scheme)) => format!("{scheme}{user}@{address}/{name}{query}"),
            ("postgres", _) if declared.contains('=') => {
                format!("host={HOST} port={} user={user} dbname={name}", self.port)
            }
            ("postgres", _) => format!("postgresql://{user}@{address}/{name}"),
            _ if declared.contains("@tcp(") => {
                format!("{user}@tcp({address})/{name}?parseTime=true&multiStatements=true")
            }
            _ => format!("mysql://{user}@{address}/{name}"),
        }
    }
}

/// Returns the value of a variable that describes one of the servers.
fn of_server(name: &str, declared: &str, servers: &mut [ProjectServer<'_>]) -> Option<String> {
    let of_url = declared.split_once("://").map(|(scheme, _)| ServerEngine::named(scheme));
    // These are addresses of servers that are not drafted, as is a URL with another scheme.
    if matches!(of_url, Some(None))
        || mentions(name, "CLUSTER|SENTINEL|TLS|SSL|REPLICA|BOUNCER|PGBOSS|PGADMIN")
    {
        return None;
    }
    let server = match of_url.flatten().or(ServerEngine::named(name)) {
        Some(engine) => servers
            .iter_mut()
            .filter(|server| server.scheme() == engine.scheme)
            .min_by_key(|server| !declared.contains(&server.port.to_string()))?,
        None if !pattern!(r"(^|_)(DB|DATABASE|DATASOURCE|SQL)(_|$)").is_match(name) => return None,
        None => servers.iter_mut().find(|server| server.is_sql() || server.scheme() == "mongodb")?,
    };
    let own = Some(declared).filter(|value| pattern!(r"^\w[\w.-]*$").is_match(value));
    let ends =
        |endings: &str| endings.split(' ').any(|ending| name.trim_end_matches("_TEST").ends_with(ending));
    Some(if pattern!(r"^[\w.-]*:\d+$").is_match(declared) || (of_url.is_none() && name.contains("ADDR")) {
        format!("{HOST}:{}", server.port)
    } else if of_url.is_some() || declared.contains("host=") || ends("URL URI DSN STRING STR") {
        server.url(declared)
    } else if ends("HOST HOSTNAME _SERVER") {
        HOST.to_owned()
    } else if ends("PORT") {
        server.port.to_string()
    } else if !server.is_sql() {
        // These refuse a login that they do not expect.
        mentions(name, "USER|PASS")
            .then_some(if server.scheme() == "amqp" { "guest" } else { "" })?
            .to_owned()
    } else if name.contains("PASS") {
        SECRET_PLACEHOLDER.to_owned()
    } else if ends("USER USERNAME") {
        server.add_login(own, None);
        own.unwrap_or(server.user()).to_owned()
    } else if ends("DATABASE NAME _DB") && !pattern!(r"(?i)^(\d+|true|false)$").is_match(declared) {
        server.add_login(None, own);
        own.unwrap_or(server.database()).to_owned()
    } else {
        return None;
    })
}

fn is_plain(value: &str) -> bool {
    pattern!(r"^[\w.-]+$").is_match(value) && !looks_generated(value)
}

/// Returns the variables that a failed trial may ask for, each with a value if one can be written into the draft.
pub(crate) fn spare_variables(
    code: &[ProjectFile],
    settings: &ProjectSettings,
) -> BTreeMap<String, Option<String>> {
    let value = |name: &str| match is_secret_name(name) {
        true => Some(SECRET_PLACEHOLDER.to_owned()),
        false => settings.variables.get(name)?.example.clone().filter(|example| is_plain(example)),
    };
    let required = variables_read_by(code).into_iter().filter(|(_, has_default)| !has_default);
    let names = required.map(|(name, _)| name).chain(settings.variables.keys().map(String::as_str));
    // A single word, such as `DEBUG`, is in errors for other reasons too.
    names.filter(|name| name.contains('_')).map(|name| (name.to_owned(), value(name))).collect()
}

/// Returns the variables of the programs that run the project's code.
pub(crate) fn variables_for(
    code: &[ProjectFile],
    settings: &ProjectSettings,
    servers: &mut [ProjectServer<'_>],
) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    let mut read = variables_read_by(code);
    // Frameworks read these without a line in the project.
    for name in ["DATABASE_URL", "REDIS_URL"] {
        read.entry(name).or_insert(false);
    }
    for (name, declared) in &settings.variables {
        // Libraries for settings take the name of a field, in either case.
        let spellings = format!("{name}|{}:", name.to_lowercase());
        let is_needed = declared.is_public
            && (code.iter().any(|file| mentions(&file.text, &spellings)) || name.ends_with("_ENV"));
        let value = match of_server(name, &declared.value, servers) {
            Some(value) => value,
            None if is_needed && is_secret_name(name) => SECRET_PLACEHOLDER.to_owned(),
            None if (is_needed && is_plain(&declared.value)) || name == "DJANGO_SETTINGS_MODULE" => {
                declared.value.clone()
            }
            None => continue,
        };
        variables.insert(name.clone(), value);
    }
    let has_go_mysql =
        code.iter().any(|file| mentions(&file.text, "go-sql-driver/mysql|gorm.io/driver/mysql"));
    // These drivers refuse a URL.
    let form = if has_go_mysql { "@tcp(" } else { "" };
    for (name, _) in
        read.iter().filter(|(name, has_default)| !**has_default && !settings.variables.contains_key(**name))
    {
        let value = of_server(name, form, servers).filter(|value| !value.is_empty());
        variables.extend(value.map(|value| ((*name).to_owned(), value)));
    }
    variables.retain(|name, _| pattern!(r"^\w+$").is_match(name));
    variables
}
