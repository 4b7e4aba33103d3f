//! Gives a suite the test binaries that were compiled on the machine, and a script in place of the compiler.

use super::junit::quoted;
use super::script_index;
use crate::cluster::Cluster;
use crate::cluster::shell_words::split;
use crate::platform::ProgramMain;
use seedfast_campaign::StatusEntry;
use seedfast_languages::suites::HOOKS_DIRECTORY;
use seedfast_languages::suites::compiled::{CompiledBinary, CompilerCall};
use std::path::Path;

/// Finds the call of a compiler in a command, which may be a list of simple commands for a shell.
pub(crate) fn find(words: &[String], environment: &[(String, String)]) -> Option<CompilerCall> {
    let commands = match script_index(words) {
        Some(script) => words[script]
            .replace("2>&1", "")
            .split([';', '|', '\n'])
            .flat_map(|part| part.split("&&"))
            .filter_map(split)
            .collect(),
        None => vec![words.to_vec()],
    };
    CompilerCall::find(&commands, environment)
}

pub(crate) fn compile(call: &CompilerCall, project: &Path) -> Result<Vec<CompiledBinary>, String> {
    let _step = StatusEntry::step(format!("compiling the tests with `{} test`", call.compiler.tool));
    call.compile(project)
}

/// Gives the program that was added last the binaries, and the script that takes the place of the tool.
pub(crate) fn install(call: &CompilerCall, mut cluster: Cluster, binaries: Vec<CompiledBinary>) -> Cluster {
    let mut script =
        "#!/bin/sh\n[ \"$1\" = test ] || { echo \"$0: only its command test is available\"; exit 127; }\n"
            .to_owned();
    for (number, CompiledBinary { package, path, arguments }) in binaries.into_iter().enumerate() {
        let Some(arguments) = arguments else {
            cluster = cluster.machine_path(path);
            continue;
        };
        let name = path.file_name().unwrap_or_default().display();
        let on_node = format!("/opt/tests/{}/{number}/{name}", cluster.last().name);
        let words =
            Vec::from_iter([&on_node].into_iter().chain(&arguments).map(|word| quoted(word))).join(" ");
        let package = quoted(&format!("./{}", package.display()));
        let variables = call.compiler.run_variables;
        script += &format!("(mkdir -p {package} && cd {package} && {variables}{words})\n");
        cluster = cluster.machine_path_at(path, on_node);
    }
    let directory = format!("{HOOKS_DIRECTORY}/bin");
    cluster
        .file(format!("{directory}/{}", call.compiler.tool), script)
        .env("PATH", format!("{directory}:$PATH"))
}

impl Cluster {
    /// Compiles the tests of the suite that was added last, whose command is `go test` or `cargo test`. The compiler runs
    /// now, in this directory of the machine. The first run reports its errors.
    #[track_caller]
    pub fn compile_tests_in(mut self, project: impl AsRef<Path>) -> Self {
        let program = self.last();
        let mut words = program.arguments.clone();
        if let ProgramMain::Executable(first) = &program.main {
            words.insert(0, first.clone());
        }
        let call = find(&words, &program.environment)
            .ok_or("has nothing to compile: its command is not `go test` or `cargo test`".to_owned());
        match call.and_then(|call| Ok((compile(&call, project.as_ref())?, call))) {
            Ok((binaries, call)) => install(&call, self, binaries),
            Err(why) => {
                self.last_suite().error = Some(why);
                self.changed()
            }
        }
    }
}
