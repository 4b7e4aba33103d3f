//! Finds the program of a project in Rust, Go, Python or JavaScript.

use super::machine;
use super::sources::{ProjectFile, listens, may_hold_secret, mentions, package_manifest, port, read};
use seedfast_campaign::text::shell_word;
use std::path::Path;

pub(super) type ProgramFinder = fn(&Path, &[ProjectFile]) -> ProjectProgram;

#[derive(Default)]
pub(super) struct ProjectProgram {
    /// It is empty if the project has no entry point.
    pub(super) command: String,
    /// The command that compiles it. Without one, it runs from a copy of the project.
    pub(super) build: Option<String>,
    /// The code of the project, that of the entry point first.
    pub(super) source: String,
    /// What the user has to do before it can run.
    pub(super) lack: Option<String>,
    /// The port, if the command determines it.
    port: Option<u16>,
}

impl ProjectProgram {
    pub(super) fn is_server(&self) -> bool {
        !self.command.is_empty() && (self.port.is_some() || listens(&self.source))
    }

    pub(super) fn port(&self) -> u16 {
        self.port.or_else(|| port(&self.source)).unwrap_or(8000)
    }
}

/// Returns the entry point that is most likely that of a service.
fn entry<'a>(files: &'a [ProjectFile], is_entry: &dyn Fn(&ProjectFile) -> bool) -> Option<&'a ProjectFile> {
    let entries = files.iter().filter(|file| !file.is_test() && is_entry(file));
    entries.min_by_key(|file| (!listens(&file.text), !mentions(&file.path, "serve|app|main|api|index")))
}

/// Returns a program that `build` writes to `path`.
fn compiled(project: &Path, path: &str, build: &str) -> ProjectProgram {
    let tool = build.split(' ').next().unwrap_or(build);
    let install =
        if machine::in_path(tool).is_none() { format!("install {tool}, and ") } else { String::new() };
    let lack =
        (!project.join(path).is_file()).then(|| format!("{path} is not built: {install}run `{build}`"));
    ProjectProgram {
        command: shell_word(path),
        build: Some(build.to_owned()),
        lack,
        ..ProjectProgram::default()
    }
}

pub(super) fn cargo(project: &Path, files: &[ProjectFile]) -> ProjectProgram {
    let is_main =
        |file: &ProjectFile| file.path.contains("src/") && mentions(&file.text, "fn main(|#[launch]");
    let Some(main) = entry(files, &is_main) else { return ProjectProgram::default() };
    let (package, below) = main.path.rsplit_once("src/").unwrap_or_default();
    let manifest = read(&project.join(package).join("Cargo.toml")).parse::<toml::Table>().unwrap_or_default();
    let mut binaries = manifest.get("bin").and_then(toml::Value::as_array).into_iter().flatten();
    let declared = binaries.find(|binary| match binary.get("path").and_then(toml::Value::as_str) {
        Some(path) => path.ends_with(&format!("src/{below}")),
        None => false,
    });
    let name = match below.strip_prefix("bin/") {
        Some(file) if declared.is_none() => file.split(['/', '.']).next(),
        _ => declared.or(manifest.get("package")).and_then(|table| table.get("name")?.as_str()),
    };
    let Some(name) = name else { return ProjectProgram::default() };
    // The members of a workspace share its directory for outputs.
    let is_workspace = |top: &&str| read(&project.join(top).join("Cargo.toml")).contains("[workspace");
    let top = ["", "../", "../../"].into_iter().find(is_workspace).unwrap_or_default();
    let target = std::env::var("CARGO_TARGET_DIR").unwrap_or_else(|_| format!("{top}target"));
    let is_built = |profile: &str| project.join(&target).join(profile).join(name).is_file();
    let (profile, flag) =
        if is_built("release") && !is_built("debug") { ("release", " --release") } else { ("debug", "") };
    let scope = if package.is_empty() { "" } else { " --workspace" };
    let program =
        compiled(project, &format!("{target}/{profile}/{name}"), &format!("cargo build{scope}{flag}"));
    ProjectProgram { source: main.text.clone(), ..program }
}

