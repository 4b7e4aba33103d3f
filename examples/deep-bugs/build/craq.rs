//! Writes the example CRAQ as a module of this crate, with the mutants that `cargo xtask bugs craq` plants.
#![allow(clippy::disallowed_methods, reason = "cargo passes its settings in the environment")]

use crate::list::SourceEdit;
use crate::plant::{Change, SourceFile};
use std::path::{Path, PathBuf};
use std::{env, fs};
use toml::de::{DeTable, DeValue};

const REPOSITORY: &str = "../..";
const SOURCES: &str = "examples/craq/src";
const MUTANTS: &str = "dev/components/mutants/craq.toml";
const ENABLED_MUTANT: &str = "crate::examples::CRAQ_MUTANT.load(std::sync::atomic::Ordering::Relaxed)";

pub fn write_module() {
    let out = PathBuf::from(env::var("OUT_DIR").expect("cargo sets it"));
    println!("cargo::rerun-if-changed={REPOSITORY}/{SOURCES}");
    println!("cargo::rerun-if-changed={REPOSITORY}/{MUTANTS}");
    let list = read(MUTANTS);
    let list = DeTable::parse(&list).expect("the list is valid").into_inner();
    let mutants = list["mutant"].get_ref().as_array().expect("the list has mutants");
    let mutants: Vec<_> = mutants.iter().map(|mutant| mutant.get_ref()).collect();
    copy_planted(SOURCES, &out, &mutants);

    let names: Vec<_> =
        mutants.iter().map(|mutant| required(mutant, "id").trim_start_matches("craq-")).collect();
    let root = out.join(SOURCES).join("lib.rs");
    let module = format!(
        "const CRAQ_MUTANTS: &[&str] = &{names:?};\n#[allow(warnings, clippy::all)]\n#[path = {root:?}]\nmod craq;\n"
    );
    fs::write(out.join("craq.rs"), module).expect("OUT_DIR is writable");
}

fn copy_planted(folder: &str, out: &Path, mutants: &[&DeValue]) {
    fs::create_dir_all(out.join(folder)).expect("OUT_DIR is writable");
    for entry in fs::read_dir(Path::new(REPOSITORY).join(folder)).expect("the example is there") {
        let entry = entry.expect("the example is readable");
        let name = format!("{folder}/{}", entry.file_name().display());
        if entry.path().is_dir() {
            copy_planted(&name, out, mutants);
        } else if name.ends_with(".rs") {
            fs::write(out.join(&name), planted(&name, mutants)).expect("OUT_DIR is writable");
        }
    }
}

fn planted(name: &str, mutants: &[&DeValue]) -> String {
    let mut changes = Vec::new();
    for (number, mutant) in (1..).zip(mutants).filter(|(_, mutant)| required(mutant, "file") == name) {
        let edit = SourceEdit {
            function: field(mutant, "function").map(str::to_owned),
            old: required(mutant, "old").into(),
            new: required(mutant, "new").into(),
        };
        changes.push(Change { number, id: required(mutant, "id"), edits: vec![edit] });
    }
    let text =
        read(name).replace("crate::", "crate::examples::craq::").replace("#[cfg(test)]", "#[cfg(false)]");
    let file = SourceFile::parse(&text).expect("the example compiles");
    file.plant(&changes, ENABLED_MUTANT).expect("the mutants fit the example")
}

fn field<'a>(mutant: &'a DeValue, key: &str) -> Option<&'a str> {
    mutant.get(key)?.get_ref().as_str()
}

fn required<'a>(mutant: &'a DeValue, key: &str) -> &'a str {
    field(mutant, key).expect("every mutant has it")
}

fn read(name: &str) -> String {
    fs::read_to_string(Path::new(REPOSITORY).join(name)).expect("the repository has it")
}
