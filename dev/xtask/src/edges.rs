//! Checks the dependencies between the workspace's crates, and those of the core, with `cargo metadata` and `cargo
//! tree`.

use crate::{TaskResult, failed, shell};
use serde_json::Value;
use std::collections::BTreeMap;

/// Every workspace crate and the workspace crates that it may depend on, as `ARCHITECTURE.md` lists them.
const ALLOWED: [(&str, &[&str]); 18] = [
    ("seedfast-core", &[]),
    ("seedfast-typed", &["seedfast-core"]),
    ("seedfast-sim", &["seedfast-core"]),
    ("seedfast-runtime-sim", &["seedfast-sim", "seedfast-core"]),
    ("seedfast-runtime-real", &["seedfast-core"]),
    ("seedfast-conformance", &["seedfast-core"]),
    ("seedfast-testkit", &["seedfast-core"]),
    ("seedfast-kv", &["seedfast-core"]),
    ("seedfast-scenarios", &["seedfast-runtime-sim", "seedfast-sim", "seedfast-core", "seedfast-kv"]),
    (
        "seedfast",
        &["seedfast-scenarios", "seedfast-sim", "seedfast-typed", "seedfast-core", "seedfast-macros"],
    ),
    (
        "seedfast-host",
        &["seedfast", "seedfast-scenarios", "seedfast-runtime-sim", "seedfast-sim", "seedfast-core"],
    ),
    ("seedfast-macros", &[]),
    // A crate of a user depends only on the core; its dependencies on other crates of the workspace are for
    // development.
    ("example-register", &["seedfast-core"]),
    // Its binary is a server.
    ("example-bank", &["seedfast-core", "seedfast-server"]),
    ("seedfast-server", &["seedfast-kv", "seedfast-runtime-real", "seedfast-core"]),
    // It tests real processes of the server with the server's client, and the simulator's operations and
    // checker.
    ("seedfast-torture", &["seedfast-scenarios", "seedfast-server", "seedfast-kv", "seedfast-core"]),
    // Its disks lose data by the simulator's crash model, and it compares what recovery finds with campaigns.
    (
        "seedfast-guest",
        &["seedfast-torture", "seedfast-scenarios", "seedfast-sim", "seedfast-kv", "seedfast-core"],
    ),
    ("xtask", &["seedfast-torture", "seedfast-guest"]),
];

/// All dependencies of the core: crates that are `no_std` and have no dependencies of their own.
const CORE_DEPENDENCIES: [&str; 1] = ["twox-hash"];

/// Prints the dependencies of each crate; fails at the first one that is not allowed.
pub(crate) fn run() -> TaskResult {
    let metadata =
        shell::text(shell::cargo().args(["metadata", "--format-version", "1", "--no-deps", "--locked"]))?;
    let metadata: Value = serde_json::from_str(&metadata).expect("cargo prints JSON");
    let mut edges = BTreeMap::new();
    for package in metadata["packages"].as_array().into_iter().flatten() {
        let dependencies = package["dependencies"].as_array().into_iter().flatten();
        // Development dependencies build tests only: a test of `core` may drive it in `sim`.
        let normal = dependencies.filter(|dependency| dependency["kind"] != "dev");
        let names: Vec<String> = normal.map(|dependency| text(&dependency["name"])).collect();
        edges.insert(text(&package["name"]), names);
    }
    check(&edges)?;
    core()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn check(edges: &BTreeMap<String, Vec<String>>) -> TaskResult {
    for (name, dependencies) in edges {
        let Some((_, allowed)) = ALLOWED.iter().find(|(known, _)| known == name) else {
            return failed(format!(
                "`{name}` is not in the table of allowed dependencies; add it there and in ARCHITECTURE.md"
            ));
        };
        let ours: Vec<&str> =
            dependencies.iter().map(String::as_str).filter(|found| edges.contains_key(*found)).collect();
        if let Some(wrong) = ours.iter().find(|found| !allowed.contains(found)) {
            return failed(format!("`{name}` must not depend on `{wrong}`; allowed: {}", allowed.join(", ")));
        }
        println!("{name:22} -> {}", if ours.is_empty() { "nothing".into() } else { ours.join(", ") });
    }
    match ALLOWED.iter().find(|(known, _)| !edges.contains_key(*known)) {
        Some((missing, _)) => failed(format!("the workspace no longer has the crate `{missing}`")),
        None => Ok(()),
    }
}

fn core() -> TaskResult {
    let tree =
        ["tree", "-p", "seedfast-core", "-e", "normal,build", "--prefix", "none", "--locked", "-f", "{p}"];
    let tree = shell::text(shell::cargo().args(tree))?;
    let names =
        tree.lines().skip(1).filter_map(|line| line.split(' ').next()).filter(|name| !name.is_empty());
    for name in names {
        if !CORE_DEPENDENCIES.contains(&name) {
            return failed(format!("seedfast-core depends on `{name}`, which is not an allowed dependency"));
        }
    }
    // Whether a dependency uses `std` is a feature; that the core itself is `no_std` is an attribute in its source.
    let tree =
        ["tree", "-p", "seedfast-core", "-e", "normal,features", "--prefix", "none", "--locked", "-f", "{p}"];
    let features = shell::text(shell::cargo().args(tree))?;
    if let Some(line) = features.lines().find(|line| line.contains("feature \"std\"")) {
        return failed(format!("a dependency of seedfast-core uses the standard library: {line}"));
    }
    let source = shell::read(&shell::root().join("core/src/lib.rs"))?;
    for attribute in ["#![no_std]", "#![forbid(unsafe_code)]"] {
        if !source.lines().any(|line| line == attribute) {
            return failed(format!("core/src/lib.rs no longer contains {attribute}"));
        }
    }
    println!("{:22} is no_std, forbids unsafe, depends on {}", "seedfast-core", CORE_DEPENDENCIES.join(", "));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workspace() -> BTreeMap<String, Vec<String>> {
        ALLOWED
            .iter()
            .map(|(name, allowed)| ((*name).into(), allowed.iter().map(|a| (*a).into()).collect()))
            .collect()
    }

    #[test]
    fn an_edge_that_is_not_allowed_is_refused() {
        assert!(check(&workspace()).is_ok());
        let mut wrong = workspace();
        wrong.get_mut("seedfast-core").unwrap().push("seedfast-sim".into());
        assert!(check(&wrong).is_err());
        let mut unknown = workspace();
        unknown.insert("seedfast-new".into(), vec![]);
        assert!(check(&unknown).is_err());
    }
}
