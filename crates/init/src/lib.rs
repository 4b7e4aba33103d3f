//! The command `init`, which writes a first cluster file for a project and tries it.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! It is a crate so that it can be compiled without the optimisation that `seedfast` needs. It is no public interface.
//!
//! # What is drafted
//!
//! `init` overwrites no file, and exits with 0 even if lines marked `to do` remain. Without a command, it guesses:
//!
//! | the project has | the draft |
//! |---|---|
//! | tests, unless all pass without a server | their servers, and a `[suite.tests]` |
//! | otherwise a Compose file | its services, and a script that checks that each recovers |
//! | otherwise a program that listens | that program, its databases, and the same script |
//! | otherwise tests or a program | those alone |
//! | none of these | a sample |
//!
//! `COMPOSE_FILE`, in your shell or in `.env`, selects the Compose files. `COMPOSE_PATH_SEPARATOR` replaces the colon
//! between them.
//!
//! `init` ignores the tests if you pass `--no-suite`, or if a Compose file has an `images.tar` or an OCI layout beside
//! it.
//!
//! # The trial
//!
//! The trial adds hosts, servers, users, databases, variables and migrations. For a server that `init` cannot start, it
//! leaves a table to complete. If you gave no command and the tests reach no server, it tries another script of
//! `package.json`.
//!
//! A trial runs at least five tests, and stops after 20 seconds, or after 60 if none has reached a server. A runner
//! with JUnit XML runs all of them, within 90 seconds. `--no-trial` runs nothing, and guesses the servers from CI,
//! Compose, variables, dependencies and the addresses in the code.
//!
//! | project | runner | environment |
//! |---|---|---|
//! | Python | pytest, `unittest`, `manage.py test`, or the `django test` of `tox.ini` or a Makefile | a venv in the project, the active one, that of a uv workspace, or that of Poetry or Pipenv |
//! | `package.json` | Jest, Vitest, Mocha, AVA, tape or `node --test`, from `test:integration` or `test`, without the linters and coverage around it | `node_modules`, and the Node in your `PATH` |
//! | `go.mod` | `go test ./...`, with build tags such as `integration` | compiled on the machine |
//! | `Cargo.toml` | `cargo test` | compiled on the machine |
//! | `Gemfile` | RSpec or Minitest, by JUnit XML | `vendor/bundle` |
//! | `pom.xml` | Surefire, by JUnit XML | `target` and `~/.m2/repository`, after one `mvn test` |
//! | `composer.json` | PHPUnit, by JUnit XML | `vendor` |
//! | any other | your command, by JUnit XML; the report is the `.xml` that the command names | the machine's programs |
//!
//! The plugin that replaces Testcontainers under pytest is `cluster_containers.py`.
//!
//! # Databases and secrets
//!
//! `init` runs the installed server. Failing that, it uses the official image that the project names, except for MySQL
//! and RabbitMQ.
//!
//! Variables that hold database addresses come from your shell, GitHub Actions, GitLab CI, `.env` and its relatives, a
//! `Makefile` or `tox.ini`.
//!
//! `[server.migrate]` applies Compose's initial SQL. It then runs Alembic, Django, Flask-Migrate, Prisma, Knex,
//! Drizzle, Sequelize, Rails, Laravel, Doctrine, a script `migrate`, a `schema.sql`, or the SQL files in `migrations`.
//!
//! Passwords are removed from the addresses in variables. From `.env` and your shell, `init` copies only the addresses
//! of databases, and skips those with a domain, such as `db.example.com`. If your code reads other variables, it takes
//! their values from CI or `.env.example`, provided that they are plain words. A variable whose name suggests a secret
//! gets a placeholder.
//!
//! # Limits
//!
//! - The script that checks the services of a Compose file sends HTTP only to those that seem to serve it. To the
//!   others it only connects.
//! - Of each language, the 1,000 shallowest files of up to 256 KiB are read.
//! - RSpec's examples without a title cannot be selected, and are left out. Of Maven's modules, only the first level is
//!   drafted.
//! - The drafts for Rails, Spring, Laravel, Symfony and official images have not been run.
#![forbid(unsafe_code)]

mod command;
mod compose;
mod corrections;
mod machine;
mod migrations;
mod project;
mod servers;
mod settings;
mod sources;
mod spare;
mod trial;

pub use command::{InitSteps, run_with};

use seedfast_languages::projects::lack_of;

const CLUSTER_FILE: &str = "cluster.toml";
const SCHEMA_FILE: &str = "cluster.schema.json";
const TEST_FILE: &str = "cluster-test.sh";

const SETTINGS: &str = r#"
faults = ["crashes", "partitions", "messages", "pauses"]  # add "power_losses" once this holds
faults_for = "3s"
"#;
const SETTINGS_WITHOUT_SERVERS: &str = r#"
faults = ["preemption"]  # most others need a [server.NAME]
"#;
const JUDGES: &str = r#"
# Crashes, deadlocks and failed tests are always judged. Add what the printed lines have to satisfy:
# [judges]
# "no order is charged twice" = { unique = "charged order " }
# A database or a queue is best tested by a [workload.NAME]: see "Ready workloads" in the manual.
"#;

/// A cluster file in the making.
#[derive(Default)]
struct ClusterDraft {
    /// What the directory holds.
    found: Vec<String>,
    /// The keys of the whole cluster.
    settings: String,
    machine_paths: Vec<String>,
    tables: String,
    /// The names and the contents of further files to write.
    files: Vec<(&'static str, &'static str)>,
    /// What the user has to do before the first run, each as a cause and its remedy.
    lacks: Vec<String>,
    /// The same for what does not prevent a run.
    notes: Vec<String>,
    has_servers: bool,
    has_suite: bool,
    /// Whether that suite writes JUnit XML.
    has_report: bool,
}

impl ClusterDraft {
    fn new(found: impl Into<String>) -> Self {
        ClusterDraft { found: vec![found.into()], has_servers: true, ..ClusterDraft::default() }
    }

    fn text(&self) -> String {
        let (mut settings, judges) = match (self.has_suite, self.has_servers) {
            _ if self.tables.is_empty() => (include_str!("sample.toml").to_owned(), ""),
            (true, _) => (String::new(), ""),
            (false, true) => (SETTINGS.to_owned(), JUDGES),
            (false, false) => (SETTINGS_WITHOUT_SERVERS.to_owned(), JUDGES),
        };
        if !self.machine_paths.is_empty() {
            settings += &format!("machine_paths = {}\n", quoted_array(&self.machine_paths));
        }
        format!("#:schema ./{SCHEMA_FILE}\n{settings}{}{}{judges}", self.settings, self.tables)
    }

    /// Notes if nodes will not find a program.
    fn need(&mut self, program: &str, package: &str) {
        self.lacks.extend(lack_of(program, package));
    }

    /// Adds the test that sends requests to each `HOST:PORT/PATH`.
    fn test_requests(&mut self, targets: &[String]) {
        self.need("bash", "bash");
        self.need("timeout", "coreutils");
        self.files.push((TEST_FILE, include_str!("cluster-test.sh")));
        self.tables += "\n# It runs on a host of its own during the faults, and has to exit with status 0.\n";
        self.tables += &format!(
            "[test.requests]\ncommand = {}\n",
            quoted(&format!("./{TEST_FILE} {}", targets.join(" ")))
        );
    }
}

/// Formats a text for TOML, which has the escapes of JSON.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn quoted_array(texts: &[String]) -> String {
    format!("[{}]", Vec::from_iter(texts.iter().map(|text| quoted(text))).join(", "))
}
