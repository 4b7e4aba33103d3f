//! Guesses databases and their addresses from a project's code, where no trial of its tests shows them.

use super::addresses::{AddressPart, clues_in};
use super::{ENGINES, ProjectServer, ServerEngine, add, is_table_name};
use crate::settings::ProjectSettings;
use crate::sources::{ProjectFile, collect, mentions, pattern, prepares_tests};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

const CONFIGURATION_FILES: [&str; 7] = [".yml", ".yaml", ".json", ".toml", ".ini", ".properties", ".prisma"];
/// The votes of one file for a value. The tests of a library are full of invented addresses, whereas the code that
/// prepares those tests has the real one.
const WEIGHT_OF_TEST: u32 = 1;
const WEIGHT_OF_CODE: u32 = 3;
const WEIGHT_OF_SERVICE: u32 = 5;
const WEIGHT_OF_FIXTURE: u32 = 20;
/// Maximum number of aliases, users or databases of a server. Each database of PostgreSQL copies 7 MB in the boot.
const MAX_NAMES: usize = 3;

/// Whether code or configuration shows the use of a driver.
fn has_driver(engine: &ServerEngine, text: &str) -> bool {
    let fragments = match engine.scheme {
        "postgres" => {
            "psycopg|asyncpg|pg8000|postgres:/|postgres::|postgresql:/|backends.postg|PgPool|\"pg\"|'pg'|pg-promise|\
             from 'postgres'|from \"postgres\"|jackc/pgx|lib/pq|adapter: postg|= \"postgresql\"|testcontainers.postgres|\
             node-postgres|driver/postgres|pgdriver|PgConnection|require('postgres')|type: 'postgres'|dialect: 'postgres'"
        }
        "mysql" => {
            "pymysql|MySQLdb|aiomysql|mysql.connector|backends.mysql|mysql:/|mariadb:/|mysql2|driver/mysql|MySqlPool|\
             mysql_async|require('mysql')|testcontainers.mysql"
        }
        "redis" => {
            "import redis|from redis|redis.|redis:/|redis::|redis\"|redis'|go-redis|Redis.new|redis-client|bullmq|\
             import valkey|from valkey|io.lettuce|testcontainers.redis|\
             'bull'|\"bull\"|from rq |from arq |sidekiq|hibiken/asynq|rueidis|redigo"
        }
        _ => return false,
    };
    mentions(text, fragments)
}

/// The weights of the values that files give to the parts of one server's address.
#[derive(Default)]
struct AddressVotes(BTreeMap<(AddressPart, String), u32>);

impl AddressVotes {
    fn add(&mut self, part: AddressPart, value: &str, weight: u32) {
        *self.0.entry((part, value.to_owned())).or_default() += weight;
    }

    fn add_file(&mut self, server: &ProjectServer<'_>, file: &ProjectFile, is_configuration: bool) {
        let weight = match file.is_test() {
            true if prepares_tests(file) => WEIGHT_OF_FIXTURE,
            true => WEIGHT_OF_TEST,
            false => WEIGHT_OF_CODE,
        };
        let clues: BTreeSet<_> = clues_in(&file.text, is_configuration).into_iter().collect();
        for (scheme, part, value) in clues {
            if scheme.map_or(server.is_sql(), |scheme| scheme == server.scheme()) {
                self.add(part, value, weight);
            }
        }
    }

    /// Returns the likely values of a part, the best first.
    fn ranked(&self, part: AddressPart) -> Vec<&str> {
        let mut votes: Vec<_> = self.0.iter().filter(|((of, _), _)| *of == part).collect();
        votes.sort_by_key(|(_, weight)| Reverse(**weight));
        let needed = votes.first().map_or(0, |(_, best)| WEIGHT_OF_CODE.min(**best));
        let likely = votes.into_iter().filter(|(_, weight)| **weight >= needed);
        likely.map(|((_, value), _)| value.as_str()).take(MAX_NAMES).collect()
    }
}

