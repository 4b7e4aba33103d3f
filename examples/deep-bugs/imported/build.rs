//! Takes the examples from the history, removes their directed faults, and plants the mutants of CRAQ.
#![allow(clippy::disallowed_methods, reason = "cargo passes its settings in the environment")]

#[allow(dead_code)]
#[path = "../../../dev/xtask/src/mutants/plant.rs"]
mod plant;

/// What `plant` needs of its sibling in xtask.
mod list {
    pub(crate) struct SourceEdit {
        pub(crate) function: Option<String>,
        pub(crate) old: String,
        pub(crate) new: String,
    }
}

use plant::{Change, SourceFile};
use std::path::Path;
use std::process::Command;
use std::{env, fs};
use toml::de::{DeTable, DeValue};

/// A fixed commit, so that the subjects stay the same when the examples change.
const COMMIT: &str = "5f68f716";

/// Each module, with the file that was the root of its crate and whether its feature is on.
const MODULES: [(&str, &str, bool); 4] = [
    ("example_craq", "examples/craq/src/lib.rs", cfg!(feature = "craq")),
    ("craq_simulation", "examples/craq/simulation/main.rs", cfg!(feature = "craq")),
    ("example_omnipaxos", "examples/omnipaxos/src/lib.rs", cfg!(feature = "omnipaxos")),
    ("example_raft_rs", "examples/raft-rs/src/lib.rs", cfg!(feature = "raft-rs")),
];

/// Each edit has the end of a path, a string in that file and its replacement.
const EDITS: [(&str, &str, &str); 6] = [
    ("simulation/main.rs", "mod scenario;", "pub(crate) mod scenario;"),
    ("simulation/main.rs", "seedfast::cli::main(&[&scenario::Craq])", "ExitCode::SUCCESS"),
    // No permanently broken node, no delays around leases and no frozen clock.
    ("simulation/scenario.rs", "draw.percent(85)", "true"),
    ("simulation/scenario.rs", "0..draw.between(0, 4)", "0..0"),
    ("simulation/scenario.rs", "draw.percent(20)", "false"),
    // These two add no faults, and the judges depend on them.
    (
        "raft-rs/src/plan.rs",
        "self.stress.iter()",
        "self.stress.iter().filter(|stress| matches!(stress, Stress::FastMachines | Stress::SurvivePanics))",
    ),
];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let out = env::var("OUT_DIR").expect("cargo sets it");
    let out = Path::new(&out);
    let list = if cfg!(feature = "craq") { show("scenarios/mutants/craq.toml") } else { String::new() };
    let list = DeTable::parse(&list).expect("the list is valid").into_inner();
    let mutants = list.get("mutant").and_then(|mutants| mutants.get_ref().as_array());
    let mutants: Vec<_> = mutants.into_iter().flatten().map(|mutant| mutant.get_ref()).collect();
    let names: Vec<_> =
        mutants.iter().filter_map(|mutant| field(mutant, "id")?.strip_prefix("craq-")).collect();
    let mut root = format!("pub const CRAQ_MUTANTS: &[&str] = &{names:?};\n");
    for (module, file, _) in MODULES.into_iter().filter(|(_, _, is_on)| *is_on) {
        let (folder, _) = file.rsplit_once('/').expect("it is in a folder");
        for name in git(&["ls-tree", "-r", "--full-tree", "--name-only", COMMIT, folder]).lines() {
            let path = out.join(name);
            fs::create_dir_all(path.parent().expect("it is in a folder")).expect("OUT_DIR is writable");
            fs::write(path, planted(name, &edited(name, module), &mutants)).expect("OUT_DIR is writable");
        }
        root +=
            &format!("#[allow(warnings, clippy::all)]\n#[path = {:?}]\npub mod {module};\n", out.join(file));
    }
    fs::write(out.join("modules.rs"), root).expect("OUT_DIR is writable");
}

/// Returns a file of a crate as a file of `module`.
fn edited(name: &str, module: &str) -> String {
    let mut text = show(name);
    for (_, old, new) in EDITS.iter().filter(|(file, ..)| name.ends_with(file)) {
        assert_eq!(text.matches(old).count(), 1, "`{old}` must occur once in {name}");
        text = text.replace(old, new);
    }
    text.replace("crate::", &format!("crate::{module}::"))
        .replace(" example_craq::", " crate::example_craq::")
        .replace("seedfast::prelude", "crate::prelude")
        .replace("#[cfg(test)]", "#[cfg(false)]")
}

fn planted(name: &str, text: &str, mutants: &[&DeValue]) -> String {
    let mut changes = Vec::new();
    for (number, mutant) in (1..).zip(mutants).filter(|(_, mutant)| field(mutant, "file") == Some(name)) {
        let required = |key| field(mutant, key).expect("every mutant has it");
        let function = field(mutant, "function").map(str::to_owned);
        let edit = list::SourceEdit { function, old: required("old").into(), new: required("new").into() };
        changes.push(Change { number, id: required("id"), edits: vec![edit] });
    }
    let file = SourceFile::parse(text).expect("it compiled at that commit");
    file.plant(&changes, "crate::CRAQ_MUTANT.get()").expect("they were planted at that commit")
}

fn field<'a>(mutant: &'a DeValue, key: &str) -> Option<&'a str> {
    mutant.get(key)?.get_ref().as_str()
}

fn show(name: &str) -> String {
    git(&["show", &format!("{COMMIT}:{name}")])
}

fn git(arguments: &[&str]) -> String {
    let output = Command::new("git").args(arguments).output().expect("this feature needs git");
    assert!(output.status.success(), "this feature needs commit {COMMIT}: run `git fetch --unshallow`");
    String::from_utf8(output.stdout).expect("the sources are UTF-8")
}
