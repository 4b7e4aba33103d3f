//! CPython, with pytest and `unittest`.
//!
//! Seedfast supplies missing bytecode to CPython 3.7 or newer, so no `__pycache__` appears. An embedded interpreter
//! gets none. `env.SEEDFAST_BYTECODE = "0"` turns that off, for an import hook that needs the source. With
//! `SEEDFAST_LOG_STARTS=1`, `seedfast` shows how each program started.

mod bytecode;
pub(crate) mod errors;
mod inspector;
#[cfg(feature = "projects")]
mod project;
mod reports;
mod templates;

use crate::Language;
use crate::frames::{FrameOwner, LibraryFile, LibraryPaths, portable};
use crate::runtimes::{CodeKind, RuntimeHooks};
use crate::starts::StartHooks;
use crate::suites::{HookVariable, TestRunners};
use crate::text::begins_with_any;

const RUNNERS: &[&str] = &["pytest", "unittest"];

pub(crate) const LANGUAGE: Language = Language {
    errors: errors::FORMAT,
    libraries: LibraryPaths {
        dependency_sources: "-packages/ /conda/ /conda-bld/",
        is_standard: |_, path| path.contains("/lib/python"),
        of_script,
        of_object,
        ..LibraryPaths::NONE
    },
    tests: TestRunners {
        names: RUNNERS,
        hooks: &[
            ("site-packages/sitecustomize.py", include_str!("hooks/sitecustomize.py")),
            ("site-packages/seedfast_suite.py", include_str!("hooks/seedfast_suite.py")),
            ("site-packages/seedfast_pytest.py", include_str!("hooks/seedfast_pytest.py")),
        ],
        variables: &[
            HookVariable {
                runners: RUNNERS,
                name: "PYTHONPATH",
                element: "/opt/seedfast/site-packages",
                separator: ":",
            },
            HookVariable {
                runners: &["pytest"],
                name: "PYTEST_PLUGINS",
                element: "seedfast_pytest",
                separator: ",",
            },
        ],
        reports: &[reports::pytest, reports::pytest_summary, reports::unittest],
        summary: reports::summary,
        ..TestRunners::NONE
    },
    start: StartHooks {
        templates: Some(&templates::PythonTemplates),
        bytecode: Some(bytecode::FORMAT),
        cache_directories: "__pycache__ .pytest_cache",
        probed_paths: "/etc/python",
        ..StartHooks::NONE
    },
    runtime: RuntimeHooks {
        inspector: Some(inspector::INSPECTOR),
        code_kind: |name, _| begins_with_any(name, "python libpython").then_some(CodeKind::Interpreter),
        ..RuntimeHooks::NONE
    },
    #[cfg(feature = "projects")]
    project: Some(project::KIND),
};

fn of_script<'a>(function: &str, path: &'a str) -> Option<LibraryFile<'a>> {
    if let Some((_, file)) = path.rsplit_once("-packages/") {
        return Some((FrameOwner::Dependency, file));
    }
    if let Some((_, file)) = path.split_once("/lib/python").and_then(|(_, rest)| rest.split_once('/')) {
        return Some((FrameOwner::Runtime, file));
    }
    // Cython keeps the path that a file had when its package was built.
    if !path.starts_with('/') && [".pyx", ".pxd", ".pxi"].iter().any(|ending| path.ends_with(ending)) {
        return Some((FrameOwner::Dependency, path));
    }
    // pip writes such a script for each command of a package.
    let is_launcher = function == "<module>"
        && path.rsplit_once("bin/").is_some_and(|(_, name)| !name.contains(['.', '/']));
    // Frozen modules, and the wrappers that libraries generate, have such a name in place of a path.
    let is_generated = path.starts_with('<') && !["<string>", "<stdin>"].contains(&path);
    (is_launcher || is_generated).then(|| (FrameOwner::Runtime, portable(path)))
}

fn of_object(name: &str) -> Option<FrameOwner> {
    (name.contains(".cpython-") || begins_with_any(name, "python libpython"))
        .then_some(FrameOwner::Dependency)
}
