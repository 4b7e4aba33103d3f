//! Drafts the cluster of a project: its databases, their migrations, its service and its tests.

use super::databases::{self, ProjectDatabase, is_node_name, variables_for};
use super::settings::{ProjectSettings, repository};
use super::sources::{
    CONTAINERS_PLUGIN, ProjectFile, ProjectFolder, collect, hosts_with_port, listens, mentions, names_in,
    read, route, uses_http,
};
use super::{CLUSTER_FILE, ClusterDraft, TEST_FILE, migrations, quoted};
use seedfast_languages::__private::projects::{ProjectKind, ProjectNeeds, ProjectProgram, ProjectSuite};
use std::path::Path;

const PROJECT_FILES: &str = "files = [\".\"]  # the project, with its installed packages\n";
/// The images of servers for which no table is drafted.
const OTHER_SERVERS: &str =
    "mongo|rabbitmq|kafka|memcached|nats|etcd|elasticsearch|clickhouse|cassandra|minio";

/// The code of a project in one language.
pub(super) struct ProjectSurvey<'a> {
    directory: &'a Path,
    settings: &'a ProjectSettings,
    language: &'static ProjectKind,
    code: Vec<ProjectFile>,
    databases: Vec<ProjectDatabase<'a>>,
    program: ProjectProgram,
    suite: Option<ProjectSuite>,
}

impl<'a> ProjectSurvey<'a> {
    /// Returns the survey of the main language. Beside a service, there may be clients and tools in another one.
    pub(super) fn of(directory: &'a Path, settings: &'a ProjectSettings, wants_suite: bool) -> Option<Self> {
        let names = names_in(directory);
        let has =
            |endings: &[&str]| names.iter().any(|name| endings.iter().any(|ending| name.ends_with(ending)));
        let mut surveys = Vec::new();
        for language in ProjectKind::all() {
            if !has(language.manifests) && (language.needs_manifest || !has(language.endings)) {
                continue;
            }
            let code = collect(directory, language.endings);
            let suite = (language.suite)(&ProjectFolder(directory), &code).filter(|_| wants_suite);
            let mut program = (language.program)(&ProjectFolder(directory), &code);
            program.source.extend(code.iter().filter(|file| !file.is_test()).map(|file| file.text.as_str()));
            let manifest =
                String::from_iter(language.manifests.iter().map(|name| read(&directory.join(name))));
            let manifest = String::from_iter(
                manifest.split_inclusive('\n').filter(|line| !line.contains("// indirect")),
            );
            let databases = databases::find(directory, &code, &manifest, settings);
            surveys.push(ProjectSurvey { directory, settings, language, code, databases, program, suite });
        }
        surveys.into_iter().min_by_key(|survey| {
            (
                !survey.tests_a_server(),
                !survey.program.is_server(),
                !has(survey.language.manifests),
                survey.suite.is_none(),
            )
        })
    }

    /// Whether the project has tests, and a server to which they may send requests.
    pub(super) fn tests_a_server(&self) -> bool {
        self.suite.is_some() && (!self.databases.is_empty() || self.tests_call_the_service())
    }

    /// Whether tests, or a client that they import, have the address of the service, and do not start it themselves.
    fn tests_call_the_service(&self) -> bool {
        let mut tests = self.code.iter().filter(|file| file.is_test());
        let port = self.program.port();
        let is_imported = |file: &ProjectFile| {
            let module = Path::new(&file.path).file_stem().unwrap_or_default().to_string_lossy();
            let mut lines = tests.clone().flat_map(|test| test.text.lines());
            lines.any(|line| mentions(line, "import|require") && line.contains(&*module))
        };
        let mut clients = self.code.iter().filter(|file| !hosts_with_port(&file.text, port).is_empty());
        self.program.is_server()
            && clients.any(|file| file.is_test() || (!listens(&file.text) && is_imported(file)))
            && !tests.any(|file| {
                listens(&file.text) || mentions(&file.text, "Popen(|spawn(|TestClient|test_client")
            })
    }

