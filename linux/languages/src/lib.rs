//! What Seedfast knows about languages, their runtimes and their test runners. It has no stable interface.
//!
//! Each language is a private folder that fills in one `Language`. The other modules define those hooks, and call them
//! for the kernel, the cluster and `init`. `docs/internals/languages.md` describes how to add one.
#![forbid(unsafe_code)]
#![allow(missing_docs, rustdoc::private_intra_doc_links, reason = "it is no interface")]

mod errors;
mod frames;
#[cfg(feature = "projects")]
mod projects;
mod runtimes;
mod starts;
mod suites;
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

#[doc(hidden)]
pub mod __private {
    pub use crate::errors::printed::PrintedError;
    pub use crate::errors::watch::{FailedExit, RuntimeErrors, refuses_service};
    pub use crate::errors::words::{HINTS, is_marked};
    pub use crate::errors::{ErrorReport, last_error, read_errors};
    pub use crate::frames::{
        FrameOwner, OwnedFrame, TOP_FRAMES, function_name, native_frame, portable, script_frame, source_frame,
    };
    pub use crate::starts::ProgramStart;

    #[cfg(feature = "projects")]
    pub mod projects {
        pub use crate::projects::*;
    }

    pub mod runtimes {
        pub use crate::runtimes::*;
    }

    pub mod starts {
        pub use crate::starts::*;
    }

    pub mod suites {
        pub use crate::suites::*;
    }
}
