//! Installs what a service needs, and builds its programs into `installed/`.

use super::DIRECTORY;
use crate::benchmark_files::{BenchmarkFile, debian_package};
use crate::{TaskResult, cannot, executables, shell};
use std::collections::BTreeSet;
use std::process::Command;

const GO_DRIVERS: [&str; 3] =
    ["golang-github-coreos-bbolt-dev", "golang-github-gomodule-redigo-dev", "golang-github-lib-pq-dev"];

/// Prepares the services. The name of each begins with its language.
pub(super) fn install(files: &[&BenchmarkFile]) -> TaskResult {
    let needs = files.iter().filter_map(|file| file.header("needs")).flat_map(|needs| needs.split(' '));
    needs.chain(["libjansson-dev"]).try_for_each(debian_package)?;
    std::fs::create_dir_all(shell::root().join(DIRECTORY).join("installed"))
        .or_else(|error| cannot(format!("{DIRECTORY} cannot be written: {error}")))?;
    compile_c("client", &["-ljansson"])?;
    let mut languages = BTreeSet::new();
    for file in files {
        let (language, service) = file.name.split_once('-').unwrap_or_default();
        let is_first = languages.insert(language);
        match (language, service) {
            ("c", "ids") => compile_c(service, &["-levent", "-lhiredis", "-pthread"])?,
            ("c", "log") => compile_c(service, &["-levent", "-lz"])?,
            ("c", "tasks") => compile_c(service, &["-levent", "-lsqlite3"])?,
            ("go", _) if is_first => compile_go()?,
            ("java", _) if is_first => compile_java()?,
            ("node", _) if is_first => {
                executables::package("/usr/bin/npm", "npm", None)?;
                shell::text(tool("npm", ".").args(["ci", "--ignore-scripts", "--no-audit", "--no-fund"]))?;
            }
            _ => {}
        }
    }
    Ok(())
}

/// Creates a command that runs in the directory of a language.
fn tool(program: &str, language: &str) -> Command {
    let mut command = shell::command(program);
    command.current_dir(shell::root().join(DIRECTORY).join(language));
    command
}

fn compile_c(name: &str, libraries: &[&str]) -> TaskResult {
    let (program, source) = (format!("../installed/{name}"), format!("{name}.c"));
    shell::text(tool("cc", "c").args(["-O1", "-o", &program, &source]).args(libraries)).map(drop)
}

fn compile_go() -> TaskResult {
    if shell::output(shell::command("go").arg("version")).is_err() {
        debian_package("golang-go")?;
    }
    GO_DRIVERS.into_iter().try_for_each(debian_package)?;
    let mut go = tool("go", "go");
    go.envs([("GO111MODULE", "off"), ("GOPATH", "/usr/share/gocode"), ("CGO_ENABLED", "0")]);
    shell::text(go.args(["build", "-o", "../installed/services", "."])).map(drop)
}

fn compile_java() -> TaskResult {
    executables::package("/usr/bin/javac", "default-jdk-headless", None)?;
    debian_package("libhikaricp-java")?;
    let mut javac = tool("javac", "java");
    javac.args(["-cp", "/usr/share/java/HikariCP.jar", "-d", "../installed/java"]);
    shell::text(javac.args(["Serials.java", "Tickets.java", "Web.java"])).map(drop)
}
