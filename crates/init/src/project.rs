//! Drafts the cluster of a project: its servers, their migrations, its service and its tests.

use super::servers::{self, ProjectServer, is_table_name, variables_for};
use super::settings::ProjectSettings;
use super::sources::{
    ProjectFolder, collect, hosts_called_by_tests, mentions, names_in, pattern, route, uses_http,
};
use super::spare::SpareVariables;
use super::{CLUSTER_FILE, ClusterDraft, TEST_FILE, migrations, quoted};
use seedfast_languages::projects::{ProjectKind, ProjectNeeds, ProjectProgram, ProjectSuite, ProjectView};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

const JUNIT_KEYS: &str = "# A runner that Seedfast does not know has to write JUnit XML:\n\
    # junit = \"report.xml\"\n# select = \"--filter {test}\"  # the arguments with which it runs one test\n";

/// What is known of a project, from its files and from the trials so far.
pub(super) struct ProjectSurvey<'a> {
    pub(super) directory: &'a Path,
    language: &'static ProjectKind,
    pub(super) program: ProjectProgram,
    /// The name of the server that runs the program, if any does.
    pub(super) service: Option<String>,
    pub(super) servers: Vec<ProjectServer<'a>>,
    /// The first is drafted, and the others may take its place.
    pub(super) suites: Vec<ProjectSuite>,
    /// The same for the commands that create tables, once one is needed.
    pub(super) migrations: Option<Vec<String>>,
    pub(super) variables: BTreeMap<String, String>,
    pub(super) spare: SpareVariables<'a>,
    pub(super) needs: ProjectNeeds,
    notes: Vec<String>,
    /// Whether the draft shows the keys for JUnit XML.
    pub(super) may_need_junit: bool,
}

impl<'a> ProjectSurvey<'a> {
    /// Returns the survey of the language of a command, or of the main one. There may be pages and tools in others.
    pub(super) fn of(
        directory: &'a Path,
        settings: &'a ProjectSettings,
        wants_suite: bool,
        command: Option<&str>,
    ) -> Option<Self> {
        let names = names_in(directory);
        let has =
            |endings: &[&str]| names.iter().any(|name| endings.iter().any(|ending| name.ends_with(ending)));
        let of_tool = |word| ProjectKind::all().find(|kind| kind.tools.split(' ').any(|tool| tool == word));
        let stated =
            command.and_then(|command| command.split(' ').find_map(|word| of_tool(word.rsplit('/').next()?)));
        let is_present =
            |kind: &&ProjectKind| has(kind.manifests) || (!kind.needs_manifest && has(kind.endings));
        let kinds = stated.map_or_else(|| ProjectKind::all().filter(is_present).collect(), |kind| vec![kind]);
        let mut surveys: Vec<_> = kinds
            .into_iter()
            .map(|kind| Self::new(directory, settings, kind, wants_suite, command))
            .collect();
        surveys.sort_by_key(|survey| {
            let lacks_tests = survey.suites.is_empty();
            (lacks_tests, lacks_tests && !survey.program.is_server(), !has(survey.language.manifests))
        });
        let mut surveys = surveys.into_iter();
        let mut main = surveys
            .next()
            .or_else(|| command.map(|_| Self::new(directory, settings, &ProjectKind::NONE, true, command)))?;
        for other in surveys.filter(|other| command.is_none() && !other.suites.is_empty()) {
            main.note(format!(
                "its tests of {} are not drafted: `init -- COMMAND` takes them",
                other.language.name
            ));
        }
        Some(main)
    }

