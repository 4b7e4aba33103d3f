//! What builds without default features have.
//!
//! Features only add. So every set of them keeps what it had if the empty set and each single feature do.

use super::compare::Incompatibility;
use super::items::{Library, libraries};
use super::{RELEASES, differences, entries, file, none};
use crate::{TaskResult, cannot, shell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Stands for the empty set of features.
const NONE: &str = "none";

/// Returns the features of each package in a build of `package` with only `feature`.
fn enabled(tree: &Path, package: &str, feature: &str) -> TaskResult<BTreeMap<String, Vec<String>>> {
    let mut cargo = shell::cargo();
    cargo.current_dir(tree).args([
        "tree",
        "--locked",
        "--edges=normal",
        "--prefix=none",
        "--format={p}|{f}|",
    ]);
    cargo.args(["-p", package, "--no-default-features"]);
    cargo.args((feature != NONE).then(|| format!("--features={feature}")));
    let parse = |line: &str| {
        let features = line.rsplit('|').nth(1)?.split_terminator(',').map(str::to_owned);
        Some((line.split(' ').next()?.to_owned(), features.collect()))
    };
    Ok(shell::text(&mut cargo)?.lines().filter_map(parse).collect())
}

/// Returns the features on which the code of a library depends.
fn effective(tree: &Path, library: &Library) -> TaskResult<BTreeSet<String>> {
    let mut grep = shell::command("grep");
    grep.args(["-rhoE", r#"feature = "[^"]+""#]).arg(tree.join(&library.folder).join("src"));
    let found = shell::output(&mut grep)?.stdout;
    Ok(String::from_utf8_lossy(&found).split('"').skip(1).step_by(2).map(str::to_owned).collect())
}

/// Returns whether each build of a library enables each effective feature of the libraries in it.
fn switches(tree: &Path) -> TaskResult<BTreeMap<String, BTreeMap<String, bool>>> {
    let libraries = Vec::from_iter(libraries(tree)?.into_values());
    let effective = libraries.iter().map(|library| Ok((&library.package, effective(tree, library)?)));
    let effective = effective.collect::<TaskResult<Vec<_>>>()?;
    let mut builds = BTreeMap::new();
    for library in libraries.iter().filter(|library| library.is_stable()) {
        for feature in library.declared_features().chain([NONE]) {
            let enabled = enabled(tree, &library.package, feature)?;
            let mut switches = BTreeMap::new();
            for (package, names) in &effective {
                let Some(on) = enabled.get(*package) else { continue };
                switches.extend(names.iter().map(|name| (format!("{package}/{name}"), on.contains(name))));
            }
            builds.insert(format!("{} with {feature}", library.package), switches);
        }
    }
    Ok(builds)
}

/// Returns the listing of the workspace in `tree`.
pub(super) fn record(tree: &Path) -> TaskResult<String> {
    let mut listing = String::new();
    for (build, switches) in switches(tree)? {
        listing += &format!("{build}\n");
        listing.extend(switches.iter().filter(|(_, is_on)| **is_on).map(|(name, _)| format!(" {name}\n")));
    }
    Ok(listing)
}

/// Fails if a build lacks a feature that it enabled in a release, and that still has an effect.
pub(super) fn check() -> TaskResult {
    let (today, mut problems) = (switches(shell::root())?, Vec::new());
    for release in &RELEASES {
        let listing = differences::read(release.version, "features")?;
        let mut build = "";
        for line in entries(&listing) {
            match line.strip_prefix(' ') {
                None => build = line,
                Some(name) if today.get(build).and_then(|switches| switches.get(name)) == Some(&false) => {
                    problems.push(format!("{} {build}: {name}", release.version));
                }
                Some(_) => {}
            }
        }
    }
    println!("{} sets of features", today.len());
    none(&problems, "these builds have lost a feature; enable it again")
}

/// A library with at most one feature.
pub(super) struct LeanBuild {
    pub(super) library: String,
    pub(super) feature: String,
    /// That feature and those that it enables.
    enabled: Vec<String>,
    /// The items of `dev/xtask/interface/gates` that need another one.
    absent: Vec<String>,
}

impl LeanBuild {
    /// Returns the builds of this tree that may differ in their items.
    pub(super) fn all() -> TaskResult<Vec<Self>> {
        let text = shell::read(&file("gates"))?;
        let Some(gates) = entries(&text).map(|line| line.split_once(' ')).collect::<Option<Vec<_>>>() else {
            return cannot("each line of dev/xtask/interface/gates needs a feature and an item");
        };
        let mut builds = Vec::new();
        for (name, library) in libraries(shell::root())? {
            if !library.is_stable() || effective(shell::root(), &library)?.is_empty() {
                continue;
            }
            let own = gates.iter().filter(|(_, item)| is_within(item, &name));
            for feature in BTreeSet::from_iter(own.clone().map(|(feature, _)| *feature).chain([NONE])) {
                let mut packages = enabled(shell::root(), &library.package, feature)?;
                let enabled = packages.remove(&library.package).unwrap_or_default();
                let absent = own.clone().filter(|(needed, _)| !enabled.iter().any(|on| on == needed));
                let absent = absent.map(|(_, item)| (*item).to_owned()).collect();
                builds.push(LeanBuild {
                    library: name.clone(),
                    feature: feature.to_owned(),
                    enabled,
                    absent,
                });
            }
        }
        Ok(builds)
    }

    /// Returns the flag with which `dev/xtask/interface/rustdoc` describes this build.
    pub(super) fn flag(&self) -> String {
        format!(" --also={}:{}:{}", self.library, self.feature, self.enabled.join(","))
    }

    /// Whether this build has to have what it lacks of the full one.
    pub(super) fn needs(&self, lost: &Incompatibility) -> bool {
        let is_gated = |gate: &String| match gate.split_once(" impl ") {
            Some((item, name)) => lost.item == item && lost.fact.split(' ').any(|word| word == name),
            None => is_within(&lost.item, gate),
        };
        // A type is listed under another path if its first one is gated.
        let is_renamed = lost.fact.starts_with("same as ");
        is_within(&lost.item, &self.library) && !is_renamed && !self.absent.iter().any(is_gated)
    }
}

fn is_within(item: &str, owner: &str) -> bool {
    item.strip_prefix(owner).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}
