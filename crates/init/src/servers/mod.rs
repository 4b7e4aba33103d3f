//! The servers that a project may use, and their tables.

mod addresses;
mod engines;
mod guess;
mod variables;

pub(super) use engines::{ENGINES, ServerEngine};
pub(super) use guess::guess;
pub(super) use variables::{spare_variables, variables_for};

use crate::settings::{DeclaredService, ProjectSettings, repository};
use crate::sources::{mentions, pattern};
use crate::{CLUSTER_FILE, ClusterDraft, machine, quoted, quoted_array};

const FILE_SYSTEM_FOR_REDIS: &str =
    "file_system = \"xfs\"  # on posix and ext4, a power loss finds bugs of Redis itself\n";
/// Accepts connections in a trial, so that clients show their protocol.
const LISTENER: &str = "$s = IO::Socket::INET->new(LocalPort => shift, Listen => 99); sleep 1 while $c = $s->accept and shutdown $c, 1";

#[derive(Default)]
pub(super) struct ProjectServer<'a> {
    pub(super) engine: Option<&'static ServerEngine>,
    /// The name of its table.
    pub(super) name: String,
    pub(super) aliases: Vec<String>,
    /// It is 0 while only the name is known.
    pub(super) port: u16,
    pub(super) users: Vec<String>,
    pub(super) databases: Vec<String>,
    pub(super) service: Option<&'a DeclaredService>,
    /// Whether it gets a table.
    pub(super) is_used: bool,
    /// Whether a trial has shown its port.
    pub(super) is_reached: bool,
    /// Whether a test has tried to reach it in vain, and has passed.
    pub(super) is_optional: bool,
    /// Why its table is only a comment.
    pub(super) left_out: Option<&'static str>,
}

/// Adds a server under a name that no other table has.
pub(super) fn add<'a, 'b>(
    servers: &'b mut Vec<ProjectServer<'a>>,
    mut server: ProjectServer<'a>,
) -> &'b mut ProjectServer<'a> {
    if !is_table_name(&server.name) {
        server.engine.map_or("unknown", |engine| engine.scheme).clone_into(&mut server.name);
    }
    if servers.iter().any(|other| other.name == server.name) {
        server.name += &server.port.to_string();
    }
    servers.push_mut(server)
}

pub(super) fn is_table_name(name: &str) -> bool {
    pattern!(r"^[a-z][\w-]{0,40}$").is_match(name) && !["tests", "migrate", "localhost"].contains(&name)
}

/// Returns the servers that CI, Compose, variables and dependencies suggest. A trial shows which of them are used.
pub(super) fn candidates<'a>(settings: &'a ProjectSettings, manifest: &str) -> Vec<ProjectServer<'a>> {
    let mut servers: Vec<ProjectServer<'a>> = Vec::new();
    for service in settings.services.iter().filter(|service| !service.image.is_empty()) {
        let image = repository(&service.image);
        let is_tool = mentions(image, "admin|exporter|express|commander|insight|cluster|sentinel|postgrest");
        let engine = ServerEngine::named(image).filter(|_| !is_tool);
        let port = service.published_port.or(engine.map(|engine| engine.port)).unwrap_or_default();
        if servers.iter().all(|other| if port == 0 { other.name != service.name } else { other.port != port })
        {
            let name = service.name.clone();
            let server = add(
                &mut servers,
                ProjectServer { engine, name, port, service: Some(service), ..ProjectServer::default() },
            );
            let value = |ending| {
                service
                    .variables
                    .iter()
                    .find(|(name, _)| mentions(name, ending))
                    .map(|(_, value)| value.as_str())
            };
            server.add_login(value("_USER"), value("POSTGRES_DB|_DATABASE"));
        }
    }
    let schemes = settings.variables.values().filter_map(|variable| variable.value.split_once("://"));
    let dependencies = manifest.lines().filter(|line| !line.contains("// indirect"));
    for text in schemes.map(|(scheme, _)| scheme).chain(dependencies) {
        for engine in ENGINES.iter().filter(|engine| engine.is_named_in(text)) {
            if servers.iter().all(|server| server.scheme() != engine.scheme) {
                add(
                    &mut servers,
                    ProjectServer { engine: Some(engine), port: engine.port, ..ProjectServer::default() },
                );
            }
        }
    }
    servers
}

