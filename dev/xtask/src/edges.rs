//! Checks the dependencies between the workspace's crates, and those of the core, with `cargo metadata` and `cargo
//! tree`.
//!
//! # Crates that are left out
//!
//! `docs/internals/dependencies.md` lists the crates in use. Read these reasons before you add one.
//!
//! | crate | why |
//! |---|---|
//! | `rand` | its sampling may change between versions |
//! | `bytes` | our buffers stay on one thread and need no atomic counts |
//! | `bincode`, `postcard` for frames | these formats are specified byte by byte |
//! | `prometheus`, `hyper` | one thread counts in cells and serves a few paths |
//! | `futures`, `async-task` | the seed has to choose what is polled first |
//! | `signal-hook`, `ctrlc` | simulated programs would inherit their handlers and statics |
//! | `rdma-sys`, `sideway`, `ibverbs` | they need clang, and we load the library at run time |
//! | `tokio-uring`, `glommio`, `monoio` | they do not fit a sans-IO loop |
//! | CRC, SipHash, `xxhash-rust` | `twox-hash` suits both short frames and whole traces, and selects AVX2 at run time |
//! | `loona-hpack` | it needs the macros of `tracing` |
//! | `httlib-hpack` | it indexes beyond a truncated block |
//! | `zerodds-hpack` | it refuses the binary metadata of gRPC |
//! | `object`, `goblin`, `insta`, `quick-xml` | they are larger than the crates that we use |
//! | `slab` | a slot needs a generation, so that a late completion matches no later operation |
//! | `socket2` in the runtimes, `hickory-resolver`, `async-trait`, `rayon` | the standard library nearly suffices |
//! | `log`, `slog` for the servers' log | the first has no fields for JSON, and the second is little maintained |
//! | `resp-rs` | its limits are constants |
//! | `memmap2` | it lacks `MAP_SYNC`, which DAX needs |
//! | `rustix` | the model of Linux would have to trap its inline calls |
//! | `redis-protocol` in the server | its decoder bounds neither recursion nor lengths |
//!
//! Of io_uring's features, `SEND_ZC` is left out because it pays only from about 16 KiB, and `SQPOLL`
//! because it takes a core.

use crate::{TaskResult, failed, shell};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;

/// The crates of the simulator, each with the workspace crates that it may depend on, as `ARCHITECTURE.md` lists them. The
/// names lack the prefix `seedfast-`.
const SIMULATOR: &[(&str, &str)] = &[
    ("stamp", ""),
    ("boundary", ""),
    ("help", ""),
    ("macros", ""),
    ("typed", "boundary"),
    ("sim", "boundary"),
    ("harness", "sim boundary"),
    ("worker", "harness sim typed"),
    ("campaign", "stamp worker harness sim macros help boundary"),
    ("containers", ""),
    ("requests", "campaign sim boundary"),
    ("init", "requests languages containers campaign sim"),
    ("languages", "sim boundary"),
    ("kernel", "languages sim boundary"),
    ("linux", "requests kernel languages containers campaign harness sim boundary"),
    ("host", "stamp linux campaign harness sim boundary"),
];

/// The other crates: the replicated core, its simulation, and the tools of this repository.
const OTHERS: &[(&str, &str)] = &[
    ("runtime", "boundary"),
    ("core", "runtime boundary"),
    ("kv", "stamp core runtime"),
    ("runtime-real", "runtime boundary"),
    ("node", "runtime-real runtime boundary"),
    ("server", "node kv runtime-real help core"),
    // A new crate optimises it, so it may use none of ours that is left unoptimised.
    ("protocol-core", "worker harness runtime-sim sim runtime typed boundary"),
    (
        "protocol",
        "stamp protocol-core replay campaign worker harness runtime-sim sim node help runtime-real runtime typed boundary",
    ),
    ("example-bank", "server core"),
    ("example-causal", "protocol"),
    ("example-tendermint", "protocol"),
    ("example-raft", "protocol"),
    ("example-releases", "protocol"),
    ("example-craq", "protocol core"),
    ("runtime-sim", "sim runtime boundary"),
    ("scenarios", "runtime-sim harness sim kv core"),
    ("replay", "campaign sim runtime boundary"),
    ("seedfast", "stamp new replay scenarios init linux containers campaign harness sim core typed boundary"),
    // A newcomer builds it first, and must not wait for any of our libraries.
    ("new", ""),
    ("components", "stamp crash-images scenarios campaign runtime-sim sim kv core"),
    ("conformance", "core"),
    ("crash-images", "sim boundary"),
    ("testkit", "core"),
    // It tests real processes of the server with the server's client, and the simulator's operations and checker.
    ("torture", "scenarios server kv core"),
    // Its disks lose data by the simulator's crash model, and it compares what recovery finds with campaigns.
    ("guest", "torture crash-images scenarios server sim kv core"),
    ("xtask", "torture guest server kv core"),
];

