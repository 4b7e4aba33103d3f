//! Identifies a build, so that a bundle names the commit to check out and a replay can list the differences.

use crate::base::stamp;
use crate::base::text::{shell_path, shell_word};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::path::Path;
use std::sync::OnceLock;

/// The release of this build.
pub(crate) const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Everything about a build that can change a trace. Values that could not be determined are `unknown`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct BuildIdentity {
    /// The program's name: `seedfast`, or that of a user's program with other scenarios.
    pub program: String,
    /// The git commit.
    pub commit: String,
    /// Whether the sources differed from that commit; absent if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dirty: Option<bool>,
    /// A hash of Seedfast's sources that can change a trace, uncommitted changes included. An executable with several
    /// products has one for each, joined by `+`.
    pub sources: String,
    /// A hash of `Cargo.lock`.
    pub lock: String,
    /// `rustc --version`.
    pub compiler: String,
    /// Whether the core's contracts are evaluated.
    pub contracts: bool,
    /// A hash of the executable, for a program whose own sources the hash above does not cover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub executable: Option<String>,
}

/// The name of the program whose sources `sources` covers entirely.
const OURS: &str = "seedfast";

static CARGO_ALIAS: OnceLock<&str> = OnceLock::new();

/// Names the alias of cargo that selects this build's features, so that a printed command does not compile another.
#[doc(hidden)]
pub fn set_cargo_alias(command: &'static str) {
    let _ = CARGO_ALIAS.set(command);
}

impl BuildIdentity {
    /// Returns the identity of the running build.
    pub fn current() -> &'static BuildIdentity {
        static CURRENT: OnceLock<BuildIdentity> = OnceLock::new();
        CURRENT.get_or_init(|| {
            let path = std::env::current_exe().ok();
            let program =
                path.as_deref().and_then(Path::file_stem).map(|stem| stem.to_string_lossy().into_owned());
            let program = program.unwrap_or_else(|| "unknown".to_owned());
            let executable = path
                .filter(|_| program != OURS)
                .and_then(|path| super::files::checksum(&path).ok())
                .map(|checksum| format!("{checksum:016x}"));
            let stamps = stamp::linked();
            BuildIdentity {
                program,
                commit: stamps[0].commit.to_owned(),
                dirty: stamps.iter().filter_map(|stamp| stamp.dirty.parse().ok()).max(),
                sources: stamps.iter().map(|stamp| stamp.sources).collect::<Vec<_>>().join("+"),
                lock: stamps[0].lock.to_owned(),
                compiler: env!("SEEDFAST_COMPILER").to_owned(),
                contracts: cfg!(feature = "contracts"),
                executable,
            }
        })
    }

    /// Whether this is Seedfast's own program, which its commit identifies entirely.
    pub fn is_ours(&self) -> bool {
        self.program == OURS
    }

    /// Returns the value from which the first seed of a campaign is derived, and its name. This is the commit or, in a
    /// program with other scenarios, the executable.
    pub fn origin(&self) -> (&str, &'static str) {
        match &self.executable {
            Some(executable) if !self.is_ours() => (executable, "executable"),
            _ => (&self.commit, if self.is_ours() { "commit" } else { "seedfast commit" }),
        }
    }

    /// Returns the command that starts this program: through cargo in a checkout, and otherwise by its name.
    pub fn command(&self) -> &str {
        let has_alias = CARGO_ALIAS.get().is_some() && self.program == Self::current().program;
        let is_in_checkout = (self.is_ours() || has_alias) && std::env::var_os("CARGO_PKG_NAME").is_some();
        let cargo = CARGO_ALIAS.get().copied().unwrap_or("cargo run --release --");
        if is_in_checkout { cargo } else { &self.program }
    }

    /// Returns the abbreviated commit, with a `+` if the sources had uncommitted changes.
    pub fn short_commit(&self) -> String {
        let short = self.commit.get(..7).filter(|_| self.commit.len() == 40).unwrap_or(&self.commit);
        format!("{short}{}", if self.dirty == Some(true) { "+" } else { "" })
    }

    /// Returns the parts in which `other`, which wrote a bundle, differs from this build. If there are none, both
    /// builds give the same bytes for the same plan.
    pub fn differences(&self, other: &BuildIdentity) -> Vec<String> {
        let mut parts = Vec::new();
        let mut compare = |name: &str, theirs: &str, ours: &str| {
            if theirs != ours {
                parts.push(format!("{name} {theirs} there, {ours} here"));
            }
        };
        compare("program", &other.program, &self.program);
        compare("commit", &other.short_commit(), &self.short_commit());
        compare("sources", &other.sources, &self.sources);
        compare("lock file", &other.lock, &self.lock);
        compare("compiler", &other.compiler, &self.compiler);
        compare("contracts", on_or_off(other.contracts), on_or_off(self.contracts));
        let executable =
            |identity: &BuildIdentity| identity.executable.clone().unwrap_or_else(|| "none".to_owned());
        compare("executable", &executable(other), &executable(self));
        parts
    }

    /// Returns instructions for getting this build from a checkout; `None` if the commit is unknown.
    pub fn checkout(&self) -> Option<String> {
        if self.commit == "unknown" {
            return None;
        }
        let changes =
            if self.dirty == Some(true) { " with uncommitted changes (sources " } else { " (sources " };
        let (commit, sources, contracts) = (&self.commit, &self.sources, on_or_off(self.contracts));
        let executable = self.executable.as_ref().filter(|_| !self.is_ours());
        let executable = executable
            .map_or_else(String::new, |executable| format!("; {} is executable {executable}", self.program));
        Some(format!("seedfast commit {commit}{changes}{sources}), contracts {contracts}{executable}"))
    }
}

