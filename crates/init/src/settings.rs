//! The services and variables that a project declares for its tests: in CI, in Compose files and in files such as `.env`.

use super::servers::ServerEngine;
use super::sources::{mentions, names_in, pattern, read};
use seedfast_containers::compose::values_of_env_file;
use seedfast_containers::outline;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;

/// The files of variables, the most specific first, and whether each is meant to be published.
const ENV_FILES: [(&str, bool); 10] = [
    (".env.test.local", false),
    (".env.test", false),
    (".env.testing", false),
    ("test.env", false),
    (".env.local", false),
    (".env", false),
    (".envrc", false),
    (".env.example", true),
    (".env.sample", true),
    (".env.template", true),
];
/// The files whose assignments may give the address of a database.
const TASK_FILES: [&str; 6] =
    ["Makefile", "justfile", "tox.ini", "pytest.ini", "setup.cfg", "pyproject.toml"];

pub(super) struct DeclaredVariable {
    pub(super) value: String,
    /// Whether its value may be copied, if that is no secret.
    pub(super) is_public: bool,
    /// The first public value, which a private one may precede: `.env` usually begins as a copy of `.env.example`.
    pub(super) example: Option<String>,
}

/// A container that CI or Compose starts.
pub(super) struct DeclaredService {
    pub(super) name: String,
    pub(super) image: String,
    /// The port of the machine that leads to it.
    pub(super) published_port: Option<u16>,
    pub(super) variables: Vec<(String, String)>,
    /// The files and directories of the project that it mounts in `/docker-entrypoint-initdb.d`.
    pub(super) init_scripts: Vec<String>,
}

#[derive(Default)]
pub(super) struct ProjectSettings {
    pub(super) variables: BTreeMap<String, DeclaredVariable>,
    pub(super) services: Vec<DeclaredService>,
    /// For each variable of a private file above the project, the path of the nearest such file.
    pub(super) outer_files: BTreeMap<String, String>,
}

impl ProjectSettings {
    pub(super) fn read(project: &Path) -> Self {
        let mut settings = ProjectSettings::default();
        // The user's shell may have what the command needs. Of these, only addresses and modes are taken over.
        let shell = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        for (name, value) in shell {
            let is_mode = pattern!(r"^(NODE|APP|FLASK|RACK)_ENV$|_SETTINGS_MODULE$").is_match(&name);
            if is_mode
                || value.contains("://")
                || ServerEngine::named(&name).is_some()
                || mentions(&name, "DB_|DATABASE")
            {
                settings.add_variables([(name, value)], is_mode);
            }
        }
        // A project may be one folder of its repository.
        let root = ["", "../", "../../"].into_iter().find(|up| project.join(up).join(".git").exists());
        let root = root.unwrap_or_default();
        let workflows = project.join(root).join(".github/workflows");
        for name in names_in(&workflows) {
            let workflow = outline(&read(&workflows.join(name)));
            settings.add_jobs(&workflow["jobs"], &workflow, "env");
        }
        let pipeline = outline(&read(&project.join(root).join(".gitlab-ci.yml")));
        settings.add_jobs(&pipeline, &pipeline, "variables");
        for (name, is_public) in ENV_FILES {
            for directory in ["", "../", "../../"].into_iter().filter(|up| root.starts_with(up)) {
                let path = format!("{directory}{name}");
                for (variable, value) in values_of_env_file(&read(&project.join(&path))) {
                    if !is_public && !directory.is_empty() {
                        settings.outer_files.entry(variable.clone()).or_insert(path.clone());
                    }
                    settings.add_variables([(variable, value)], is_public);
                }
            }
        }
        for name in TASK_FILES {
            settings.add_variables(assignments(&read(&project.join(name))), false);
        }
        let selected = super::compose::selected_files(project);
        for path in &selected {
            // The paths in all of these files begin at the first.
            let directory = selected[0].trim_end_matches(|letter| letter != '/');
            settings.add_services(&outline(&read(&project.join(path)))["services"], directory);
        }
        let directories = ["", "test/", "tests/", "docker/"].into_iter();
        for directory in directories.chain((!root.is_empty()).then_some(root)) {
            for name in names_in(&project.join(directory)) {
                let is_usual =
                    pattern!(r"^(docker-)?compose.*\.ya?ml$").is_match(&name) && !name.contains("prod");
                if is_usual && !selected.contains(&format!("{directory}{name}")) {
                    let file = outline(&read(&project.join(directory).join(name)));
                    settings.add_services(&file["services"], directory);
                }
            }
        }
        settings
    }

