//! Writes the tables for a project's program, its databases and its test.

use super::sources::{listens, mentions, port, route, uses_http};
use super::{CLUSTER_FILE, ClusterDraft, TEST_FILE, machine, quoted};

const REDIS: &str = r#"
[server.redis]
command = "redis-server --protected-mode no --appendonly yes --appendfsync always"
ready = { port = 6379 }
"#;
const FILE_SYSTEM_FOR_REDIS: &str =
    "\nfile_system = \"xfs\"  # on posix and ext4, a power loss finds bugs of Redis itself";
const POSTGRES: &str = r#"
[server.db]
aliases = ["postgres"]
env = { PATH = "{directory}:$PATH", PGDATA = "/data/pg" }
setup = '''
set -e
initdb --no-sync --wal-segsize 1 --auth trust --locale C --encoding UTF8 -U postgres
echo "host all all all trust" >>$PGDATA/pg_hba.conf
# Create what the service expects here: echo "CREATE TABLE .." | postgres --single postgres
'''
command = "rm -f $PGDATA/postmaster.pid; exec postgres -h 0.0.0.0 -k '' -c shared_buffers=4MB"
ready = { line = "ready to accept connections" }
"#;

#[derive(Default)]
pub(super) struct ProjectProgram {
    /// It is empty if the project has no entry point.
    pub(super) command: String,
    /// Further lines of its table.
    pub(super) keys: String,
    /// The code of the project, that of the entry point first.
    pub(super) source: String,
    /// The port, if the command determines it.
    pub(super) port: Option<u16>,
    /// Whether the command runs the project's tests.
    pub(super) is_suite: bool,
}

impl ProjectProgram {
    pub(super) fn is_server(&self) -> bool {
        !self.is_suite && !self.command.is_empty() && (self.port.is_some() || listens(&self.source))
    }

    /// Adds the databases whose clients the code imports. Returns the name of each, and a variable with its address.
    fn add_databases(&self, draft: &mut ClusterDraft) -> Vec<(&'static str, &'static str)> {
        let mut databases = Vec::new();
        if mentions(&self.source, "psycopg|asyncpg|postgres:|postgresql:|PgPool|\"pg\"|'pg'|jackc/pgx|lib/pq")
        {
            let directory = machine::postgres_directory().unwrap_or_else(|| {
                draft.lacks.push(
                    "PostgreSQL is not installed: install it, and correct PATH in [server.db]".to_owned(),
                );
                "/usr/lib/postgresql/VERSION/bin".to_owned()
            });
            draft.text += &POSTGRES.replace("{directory}", &directory);
            databases
                .push(("db", "env.DATABASE_URL = \"postgresql://postgres@db/postgres?sslmode=disable\"\n"));
        }
        if mentions(&self.source, "import redis|from redis|redis.|redis:|redis\"|redis'|go-redis") {
            draft.need("redis-server", "redis-server");
            draft.text.insert_str(0, FILE_SYSTEM_FOR_REDIS);
            draft.text += REDIS;
            databases.push(("redis", "env.REDIS_URL = \"redis://redis:6379\"\n"));
        }
        databases
    }

    pub(super) fn add_to(&self, draft: &mut ClusterDraft) {
        let databases = self.add_databases(draft);
        let mut keys = format!("command = {}\n{}", quoted(&self.command), self.keys);
        keys.extend(databases.iter().map(|(_, variable)| *variable));
        if self.command.is_empty() {
            draft.lacks.push(format!("no entry point was found: fill in `command` in {CLUSTER_FILE}"));
        }
        if !self.is_server() {
            draft.found += " that listens on no port, so it runs as a test";
            if databases.is_empty() {
                draft.text = "\nstrict = true  # a warning fails the campaign\nfaults = [\"preemption\"]  # most others need a [server.NAME]\n".to_owned()
                    + &draft.text[super::SETTINGS.len()..];
            }
            draft.text +=
                "\n# It has to exit with status 0. If it runs until it is stopped, call it [server.app].\n";
            draft.text += &format!("[test.app]\n{keys}");
            return;
        }
        let port = self.port.or_else(|| port(&self.source)).unwrap_or(8000);
        draft.found += &format!(" that seems to listen on port {port}");
        if self.source.contains("PORT") {
            keys += &format!("env.PORT = {port}\n");
        }
        if !databases.is_empty() {
            keys += &format!("after = {:?}\n", Vec::from_iter(databases.iter().map(|(name, _)| *name)));
        }
        draft.text +=
            "\n# Faults strike the servers. The command and the port are guessed from the sources.\n";
        draft.text += &format!("[server.app]\n{keys}ready = {{ port = {port} }}\n");
        let path = match route(&self.source) {
            _ if !uses_http(&self.source) => "",
            Some(path) => path,
            // These handlers get every path, whereas a router would answer 404.
            None if mentions(&self.source, "do_GET|SimpleHTTP|createServer|HTTP/1.|django") => "/",
            None => "",
        };
        if path.is_empty() {
            draft.lacks.push(format!(
                "no route for GET was found, so the test only connects: add requests to {TEST_FILE}"
            ));
        }
        draft.test_requests(&[format!("app:{port}{path}")]);
    }
}
