//! Measures how long a new user waits, from empty build directories, with this tree and with another commit.
//!
//! - `first-build.service.default...`: the first build of the manual's service test; `first-build.service.manual...`: the
//!   same with the profile that the manual recommends; `..._edit...`: the build after an edit of the service
//! - `first-build.run...`: the README's first command, until its verdict
//! - `first-build.tests...`: its second command, until it ends
//!
//! Each has `cpu_s` and `wall_s` of this tree, `other_cpu_s` and `other_wall_s`, and `cpu_ratio` and `wall_ratio`: this
//! tree over the other.

use super::figures::Figures;
use crate::newcomer::commands::{MAIN_JOB, TESTS};
use crate::newcomer::service::{LIBRARY, PAGE, ServiceRecipe};
use crate::newcomer::{ExpectedVerdict, empty_directory, markdown, typed};
use crate::shell::children_cpu_s;
use crate::{TaskResult, cannot, shell};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

/// The names for `--only`, which are the prefixes of the figures' names.
pub(super) const SERVICE: &str = "first-build.service";
pub(super) const RUN: &str = "first-build.run";
pub(super) const TEST: &str = "first-build.tests";

/// Measures the manual's service test. Both trees build the service of this tree's manual.
pub(super) fn service(runs: u64, against: &str, figures: &mut Figures) -> TaskResult {
    for (profile, is_recommended) in [("default", false), ("manual", true)] {
        let (first, edit) = (format!("{SERVICE}.{profile}"), format!("{SERVICE}.{profile}_edit"));
        in_turns(runs, against, |tree| {
            let place = empty_directory("first-build-service")?;
            let service = ServiceRecipe::read()?.create(place.path(), tree.checkout, &tree.target)?;
            if is_recommended {
                let manifest = service.directory.join("Cargo.toml");
                shell::write(&manifest, shell::read(&manifest)? + "\n" + &recommended()?)?;
            }
            shell::text(&mut service.command("cargo fetch"))?;
            let build =
                || shell::text(&mut tree.command("cargo test --no-run", &service.directory)).map(drop);
            tree.time(&first, figures, build)?;
            let source = service.directory.join(LIBRARY);
            shell::write(&source, edited(&shell::read(&source)?)?)?;
            tree.time(&edit, figures, build)
        })?;
        compare(&first, figures);
        compare(&edit, figures);
    }
    Ok(())
}

/// Measures the README's first command.
pub(super) fn run(runs: u64, against: &str, figures: &mut Figures) -> TaskResult {
    in_turns(runs, against, |tree| {
        tree.time(RUN, figures, || {
            ExpectedVerdict::HELD.of(&mut tree.command(MAIN_JOB, tree.checkout)).map(drop)
        })
    })?;
    compare(RUN, figures);
    Ok(())
}

/// Measures the README's second command.
pub(super) fn tests(runs: u64, against: &str, figures: &mut Figures) -> TaskResult {
    in_turns(runs, against, |tree| {
        // Standard output is for the figures.
        let mut tests = tree.command(TESTS, tree.checkout);
        tree.time(TEST, figures, || shell::run(tests.stdout(Stdio::from(std::io::stderr()))))
    })?;
    compare(TEST, figures);
    Ok(())
}

/// One of the two trees, with a build directory that is empty at first and removed on drop.
struct MeasuredTree<'a> {
    checkout: &'a Path,
    target: PathBuf,
    /// What precedes `cpu_s` and `wall_s` in the names of its figures.
    prefix: &'static str,
}

impl Drop for MeasuredTree<'_> {
    fn drop(&mut self) {
        // What remains makes the next measurement fail, which reports it.
        let _ = std::fs::remove_dir_all(&self.target);
    }
}