/// The builds of the simulator alone.
const LEAN: [&[&str]; 2] = [&["-p", "seedfast-host", "--all-features"], &["-p", "seedfast-campaign"]];

/// The crates that no build of a user's protocol compiles.
const NEVER_IN_A_PROTOCOL: &str = "core kv server linux kernel languages requests";
/// Features of `protocol`, each with the further crates that such a build does not compile.
const PROTOCOL_BUILDS: [(&str, &str); 6] = [
    ("serve", "sim harness campaign rustls"),
    ("tls", "sim harness campaign"),
    ("sim", "node runtime-real replay zerocopy"),
    ("sim,serve", "rustls"),
    // Every feature but the two for Tokio.
    ("default,tls,send,jepsen", "tokio"),
    ("serve,tokio-node", "sim harness campaign rustls"),
];

/// The builds that run no unmodified program: a protocol with its default features, and the README's first command.
const WITHOUT_PROGRAMS: [&[&str]; 2] =
    [&["-p", "seedfast-protocol"], &["-p", "seedfast", "--no-default-features", "--features", "contracts"]];
/// The crates, and the features of crates, that these leave out.
const ONLY_FOR_PROGRAMS: &str =
    "requests linux kernel languages containers init compcol flate2 ignore sha1_smol";
/// What a protocol leaves out besides. `seedfast` has these commands in every build.
const FURTHER_COMMANDS: &str = "campaign/jepsen";

/// All dependencies of the core: crates that are `no_std`.
const CORE_DEPENDENCIES: [&str; 3] = ["seedfast-boundary", "seedfast-runtime", "twox-hash"];

fn allowed() -> impl Iterator<Item = (&'static str, Vec<&'static str>)> {
    SIMULATOR.iter().chain(OTHERS).map(|(name, allowed)| (*name, allowed.split_whitespace().collect()))
}

fn short(name: &str) -> String {
    name.trim_start_matches("seedfast-").to_owned()
}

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
        let is_in_dev = |path: &Value| Path::new(&text(path)).starts_with(shell::root().join("dev"));
        if !is_in_dev(&package["manifest_path"])
            && let Some(tool) = normal.clone().find(|dependency| is_in_dev(&dependency["path"]))
        {
            return failed(format!("{} depends on {}: move that out of dev/", package["name"], tool["name"]));
        }
        let names: Vec<String> = normal.map(|dependency| text(&dependency["name"])).collect();
        edges.insert(text(&package["name"]), names);
    }
    check(&edges)?;
    for selection in LEAN {
        let built = tree(selection, "normal,build")?;
        if let Some(wrong) = beyond_the_simulator(&built) {
            return failed(format!(
                "`{}` builds `{wrong}`, which is no part of the simulator",
                selection.join(" ")
            ));
        }
        println!("`{}` builds nothing of the replicated core", selection.join(" "));
    }
    for (selection, further) in WITHOUT_PROGRAMS.into_iter().zip([FURTHER_COMMANDS, ""]) {
        if let Some(wrong) = only_for_programs(&tree(selection, "normal,build")?, further) {
            return failed(format!(
                "`{}` must not build `{wrong}`, which only programs need",
                selection.join(" ")
            ));
        }
        println!("`{}` builds nothing that only programs need", selection.join(" "));
    }
    protocol()?;
    core()
}

fn protocol() -> TaskResult {
    for (features, absent) in PROTOCOL_BUILDS {
        let selection = ["-p", "seedfast-protocol", "--no-default-features", "--features", features];
        let built = tree(&selection, "normal,build")?;
        let absent: Vec<&str> = NEVER_IN_A_PROTOCOL.split(' ').chain(absent.split(' ')).collect();
        let mut names = built.lines().filter_map(|line| line.split(' ').next());
        if let Some(wrong) = names.find(|name| absent.contains(&short(name).as_str())) {
            return failed(format!("`{}` must not build `{wrong}`", selection.join(" ")));
        }
        println!("a protocol with the features {features} builds none of {}", absent.join(", "));
    }
    Ok(())
}

fn text(value: &Value) -> String {
    short(value.as_str().unwrap_or_default())
}

