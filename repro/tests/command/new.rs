//! `seedfast new`. The example `template` of `examples/raft` runs the sources, and `cargo xtask raft-tutorial` builds a crate.

use crate::fakes::{Ran, Scratch, read_text, seedfast};
use std::path::Path;
use std::process::{Command, Output};

const WORKFLOW: &str = ".github/workflows/simulation.yml";

fn new(parent: &str, arguments: &[&str]) -> Ran {
    seedfast(&[&["new", "--in", parent], arguments].concat())
}

fn shell(directory: &str, script: &str) -> Output {
    Command::new("bash").args(["-ec", script]).current_dir(directory).output().unwrap()
}

/// Returns the dependency on Seedfast as cargo reads it.
#[track_caller]
fn dependency(directory: &str) -> serde_json::Value {
    let arguments = ["metadata", "--no-deps", "--offline", "--format-version=1"];
    let cargo = Command::new(env!("CARGO")).args(arguments).current_dir(directory).output().unwrap();
    assert!(cargo.status.success(), "{cargo:?}");
    let metadata: serde_json::Value = serde_json::from_slice(&cargo.stdout).unwrap();
    assert_eq!(Path::new(directory).canonicalize().unwrap().to_str(), metadata["workspace_root"].as_str());
    metadata["packages"][0]["dependencies"][0].clone()
}

