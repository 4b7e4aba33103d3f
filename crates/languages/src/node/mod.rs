//! Node.js, with Jest, Vitest, Mocha, AVA, tape and its own runner.

mod errors;
mod inspector;
#[cfg(feature = "projects")]
mod project;
mod reports;

use crate::Language;
use crate::frames::{FrameOwner, LibraryFile, LibraryPaths};
use crate::runtimes::{CodeKind, ExportTest, RuntimeHooks};
use crate::starts::{ProgramStart, StartHooks};
use crate::suites::{HookVariable, ProgramRunner, TestRunners};
use crate::text::begins_with_any;

const RUNNERS: &[&str] = &["jest", "vitest", "node", "mocha", "ava", "tape"];

pub(crate) const LANGUAGE: Language = Language {
    errors: errors::FORMAT,
    libraries: LibraryPaths { of_script, of_object, ..LibraryPaths::NONE },
    tests: TestRunners {
        names: RUNNERS,
        hooks: &[
            ("node_modules/seedfast/preload.cjs", include_str!("hooks/preload.cjs")),
            ("node_modules/seedfast/suite.cjs", include_str!("hooks/suite.cjs")),
            ("node_modules/seedfast/jest.cjs", include_str!("hooks/jest.cjs")),
            ("node_modules/seedfast/empty.cjs", ""),
            ("node_modules/seedfast/vitest.cjs", include_str!("hooks/vitest.cjs")),
            ("node_modules/seedfast/vitest_runner.mjs", include_str!("hooks/vitest_runner.mjs")),
            ("node_modules/seedfast/node.cjs", include_str!("hooks/node.cjs")),
            ("node_modules/seedfast/mocha.cjs", include_str!("hooks/mocha.cjs")),
            ("node_modules/seedfast/ava.cjs", include_str!("hooks/ava.cjs")),
            ("node_modules/seedfast/ava_worker.mjs", include_str!("hooks/ava_worker.mjs")),
            ("node_modules/seedfast/tape.cjs", include_str!("hooks/tape.cjs")),
        ],
        variables: &[HookVariable {
            runners: RUNNERS,
            name: "NODE_OPTIONS",
            element: "--require=/opt/seedfast/node_modules/seedfast/preload.cjs",
            separator: " ",
        }],
        program: Some(&NodeTestFile),
        reports: &[reports::jest, reports::vitest, reports::tap, reports::node_spec],
        summary: reports::summary,
        ..TestRunners::NONE
    },
    start: StartHooks { cache_directories: "node-compile-cache v8-compile-cache jest_", ..StartHooks::NONE },
    runtime: RuntimeHooks { inspector: Some(inspector::INSPECTOR), code_kind, ..RuntimeHooks::NONE },
    #[cfg(feature = "projects")]
    project: Some(project::KIND),
};

fn of_script<'a>(_: &str, path: &'a str) -> Option<LibraryFile<'a>> {
    match path.rsplit_once("node_modules/") {
        Some((_, file)) => Some((FrameOwner::Dependency, file)),
        None => path.starts_with("node:").then_some((FrameOwner::Runtime, path)),
    }
}

fn code_kind(name: &str, exports: ExportTest<'_>) -> Option<CodeKind> {
    // Many servers are called `node` too.
    let is_node = name.starts_with("libnode.") || (name == "node" && exports("node_module_register"));
    is_node.then_some(CodeKind::Interpreter)
}

fn of_object(name: &str) -> Option<FrameOwner> {
    (name == "node" || begins_with_any(name, "libnode libuv")).then_some(FrameOwner::Dependency)
}

/// The process that `node --test` starts for a file.
struct NodeTestFile;

impl ProgramRunner for NodeTestFile {
    fn name(&self) -> &'static str {
        "node"
    }

    fn recognise<'a>(&self, start: &'a ProgramStart) -> Option<&'a str> {
        start.variable("NODE_TEST_CONTEXT").map(|_| start.file_name())
    }

    fn select(&self, start: &mut ProgramStart, name: &str) {
        start.set_variable("SEEDFAST_TEST", name);
    }
}
