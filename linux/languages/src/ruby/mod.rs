//! Ruby. Its runners report in JUnit XML.

mod errors;

use crate::Language;
use crate::frames::{FrameOwner, LibraryFile, LibraryPaths};

pub(crate) const LANGUAGE: Language = Language {
    errors: errors::FORMAT,
    libraries: LibraryPaths {
        of_script,
        of_object: |name| name.starts_with("libruby").then_some(FrameOwner::Dependency),
        ..LibraryPaths::NONE
    },
    ..Language::NONE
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