#[test]
fn a_crate_depends_on_a_checkout_or_on_a_repository() {
    let scratch = Scratch::new("new-crate");
    new(scratch.path(), &["my-store"]).exits(0).prints("cargo test");
    let protocol = dependency(&scratch.file("my-store"));
    assert!(Path::new(protocol["path"].as_str().unwrap()).join("src/protocol.rs").is_file());
    assert!(read_text(scratch.file("my-store/src/main.rs")).contains(r#"Protocol::new("my-store""#));
    assert_eq!(shell(scratch.path(), "grep -rE '@[A-Z]+@' .").stdout, b"");

    new(scratch.path(), &["other", "--git", "file:///seedfast"]).exits(0);
    assert!(
        dependency(&scratch.file("other"))["source"]
            .as_str()
            .unwrap()
            .starts_with("git+file:///seedfast?rev=")
    );
    assert!(!read_text(scratch.file(&format!("other/{WORKFLOW}"))).contains("git clone"));
}

#[test]
fn the_instructions_for_agents_name_pages_that_exist() {
    let scratch = Scratch::new("new-agents");
    new(scratch.path(), &["my-store"]).exits(0).prints("AGENTS.md");
    let instructions = read_text(scratch.file("my-store/AGENTS.md"));
    let quoted: Vec<&str> = instructions.split('`').skip(1).step_by(2).collect();
    let manual = Path::new(&scratch.file("my-store")).join(quoted[0]);
    let pages: Vec<_> = quoted.iter().filter(|text| text.starts_with("protocols/")).collect();
    assert!(pages.len() > 3 && pages.iter().all(|page| manual.join(page).is_file()), "{instructions}");
}

#[test]
fn the_unit_of_a_crate_is_confined_like_that_of_the_store_and_systemd_accepts_it() {
    let scratch = Scratch::new("new-unit");
    new(scratch.path(), &["my-store"]).exits(0).prints("deploy/my-store.service");
    let unit = read_text(scratch.file("my-store/deploy/my-store.service"));
    // The tests of the server run nodes under the filter of that unit.
    let store = include_str!("../../../deploy/systemd/seedfast-kv.service");
    assert!(unit.ends_with(&store[store.find("LimitNOFILE").unwrap()..]), "{unit}");

    scratch.put("my-store.service", unit.replace("/usr/local/bin/my-store", "/bin/true"));
    let Ok(verified) =
        Command::new("systemd-analyze").args(["verify", &scratch.file("my-store.service")]).output()
    else {
        return seedfast_testkit::skip::leave_out("no systemd-analyze (Debian's package `systemd`)");
    };
    // An unknown setting is only a warning. Others may concern the units of this machine.
    let warnings = String::from_utf8_lossy(&verified.stderr);
    assert!(verified.status.success() && !warnings.contains("my-store"), "{warnings}");
}

#[test]
fn a_crate_with_the_name_of_an_unoptimised_dependency_is_optimised() {
    let scratch = Scratch::new("new-namesake");
    new(scratch.path(), &["ron"]).exits(0);
    let manifest: toml::Table = read_text(scratch.file("ron/Cargo.toml")).parse().unwrap();
    let packages = manifest["profile"]["dev"]["package"].as_table().unwrap();
    assert!(!packages.contains_key("ron"));
    assert!(packages.contains_key("rustix"));
}

#[test]
fn the_workflow_fetches_the_checkout_to_where_the_manifest_expects_it() {
    let scratch = Scratch::new("new-workflow");
    scratch.put("manifest", include_str!("../../../Cargo.toml"));
    let setup = "git init -q store; mkdir -p seedfast/protocol; cd seedfast; mv ../manifest Cargo.toml; touch protocol/mark
        git init -q; git add .; git -c user.name=a -c user.email=a -c commit.gpgsign=false commit -qm a";
    assert!(shell(scratch.path(), setup).status.success());
    new(&scratch.file("store"), &["sim"]).exits(0).prints("only at the root of a repository");
    assert!(read_text(scratch.file("store/sim/Cargo.toml")).contains(r#"path = "../../seedfast/protocol""#));

    let workflow = read_text(scratch.file(&format!("store/sim/{WORKFLOW}")));
    let between = |start, end| workflow.split_once(start).unwrap().1.split_once(end).unwrap().0;
    let (directory, checkout) = (between("working-directory: ", " }"), between("CHECKOUT: ", "\n"));
    let step = format!("cd store/{directory}; CHECKOUT={checkout}\n{}", between("run: |", "- run"));
    let unset = shell(scratch.path(), &format!("mv seedfast hosted; SEEDFAST_GIT=; {step}"));
    assert!(String::from_utf8_lossy(&unset.stderr).contains("SEEDFAST_GIT: set this variable"), "{unset:?}");
    assert!(shell(scratch.path(), &format!("SEEDFAST_GIT=$PWD/hosted; {step}")).status.success());
    assert!(Path::new(&scratch.file("seedfast/protocol/mark")).exists());
}

#[test]
fn a_refusal_changes_nothing() {
    let scratch = Scratch::new("new-refusals");
    let long = "a".repeat(65);
    for name in
        ["", ".", "../a", "a b", "1a", "ü", "a\n", "fn", "test", "proc-macro", "seedfast-sim", "serde", &long]
    {
        new(scratch.path(), &[name]).exits(2).notes("cannot be the name of the crate");
    }
    new(&scratch.file("missing"), &["a"]).exits(2).notes("there is no directory");
    new(scratch.path(), &["a", "--checkout", scratch.path()]).exits(2).notes("is no checkout of Seedfast");
    new(scratch.path(), &["a", "--git", "seedfast.git"]).exits(2).notes("--git needs a URL");
    assert!(scratch.names().is_empty());

    shell(scratch.path(), "mkdir empty; touch file; ln -s nowhere link");
    for name in ["empty", "file", "link"] {
        new(scratch.path(), &[name]).exits(2).notes("exists already");
    }
    assert_eq!(shell(scratch.path(), "find * | sort").stdout, b"empty\nfile\nlink\n");
}

#[test]
fn a_workspace_around_the_crate_keeps_working() {
    let scratch = Scratch::new("new-workspace");
    shell(scratch.path(), "mkdir crates");
    for pattern in ["crates/*", "./crates/s?m/", "**/sim", "*/[a-z]*"] {
        scratch.put("Cargo.toml", format!("workspace.members = ['{pattern}']"));
        new(&scratch.file("crates"), &["sim"]).exits(2).notes("add it to `exclude`");
    }
    scratch.put("Cargo.toml", "workspace = { members = ['crates/*'], exclude = ['crates/sim'] }");
    for parent in [scratch.path(), &scratch.file("crates")] {
        new(parent, &["sim"]).exits(0).prints("is no member");
        assert_eq!(dependency(&format!("{parent}/sim"))["name"], "seedfast-protocol");
    }
    assert!(dependency(scratch.path()).is_null());
}
