//! The program behind `cargo new-protocol`. `repro/tests/command/new.rs` tests the crates that the same code writes for
//! `seedfast new`, and `cargo xtask readme` runs the alias.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use toml::de::{DeTable, DeValue};

fn run(directory: &Path, arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_seedfast-new")).args(arguments).current_dir(directory).output().unwrap()
}

fn checkout() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

/// Returns a key of the crate's dependency on Seedfast.
fn dependency(directory: &Path, key: &str) -> String {
    let text = fs::read_to_string(directory.join("Cargo.toml")).unwrap();
    let manifest = DeValue::Table(DeTable::parse(&text).unwrap().into_inner());
    manifest["dependencies"].get_ref()["seedfast"].get_ref()[key].get_ref().as_str().unwrap().to_owned()
}

#[test]
fn a_crate_depends_on_the_checkout_that_built_the_program() {
    let scratch = tempfile::tempdir().unwrap();
    fs::create_dir(scratch.path().join("-a b")).unwrap();
    let output = run(scratch.path(), &["store", "--in=-a b"]);
    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("  cd './-a b/store'\n"), "{output:?}");
    let directory = scratch.path().join("-a b/store");
    let protocol = directory.join(dependency(&directory, "path"));
    assert_eq!(protocol.canonicalize().unwrap(), checkout().join("protocol").canonicalize().unwrap());
}

#[test]
fn a_repository_is_used_at_the_commit_of_the_checkout() {
    let scratch = tempfile::tempdir().unwrap();
    let url = "file:///a\"b\\c\u{1}\u{7f}ü";
    assert!(run(scratch.path(), &["store", "--git", url]).status.success());
    let directory = scratch.path().join("store");
    assert_eq!(dependency(&directory, "git"), url);

    let expected = if checkout().join(".git").exists() {
        let git = Command::new("git").args(["rev-parse", "HEAD"]).current_dir(checkout()).output().unwrap();
        String::from_utf8(git.stdout).unwrap()
    } else {
        concat!("v", env!("CARGO_PKG_VERSION")).to_owned()
    };
    assert_eq!(dependency(&directory, "rev"), expected.trim());
}

#[test]
fn a_refusal_exits_with_2_and_writes_nothing() {
    let scratch = tempfile::tempdir().unwrap();
    let refusals: [(&[&str], &str); 4] = [
        (&[], "Usage: cargo new-protocol"),
        (&["fn"], "error: \"fn\" cannot be the name of the crate"),
        (&["store", "--in", "missing"], "error: there is no directory missing"),
        (&["store", "--checkout", ".", "--git", "file:///seedfast"], "cannot be used with"),
    ];
    for (arguments, expected) in refusals {
        let output = run(scratch.path(), arguments);
        assert_eq!(output.status.code(), Some(2), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(expected), "{output:?}");
    }
    assert_eq!(fs::read_dir(scratch.path()).unwrap().count(), 0);
}
