//! The workspace from which crates are packed and published.
//!
//! `cargo install` builds a package with the profile in the package's own manifest, and `cargo package` does not copy the
//! workspace's there. The programs would lose their overflow checks and some of their speed. In the checkout, their
//! manifests cannot have a profile, because cargo would warn about it in every command.

use crate::{TaskResult, shell};
use std::path::PathBuf;
use toml::{Table, Value};

/// The manifests of the programs, and whether the profile's settings for single crates concern them.
const MANIFESTS: [(&str, bool); 2] = [("repro/Cargo.toml", true), ("server/Cargo.toml", false)];

/// Returns a clone of the last commit in which the manifests of the programs have the workspace's release profile.
pub(crate) fn workspace() -> TaskResult<PathBuf> {
    let clone = super::emptied(shell::target().join("publish"))?;
    shell::text(shell::command("git").args(["clone", "--quiet", "--shared", "."]).arg(&clone))?;
    let workspace = shell::read(&clone.join("Cargo.toml"))?;
    for (name, has_overrides) in MANIFESTS {
        let manifest = clone.join(name);
        shell::write(
            &manifest,
            shell::read(&manifest)? + "\n" + &release_profile(&workspace, has_overrides),
        )?;
        // The profile is that of the commit, so the packages must not be marked as changed.
        shell::text(
            shell::command("git").args(["update-index", "--skip-worktree", name]).current_dir(&clone),
        )?;
    }
    Ok(clone)
}

fn release_profile(workspace: &str, has_overrides: bool) -> String {
    let workspace: Table = workspace.parse().expect("cargo has read the manifest");
    let mut profile = workspace["profile"]["release"].as_table().expect("a profile is a table").clone();
    // A package has no profile `dist` to select, and is built only once.
    profile.insert("lto".to_owned(), workspace["profile"]["dist"]["lto"].clone());
    if !has_overrides {
        profile.remove("package");
    }
    let within = |key: &str, table| Table::from_iter([(key.to_owned(), Value::Table(table))]);
    within("profile", within("release", profile)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_packages_of_both_programs_check_for_overflow() {
        let read = |name| shell::read(&shell::root().join(name)).unwrap();
        for (name, has_overrides) in MANIFESTS {
            let manifest: Table =
                (read(name) + &release_profile(&read("Cargo.toml"), has_overrides)).parse().unwrap();
            assert_eq!(manifest["profile"]["release"]["overflow-checks"], Value::Boolean(true), "{name}");
        }
    }
}