impl ProjectServer<'_> {
    pub(super) fn scheme(&self) -> &'static str {
        self.engine.map_or("", |engine| engine.scheme)
    }

    /// Whether it has neither a program nor an image, so that trials run without it.
    pub(super) fn is_missing(&self) -> bool {
        self.engine.is_some_and(|engine| {
            engine.program().is_err_and(|program| self.keys_with_image(engine, &program).is_none())
        })
    }

    pub(super) fn is_sql(&self) -> bool {
        matches!(self.scheme(), "postgres" | "mysql")
    }

    pub(super) fn user(&self) -> &str {
        self.users.first().map_or(if self.scheme() == "mysql" { "root" } else { "postgres" }, String::as_str)
    }

    pub(super) fn database(&self) -> &str {
        self.databases
            .first()
            .map_or(if self.scheme() == "postgres" { "postgres" } else { "test" }, String::as_str)
    }

    /// Makes its setup create a user and a database, if their names need no escaping in SQL, a shell or a URL.
    pub(super) fn add_login(&mut self, user: Option<&str>, database: Option<&str>) {
        for (names, name) in [(&mut self.users, user), (&mut self.databases, database)] {
            let name = name.filter(|name| pattern!(r"^\w[\w.-]{0,62}$").is_match(name)).map(str::to_owned);
            names.extend(name.filter(|name| !names.contains(name)));
        }
    }

    /// Writes its table, and returns whether other programs can wait for that.
    pub(super) fn add_to(&self, draft: &mut ClusterDraft, is_trial: bool) -> bool {
        let ProjectServer { name, port, .. } = self;
        let Some(engine) = self.engine else {
            self.add_unknown(draft, is_trial);
            return false;
        };
        let ServerEngine { title, package, .. } = engine;
        if let Some(why) = self.left_out {
            let keys = (engine.keys)(self, &engine.program().unwrap_or_else(|program| program));
            draft.tables += &format!("\n# {title} {why}, and tests pass without it.\n# [server.{name}]\n");
            draft.tables.extend(keys.lines().map(|line| format!("# {line}\n")));
            draft.notes.push(format!(
                "{title} {why}, and tests pass without it: for those that use it, uncomment [server.{name}]"
            ));
            return false;
        }
        let lack = format!("{title} is not installed: install the package {package}");
        let keys = match engine.program() {
            Ok(program) => (engine.keys)(self, &program),
            Err(program) if let Some(keys) = self.keys_with_image(engine, &program) => {
                draft.notes.push(format!("{lack}, or pull the image of [server.{name}]"));
                keys
            }
            // The other tests may show further servers.
            Err(_) if is_trial => return false,
            Err(program) => {
                draft.lacks.push(format!("{lack}, and check its path in [server.{name}]"));
                (engine.keys)(self, &program)
            }
        };
        if engine.scheme == "redis" {
            FILE_SYSTEM_FOR_REDIS.clone_into(&mut draft.settings);
        }
        draft.found.push(format!("{title} at {name}:{port}"));
        draft.tables += &format!("\n[server.{name}]\n{keys}");
        if !self.aliases.is_empty() {
            draft.tables += &format!("aliases = {}\n", quoted_array(&self.aliases));
        }
        true
    }

    /// Returns the keys for the official image that the project names, if a tool can get it.
    fn keys_with_image(&self, engine: &ServerEngine, program: &str) -> Option<String> {
        let image = &self.service?.image;
        machine::container_tool()?;
        let keys = match &pattern!(r"^(\w+)(:[\w.-]+)?$").captures(image)?[1] {
            "postgres" => format!(
                "env = {{ POSTGRES_HOST_AUTH_METHOD = \"trust\", PGPORT = {0} }}\n\
                 files.\"/docker-entrypoint-initdb.d/init.sql\" = {1}\nready = {{ port = {0} }}\n",
                self.port,
                quoted(&engines::postgres_statements(self))
            ),
            "redis" | "memcached" | "mongo" => (engine.keys)(self, program).replace("/data ", "/data/db "),
            _ => return None,
        };
        Some(format!("image = {}\n{keys}", quoted(image)))
    }

    fn add_unknown(&self, draft: &mut ClusterDraft, is_trial: bool) {
        let ProjectServer { name, port, .. } = self;
        if is_trial {
            let listener =
                format!("['perl', '-MIO::Socket::INET', '-e', '{LISTENER}', '{port}']\nready.port = {port}");
            let command = if *port > 0 && machine::nodes_have("perl") { &listener } else { "'sleep 1d'" };
            draft.tables +=
                &format!("\n# A stand-in during the trial.\n[server.{name}]\ncommand = {command}\n");
            return;
        }
        let image = self.service.map(|service| format!("# image = {}  # or else:\n", quoted(&service.image)));
        let port = if *port > 0 { &port.to_string() } else { "PORT" };
        draft.tables += &format!(
            "\n# [server.{name}]\n{}# command = \"\"  # starts it in the foreground\n# ready = {{ port = {port} }}\n",
            image.unwrap_or_default()
        );
        draft.lacks.push(format!(
            "`init` cannot start the server at {name}:{port}: complete [server.{name}] in {CLUSTER_FILE}"
        ));
    }
}
