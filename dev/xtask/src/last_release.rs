//! The last release: the base of `--changed`, and the server from which `upgrades` begins.

use crate::{TaskResult, shell};
use serde_json::Value;
use std::path::Path;

pub(crate) const VERSION: &str = "0.2.0";
pub(crate) const COMMIT: &str = "de723a72";

/// Whether a path is as in the release, apart from lock files and pages. In a clone that lacks the commit, none is.
fn has_same(path: &str) -> bool {
    let compare = ["diff", "--quiet", COMMIT, "--", path, ":!*.lock", ":!*.md"];
    shell::text(shell::command("git").args(compare)).is_ok()
}

/// Whether an example, its workspace, and all our crates in that workspace's lock file, are as in the release.
pub(crate) fn has_same_build(example: &str) -> TaskResult<bool> {
    let mut locate = shell::cargo();
    locate.current_dir(shell::root().join(example));
    let manifest = shell::text(locate.args(["locate-project", "--workspace", "--message-format", "plain"]))?;
    let manifest = Path::new(manifest.trim());
    let lock = shell::read(&manifest.with_file_name("Cargo.lock"))?;
    let packages = shell::members("Cargo.toml")?;
    let mut used = packages.iter().filter(|package| lock.contains(&format!("name = {}", package["name"])));
    let is_same = |package: &Value| {
        let folder = package["manifest_path"].as_str().and_then(|manifest| Path::new(manifest).parent());
        // The crates inherit their dependencies from the root.
        folder.is_some_and(|folder| has_same(&shell::name(folder))) && has_same("Cargo.toml")
    };
    Ok(has_same(example) && has_same(&shell::name(manifest)) && used.all(is_same))
}
