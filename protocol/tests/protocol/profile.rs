//! The crates that the profile of `seedfast new` leaves unoptimised must not slow the user's own code.
//!
//! If a dependency has compiled a generic function that is `inline(never)`, rustc links to that copy instead of compiling
//! another. The sorts of std are such functions, and are 20 times as slow at level 0.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;

const MANIFEST: &str = include_str!("../../../crates/new/template/Cargo.toml.in");
/// Every sort of std drops this guard, and the symbol of that drop names the type of the items.
const SORT_GUARD: &str = "core::slice::sort::shared::smallsort::CopyOnDrop<";

fn unoptimised_crates() -> BTreeSet<String> {
    let lines = MANIFEST.lines().filter(|line| line.contains("opt-level = 0"));
    lines.filter_map(|line| line.split([' ', '.']).next()).map(str::to_owned).collect()
}

/// Returns the latest build of a crate. The workspace leaves these crates unoptimised too, so nothing in them is inlined.
fn library(name: &str) -> PathBuf {
    let program = std::env::current_exe().unwrap();
    // Each build is in `build/PACKAGE/HASH/out`.
    let package = program.ancestors().nth(4).unwrap().join(name);
    let outputs = package.read_dir().into_iter().flatten().map(|build| build.unwrap().path().join("out"));
    let files = outputs.flat_map(|out| out.read_dir().into_iter().flatten()).map(|file| file.unwrap().path());
    let builds = files.filter(|path| path.extension().is_some_and(|extension| extension == "rlib"));
    let latest = builds.max_by_key(|path| path.metadata().unwrap().modified().unwrap());
    latest.unwrap_or_else(|| panic!("the template's profile names {name}, which is no dependency"))
}

/// Returns the types that a crate sorts with std, also to collect them into a B-tree.
fn sorted_types(name: &str) -> BTreeSet<String> {
    let listed = Command::new("nm").arg("--demangle").arg(library(name)).output().unwrap();
    assert!(listed.status.success(), "{}", String::from_utf8_lossy(&listed.stderr));
    let symbols = String::from_utf8_lossy(&listed.stdout);
    let types = symbols.lines().filter_map(|line| line.split_once(SORT_GUARD)?.1.strip_suffix(">>"));
    types.map(str::to_owned).collect()
}

/// Whether a type consists only of primitives, strings and the types of the boundary, which any protocol may sort.
fn is_common(sorted: &str) -> bool {
    let mut paths = sorted.split(['(', ')', '<', '>', '[', ']', ',', ';', '&', ' ']);
    paths.all(|path| {
        !path.contains("::")
            || path.starts_with("seedfast_boundary::")
            || ["alloc::string::String", "alloc::vec::Vec", "core::option::Option"].contains(&path)
    })
}

#[test]
fn no_unoptimised_crate_sorts_a_common_type() {
    let mut sorts = Vec::new();
    for name in unoptimised_crates() {
        sorts.extend(sorted_types(&name).into_iter().map(|sorted| (name.clone(), sorted)));
    }
    assert!(!sorts.is_empty(), "no symbol contains `{SORT_GUARD}`: adapt it to this version of std");

    sorts.retain(|(_, sorted)| is_common(sorted));
    assert!(
        sorts.is_empty(),
        "a user's sorts would link to unoptimised code: {sorts:?}; use `SharedSort` or `CollectTree` of \
         `seedfast_sim::sorting` there, or let the template optimise the crate"
    );
}