/// Calls `measure` `runs` times for the commit `against` and for this tree, alternately, with their dependencies
/// downloaded.
fn in_turns(runs: u64, against: &str, mut measure: impl FnMut(&MeasuredTree) -> TaskResult) -> TaskResult {
    let commit =
        shell::text(shell::command("git").args(["rev-parse", "--verify", &format!("{against}^{{commit}}")]));
    let Ok(commit) = commit else {
        return cannot(format!(
            "--against {against}: this checkout has no such commit; fetch it, or name another"
        ));
    };
    // Build scripts and tests call git, so the other tree is a checkout too.
    let other = empty_directory("first-build")?;
    shell::text(typed("git clone --quiet --shared --no-checkout", other.path()).arg(shell::root()).arg("."))?;
    shell::text(typed("git checkout --quiet --detach", other.path()).arg(commit.trim()))?;
    let target = shell::target().join("first-build");
    for _ in 0..runs {
        for (checkout, prefix) in [(other.path(), "other_"), (shell::root(), "")] {
            if std::fs::remove_dir_all(&target).is_err() && target.exists() {
                return cannot(format!("{} cannot be emptied: remove it", shell::name(&target)));
            }
            shell::text(&mut typed("cargo fetch --locked", checkout))?;
            measure(&MeasuredTree { checkout, target: target.clone(), prefix })?;
        }
    }
    Ok(())
}

impl MeasuredTree<'_> {
    /// Creates the command of a line, without the variables by which a developer or CI shortens builds.
    fn command(&self, line: &str, directory: &Path) -> Command {
        let mut command = typed(line, directory);
        let shortcuts = ["CARGO_PROFILE_", "CARGO_INCREMENTAL", "CARGO_BUILD_", "RUSTC_WRAPPER", "RUSTFLAGS"];
        for (name, _) in std::env::vars_os() {
            if shortcuts.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
                command.env_remove(name);
            }
        }
        command.env("CARGO_TARGET_DIR", &self.target);
        command
    }

    /// Adds the processor time and the wall time of the processes that `work` runs.
    fn time(&self, name: &str, figures: &mut Figures, work: impl FnOnce() -> TaskResult) -> TaskResult {
        let (before, began) = (children_cpu_s()?, Instant::now());
        work()?;
        for (clock, seconds) in [("wall", began.elapsed().as_secs_f64()), ("cpu", children_cpu_s()? - before)]
        {
            let name = format!("{name}.{}{clock}_s", self.prefix);
            eprintln!("{name} {seconds:.1}");
            figures.add(&name, seconds);
        }
        Ok(())
    }
}

fn compare(name: &str, figures: &mut Figures) {
    for clock in ["cpu", "wall"] {
        let (own, other) = (format!("{name}.{clock}_s"), format!("{name}.other_{clock}_s"));
        figures.ratio(&format!("{name}.{clock}_ratio"), &own, &other);
    }
}

/// Returns the lines that the manual recommends for `Cargo.toml`.
fn recommended() -> TaskResult<String> {
    let page = shell::read(&shell::root().join(PAGE))?;
    match markdown::blocks(&page, "toml").into_iter().find(|block| block.contains("[profile.")) {
        Some(profile) => Ok(profile),
        None => cannot(format!("{PAGE} recommends no profile")),
    }
}

/// Adds a statement to the first function of a source.
fn edited(source: &str) -> TaskResult<String> {
    match source.lines().find(|line| line.contains("fn ") && line.ends_with('{')) {
        Some(head) => Ok(source.replacen(head, &format!("{head}\n    eprintln!(\"edited\");"), 1)),
        None => cannot("the manual's example has no function to edit"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_edit_changes_the_code_of_the_first_function() {
        let edited = edited("use a;\nasync fn b() {\n}\nfn c() {\n}\n").unwrap();
        assert_eq!(edited, "use a;\nasync fn b() {\n    eprintln!(\"edited\");\n}\nfn c() {\n}\n");
    }

    #[test]
    fn the_manual_recommends_a_profile() {
        assert!(recommended().unwrap().parse::<toml::Table>().unwrap().contains_key("profile"));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn the_processor_time_of_grandchildren_is_counted() {
        let before = children_cpu_s().unwrap();
        shell::text(
            shell::command("sh").args(["-c", "(ulimit -c 0; ulimit -t 1; while :; do :; done); true"]),
        )
        .unwrap();
        assert!(children_cpu_s().unwrap() - before > 0.5);
    }
}
