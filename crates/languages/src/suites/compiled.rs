//! Compiles the tests of `go test` and `cargo test` on the machine, with the user's toolchain and caches.
//!
//! A compiler in the simulation would begin with an empty cache in each boot. The node gets the test binaries instead, and
//! a script in place of the tool that starts them as the tool would.

use crate::LANGUAGES;
use crate::text::begins_with_any;
use seedfast_sim::sorting::SharedSort;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The number of a compiler's last lines that an error quotes.
const LAST_LINES: usize = 20;

/// A tool whose command `test` compiles tests and runs them.
pub struct TestCompiler {
    /// The name of the tool, and of its runner.
    pub tool: &'static str,
    /// The prefixes of the variables of a suite that it gets. Others may name hosts and paths of the cluster.
    pub(crate) build_variables: &'static str,
    /// The assignments with which it starts a binary, for a shell.
    pub run_variables: &'static str,
    /// Completes and runs the command, which ends with `test` so far.
    pub(crate) compile: fn(&CompilerCall, Command) -> io::Result<Vec<CompiledBinary>>,
}

impl TestCompiler {
    pub fn named(tool: &str) -> Option<&'static Self> {
        LANGUAGES.iter().flat_map(|language| &language.tests.compiler).find(|compiler| compiler.tool == tool)
    }
}

/// A call of `go test` or `cargo test` in the command of a suite.
pub struct CompilerCall {
    /// Its directory, relative to that of the command.
    directory: PathBuf,
    pub(crate) variables: Vec<(String, String)>,
    pub compiler: &'static TestCompiler,
    pub(crate) arguments: Vec<String>,
}

/// An executable that such a call has built.
#[derive(Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
pub struct CompiledBinary {
    /// The directory of its package, relative to that of the call.
    pub package: PathBuf,
    pub path: PathBuf,
    /// `None` for a program that tests start by its path on the machine.
    pub arguments: Option<Vec<String>>,
}

impl CompilerCall {
    /// Finds the call in a list of simple commands.
    pub fn find(commands: &[Vec<String>], environment: &[(String, String)]) -> Option<Self> {
        let mut directory = PathBuf::new();
        for words in commands {
            let start = words
                .iter()
                .take_while(|word| word.contains('=') || ["env", "exec"].contains(&word.as_str()));
            match &words[start.clone().count()..] {
                [cd, path] if cd == "cd" => directory.push(path),
                [tool, test, arguments @ ..] if test == "test" => {
                    let Some(compiler) = TestCompiler::named(tool) else { continue };
                    let variables = start.filter_map(|word| word.split_once('='));
                    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
                    let of_suite = environment
                        .iter()
                        .filter(|(name, _)| begins_with_any(name, compiler.build_variables));
                    let variables = of_suite.cloned().chain(variables).collect();
                    return Some(CompilerCall {
                        directory,
                        variables,
                        compiler,
                        arguments: arguments.to_vec(),
                    });
                }
                _ => {}
            }
        }
        None
    }

    /// Builds the binaries, and runs none of them. An error continues the name of the suite.
    pub fn compile(&self, project: &Path) -> Result<Vec<CompiledBinary>, String> {
        let directory = Path::new(".").join(project).join(&self.directory);
        let directory = directory
            .canonicalize()
            .map_err(|why| format!("cannot be compiled in {}: {why}", directory.display()))?;
        let mut command = Command::new(self.compiler.tool);
        command.current_dir(&directory).envs(self.variables.clone()).arg("test");
        let built = (self.compiler.compile)(self, command);
        let mut binaries = built.map_err(|why| format!("cannot be compiled: {why}"))?;
        for binary in &mut binaries {
            binary.package = binary.package.strip_prefix(&directory).unwrap_or("".as_ref()).to_owned();
        }
        binaries.shared_sort();
        Ok(binaries)
    }

    pub(crate) fn output_of(&self, command: &mut Command) -> io::Result<String> {
        let tool = self.compiler.tool;
        let output = command.output().map_err(|why| {
            io::Error::other(format!(
                "`{tool}` does not start ({why}); put it in your PATH, or name a test binary"
            ))
        })?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let errors =
            String::from_utf8_lossy(if output.stderr.is_empty() { &output.stdout } else { &output.stderr });
        let lines = Vec::from_iter(errors.lines());
        let last = lines[lines.len().saturating_sub(LAST_LINES)..].join("\n    ");
        Err(io::Error::other(format!("`{tool} test` failed on this machine. Its last lines:\n    {last}")))
    }
}