    /// Adds what the jobs that run tests declare. `key` is that of their variables.
    fn add_jobs(&mut self, jobs: &Value, file: &Value, key: &str) {
        let runs_tests = |script: &Value| {
            pattern!(r"(\b|py|vi|unit|nex)test|jest|rspec|tox|nox|verify").is_match(&script.to_string())
        };
        for job in jobs.as_object().into_iter().flat_map(|jobs| jobs.values()) {
            let steps = Vec::from_iter(elements(&job["steps"]).filter(|step| runs_tests(&step["run"])));
            if steps.is_empty() && job["services"].is_null() && !runs_tests(&job["script"]) {
                continue;
            }
            for scope in steps.into_iter().chain([job, file]) {
                self.add_variables(assignments(scope["run"].as_str().unwrap_or_default()), false);
                self.add_variables(pairs(&scope[key]), true);
                self.add_services(&scope["services"], "");
            }
        }
    }

    fn add_variables(&mut self, variables: impl IntoIterator<Item = (String, String)>, is_public: bool) {
        for (name, value) in variables {
            // The rest of a URL is of use without its password, host or port.
            let value = if value.contains("://") {
                pattern!(r":?\$(\{+[^}]*\}+|\([^)]*\))").replace_all(&value, "").into_owned()
            } else {
                value
            };
            // Only CI or `make` can evaluate these.
            if !value.is_empty() && !mentions(&value, "${|$(") && !value.starts_with('$') {
                let example = is_public.then(|| value.clone());
                let first = self.variables.entry(name).or_insert(DeclaredVariable {
                    value,
                    is_public,
                    example: None,
                });
                first.example = first.example.take().or(example);
            }
        }
    }

    fn add_services(&mut self, services: &Value, directory: &str) {
        let named = services.as_object().into_iter().flatten().map(|(name, one)| (Some(name.as_str()), one));
        // GitLab has an array, of images or of tables.
        let listed = elements(services).map(|service| (service["alias"].as_str(), service));
        for (name, service) in named.chain(listed) {
            let image = [&service["image"], &service["name"], service].into_iter().find_map(Value::as_str);
            let image = self.expand(image.unwrap_or_default());
            let is_project = service["build"] == "." || service["build"]["context"] == ".";
            if is_project && ServerEngine::named(repository(&image)).is_none() {
                continue;
            }
            let port = &service["ports"][0];
            let mapping = self.expand(port.as_str().unwrap_or_default());
            let published = mapping.rsplit(':').nth(1).or(port["published"].as_str());
            let variables =
                ["env", "environment", "variables"].into_iter().flat_map(|key| pairs(&service[key]));
            let scripts = elements(&service["volumes"])
                .filter_map(|volume| volume.as_str()?.split_once(":/docker-entrypoint-initdb.d"));
            self.services.push(DeclaredService {
                name: name.unwrap_or(repository(&image)).to_owned(),
                published_port: published.and_then(|port| port.parse().ok()),
                variables: variables.map(|(name, value)| (name, self.expand(&value))).collect(),
                init_scripts: scripts
                    .map(|(from, _)| format!("{directory}{}", from.trim_start_matches("./")))
                    .collect(),
                image,
            });
        }
    }

    /// Replaces `${NAME}` and `${NAME:-default}`.
    fn expand(&self, text: &str) -> String {
        let value = |found: &regex_lite::Captures<'_>| match self.variables.get(&found[1]) {
            Some(variable) => variable.value.clone(),
            None => found.get(2).map_or("", |default| default.as_str()).to_owned(),
        };
        pattern!(r"\$\{(\w+)(?::?-([^}]*)|[^}]*)\}").replace_all(text, value).into_owned()
    }
}

/// Returns `redis` for `docker.io/library/redis:7`.
pub(super) fn repository(image: &str) -> &str {
    image.rsplit('/').next().and_then(|name| name.split([':', '@']).next()).unwrap_or(image)
}

fn elements(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// Returns the variables of a table, or of an array of `NAME=VALUE`.
fn pairs(variables: &Value) -> Vec<(String, String)> {
    let entries = variables.as_object().into_iter().flatten();
    let entries = entries.filter_map(|(name, value)| Some((name.as_str(), value.as_str()?)));
    let listed = elements(variables).filter_map(|element| element.as_str()?.split_once('='));
    entries.chain(listed).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn assignments(script: &str) -> Vec<(String, String)> {
    let found =
        pattern!(r#"\b([A-Z][A-Z0-9_]+) *[?:]?= *("[^"\n]*"|'[^'\n]*'|[^\s"']+)"#).captures_iter(script);
    found.map(|found| (found[1].to_owned(), found[2].trim_matches(['"', '\'']).to_owned())).collect()
}
