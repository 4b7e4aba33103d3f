//! The folders of the libraries. Users depend on them by path, so they are part of a release's interface.

use super::items::libraries;
use super::{RELEASES, Release, differences, entries, scratch};
use crate::{TaskResult, failed, shell};
use std::collections::BTreeMap;
use std::path::Path;

/// Returns the folder of each library of the workspace in `tree`, by its package.
fn of(tree: &Path) -> TaskResult<BTreeMap<String, String>> {
    let libraries = libraries(tree)?.into_values();
    Ok(libraries.map(|library| (library.package, library.folder)).collect())
}

/// Returns the listing of the workspace in `tree`.
pub(super) fn record(tree: &Path) -> TaskResult<String> {
    let stable = libraries(tree)?.into_values().filter(|library| library.is_stable());
    Ok(stable.map(|library| format!("{} {}\n", library.package, library.folder)).collect())
}

/// Returns the lines of a manifest that depend on all libraries of this tree, each where the release had it.
pub(super) fn dependencies(release: &Release) -> TaskResult<String> {
    let listing = differences::read(release.version, "folders")?;
    // With the later libraries too, all releases have the same features, and share their builds.
    let mut folders = of(shell::root())?;
    let released = entries(&listing).filter_map(|line| line.split_once(' '));
    folders.extend(released.map(|(package, folder)| (package.to_owned(), folder.to_owned())));
    let line = |(package, folder)| format!("{package} = {{ path = {:?} }}\n", shell::root().join(folder));
    Ok(folders.into_iter().map(line).collect())
}

/// Fails unless cargo resolves a manifest with all folders of a release.
pub(super) fn check() -> TaskResult {
    for release in &RELEASES {
        let directory = scratch("folders")?;
        let package = "[workspace]\n[package]\nname = \"user\"\nedition = \"2024\"\n[dependencies]\n";
        shell::write(&directory.join("Cargo.toml"), package.to_owned() + &dependencies(release)?)?;
        shell::write(&directory.join("src/lib.rs"), "")?;
        shell::copy(&shell::root().join("Cargo.lock"), &directory.join("Cargo.lock"))?;
        let version = release.version;
        if let Err(why) = shell::text(shell::cargo().current_dir(directory).args(["tree", "--depth=0"])) {
            return failed(format!(
                "a folder of {version} does not resolve; leave a link in its place: {why}"
            ));
        }
        println!("{version}: its folders resolve");
    }
    Ok(())
}
