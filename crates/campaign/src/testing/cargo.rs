//! The command that runs one test again without compiling anything.
//!
//! Cargo unifies features over the packages that it builds, so `-p` after `--workspace` is another build, in which a
//! seed of programs may even mean another run. The command therefore repeats the flags that started the test.

use crate::base::identity;
use crate::base::text::shell_word;
use std::path::{Path, PathBuf};

/// The flags that select a build or its targets, without and with a value.
const BUILD: [&str; 9] = [
    "--workspace",
    "--all",
    "--release",
    "-r",
    "--all-features",
    "--no-default-features",
    "--locked",
    "--offline",
    "--frozen",
];
const BUILD_VALUES: [&str; 12] = [
    "-p",
    "--package",
    "--exclude",
    "-F",
    "--features",
    "--profile",
    "--cargo-profile",
    "--target",
    "--target-dir",
    "--manifest-path",
    "--config",
    "-Z",
];
const TARGETS: [&str; 6] = ["--lib", "--bins", "--tests", "--examples", "--benches", "--all-targets"];
const TARGET_VALUES: [&str; 4] = ["--bin", "--test", "--example", "--bench"];

/// Returns the directory in `/proc` of the cargo that started this test, and its arguments after the subcommand.
fn parent() -> Option<(PathBuf, Vec<String>)> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let process = Path::new("/proc").join(status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim());
    let line = std::fs::read_to_string(process.join("cmdline")).ok()?;
    let mut words = line.split_terminator('\0');
    Path::new(words.next()?).file_name().filter(|name| *name == "cargo" || *name == "cargo-nextest")?;
    words.find(|word| ["test", "t", "run", "r"].contains(word))?;
    Some((process, words.map(str::to_owned).collect()))
}

/// Resolves a path that the user typed. Cargo starts a test in the directory of its package instead of the user's.
pub(super) fn as_typed(path: &Path) -> PathBuf {
    parent().and_then(|(process, _)| process.join("cwd").read_link().ok()).unwrap_or_default().join(path)
}

/// Returns those of cargo's arguments that determine what is built, each after a blank.
fn build_flags(arguments: &[String]) -> String {
    let (mut kept, mut has_filter, mut has_target) = (Vec::new(), false, false);
    let mut words = arguments.iter().map(String::as_str).take_while(|word| *word != "--");
    while let Some(word) = words.next() {
        let flag =
            if word.starts_with("--") { word.split('=').next() } else { word.get(..2) }.unwrap_or(word);
        has_filter |= !word.starts_with('-');
        has_target |= TARGETS.contains(&flag) || TARGET_VALUES.contains(&flag);
        if BUILD.contains(&flag) || TARGETS.contains(&flag) {
            kept.push(flag);
        } else if BUILD_VALUES.contains(&flag) || TARGET_VALUES.contains(&flag) {
            kept.push(word);
            kept.extend(if flag == word { words.next() } else { None });
        }
    }
    // With a filter, cargo has not built the examples.
    kept.extend((has_filter && !has_target).then_some("--tests"));
    kept.iter().map(|word| format!(" {}", shell_word(word))).collect()
}

/// Returns the command that runs only the test `name`.
pub(super) fn command(name: &Option<String>) -> String {
    let flags = match (parent(), std::env::var("CARGO_PKG_NAME")) {
        (Some((_, arguments)), _) => build_flags(&arguments),
        (None, Ok(package)) => {
            // A test lies in `PROFILE/build/PACKAGE/HASH/out/`.
            let is_release = std::env::current_exe().is_ok_and(|test| {
                test.ancestors().nth(4).is_some_and(|folder| folder.ends_with("release/build"))
            });
            format!("{} -p {package}", if is_release { " --release" } else { "" })
        }
        (None, Err(_)) => {
            return identity::as_typed()
                + &name.as_ref().map(|name| format!(" --exact {name}")).unwrap_or_default();
        }
    };
    match (name, std::env::var_os("NEXTEST").is_some()) {
        (Some(name), true) => format!("cargo nextest run{flags} --no-capture -E 'test(={name})'"),
        (None, true) => format!("cargo nextest run{flags} --no-capture"),
        (Some(name), false) => format!("cargo test{flags} -- --exact {name}"),
        (None, false) => format!("cargo test{flags}"),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_flags_of_the_build_are_kept_and_the_filters_dropped() {
        for (typed, kept) in [
            ("--workspace --no-fail-fast -- --test-threads 1", " --workspace"),
            ("-q -pshop --features a,b orders", " -pshop --features 'a,b' --tests"),
            ("--release --test simulation orders", " --release --test simulation"),
        ] {
            assert_eq!(super::build_flags(&typed.split(' ').map(str::to_owned).collect::<Vec<_>>()), kept);
        }
    }
}