    fn new(
        directory: &'a Path,
        settings: &'a ProjectSettings,
        language: &'static ProjectKind,
        wants_suite: bool,
        command: Option<&str>,
    ) -> Self {
        let folder = &ProjectFolder(directory);
        let code = collect(directory, language.endings);
        let mut program = (language.program)(folder, &code);
        program.source.extend(code.iter().filter(|file| !file.is_test()).map(|file| file.text.as_str()));
        let mut suites: Vec<_> = match command {
            Some(command) => (language.suites_for)(folder, &code, command),
            None => {
                (language.suite)(folder, &code).into_iter().chain((language.other_suites)(folder)).collect()
            }
        };
        let mut commands = BTreeSet::new();
        suites.retain(|suite| wants_suite && commands.insert(suite.command.clone()));
        if let Some(command) = command.filter(|_| suites[0].keys.is_empty())
            && let Some(report) = pattern!(r"[\w./-]+\.xml\b").find_iter(command).last()
        {
            suites.insert(
                1,
                ProjectSuite {
                    keys: format!("junit = {}\n", quoted(report.as_str())),
                    ..ProjectSuite::new(command)
                },
            );
        }
        let manifest: String = language.manifests.iter().map(|name| folder.text(name)).collect();
        let mut servers = servers::candidates(settings, &manifest);
        let mut needs = ProjectNeeds::default();
        let mut variables = variables_for(&code, settings, &mut servers);
        variables.extend((language.environment)(folder, &mut needs));
        needs.lacks.extend(suites.first().and_then(|suite| suite.lack.clone()));
        let service = (suites.is_empty() && program.is_server()).then(|| "app".to_owned());
        let may_need_junit = language.tools.is_empty();
        ProjectSurvey {
            directory,
            language,
            program,
            service,
            servers,
            suites,
            migrations: None,
            variables,
            spare: SpareVariables::new(&code, settings),
            needs,
            notes: Vec::new(),
            may_need_junit,
        }
    }

    pub(super) fn note(&mut self, note: String) {
        self.notes.extend((!self.notes.contains(&note)).then_some(note));
    }

    /// Uses one server of each kind that the project suggests, where no tests can show which are needed.
    pub(super) fn guess_servers(&mut self) {
        let code = collect(self.directory, self.language.endings);
        let settings = self.spare.settings;
        let before = variables_for(&code, settings, &mut self.servers);
        servers::guess(self.directory, &code, settings, &mut self.servers);
        // The others may have been replaced since the survey.
        let mut changed = variables_for(&code, settings, &mut self.servers);
        changed.retain(|name, value| before.get(name) != Some(value));
        self.variables.extend(changed);

        let database = self.servers.iter().find(|server| server.is_used && server.is_sql());
        let commands = database.map(|database| migrations::guess(self.directory, &code, database));
        self.migrations = commands.filter(|commands| !commands.is_empty());

        let hosts = hosts_called_by_tests(&code, self.program.port());
        if self.service.is_none() && self.program.is_server() && !hosts.is_empty() {
            let used = self.servers.iter().filter(|server| server.is_used);
            let taken: Vec<_> = used.flat_map(|server| server.aliases.iter().chain([&server.name])).collect();
            let name =
                hosts.into_iter().find(|host| is_table_name(host) && taken.iter().all(|name| name != host));
            self.service = Some(name.unwrap_or("app").to_owned());
        }
    }

    /// In a trial, stand-ins take the place of unknown servers, and those that are not installed are left out.
    pub(super) fn draft(&self, is_trial: bool) -> ClusterDraft {
        let mut draft = ClusterDraft::new(match self.language.name {
            "" => "a project in another language".to_owned(),
            name => format!("a {name} project"),
        });
        draft.machine_paths.clone_from(&self.needs.machine_paths);
        draft.lacks.clone_from(&self.needs.lacks);
        draft.notes.clone_from(&self.notes);
        draft.notes.extend(self.spare.notes());
        let used: Vec<_> = self
            .servers
            .iter()
            .filter(|server| server.is_used && server.add_to(&mut draft, is_trial))
            .collect();
        let mut variables = self.variables.clone();
        if let Some(server) = used.iter().find(|server| server.scheme() == "postgres") {
            // Without these, drivers try a Unix socket, the user of the node, or TLS.
            let port = server.port.to_string();
            for (name, value) in [
                ("PGHOST", &*server.name),
                ("PGPORT", &port),
                ("PGUSER", server.user()),
                ("PGSSLMODE", "disable"),
            ] {
                variables.entry(name.to_owned()).or_insert(value.to_owned());
            }
        }
        let variables: String =
            variables.iter().map(|(name, value)| format!("env.{name} = {}\n", quoted(value))).collect();
        let dependencies = self.add_migrations(&used, &variables, &mut draft);
        let address =
            self.service.as_ref().map(|name| self.add_service(name, &variables, &dependencies, &mut draft));
        if let Some(ProjectSuite { command, keys, file, .. }) = self.suites.first() {
            draft.has_suite = true;
            draft.has_servers = !used.is_empty() || address.is_some();
            draft.has_report = keys.contains("junit =");
            draft.found.extend((!command.is_empty()).then(|| format!("tests, which `{command}` runs")));
            draft.files.extend(*file);
            let hint = if self.may_need_junit && !draft.has_report { JUNIT_KEYS } else { "" };
            draft.tables += &format!(
                "\n[suite.tests]\ncommand = {}\n{keys}{}{variables}{hint}",
                quoted(command),
                self.files()
            );
        } else if let Some(address) = address {
            self.add_requests(&address, &mut draft);
        } else {
            draft.found.push("a program that listens on no port, so it runs as a test".to_owned());
            draft.has_servers = !used.is_empty();
            let keys = self.program_keys(&variables, &mut draft);
            draft.tables +=
                "\n# It has to exit with status 0. If it runs until it is stopped, call it [server.app].\n";
            draft.tables += &format!("[test.app]\n{keys}");
        }
        draft
    }

