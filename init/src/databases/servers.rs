//! Writes the table of a database. PostgreSQL and MySQL accept any password there, so that none has to be copied.

use super::addresses::AddressPart;
use super::{DatabaseEngine, ProjectDatabase, is_node_name};
use crate::sources::{ProjectFile, names_in, pattern};
use crate::{ClusterDraft, machine, quoted};
use seedfast_campaign::text::shell_word;
use std::path::Path;

const FILE_SYSTEM_FOR_REDIS: &str =
    "file_system = \"xfs\"  # on posix and ext4, a power loss finds bugs of Redis itself\n";

impl ProjectDatabase<'_> {
    pub(crate) fn add_to(&self, code: &[ProjectFile], draft: &mut ClusterDraft) {
        draft.found.push(format!("{} at {}", self.engine.title(), self.address()));
        draft.tables += &format!("\n[server.{}]\n", self.name);
        let mut aliases = self.ranked(AddressPart::Host);
        aliases.retain(|host| is_node_name(host) && *host != self.name);
        if !aliases.is_empty() {
            draft.tables += &format!("aliases = {aliases:?}\n");
        }
        let port = self.part(AddressPart::Port);
        let keys = match self.engine {
            DatabaseEngine::Postgres => self.postgres(port, code, draft),
            DatabaseEngine::MySql => self.mysql(port, draft),
            DatabaseEngine::Redis => self.redis(port, draft),
        };
        draft.tables += &keys;
    }

    /// Returns the key `image` for a server that is not installed, if the project names an image and a tool can get it.
    fn image_instead(&self, package: &str, draft: &mut ClusterDraft) -> Option<String> {
        let title = self.engine.title();
        let is_official = |image: &&String| pattern!(r"^(postgres|redis)(:[\w.-]+)?$").is_match(image);
        let image = self.service.map(|service| &service.image).filter(is_official);
        let Some((image, tool)) = image.zip(machine::container_tool()) else {
            draft.lacks.push(format!("{title} is not installed: install the package {package}"));
            return None;
        };
        draft
            .lacks
            .push(format!("{title} is not installed: unless its image exists, run `{tool} pull {image}`"));
        Some(format!("image = {}\n", quoted(image)))
    }

    fn redis(&self, port: &str, draft: &mut ClusterDraft) -> String {
        draft.settings += FILE_SYSTEM_FOR_REDIS;
        let program = ["redis-server", "valkey-server"].into_iter().find_map(machine::command_for_nodes);
        let image = if program.is_none() { self.image_instead("redis-server", draft) } else { None };
        let program = program.as_deref().unwrap_or("redis-server");
        let port_flag =
            if port == self.engine.usual_port() { String::new() } else { format!(" --port {port}") };
        let command =
            format!("{program}{port_flag} --protected-mode no --appendonly yes --appendfsync always");
        format!("{}command = {}\nready = {{ port = {port} }}\n", image.unwrap_or_default(), quoted(&command))
    }

    fn postgres(&self, port: &str, code: &[ProjectFile], draft: &mut ClusterDraft) -> String {
        let users = self.ranked(AddressPart::User);
        let mut names = self.ranked(AddressPart::Database);
        // A client that names no database gets that of its user.
        if names.is_empty() {
            names.extend(users.first());
        }
        let fixtures = code
            .iter()
            .filter(|file| file.is_test() && file.prepares_tests() && file.text.contains("CREATE DATABASE"));
        let created = Vec::from_iter(
            fixtures.flat_map(|file| pattern!(r"CREATE DATABASE \W{0,2}(\w+)").captures_iter(&file.text)),
        );
        let is_created = |name: &str| created.iter().any(|found| &found[1] == name);
        names.retain(|name| *name != "postgres" && !name.starts_with("template") && !is_created(name));
        let users = users.iter().filter(|user| **user != "postgres");
        let mut statements =
            String::from_iter(users.map(|user| format!("CREATE USER \"{user}\" SUPERUSER;\n")));
        statements.extend(names.iter().map(|name| format!("CREATE DATABASE \"{name}\";\n")));
        let directory = machine::postgres_directory();
        if directory.is_none()
            && let Some(image) = self.image_instead("postgresql", draft)
        {
            return format!(
                "{image}env = {{ POSTGRES_HOST_AUTH_METHOD = \"trust\", PGPORT = {port} }}\n\
                 files.\"/docker-entrypoint-initdb.d/init.sql\" = {}\nready = {{ port = {port} }}\n",
                quoted(&statements)
            );
        }
        let directory = directory.unwrap_or_else(|| {
            draft.lacks.push(format!("then correct PATH in [server.{}]", self.name));
            "/usr/lib/postgresql/VERSION/bin".to_owned()
        });
        if !statements.is_empty() {
            statements = format!("postgres --single postgres >/dev/null <<END\n{statements}END\n");
        }
        let path = quoted(&format!("{directory}:$PATH"));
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

    fn mysql(&self, port: &str, draft: &mut ClusterDraft) -> String {
        let mut names = self.ranked(AddressPart::Database);
        if names.is_empty() {
            names.push(self.part(AddressPart::Database));
        }
        let statements =
            String::from_iter(names.iter().map(|name| format!("CREATE DATABASE IF NOT EXISTS `{name}`;\n")));
        // MySQL's own server does not listen on TCP without its grant tables.
        let program = machine::command_for_nodes("mariadbd").unwrap_or_else(|| {
            draft.lacks.push(
                "MariaDB, which stands in for MySQL, is not installed: install the package mariadb-server"
                    .to_owned(),
            );
            "/usr/sbin/mariadbd".to_owned()
        });
        let command = format!(
            "{program} --no-defaults --datadir=/data --socket=/tmp/socket --port={port} --skip-grant-tables \
             --init-file=/srv/init.sql --character-set-server=utf8mb4 --innodb-buffer-pool-size=8M --innodb-log-file-size=4M"
        );
        format!(
            "command = {}\nfiles.\"init.sql\" = {}\nready = {{ line = \"ready for connections\" }}\n",
            quoted(&command),
            quoted(&statements)
        )
    }

    /// Returns the files of SQL with which Compose initialises this database.
    pub(crate) fn init_scripts(&self, project: &Path) -> Vec<String> {
        let mut scripts = Vec::new();
        for path in self.service.iter().flat_map(|service| &service.init_scripts) {
            scripts.extend(names_in(&project.join(path)).iter().map(|name| format!("{path}/{name}")));
            scripts.push(path.clone());
        }
        scripts
            .retain(|path| path.ends_with(".sql") && !path.starts_with("..") && project.join(path).is_file());
        scripts.iter().map(|path| shell_word(path)).collect()
    }

    /// Returns the command that executes the SQL on its standard input.
    pub(crate) fn sql_client(&self) -> Option<String> {
        let [host, port, user, name] =
            [AddressPart::Host, AddressPart::Port, AddressPart::User, AddressPart::Database]
                .map(|part| self.part(part));
        match self.engine {
            DatabaseEngine::Postgres => {
                // Debian's `/usr/bin/psql` is a script that needs files in `/etc`.
                let program = machine::postgres_directory()
                    .map_or("psql".to_owned(), |bin| shell_word(&format!("{bin}/psql")));
                Some(format!("{program} -q -v ON_ERROR_STOP=1 -h {host} -p {port} -U {user} {name}"))
            }
            DatabaseEngine::MySql => Some(format!("mariadb --no-defaults -h {host} -P {port} {name}")),
            DatabaseEngine::Redis => None,
        }
    }
}
