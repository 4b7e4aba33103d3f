//! Rust, with `cargo test`.

mod binaries;
mod compiler;
mod errors;
mod reports;

use crate::Language;
use crate::frames::LibraryPaths;
use crate::suites::TestRunners;
use crate::text::{begins_with_any, contains_any};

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
        ..TestRunners::NONE
    },
};

fn is_standard(function: &str, path: &str) -> bool {
    contains_any(path, "/rustc/ /rustlib/ /rust/deps/")
        || (path.is_empty() && begins_with_any(function, "std:: core:: alloc::"))
}
