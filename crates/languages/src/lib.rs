//! What Seedfast knows about languages, their runtimes and their test runners.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! Each language is a private folder that fills in one `Language`. The other modules define those hooks, and call them
//! for the kernel, the cluster and `init`.
//!
//! A program in any language runs without support for that language, and any runner that writes JUnit XML can be a
//! suite. Support adds the classes and frames of errors, faster starts, and a draft from `seedfast init`.
//!
//! This crate must not depend on the kernel, because a program that links the kernel gets its replacements for libc.
//!
//! A `Language` has these fields:
//!
//! | field | hooks | defined in | example |
//! |---|---|---|---|
//! | `errors` | reads a printed error into class, message, frames and causes; recognises a crash of the runtime | `errors/mod.rs` | `java/errors.rs` |
//! | `libraries` | decides which frames are not the user's | `frames.rs` | `ruby/mod.rs` |
//! | `tests` | lists and selects tests, and reads their results | `suites/mod.rs` | `go/binaries.rs`, `python/hooks/` |
//! | `start` | adds options, plans cached starts, supplies bytecode | `starts.rs` | `java/options.rs` |
//! | `runtime` | gets the stacks of a hang; says where threads are preempted | `runtimes.rs` | `go/dump.rs` |
//! | `project` | finds the environment, the program, the tests and the migrations for `init` | `projects/mod.rs` | `ruby/project.rs` |
//!
//! # Adding a language
//!
//! 1. Create its folder, and set only the hooks that it needs. This module reads the errors of Lua:
//!
//!    ```text
//!    //! Lua.
//!
//!    use crate::Language;
//!    use crate::errors::ErrorFormat;
//!    use crate::errors::stack::read_stack;
//!    use crate::frames::{OwnedFrame, script_frame};
//!    use crate::text::path_and_line;
//!
//!    pub(crate) const LANGUAGE: Language = Language {
//!        errors: ErrorFormat { read: |lines, at| read_stack(lines, at, frame, &[]), ..ErrorFormat::NONE },
//!        ..Language::NONE
//!    };
//!
//!    /// Reads `shop.lua:12: in function 'pay'`.
//!    fn frame(line: &str) -> Option<OwnedFrame> {
//!        let (place, function) = line.strip_prefix('\t')?.split_once(": in function ")?;
//!        let (path, number) = path_and_line(place)?;
//!        Some(script_frame(function.trim_matches('\''), path, number))
//!    }
//!    ```
//!
//! 2. In `lib.rs`, declare the module and add `lua::LANGUAGE` to `LANGUAGES`.
//! 3. Put real output into `errors.txt` in its folder, below a line `## NAME`.
//!    `cargo test -p seedfast --test command languages` prints what was read; check those lines and append them.
//!
//! Every reader sees the output of every program, so it must accept only its own format. A new name in `tests.names` is
//! a value of the key `runner`: renew its page with `UPDATE_EXPECT=1 cargo test -p seedfast --test command reference`.
//!
//! A cluster file finds environments of Python and conda, and `node_modules`, by itself
//! (`crates/linux/src/cluster/file/projects.rs`). Any other interpreter outside `/usr` needs `machine_paths`, which the hook
//! `project` can add to a draft.
#![forbid(unsafe_code)]
#![allow(missing_docs, rustdoc::private_intra_doc_links, reason = "it is no interface")]

pub mod buffers;
mod errors;
mod frames;
#[cfg(feature = "projects")]
pub mod projects;
pub mod runtimes;
pub mod starts;
pub mod suites;
mod text;

mod c;
mod dotnet;
mod go;
mod java;
mod node;
mod php;
mod python;
mod ruby;
mod rust;

pub use errors::outages::outage;
pub use errors::printed::PrintedError;
pub use errors::watch::{FailedExit, RuntimeErrors, refuses_service};
pub use errors::words::{HINTS, is_assertion, is_marked};
pub use errors::{ErrorReport, last_error, read_errors};
pub use frames::{
    FrameOwner, OwnedFrame, TOP_FRAMES, function_name, native_frame, portable, script_frame, source_frame,
};
pub use starts::ProgramStart;

/// Of two languages that fit, the earlier is chosen. Node is last, because a project in any language may have a
/// `package.json` for its pages.
static LANGUAGES: &[Language] = &[
    rust::LANGUAGE,
    go::LANGUAGE,
    python::LANGUAGE,
    ruby::LANGUAGE,
    java::LANGUAGE,
    c::LANGUAGE,
    dotnet::LANGUAGE,
    php::LANGUAGE,
    node::LANGUAGE,
];

/// The hooks of one language. It takes those that it does not need from the `NONE` of each type.
struct Language {
    errors: errors::ErrorFormat,
    libraries: frames::LibraryPaths,
    tests: suites::TestRunners,
    start: starts::StartHooks,
    runtime: runtimes::RuntimeHooks,
    #[cfg(feature = "projects")]
    project: Option<projects::ProjectKind>,
}

impl Language {
    const NONE: Self = Language {
        errors: errors::ErrorFormat::NONE,
        libraries: frames::LibraryPaths::NONE,
        tests: suites::TestRunners::NONE,
        start: starts::StartHooks::NONE,
        runtime: runtimes::RuntimeHooks::NONE,
        #[cfg(feature = "projects")]
        project: None,
    };
}

/// Returns the words of a list that each language has.
fn words_of_all(list: fn(&Language) -> &'static str) -> impl Iterator<Item = &'static str> {
    LANGUAGES.iter().flat_map(move |language| list(language).split_ascii_whitespace())
}
