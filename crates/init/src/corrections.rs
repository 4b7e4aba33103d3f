//! Corrects a draft by what its programs have tried to reach, and by what its databases lack.

use super::migrations;
use super::project::ProjectSurvey;
use super::servers::{self, ENGINES, ProjectServer, ServerEngine, is_table_name};
use super::trial::TrialReport;
use seedfast_requests::CalmRun;
use seedfast_sim::{MissingEndpoint, MissingObject, ServerSession, TestEnding};

/// A second server of a kind usually has one of this many ports from that of the first.
const NEARBY_PORTS: u16 = 10;

impl ProjectSurvey<'_> {
    pub(super) fn correct(&mut self, run: &CalmRun) {
        let before = self.draft(true).text();
        self.correct_servers(run);
        // An error about a server may mention variables that are not missing, and so may the output of a test.
        if self.draft(true).text() == before {
            let failed = run.tests.iter().filter(|one| one.ending.is_failure() && !one.test.name.is_empty());
            let mut errors: Vec<_> = failed.map(|test| &test.error).collect();
            if errors.is_empty() {
                errors.extend(&run.failure);
            }
            self.spare.supply(&errors, &mut self.variables);
        }
    }

    /// Leaves out the servers that tests only probe for, if they are why a trial has not started.
    pub(super) fn leave_out_unstarted(&mut self, report: &TrialReport) {
        for server in self.servers.iter_mut().filter(|server| server.is_optional) {
            if server.name == report.unstarted {
                server.left_out = Some("does not start");
            }
        }
    }

    /// Leaves out the servers that are not installed, if the last trial has worked without them.
    pub(super) fn leave_out_missing(&mut self, report: &TrialReport) {
        for server in &mut self.servers {
            if server.is_missing() && (server.is_optional || !report.has_failure()) {
                server.left_out = Some("is not installed");
            }
        }
    }

    fn correct_servers(&mut self, run: &CalmRun) {
        // A test that passes may provoke errors, and connect in vain on purpose.
        let has_failed =
            run.tests.is_empty() || run.tests.iter().any(|test| test.ending != TestEnding::Passed);
        let is_unfinished = run.tests.is_empty() && run.failure.is_none() && !self.suites.is_empty();
        if let Some(test) = &run.omitted {
            self.note(format!("only the command's first runner is drafted, and not `{test}`: give each runner a [suite.NAME]"));
        }
        for endpoint in &run.contacts.unreached {
            match endpoint {
                MissingEndpoint::Port { host, port } if host == "localhost" => {
                    let is_needed = has_failed && (!is_unfinished || *port == self.program.port());
                    self.use_port(*port, None, is_needed);
                }
                MissingEndpoint::Socket(path) if let Some((_, port)) = path.split_once("/.s.PGSQL.") => {
                    port.parse().into_iter().for_each(|port| self.use_port(port, None, has_failed));
                }
                _ if !has_failed => {}
                MissingEndpoint::Name(name) if is_table_name(name) => self.use_name(name),
                MissingEndpoint::Port { host, port } if let Some(name) = host.strip_suffix("-0") => {
                    self.correct_port(name, *port);
                }
                MissingEndpoint::Name(host) | MissingEndpoint::Port { host, .. } => self.note(format!(
                    "nodes cannot reach {host}: add it to the `aliases` of a server or a mock, or set another address in `env`"
                )),
                MissingEndpoint::Socket(path) if path.ends_with("docker.sock") => self.note(
                    "tests start containers, which nodes cannot: add a [server.NAME] for each, and let the tests use it".to_owned(),
                ),
                MissingEndpoint::Socket(path) if ServerEngine::named(path).is_none() => {}
                MissingEndpoint::Socket(path) => self.note(format!(
                    "no server has the Unix socket {path}: let the tests connect to 127.0.0.1, since only TCP gets faults"
                )),
            }
        }
        for server in self.servers.iter_mut().filter(|_| !has_failed) {
            server.is_optional |= run.contacts.unreached.iter().any(|endpoint| match endpoint {
                MissingEndpoint::Port { port, .. } => *port == server.port,
                MissingEndpoint::Socket(path) => path.ends_with(&format!(".{}", server.port)),
                MissingEndpoint::Name(name) => *name == server.name,
            });
        }
        run.contacts.sessions.iter().filter(|_| has_failed).for_each(|session| self.correct_server(session));
    }

    /// Moves the server `name` to the port at which a failed test has called it.
    fn correct_port(&mut self, name: &str, port: u16) {
        let is_stand_in = |server: &mut ProjectServer<'_>| {
            server.name == name && server.port == 0 && server.service.is_none()
        };
        if self.servers.extract_if(.., is_stand_in).count() > 0 {
            return self.use_port(port, Some(name), true);
        }
        let Some(server) = self.servers.iter_mut().find(|server| server.name == name && !server.is_reached)
        else {
            return;
        };
        // A published port is only that of the machine.
        let former = server.port.to_string();
        for value in self.variables.values_mut().filter(|_| server.engine.is_some()) {
            *value = if *value == former {
                port.to_string()
            } else {
                value.replace(&format!(":{former}"), &format!(":{port}"))
            };
        }
        server.port = port;
        server.is_reached = true;
    }

    /// Adds a host, so that the next trial shows its port.
    fn use_name(&mut self, name: &str) {
        let has_name = |server: &&mut ProjectServer<'_>| {
            server.aliases.iter().chain([&server.name]).any(|own| own == name)
        };
        match self.servers.iter_mut().find(has_name) {
            Some(server) => server.is_used = true,
            None => self.servers.push(ProjectServer {
                name: name.to_owned(),
                is_used: true,
                ..ProjectServer::default()
            }),
        }
    }

    fn use_port(&mut self, port: u16, name: Option<&str>, has_failed: bool) {
        let reach = if has_failed { NEARBY_PORTS } else { 1 };
        let engine = ENGINES.iter().find(|engine| (engine.port..engine.port + reach).contains(&port));
        let known = self.servers.iter().position(|server| server.port == port);
        if known.map_or(engine, |index| self.servers[index].engine).is_none() {
            if !has_failed {
                return;
            }
            if self.program.is_server() && self.program.port() == port && self.service.is_none() {
                self.service = Some(name.unwrap_or("app").to_owned());
                return;
            }
        }
        let server = match known {
            Some(index) => &mut self.servers[index],
            None => {
                servers::add(&mut self.servers, ProjectServer { engine, port, ..ProjectServer::default() })
            }
        };
        match name {
            Some(name) if server.is_used => server.aliases.push(name.to_owned()),
            Some(name) => name.clone_into(&mut server.name),
            None => {}
        }
        server.is_used = true;
        server.is_reached = true;
    }

    fn correct_server(&mut self, session: &ServerSession) {
        let is_host = |server: &&mut ProjectServer<'_>| session.host.strip_suffix("-0") == Some(&server.name);
        let Some(server) = self.servers.iter_mut().find(is_host) else { return };
        // An image that the project names may only share the protocol, as Redis Sentinel does.
        if server.engine.is_none()
            && server.service.is_none()
            && let Some(scheme) = &session.scheme
        {
            server.engine = ServerEngine::named(scheme);
            if server.name.starts_with("unknown") {
                server.name = format!("{scheme}{}", server.port);
            }
        }
        match &session.missing {
            Some(MissingObject::Login { user, database }) => {
                let known = server.databases.len();
                server.add_login(user.as_deref(), Some(database));
                // Files of SQL are applied to the first database, and those of Compose belong in its own.
                if server.service.is_none_or(|service| service.init_scripts.is_empty()) {
                    server.databases.rotate_left(known);
                }
                // This one is written without being declared, and then has only the server's default database.
                if !self.spare.settings.variables.contains_key("DATABASE_URL")
                    && let Some(url) = self.variables.get_mut("DATABASE_URL")
                    && let Some(start) = url.strip_suffix(&format!(":{}/postgres", server.port))
                {
                    *url = format!("{start}:{}/{}", server.port, server.database());
                }
            }
            Some(MissingObject::Table) => {
                let commands =
                    self.migrations.get_or_insert_with(|| migrations::candidates(self.directory, server));
                if commands.is_empty() {
                    self.note("a table is missing: create it in the `setup` of [suite.tests]".to_owned());
                }
            }
            None => {}
        }
    }
}
