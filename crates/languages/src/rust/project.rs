//! What `seedfast init` detects in a project of Cargo.

use crate::projects::{
    ProjectFile, ProjectKind, ProjectProgram, ProjectSuite, ProjectView, compiled, entry, mentions,
};

pub(super) const KIND: ProjectKind = ProjectKind {
    name: "Cargo",
    manifests: &["Cargo.toml"],
    tools: "cargo",
    endings: &[".rs"],
    needs_manifest: true,
    suite,
    // Only a literal call is compiled on the machine, so one behind `make` does not start.
    suites_for: |project, files, command| {
        [ProjectSuite::new(command)].into_iter().chain(suite(project, files)).collect()
    },
    program,
    ..ProjectKind::NONE
};

fn suite(project: &dyn ProjectView, files: &[ProjectFile]) -> Option<ProjectSuite> {
    let scope = if project.text("Cargo.toml").contains("[workspace") { " --workspace" } else { "" };
    let has_tests = files.iter().any(|file| mentions(&file.text, "#[test]|::test]|::test("));
    has_tests.then(|| ProjectSuite::compiled("cargo", scope))
}

fn program(project: &dyn ProjectView, files: &[ProjectFile]) -> ProjectProgram {
    let is_main =
        |file: &ProjectFile| file.path.contains("src/") && mentions(&file.text, "fn main(|#[launch]");
    let Some(main) = entry(files, &is_main) else { return ProjectProgram::default() };
    let (package, below) = main.path.rsplit_once("src/").unwrap_or_default();
    let manifest =
        project.read(&project.join(package).join("Cargo.toml")).parse::<toml::Table>().unwrap_or_default();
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
    let is_workspace =
        |top: &&str| project.read(&project.join(top).join("Cargo.toml")).contains("[workspace");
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
