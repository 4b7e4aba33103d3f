//! Rust, with `cargo test`.

mod binaries;
mod compiler;
mod errors;
#[cfg(feature = "projects")]
mod project;
mod reports;

use crate::Language;
use crate::frames::LibraryPaths;
use crate::suites::TestRunners;
use crate::text::{begins_with_any, contains_any};

/// Parts of the symbols of code that runs often and is well tested, for the nodes that are functions.
pub const WELL_TESTED_CRATES: [&[u8]; 21] = [
    b"5bytes5bytes",
    b"bytes..bytes",
    b"bytes_mut",
    b"5hyper",
    b"hyper_util",
    b"7reqwest",
    b"4want",
    b"futures_channel",
    b"atomic_waker",
    b"5tokio",
    b"tokio..",
    b"3mio",
    b"parking_lot",
    b"crossbeam",
    b"rayon_core",
    b"seedfast_kernel",
    b"seedfast_linux",
    b"std..thread",
    b"9drop_slow",
    b"3std6thread",
    b"3sys6thread",
];

pub(crate) const LANGUAGE: Language = Language {
    errors: errors::FORMAT,
    libraries: LibraryPaths {
        dependency_sources: "/registry/src/ /git/checkouts/ vendor/",
        is_standard,
        ..LibraryPaths::NONE
    },
    tests: TestRunners {
        names: &["cargo"],
        program: Some(&binaries::RustBinary),
        compiler: Some(compiler::COMPILER),
        reports: &[reports::failed_test],
        summary: reports::summary,
        ..TestRunners::NONE
    },
    #[cfg(feature = "projects")]
    project: Some(project::KIND),
    ..Language::NONE
};

fn is_standard(function: &str, path: &str) -> bool {
    contains_any(path, "/rustc/ /rustlib/ /rust/deps/")
        || (path.is_empty() && begins_with_any(function, "std:: core:: alloc::"))
}