pub(super) fn go(project: &Path, files: &[ProjectFile]) -> ProjectProgram {
    let Some(main) = entry(files, &|file| file.text.contains("func main(")) else {
        return ProjectProgram::default();
    };
    let package = match main.path.rsplit_once('/') {
        _ if !project.join("go.mod").exists() => main.path.clone(),
        Some((directory, _)) => format!("./{directory}"),
        None => ".".to_owned(),
    };
    let build = format!("go build -o bin/app {}", shell_word(&package));
    ProjectProgram { source: main.text.clone(), ..compiled(project, "bin/app", &build) }
}

/// Returns a program that runs from a copy of the project.
fn interpreted(command: String, source: &str) -> ProjectProgram {
    ProjectProgram { command, source: source.to_owned(), ..ProjectProgram::default() }
}

pub(super) fn python(project: &Path, files: &[ProjectFile]) -> ProjectProgram {
    let module = |file: &ProjectFile| {
        shell_word(&file.path.trim_start_matches("src/").trim_end_matches(".py").replace('/', "."))
    };
    let served =
        |command: String, source: &str| ProjectProgram { port: Some(8000), ..interpreted(command, source) };
    let is_script = |file: &ProjectFile| {
        file.path != "setup.py"
            && (listens(&file.text)
                || file.text.contains("__main__")
                || mentions(&file.path, "main.py|app.py|__main__"))
    };
    let script = entry(files, &is_script);
    let application = entry(files, &|file| {
        mentions(&file.text, "= Flask(|= flask.Flask(|= FastAPI(|= fastapi.FastAPI(|= Starlette(")
    });
    if project.join("manage.py").is_file() {
        served("python3 manage.py runserver --noreload 0.0.0.0:8000".to_owned(), "")
    // A script that starts the application itself may also prepare its database.
    } else if let Some(file) =
        application.filter(|file| !(listens(&file.text) && file.text.contains(".run(")))
    {
        let line = file.text.lines().find(|line| mentions(line, "FastAPI(|Starlette("));
        let server = match line.and_then(|line| line.trim().split([' ', ':']).next()) {
            Some(variable) => format!("uvicorn {}:{}", module(file), shell_word(variable)),
            None => format!("flask --app {} run", module(file)),
        };
        served(format!("python3 -m {server} --host 0.0.0.0 --port 8000"), &file.text)
    } else if let Some(file) = application.or(script) {
        let is_in_package =
            file.path.contains('/') && project.join(&file.path).with_file_name("__init__.py").exists();
        let words = if is_in_package { format!("-m {}", module(file)) } else { shell_word(&file.path) };
        let usual = file.text.contains("Flask(").then(|| port(&file.text).unwrap_or(5000));
        ProjectProgram { port: usual, ..interpreted(format!("python3 {words}"), &file.text) }
    } else {
        interpreted(String::new(), "")
    }
}

pub(super) fn node(project: &Path, files: &[ProjectFile]) -> ProjectProgram {
    let scripts = &package_manifest(project)["scripts"];
    let main = entry(files, &|file| !file.path.contains(".config."));
    let source = main.map_or("", |file| &file.text);
    let Some(start) = scripts["start"].as_str() else {
        return interpreted(
            main.map(|file| format!("node {}", shell_word(&file.path))).unwrap_or_default(),
            source,
        );
    };
    let is_built = scripts["build"].is_null()
        || ["dist", "build", ".next"].iter().any(|name| project.join(name).exists());
    // Without npm in between, the service itself receives the signals, and starts sooner. Variables may be secret.
    let command = if start.contains('=') || may_hold_secret(start) { "npm start" } else { start };
    ProjectProgram {
        lack: (!is_built).then(|| "the project is not built: run `npm run build`".to_owned()),
        port: start.starts_with("next ").then_some(3000),
        ..interpreted(command.to_owned(), &format!("{start}\n{source}"))
    }
}
