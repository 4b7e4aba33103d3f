//! The servers that a draft can start. None of them checks a password, so that none has to be copied.

use super::ProjectServer;
use crate::machine::{command_for_nodes, postgres_directory};
use crate::quoted;

pub(crate) struct ServerEngine {
    pub(crate) title: &'static str,
    /// The scheme of its URLs.
    pub(crate) scheme: &'static str,
    pub(crate) port: u16,
    /// The beginnings of the words by which images, variables and packages refer to it.
    words: &'static str,
    /// The programs, of which one has to be installed, and the package of the first.
    programs: &'static str,
    pub(super) package: &'static str,
    /// Returns the keys of its table, given its program.
    pub(super) keys: fn(&ProjectServer<'_>, &str) -> String,
}

#[rustfmt::skip]
pub(crate) static ENGINES: [ServerEngine; 6] = [
    ServerEngine { title: "PostgreSQL", scheme: "postgres", port: 5432, words: "postg timescale pg psycopg asyncpg pq",
        programs: "initdb", package: "postgresql", keys: postgres },
    // MySQL's own server does not listen on TCP without its grant tables.
    ServerEngine { title: "MySQL", scheme: "mysql", port: 3306, words: "mysql mariadb pymysql aiomysql",
        programs: "mariadbd", package: "mariadb-server", keys: mysql },
    ServerEngine { title: "MongoDB", scheme: "mongodb", port: 27017, words: "mongo pymongo",
        programs: "mongod", package: "mongodb-org-server, or mongodb of conda-forge", keys: mongodb },
    ServerEngine { title: "Redis", scheme: "redis", port: 6379, words: "redis valkey ioredis predis jedis",
        programs: "redis-server valkey-server", package: "redis-server", keys: redis },
    // The script of that name in `/usr/sbin` changes the user.
    ServerEngine { title: "RabbitMQ", scheme: "amqp", port: 5672, words: "rabbit amqp pika",
        programs: "/usr/lib/rabbitmq/bin/rabbitmq-server rabbitmq-server", package: "rabbitmq-server", keys: rabbitmq },
    ServerEngine { title: "memcached", scheme: "memcached", port: 11211, words: "memcache pymemcache",
        programs: "memcached", package: "memcached", keys: memcached },
];

impl ServerEngine {
    pub(super) fn is_named_in(&self, text: &str) -> bool {
        let is_own = |word: &str| self.words.split(' ').any(|own| word.starts_with(own));
        text.to_ascii_lowercase().split(|letter: char| !letter.is_ascii_alphabetic()).any(is_own)
    }

    pub(crate) fn named(text: &str) -> Option<&'static Self> {
        ENGINES.iter().find(|engine| engine.is_named_in(text))
    }

    /// Returns the word that starts it, as an error if it is not installed. For PostgreSQL, that is a directory.
    pub(super) fn program(&self) -> Result<String, String> {
        if self.scheme == "postgres" {
            return postgres_directory().ok_or("/usr/lib/postgresql/VERSION/bin".to_owned());
        }
        let mut programs = self.programs.split(' ');
        programs
            .clone()
            .find_map(command_for_nodes)
            .ok_or_else(|| programs.next().unwrap_or_default().to_owned())
    }
}

fn listening(command: &str, port: u16) -> String {
    format!("command = {}\nready = {{ port = {port} }}\n", quoted(command))
}

fn redis(server: &ProjectServer<'_>, program: &str) -> String {
    let port = if server.port == 6379 { String::new() } else { format!(" --port {}", server.port) };
    listening(
        &format!("{program}{port} --protected-mode no --appendonly yes --appendfsync always"),
        server.port,
    )
}

fn memcached(server: &ProjectServer<'_>, program: &str) -> String {
    listening(&format!("{program} --port {} --threads 1", server.port), server.port)
}

fn mongodb(server: &ProjectServer<'_>, program: &str) -> String {
    let options = "--dbpath /data --bind_ip_all --wiredTigerCacheSizeGB 0.25 --quiet";
    listening(&format!("{program} --port {} {options}", server.port), server.port)
}

fn rabbitmq(server: &ProjectServer<'_>, program: &str) -> String {
    let keys = r#"env = { HOME = "/data", RABBITMQ_MNESIA_BASE = "/data", RABBITMQ_LOG_BASE = "/tmp", RABBITMQ_LOGS = "-" }
files."/etc/rabbitmq/enabled_plugins" = "[]."
files."/etc/rabbitmq/rabbitmq.conf" = "loopback_users = none\nlisteners.tcp.default = PORT\n"
"#;
    keys.replace("PORT", &server.port.to_string()) + &listening(program, server.port)
}

pub(super) fn postgres_statements(server: &ProjectServer<'_>) -> String {
    let is_new = |name: &&String| !["postgres", "template0", "template1"].contains(&name.as_str());
    let users = server.users.iter().filter(is_new).map(|user| format!("CREATE USER \"{user}\" SUPERUSER;\n"));
    users
        .chain(server.databases.iter().filter(is_new).map(|name| format!("CREATE DATABASE \"{name}\";\n")))
        .collect()
}

fn postgres(server: &ProjectServer<'_>, directory: &str) -> String {
    let mut statements = postgres_statements(server);
    if !statements.is_empty() {
        statements = format!("postgres --single postgres >/dev/null <<END\n{statements}END\n");
    }
    let path = quoted(&format!("{directory}:$PATH"));
    let port = server.port;
    format!(
        r#"env = {{ PATH = {path}, PGDATA = "/data/pg", PGPORT = {port} }}
setup = '''
set -e
initdb --no-sync --wal-segsize 1 --auth trust --locale C --encoding UTF8 -U postgres
echo "host all all all trust" >>$PGDATA/pg_hba.conf
{statements}'''
command = "rm -f $PGDATA/postmaster.pid; exec postgres -h 0.0.0.0 -k '' -c shared_buffers=4MB -c jit=off"
ready = {{ line = "ready to accept connections" }}
"#
    )
}

fn mysql(server: &ProjectServer<'_>, program: &str) -> String {
    let names = [server.database()].into_iter().chain(server.databases.iter().skip(1).map(String::as_str));
    let statements: String = names.map(|name| format!("CREATE DATABASE IF NOT EXISTS `{name}`;\n")).collect();
    let command = quoted(&format!(
        "{program} --no-defaults --datadir=/data --socket=/tmp/socket --port={} --skip-grant-tables \
         --init-file=/srv/init.sql --character-set-server=utf8mb4 --innodb-buffer-pool-size=8M --innodb-log-file-size=4M",
        server.port
    ));
    let statements = quoted(&statements);
    format!(
        "command = {command}\nfiles.\"init.sql\" = {statements}\nready = {{ line = \"ready for connections\" }}\n"
    )
}
