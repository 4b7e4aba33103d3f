//! Go, with `go test`.

pub(crate) mod binaries;
mod compiler;
mod dump;
mod errors;
#[cfg(feature = "projects")]
mod project;
mod reports;
mod table;

use crate::Language;
use crate::frames::LibraryPaths;
use crate::runtimes::RuntimeHooks;
use crate::suites::TestRunners;

/// The directories of Go's standard library.
const PACKAGES: &str = "archive bufio bytes compress container context crypto database encoding errors fmt hash html \
    internal io iter log maps math mime net os path reflect regexp runtime slices sort strconv strings sync syscall \
    testing text time unicode unique weak";

pub(crate) const LANGUAGE: Language = Language {
    errors: errors::FORMAT,
    libraries: LibraryPaths { dependency_sources: "vendor/ @v", is_standard, ..LibraryPaths::NONE },
    tests: TestRunners {
        names: &["go"],
        program: Some(&binaries::GoBinary),
        compiler: Some(compiler::COMPILER),
        reports: &[reports::failed_test],
        summary: reports::summary,
        ..TestRunners::NONE
    },
    runtime: RuntimeHooks {
        dump: Some(dump::DUMP),
        function_table: table::read,
        // `crypto` may also verify its own bytes.
        quiet_functions: "runtime. internal/runtime/maps internal/poll internal/godebug net. net/ crypto/ \
            syscall. sync.(*Pool) sync.(*pool",
        // Channels share their locks with the scheduler.
        switching_functions: "runtime.chansend runtime.chanrecv runtime.closechan runtime.selectgo",
        ..RuntimeHooks::NONE
    },
    #[cfg(feature = "projects")]
    project: Some(project::KIND),
    ..Language::NONE
};

fn is_standard(function: &str, path: &str) -> bool {
    let has_standard_name = || PACKAGES.split(' ').any(|own| function.split(['/', '.']).next() == Some(own));
    // Stripped and before Go 1.20, an inlined lock has the name of its caller and the file of the library.
    let is_in = |own: &str| {
        path.starts_with(own)
            || path.contains(&format!("src/{own}"))
            || path.contains(&format!("internal/{own}"))
    };
    (path.ends_with(".go") || path.ends_with(".s"))
        && (has_standard_name()
            || ["sync/mutex.go", "sync/rwmutex.go", "sync/atomic/", "runtime/"].into_iter().any(is_in))
}
