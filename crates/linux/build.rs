//! If `seedfast-kernel` has found that the target cannot run the model, derives the methods of the `Cluster` in
//! `src/unsupported.rs` from the signatures of the real one, so that a new setting needs no second definition.

use std::path::Path;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rustc-check-cfg=cfg(has_model)");
    println!("cargo::rerun-if-changed=build.rs");
    let variable = |name: &str| env::var(name).unwrap_or_default();
    if variable("DEP_SEEDFAST_KERNEL_HAS_MODEL") == "1" {
        println!("cargo::rustc-cfg=has_model");
        return Ok(());
    }
    println!("cargo::rerun-if-changed=src");
    let own = fs::read_to_string("src/unsupported.rs")?;
    let mut methods = signatures(Path::new("src"))?;
    methods.retain(|signature| {
        let name = signature.split(['(', '<']).next().unwrap_or_default();
        !own.contains(&format!("pub fn {name}("))
    });
    methods.sort();
    let methods: String = methods.iter().map(|signature| format!("pub fn {signature}{{ self }}\n")).collect();
    fs::write(Path::new(&variable("OUT_DIR")).join("settings.rs"), format!("impl Cluster {{\n{methods}}}\n"))
}

/// Returns the signatures of the public methods of `Cluster` below a directory, from their names on. It relies on the
/// layout of rustfmt, because every user would have to build a parser.
fn signatures(directory: &Path) -> io::Result<Vec<String>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            found.extend(signatures(&path)?);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            for rest in fs::read_to_string(path)?.split("\nimpl Cluster {").skip(1) {
                let block = rest.split("\n}").next().unwrap_or_default();
                let methods = block.split("\n    pub fn ").skip(1);
                found.extend(methods.filter_map(|method| Some(method.split_once('{')?.0.to_owned())));
            }
        }
    }
    Ok(found)
}
