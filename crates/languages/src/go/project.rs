//! What `seedfast init` detects in a project of Go.

use crate::projects::{
    ProjectFile, ProjectKind, ProjectProgram, ProjectSuite, ProjectView, compiled, entry, pattern,
};
use std::collections::BTreeSet;

pub(super) const KIND: ProjectKind = ProjectKind {
    name: "Go",
    manifests: &["go.mod"],
    tools: "go gotestsum",
    endings: &[".go"],
    suite,
    // Only a literal call is compiled on the machine, so one behind `make` does not start.
    suites_for: |project, files, command| {
        [ProjectSuite::new(command)].into_iter().chain(suite(project, files)).collect()
    },
    program,
    ..ProjectKind::NONE
};

fn suite(_: &dyn ProjectView, files: &[ProjectFile]) -> Option<ProjectSuite> {
    let tests = Vec::from_iter(files.iter().filter(|file| file.path.ends_with("_test.go")));
    let tag = |file: &&ProjectFile| {
        let constraint = pattern!(r"(?m)^//go:build (integration\w*|e2e|functional|db|database)\b");
        Some(constraint.captures(file.text.split("\npackage ").next()?)?[1].to_owned())
    };
    let tags = Vec::from_iter(BTreeSet::from_iter(tests.iter().filter_map(tag))).join(",");
    let flag = if tags.is_empty() { tags } else { format!(" -tags {tags}") };
    (!tests.is_empty()).then(|| ProjectSuite::compiled("go", &format!("{flag} ./...")))
}

fn program(project: &dyn ProjectView, files: &[ProjectFile]) -> ProjectProgram {
    let Some(main) = entry(files, &|file| file.text.contains("func main(")) else {
        return ProjectProgram::default();
    };
    let package = match main.path.rsplit_once('/') {
        _ if !project.join("go.mod").exists() => main.path.clone(),
        Some((directory, _)) => format!("./{directory}"),
        None => ".".to_owned(),
    };
    let build = format!("go build -o bin/app {}", project.shell_word(&package));
    ProjectProgram { source: main.text.clone(), ..compiled(project, "bin/app", &build) }
}