    pub(super) fn draft(&self) -> ClusterDraft {
        let mut draft = ClusterDraft::new(format!("a {} project", self.language.name));
        // Tests that reach no server leave a service untested.
        let suite = self.suite.as_ref().filter(|_| self.tests_a_server() || !self.program.is_server());
        let mut variables = variables_for(&self.code, self.settings, &self.databases);
        let mut needs = ProjectNeeds::default();
        variables.extend((self.language.environment)(&ProjectFolder(self.directory), &mut needs));
        draft.machine_paths = needs.machine_paths;
        draft.lacks = needs.lacks;
        let variables = String::from_iter(
            variables.iter().map(|(name, value)| format!("env.{name} = {}\n", quoted(value))),
        );
        let dependencies = self.add_databases(&variables, suite.is_some(), &mut draft);
        match suite {
            Some(suite) => {
                if self.tests_call_the_service() {
                    self.add_service(&variables, &dependencies, &mut draft);
                }
                self.add_suite(suite, &variables, &mut draft);
            }
            None if self.program.is_server() => {
                let address = self.add_service(&variables, &dependencies, &mut draft);
                self.add_requests(&address, &mut draft);
            }
            None => {
                draft.found.push("a program that listens on no port, so it runs as a test".to_owned());
                draft.has_servers = !self.databases.is_empty();
                let keys = self.program_keys(&variables, &mut draft);
                draft.tables += "\n# It has to exit with status 0. If it runs until it is stopped, call it [server.app].\n";
                draft.tables += &format!("[test.app]\n{keys}");
            }
        }
        draft
    }

    /// Returns the entries of `after` for a program that needs the databases.
    fn add_databases(&self, variables: &str, is_for_tests: bool, draft: &mut ClusterDraft) -> Vec<String> {
        self.databases.iter().for_each(|database| database.add_to(&self.code, draft));
        for name in OTHER_SERVERS.split('|') {
            if self.settings.services.iter().any(|service| repository(&service.image).contains(name)) {
                draft.notes.push(format!(
                    "CI or Compose also starts {name}: if it is needed, add a [server.{name}]"
                ));
            }
        }
        let mut dependencies =
            Vec::from_iter(self.databases.iter().map(|database| format!("{} = \"ready\"", database.name)));
        let migration = |database| migrations::command(self.directory, &self.code, database, is_for_tests);
        if let Some(command) = self.databases.iter().find_map(migration) {
            draft.found.push("migrations, which [server.migrate] applies".to_owned());
            draft.tables += &format!(
                "\n[server.migrate]\none_shot = true\nafter = {{ {} }}\ncommand = {}\nfiles = [\".\"]\n{variables}",
                dependencies.join(", "),
                quoted(&command)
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
            Some(build) => &format!("# Run `{}` after each change.\n", build.replace(char::is_control, " ")),
            None => PROJECT_FILES,
        };
        format!("command = {}\n{origin}{variables}", quoted(&self.program.command))
    }

    /// Adds the service under the name that its clients use, and returns its address.
    fn add_service(&self, variables: &str, dependencies: &[String], draft: &mut ClusterDraft) -> String {
        let port = self.program.port();
        let mut hosts = self.code.iter().flat_map(|file| hosts_with_port(&file.text, port));
        let is_free = |host: &str| self.databases.iter().all(|database| database.name != host);
        let name =
            hosts.find(|host| is_node_name(host) && !host.contains('.') && is_free(host)).unwrap_or("app");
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

    fn add_suite(&self, suite: &ProjectSuite, variables: &str, draft: &mut ClusterDraft) {
        draft.has_suite = true;
        draft.found.push(format!("tests, which `{}` runs", suite.command));
        draft.lacks.extend(suite.lack.clone());
        draft.notes.extend(suite.note.map(str::to_owned));
        if !self.tests_a_server() {
            draft.notes.push(
                "no database was found: add a [server.NAME] for each server that the tests use".to_owned(),
            );
        }
        let mut command = suite.command.clone();
        let mut keys = format!("{}{PROJECT_FILES}{variables}", suite.keys);
        let tests_have =
            |fragments| self.code.iter().any(|file| file.is_test() && mentions(&file.text, fragments));
        if command.contains("pytest")
            && tests_have("testcontainers.redis|testcontainers.postgres|testcontainers.mysql")
        {
            command += " -p cluster_containers";
            draft.files.push((CONTAINERS_PLUGIN, include_str!("cluster_containers.py")));
            for database in &self.databases {
                let engine = database.engine.scheme().to_uppercase();
                keys += &format!("env.CLUSTER_{engine}_URL = {}\n", quoted(&database.url("")));
            }
        } else if tests_have("testcontainers|dockertest|pytest_docker") {
            draft.notes.push(
                "some tests start containers, which nodes cannot: give them the addresses above".to_owned(),
            );
        }
        draft.tables += &format!("\n[suite.tests]\ncommand = {}\n{keys}", quoted(&command));
    }
}
