//! Ruby. Its runners report in JUnit XML.

mod errors;
#[cfg(feature = "projects")]
mod project;

use crate::Language;
use crate::frames::{FrameOwner, LibraryFile, LibraryPaths};
use crate::runtimes::{CodeKind, RuntimeHooks};
use crate::starts::StartHooks;
use crate::suites::TestRunners;

pub(crate) const LANGUAGE: Language = Language {
    errors: errors::FORMAT,
    libraries: LibraryPaths {
        of_script,
        of_object: |name| name.starts_with("libruby").then_some(FrameOwner::Dependency),
        ..LibraryPaths::NONE
    },
    tests: TestRunners {
        summary: |_, line| line.starts_with("0 examples, 0 failures").then_some((0, 0)),
        ..TestRunners::NONE
    },
    start: StartHooks { cache_directories: "bootsnap", ..StartHooks::NONE },
    runtime: RuntimeHooks {
        code_kind: |name, _| name.starts_with("libruby").then_some(CodeKind::Interpreter),
        ..RuntimeHooks::NONE
    },
    #[cfg(feature = "projects")]
    project: Some(project::KIND),
};

fn of_script<'a>(_: &str, path: &'a str) -> Option<LibraryFile<'a>> {
    match (path.rsplit_once("/gems/"), path.split_once("/lib/ruby/")) {
        // A project in another language may have a folder of that name.
        (Some((_, file)), _) if file.ends_with(".rb") || file.contains("/exe/") => {
            Some((FrameOwner::Dependency, file))
        }
        (_, Some((_, file))) => Some((FrameOwner::Runtime, file)),
        _ => path.starts_with("<internal:").then_some((FrameOwner::Runtime, path)),
    }
}
