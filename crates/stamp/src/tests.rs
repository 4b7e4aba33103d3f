//! What a stamp covers, which is also all that its build script watches of the crates.

use crate::sources::CrateSources;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

/// Returns the folders of the crates that the stamp of the crate in `folder` covers.
fn stamped(folder: impl AsRef<Path>) -> BTreeSet<PathBuf> {
    let sources = CrateSources::of(&root().join(folder));
    sources.paths.iter().map(|path| path.parent().unwrap().to_owned()).collect()
}

/// Returns the folder of each member of the workspace with those of the members that it links, as cargo reads them.
fn members() -> Vec<(PathBuf, Vec<PathBuf>)> {
    let arguments = ["metadata", "--no-deps", "--offline", "--format-version=1"];
    let cargo = Command::new(env!("CARGO")).args(arguments).current_dir(root()).output().unwrap();
    assert!(cargo.status.success(), "{cargo:?}");
    let metadata: Value = serde_json::from_slice(&cargo.stdout).unwrap();
    let workspace = metadata["workspace_root"].as_str().unwrap();
    let relative = |path: &Value| Some(Path::new(path.as_str()?).strip_prefix(workspace).unwrap().to_owned());
    let member = |package: &Value| {
        let all = package["dependencies"].as_array().unwrap().iter();
        let linked = all.filter(|dependency| dependency["kind"].is_null());
        let folder = relative(&package["manifest_path"]).unwrap().parent().unwrap().to_owned();
        (folder, linked.filter_map(|dependency| relative(&dependency["path"])).collect())
    };
    metadata["packages"].as_array().unwrap().iter().map(member).collect()
}

#[test]
fn a_stamp_covers_its_crate_and_those_below_it_and_no_other() {
    let members = members();
    let stamps = |folder: &Path| {
        let script = fs::read_to_string(root().join(folder).join("build.rs"));
        script.is_ok_and(|script| script.contains("seedfast_stamp::"))
    };
    for product in ["protocol", "host", "crates/kv", "repro"] {
        assert!(stamps(Path::new(product)), "{product} has no stamp of its own");
    }
    for (top, _) in members.iter().filter(|(folder, _)| stamps(folder)) {
        let mut expected = BTreeSet::new();
        let mut pending = vec![top];
        while let Some(folder) = pending.pop() {
            if expected.insert(folder.clone()) {
                pending.extend(&members.iter().find(|(member, _)| member == folder).unwrap().1);
            }
        }
        assert_eq!(stamped(top), expected, "write each dependency on one of our crates on one line");
    }
}

#[test]
fn every_stamped_folder_has_sources() {
    for folder in ["protocol", "host", "repro"].into_iter().flat_map(stamped) {
        assert!(root().join(&folder).join("src/lib.rs").is_file(), "{} has moved", folder.display());
    }
}

/// The crates in the stamp of a product are those that its build compiles. Their own stamps cover only crates below them,
/// so no build script of a product watches a crate that this stamp lacks.
#[test]
fn an_edit_of_one_product_recompiles_no_other() {
    let shared = ["crates/boundary", "sim", "crates/harness", "crates/campaign"];
    let protocols = ["protocol", "runtime-sim"];
    let programs = ["host", "crates/linux", "crates/kernel", "crates/languages", "crates/requests"];
    let store = ["core", "crates/kv"];
    let products = [
        ("protocol", [&shared[..], &protocols, &["crates/typed", "crates/runtime"]].concat()),
        ("host", [&shared[..], &programs].concat()),
        ("crates/kv", [&store[..], &["crates/boundary", "crates/runtime"]].concat()),
    ];
    for (top, own) in products {
        let covered = stamped(top);
        for folder in [&own[..], &shared, &protocols, &programs, &store, &["scenarios", "repro"]].concat() {
            assert_eq!(covered.contains(Path::new(folder)), own.contains(&folder), "{folder} in {top}");
        }
    }
}

fn write(root: &Path, name: &str, text: &str) {
    let path = root.join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

const WORKSPACE: &str = r#"[workspace]
[workspace.dependencies]
top = { path = "top", version = "1" }
low = { path = "crates/low", version = "1" }
native = { path = "crates/native" }
tool = { path = "tool" }
"#;
const TOP: &str = r#"[package]
version.workspace = true
[dependencies]
middle = { package = "renamed", path = "../crates/middle", optional = true }
# tool = { path = "../tool" }
tool = "1"
[target.'cfg(unix)'.dependencies]
native = { workspace = true, features = ["a"] }
[dev-dependencies]
tool.workspace = true
"#;

fn small_workspace() -> tempfile::TempDir {
    let workspace = tempfile::tempdir().unwrap();
    write(workspace.path(), "Cargo.toml", WORKSPACE);
    write(workspace.path(), "top/Cargo.toml", TOP);
    write(workspace.path(), "crates/middle/Cargo.toml", "[dependencies]\nlow.workspace = true\n");
    write(workspace.path(), "above/Cargo.toml", "[dependencies]\ntop.workspace = true\n");
    workspace
}

#[test]
fn only_an_edit_at_or_below_a_crate_changes_its_hash() {
    let workspace = small_workspace();
    let hash = |root: &Path| CrateSources::of(&root.join("top")).hash();
    assert_eq!(hash(workspace.path()), hash(small_workspace().path()));
    let edits = [
        ("top/src/lib.rs", true),
        ("crates/middle/src/deep/table.txt", true),
        ("crates/low/src/lib.rs", true),
        ("crates/low/Cargo.toml", true),
        ("crates/native/src/lib.rs", true),
        ("top/tests/main.rs", false),
        ("tool/src/lib.rs", false),
        ("above/src/lib.rs", false),
    ];
    for (file, matters) in edits {
        let before = hash(workspace.path());
        write(workspace.path(), file, "edited");
        assert_eq!(hash(workspace.path()) != before, matters, "{file}");
    }
}

#[test]
fn a_package_inside_the_workspace_of_a_user_covers_only_itself() {
    let workspace = small_workspace();
    let manifest = "[package]\nversion = \"1.0.0\"\n[dependencies.low]\nversion = \"1\"\n";
    write(workspace.path(), "vendor/top/Cargo.toml", manifest);
    let package = workspace.path().join("vendor/top");
    let sources = CrateSources::of(&package);
    assert!(sources.is_packaged);
    assert_eq!(sources.root, package);
    assert_eq!(sources.paths, ["Cargo.toml", "src"].map(PathBuf::from).into());
}
