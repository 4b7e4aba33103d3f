//! The variables that lead a project's code to the drafted databases. Each address is written anew, without its password.

use super::addresses::{AddressPart, clues_in};
use super::{DatabaseEngine, ProjectDatabase, position};
use crate::settings::ProjectSettings;
use crate::sources::{ProjectFile, mentions, pattern};
use seedfast_campaign::__private::{is_secret_name, looks_generated};
use std::collections::BTreeMap;

/// What stands for a secret. Frameworks demand 32 characters of a key.
const PLACEHOLDER: &str = "placeholder-that-seedfast-init-wrote";

/// Returns the variables that the code reads, each with whether its line has a default.
fn read_by(code: &[ProjectFile]) -> BTreeMap<&str, bool> {
    let access = pattern!(
        r#"(?i:env)\w*(?:\.get|\.fetch|::var|!)?(?:[(\[] *["']|\.)([A-Z][A-Z0-9_]+)\b["'\])]*( *(?:,|\|\||\?\?|or|\.unwrap_or\() *(?:["']\w|\d))?"#
    );
    let lines = code.iter().flat_map(|file| file.text.lines()).filter(|line| mentions(line, "env|Env|ENV"));
    let mut names = BTreeMap::new();
    for found in lines.flat_map(|line| access.captures_iter(line)) {
        let name = found.get(1).map_or("", |name| name.as_str());
        *names.entry(name).or_insert(true) &= found.get(2).is_some();
    }
    names
}

impl ProjectDatabase<'_> {
    /// Returns its URL, with the scheme and the database of a `declared` one, which may be empty.
    pub(crate) fn url(&self, declared: &str) -> String {
        let clues = clues_in(declared, true);
        let name = clues.iter().find(|(_, part, _)| *part == AddressPart::Database);
        let name = name.filter(|(_, part, name)| self.votes.contains_key(&(*part, (*name).to_owned())));
        let schema = pattern!(r"[?&]((?:schema|search_path)=\w+)").captures(declared);
        let query = schema.map(|found| format!("?{}", &found[1])).unwrap_or_default();
        let name = name.map_or(self.part(AddressPart::Database), |(_, _, name)| name);
        let user = self.part(AddressPart::User);
        let address = self.address();
        let scheme = pattern!(r"^(jdbc:)?[a-z0-9+]+://").find(declared).map(|scheme| scheme.as_str());
        match (self.engine, scheme) {
            (DatabaseEngine::Redis, _) => format!("redis://{address}/{name}"),
            (_, Some(scheme)) if scheme.starts_with("jdbc:") => {
                format!("{scheme}{address}/{name}?user={user}")
            }
            (_, Some(scheme)) => format!("{scheme}{user}@{address}/{name}{query}"),
            (DatabaseEngine::Postgres, None) if declared.contains('=') => {
                format!("host={} port={} user={user} dbname={name}", self.name, self.part(AddressPart::Port))
            }
            (DatabaseEngine::Postgres, None) => format!("postgresql://{user}@{address}/{name}"),
            (DatabaseEngine::MySql, None) if declared.contains("@tcp(") => {
                format!("{user}@tcp({address})/{name}?parseTime=true&multiStatements=true")
            }
            (DatabaseEngine::MySql, None) => format!("mysql://{user}@{address}/{name}"),
        }
    }
}

/// Returns the value of a variable that describes one of the databases.
fn of_database(name: &str, declared: &str, databases: &[ProjectDatabase<'_>]) -> Option<String> {
    let of_url = pattern!(r"^[\w:+]+://").find(declared).map(|scheme| DatabaseEngine::named(scheme.as_str()));
    // These are addresses of servers that are not drafted, as is a URL with another scheme.
    if of_url == Some(None) || mentions(name, "CLUSTER|SENTINEL|TLS|SSL|REPLICA|MONGO|BOUNCER") {
        return None;
    }
    if of_url.is_none() && !DatabaseEngine::is_meant_by(name) {
        return None;
    }
    let database = &databases[position(databases, of_url.flatten().or(DatabaseEngine::named(name)))?];
    let is_redis = database.engine == DatabaseEngine::Redis;
    if pattern!(r"^[\w.-]*:\d+$").is_match(declared) || (of_url.is_none() && name.contains("ADDR")) {
        Some(database.address())
    } else if of_url.is_some()
        || declared.contains("host=")
        || pattern!(r"(URL|URI|DSN|CONN\w*STR\w*)(_TEST)?$").is_match(name)
    {
        Some(database.url(declared))
    } else if name.contains("PASS") {
        // Redis refuses a password that it does not expect.
        Some(if is_redis { "" } else { PLACEHOLDER }.to_owned())
    } else {
        match AddressPart::named(name)? {
            AddressPart::User if is_redis => None,
            AddressPart::Database if AddressPart::Database.accepts(declared) => Some(declared.to_owned()),
            part => Some(database.part(part).to_owned()),
        }
    }
}

/// Returns the variables of the programs that run the project's code.
pub(crate) fn variables_for(
    code: &[ProjectFile],
    settings: &ProjectSettings,
    databases: &[ProjectDatabase<'_>],
) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    if let Some(index) = position(databases, Some(DatabaseEngine::Postgres)) {
        // Without these, drivers try a Unix socket, the user of the node, or TLS.
        for (name, part) in
            [("PGHOST", AddressPart::Host), ("PGPORT", AddressPart::Port), ("PGUSER", AddressPart::User)]
        {
            variables.insert(name.to_owned(), databases[index].part(part).to_owned());
        }
        variables.insert("PGSSLMODE".to_owned(), "disable".to_owned());
    }
    let mut read = read_by(code);
    // Frameworks read these without a line in the project.
    for name in ["DATABASE_URL", "REDIS_URL"] {
        read.entry(name).or_insert(false);
    }
    let has_go_mysql =
        code.iter().any(|file| mentions(&file.text, "go-sql-driver/mysql|gorm.io/driver/mysql"));
    // These drivers refuse a URL.
    let form = if has_go_mysql { "@tcp(" } else { "" };
    for (name, _) in
        read.iter().filter(|(name, has_default)| !**has_default && !settings.variables.contains_key(**name))
    {
        let value = of_database(name, form, databases).filter(|value| !value.is_empty());
        variables.extend(value.map(|value| ((*name).to_owned(), value)));
    }
    for (name, declared) in &settings.variables {
        let is_plain = pattern!(r"^[\w.-]+$").is_match(&declared.value) && !looks_generated(&declared.value);
        // Libraries for settings take the name of a field, in either case.
        let spellings = format!("{name}|{}:", name.to_lowercase());
        let is_needed = declared.is_public
            && (code.iter().any(|file| mentions(&file.text, &spellings)) || name.ends_with("_ENV"));
        let value = match of_database(name, &declared.value, databases) {
            Some(value) => value,
            None if is_needed && is_secret_name(name) => PLACEHOLDER.to_owned(),
            None if (is_needed && is_plain) || name == "DJANGO_SETTINGS_MODULE" => declared.value.clone(),
            None => continue,
        };
        variables.insert(name.clone(), value);
    }
    variables.retain(|name, _| pattern!(r"^\w+$").is_match(name));
    variables
}