    /// Returns the line of the key `files`. On a node, the directory above the project is the root.
    fn files(&self) -> String {
        let entry = |path: &str| format!(r#", {{ "/{}".from = "{path}" }}"#, path.trim_start_matches("../"));
        let outer: String = self.spare.outer_files().map(entry).collect();
        format!("files = [\".\"{outer}]  # the project, with its installed packages\n")
    }

    /// Returns the entries of `after` for a program that needs the servers.
    fn add_migrations(
        &self,
        servers: &[&ProjectServer<'_>],
        variables: &str,
        draft: &mut ClusterDraft,
    ) -> Vec<String> {
        let mut dependencies: Vec<_> =
            servers.iter().map(|server| format!("{} = \"ready\"", server.name)).collect();
        let Some(database) = servers.iter().find(|server| server.is_sql()) else { return dependencies };
        let initial = migrations::initial(self.directory, database);
        let steps: Vec<_> =
            initial.into_iter().chain(self.migrations.iter().flatten().next().cloned()).collect();
        if !steps.is_empty() {
            draft.found.push("migrations, which [server.migrate] applies".to_owned());
            draft.tables += &format!(
                "\n[server.migrate]\none_shot = true\nafter = {{ {} }}\ncommand = {}\n{}{variables}",
                dependencies.join(", "),
                quoted(&steps.join(" && ")),
                self.files()
            );
            dependencies.push("migrate = \"completed\"".to_owned());
        }
        dependencies
    }

    fn program_keys(&self, variables: &str, draft: &mut ClusterDraft) -> String {
        if self.program.command.is_empty() {
            draft.lacks.push(format!("no entry point was found: fill in `command` in {CLUSTER_FILE}"));
        }
        draft.lacks.extend(self.program.lack.clone());
        let origin = match &self.program.build {
            Some(build) => format!("# Run `{}` after each change.\n", build.replace(char::is_control, " ")),
            None => self.files(),
        };
        format!("command = {}\n{origin}{variables}", quoted(&self.program.command))
    }

    /// Adds the service, and returns its address.
    fn add_service(
        &self,
        name: &str,
        variables: &str,
        dependencies: &[String],
        draft: &mut ClusterDraft,
    ) -> String {
        let port = self.program.port();
        draft.found.push(format!("a service at {name}:{port}"));
        let mut keys = self.program_keys(variables, draft);
        if self.program.source.contains("PORT") {
            keys = keys.split_inclusive('\n').filter(|line| !line.starts_with("env.PORT ")).collect();
            keys += &format!("env.PORT = {port}\n");
        }
        if !dependencies.is_empty() {
            keys += &format!("after = {{ {} }}\n", dependencies.join(", "));
        }
        draft.tables += "\n# The command and the port are guessed from the sources.\n";
        draft.tables += &format!("[server.{name}]\n{keys}ready = {{ port = {port} }}\n");
        format!("{name}:{port}")
    }

    fn add_requests(&self, address: &str, draft: &mut ClusterDraft) {
        let source = &self.program.source;
        let path = match route(source) {
            _ if !uses_http(source) => "",
            Some(path) => path,
            // These handlers get every path, whereas a router would answer 404.
            None if mentions(source, "do_GET|SimpleHTTP|http.createServer|HTTP/1.|django") => "/",
            None => "",
        };
        if path.is_empty() {
            draft.notes.push(format!(
                "no route for GET was found, so the test only connects: add requests to {TEST_FILE}"
            ));
        }
        draft.test_requests(&[format!("{address}{path}")]);
    }
}