/// Returns everything that cargo builds for a selection of packages, one on each line, followed by its features.
fn tree(selection: &[&str], kinds: &str) -> TaskResult<String> {
    let tree = ["tree", "-e", kinds, "--prefix", "none", "--locked", "-f", "{p} {f}"];
    shell::text(shell::cargo().args(tree).args(selection))
}

/// Returns the first crate in such a list that belongs to the workspace and not to the simulator.
fn beyond_the_simulator(built: &str) -> Option<&str> {
    let mut names = built.lines().filter_map(|line| line.split(' ').next());
    names.find(|name| OTHERS.iter().any(|(other, _)| *other == short(name)))
}

/// Returns the first entry of [`ONLY_FOR_PROGRAMS`] or of `further` that such a list has.
fn only_for_programs(built: &str, further: &'static str) -> Option<&'static str> {
    ONLY_FOR_PROGRAMS.split(' ').chain(further.split_whitespace()).find(|entry| {
        let (name, feature) = entry.split_once('/').unwrap_or((entry, ""));
        built.lines().filter_map(|line| line.split_once(' ')).any(|(package, rest)| {
            short(package) == name
                && (feature.is_empty() || rest.split([' ', ',']).any(|word| word == feature))
        })
    })
}

fn check(edges: &BTreeMap<String, Vec<String>>) -> TaskResult {
    for (name, dependencies) in edges {
        let Some((_, allowed)) = allowed().find(|(known, _)| known == name) else {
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
    match allowed().find(|(known, _)| !edges.contains_key(*known)) {
        Some((missing, _)) => failed(format!("the workspace no longer has the crate `{missing}`")),
        None => Ok(()),
    }
}

fn core() -> TaskResult {
    let built = tree(&["-p", "seedfast-core"], "normal,build")?;
    let names =
        built.lines().skip(1).filter_map(|line| line.split(' ').next()).filter(|name| !name.is_empty());
    for name in names {
        if !CORE_DEPENDENCIES.contains(&name) {
            return failed(format!("seedfast-core depends on `{name}`, which is not an allowed dependency"));
        }
    }
    // Whether a dependency uses `std` is a feature; that the core itself is `no_std` is an attribute in its source.
    let features = tree(&["-p", "seedfast-core"], "normal,features")?;
    if let Some(line) = features.lines().find(|line| line.contains("feature \"std\"")) {
        return failed(format!("a dependency of seedfast-core uses the standard library: {line}"));
    }
    for file in ["crates/boundary/src/lib.rs", "crates/runtime/src/lib.rs", "core/src/lib.rs"] {
        let source = shell::read(&shell::root().join(file))?;
        for attribute in ["#![no_std]", "#![forbid(unsafe_code)]"] {
            if !source.lines().any(|line| line == attribute) {
                return failed(format!("{file} no longer contains {attribute}"));
            }
        }
    }
    println!("{:22} is no_std, forbids unsafe, depends on {}", "seedfast-core", CORE_DEPENDENCIES.join(", "));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workspace() -> BTreeMap<String, Vec<String>> {
        allowed()
            .map(|(name, allowed)| (name.into(), allowed.iter().map(|a| (*a).into()).collect()))
            .collect()
    }

    #[test]
    fn an_edge_that_is_not_allowed_is_refused() {
        assert!(check(&workspace()).is_ok());
        let mut wrong = workspace();
        wrong.get_mut("harness").unwrap().push("core".into());
        assert!(check(&wrong).is_err());
        let mut unknown = workspace();
        unknown.insert("unlisted".into(), vec![]);
        assert!(check(&unknown).is_err());
    }

    #[test]
    fn a_feature_or_a_crate_for_programs_is_found() {
        let lean = "other v1.0.0 jepsen\nseedfast-campaign v0.1.5 (/jepsen/campaign) commands";
        assert_eq!(only_for_programs(lean, FURTHER_COMMANDS), None);
        assert_eq!(only_for_programs(&format!("{lean},jepsen"), FURTHER_COMMANDS), Some("campaign/jepsen"));
        assert_eq!(only_for_programs(&format!("{lean}\ncompcol v0.8.0 "), ""), Some("compcol"));
    }

    #[test]
    fn a_build_with_a_crate_of_the_core_is_not_lean() {
        let lean = "seedfast-host v0.1.2\nserde v1.0.0\nseedfast-sim v0.1.2\n";
        assert_eq!(beyond_the_simulator(lean), None);
        assert_eq!(beyond_the_simulator(&format!("{lean}seedfast-kv v0.1.2\n")), Some("seedfast-kv"));
    }
}