/// Uses one server of each kind, at the address at which the code expects it.
pub(crate) fn guess(
    project: &Path,
    code: &[ProjectFile],
    settings: &ProjectSettings,
    servers: &mut Vec<ProjectServer<'_>>,
) {
    let mut configuration = collect(project, &CONFIGURATION_FILES);
    configuration.retain(|file| {
        mentions(&file.path, "config|database|application|settings|alembic|prisma")
            && !mentions(&file.path, "prod|cluster.")
    });
    let kind_of = |server: &ProjectServer<'_>| if server.is_sql() { "sql" } else { server.scheme() };
    let mut kinds = BTreeSet::new();
    for server in servers.iter_mut() {
        server.is_used |= server.engine.is_some() && kinds.insert(kind_of(server));
    }
    for engine in &ENGINES {
        let server = ProjectServer { engine: Some(engine), port: engine.port, ..ProjectServer::default() };
        if code.iter().chain(&configuration).any(|file| has_driver(engine, &file.text))
            && kinds.insert(kind_of(&server))
        {
            add(servers, server).is_used = true;
        }
    }
    let used = servers.iter().filter(|server| server.is_used);
    let mut names: BTreeSet<_> = used.map(|server| server.name.clone()).collect();
    names.extend(["app", "localhost", "migrate", "requests", "tests"].map(str::to_owned));
    for server in servers.iter_mut().filter(|server| server.is_used) {
        let mut votes = AddressVotes::default();
        code.iter().for_each(|file| votes.add_file(server, file, false));
        configuration.iter().for_each(|file| votes.add_file(server, file, true));
        if server.service.is_some_and(|service| service.published_port.is_some()) {
            votes.add(AddressPart::Port, &server.port.to_string(), WEIGHT_OF_SERVICE);
        }
        server.take_address(&votes, &mut names);
        server.take_logins(&votes, code, settings);
    }
}

impl ProjectServer<'_> {
    /// Takes the most likely port, and the likely hosts that are not among the `names` of the cluster yet.
    fn take_address(&mut self, votes: &AddressVotes, names: &mut BTreeSet<String>) {
        if let Some(port) = votes.ranked(AddressPart::Port).first().and_then(|port| port.parse().ok()) {
            self.port = port;
        }
        for (rank, host) in votes.ranked(AddressPart::Host).into_iter().enumerate() {
            if !pattern!(r"^[a-z]([\w.-]*[a-z0-9])?$").is_match(host) || !names.insert(host.to_owned()) {
                continue;
            }
            let mut alias = host.to_owned();
            if rank == 0 && is_table_name(host) {
                std::mem::swap(&mut self.name, &mut alias);
            }
            self.aliases.push(alias);
        }
    }

    fn take_logins(&mut self, votes: &AddressVotes, code: &[ProjectFile], settings: &ProjectSettings) {
        let users = votes.ranked(AddressPart::User);
        let mut databases = votes.ranked(AddressPart::Database);
        // A client of PostgreSQL that names no database gets that of its user.
        if databases.is_empty() && self.scheme() == "postgres" {
            databases.extend(users.first());
        }
        // A fixture would fail to create a database that exists.
        for fixture in code.iter().filter(|file| prepares_tests(file)) {
            for created in pattern!(r"CREATE DATABASE \W{0,2}(\w+)").captures_iter(&fixture.text) {
                databases.retain(|name| *name != &created[1]);
            }
        }
        let known = self.databases.len();
        let is_declared = self.service.is_some()
            || settings.variables.values().any(|variable| variable.value.contains(self.database()));
        users.into_iter().for_each(|user| self.add_login(Some(user), None));
        databases.into_iter().for_each(|name| self.add_login(None, Some(name)));
        // Files of SQL are applied to the first database, so a mere default goes last.
        if !is_declared {
            self.databases.rotate_left(known);
        }
    }
}
