//! C and C++, whose libraries most other runtimes use too.

use crate::Language;
use crate::errors::ErrorFormat;
use crate::errors::watch::{ErrorSeverity, ErrorSign};
use crate::frames::{FrameOwner, LibraryPaths};
use crate::text::{begins_with_any, contains_any};

pub(crate) const LANGUAGE: Language = Language {
    errors: ErrorFormat { sign, trailers: &["make:", "make[", "Aborted"], ..ErrorFormat::NONE },
    libraries: LibraryPaths {
        dependency_sources: "third_party/",
        is_standard,
        of_object,
        ..LibraryPaths::NONE
    },
    ..Language::NONE
};

fn sign(line: &str) -> Option<ErrorSign> {
    begins_with_any(
        line.strip_prefix("SUMMARY: ")?,
        "AddressSanitizer: ThreadSanitizer: UndefinedBehaviorSanitizer:",
    )
    .then_some(ErrorSign::Unhandled(ErrorSeverity::Fatal))
}

fn is_standard(function: &str, path: &str) -> bool {
    contains_any(path, "/usr/include/ /include/c++/ <")
        || (path.is_empty() && begins_with_any(function, "std:: __ _start pthread_"))
}

fn of_object(name: &str) -> Option<FrameOwner> {
    begins_with_any(name, "libc. libpthread ld- libstdc++ libc++ libgcc").then_some(FrameOwner::Runtime)
}