/// Returns one line that identifies this build.
#[doc(hidden)]
pub fn banner() -> String {
    let identity = BuildIdentity::current();
    let contracts = if identity.contracts { "on" } else { "off" };
    let (version, commit) = (env!("CARGO_PKG_VERSION"), identity.short_commit());
    if identity.is_ours() {
        return format!("seedfast {version}, commit {commit}, contracts {contracts}");
    }
    // The commit is that of Seedfast, and does not identify the user's scenarios.
    let executable = identity.executable.as_deref().unwrap_or("unknown");
    format!(
        "{} (executable {executable}) with seedfast {version}, seedfast commit {commit}, contracts {contracts}",
        identity.program
    )
}

fn on_or_off(on: bool) -> &'static str {
    if on { "on" } else { "off" }
}

thread_local! {
    /// The command that starts the test of this thread, if that test runs a subcommand.
    static TEST_COMMAND: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Makes [`subcommand`] return commands for the test of this thread.
pub(crate) fn set_test_command(command: String) {
    TEST_COMMAND.set(Some(command));
}

/// Does the same only while `work` runs.
pub(crate) fn with_test_command<T>(command: String, work: impl FnOnce() -> T) -> T {
    let former = TEST_COMMAND.replace(Some(command));
    let result = work();
    TEST_COMMAND.set(former);
    result
}

/// Returns the command that runs this program or test with a subcommand, whose words are quoted already.
pub(crate) fn subcommand(words: &str) -> String {
    crate::base::secrets::spare(words);
    TEST_COMMAND.with_borrow(|test| match test {
        Some(test) => format!("SEEDFAST={} {test}", shell_word(words)),
        None => format!("{} {words}", invocation()),
    })
}

/// Returns the command by which the user started this program, to which a subcommand can be appended: `cargo run
/// --release --`, or the path as it was typed.
#[doc(hidden)]
pub fn invocation() -> String {
    let Some(package) = std::env::var_os("CARGO_PKG_NAME") else { return as_typed() };
    if let Some(&alias) = CARGO_ALIAS.get() {
        return alias.to_owned();
    }
    let command = through_cargo(std::env::current_exe().ok().as_deref());
    match (std::env::var_os("CARGO_MANIFEST_DIR"), std::env::current_dir()) {
        (Some(directory), Ok(here)) if package != OURS && !BuildIdentity::current().is_ours() => {
            for_package(command, Path::new(&directory), &here)
        }
        _ => command,
    }
}

/// Makes cargo's `command` select the package in `directory`, which it does by itself only from within.
fn for_package(command: String, directory: &Path, here: &Path) -> String {
    if here.starts_with(directory) {
        return command;
    }
    let manifest = directory.strip_prefix(here).unwrap_or(directory).join("Cargo.toml");
    command.replacen("cargo run", &format!("cargo run --manifest-path {}", shell_path(&manifest)), 1)
}

/// Returns the path by which this executable was started. Cargo might build another one.
pub(crate) fn as_typed() -> String {
    shell_word(&std::env::args_os().next().unwrap_or_else(|| OURS.into()).to_string_lossy())
}

fn through_cargo(executable: Option<&Path>) -> String {
    let stem = executable.and_then(Path::file_stem).map(|stem| stem.to_string_lossy().into_owned());
    let is_example = executable.and_then(Path::parent).is_some_and(|parent| parent.ends_with("examples"));
    let contracts = if cfg!(feature = "contracts") { "" } else { " --no-default-features" };
    // Another profile would compile everything again, and might lack the debug assertion that has failed.
    let directory = if is_example { "debug/examples" } else { "debug" };
    let is_debug = executable.and_then(Path::parent).is_some_and(|parent| parent.ends_with(directory));
    let profile = if is_debug { "" } else { " --release" };
    match stem {
        Some(stem) if is_example => format!("cargo run{profile}{contracts} --example {stem} --"),
        Some(stem) if stem != OURS => format!("cargo run{profile}{contracts} --bin {stem} --"),
        _ => format!("cargo run --release{contracts} --"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differences_between_two_builds_are_listed() {
        let here = BuildIdentity::current();
        assert!(here.differences(here).is_empty());
        let there =
            BuildIdentity { commit: "f".repeat(40), compiler: "rustc 1.0.0".to_owned(), ..here.clone() };
        let parts = here.differences(&there);
        assert!(parts.iter().any(|part| part.starts_with("commit fffffff")), "{parts:?}");
        assert!(parts.iter().any(|part| part.starts_with("compiler rustc 1.0.0 there")), "{parts:?}");
    }

    #[test]
    fn a_user_program_is_identified_by_its_executable() {
        let ours = BuildIdentity {
            program: "seedfast".to_owned(),
            commit: "a".repeat(40),
            executable: None,
            ..BuildIdentity::current().clone()
        };
        assert_eq!(ours.origin(), ("a".repeat(40).as_str(), "commit"));
        assert!(ours.checkout().is_some_and(|line| line.starts_with("seedfast commit aaa")));
        let executable = Some("0123456789abcdef".to_owned());
        let theirs = BuildIdentity { program: "mine".to_owned(), executable, ..ours };
        assert_eq!(theirs.origin(), ("0123456789abcdef", "executable"));
        let line = theirs.checkout().expect("the commit is known");
        assert!(line.starts_with("seedfast commit aaa"), "{line}");
        assert!(line.ends_with("; mine is executable 0123456789abcdef"), "{line}");
    }

    #[test]
    fn the_cargo_command_names_examples_and_user_binaries() {
        assert_eq!(through_cargo(Some(Path::new("target/release/seedfast"))), "cargo run --release --");
        assert_eq!(
            through_cargo(Some(Path::new("target/release/examples/toy"))),
            "cargo run --release --example toy --"
        );
        assert_eq!(
            through_cargo(Some(Path::new("target/release/mine"))),
            "cargo run --release --bin mine --"
        );
        assert_eq!(through_cargo(Some(Path::new("target/debug/mine"))), "cargo run --bin mine --");
        assert_eq!(through_cargo(Some(Path::new("target/debug/examples/toy"))), "cargo run --example toy --");
        let from = |here| for_package("cargo run --".to_owned(), Path::new("/all/mine"), Path::new(here));
        assert_eq!(from("/all/mine/src"), "cargo run --");
        assert_eq!(from("/all"), "cargo run --manifest-path mine/Cargo.toml --");
    }
}
