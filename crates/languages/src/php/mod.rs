//! PHP.

#[cfg(feature = "projects")]
mod project;

use crate::Language;
use crate::errors::watch::{ErrorSeverity, ErrorSign};
use crate::errors::{ErrorFormat, class_and_message};
use crate::frames::{FrameOwner, LibraryFile, LibraryPaths, script_frame};
use crate::text::{before, path_and_line};
use seedfast_sim::ProgramError;

pub(crate) const LANGUAGE: Language = Language {
    errors: ErrorFormat { sign, read_failure, ..ErrorFormat::NONE },
    libraries: LibraryPaths { of_script, ..LibraryPaths::NONE },
    #[cfg(feature = "projects")]
    project: Some(project::KIND),
    ..Language::NONE
};

fn sign(line: &str) -> Option<ErrorSign> {
    line.starts_with("PHP Fatal error:").then_some(ErrorSign::Message(ErrorSeverity::Exception))
}

fn of_script<'a>(_: &str, path: &'a str) -> Option<LibraryFile<'a>> {
    let (_, file) = path.rsplit_once("/vendor/").or(path.split_once("/usr/share/php/"))?;
    file.ends_with(".php").then_some((FrameOwner::Dependency, file))
}

/// Reads one error of PHPUnit: the name of the test, the message, and `PATH:LINE` for each frame.
fn phpunit_error(lines: &[&str]) -> Option<ProgramError> {
    let places = lines.iter().filter_map(|line| path_and_line(line));
    let places = places.filter(|(path, _)| path.starts_with('/') && path.ends_with(".php"));
    let frames: Vec<_> = places.map(|(path, number)| script_frame("", path, number).1).collect();
    let message = lines.iter().find(|line| !line.is_empty() && !before(line, " ").contains("::"))?;
    (!frames.is_empty()).then(|| ProgramError { frames, ..class_and_message(message) })
}

fn read_failure(lines: &[&str]) -> Option<ProgramError> {
    let mut chain = lines.split(|line| *line == "Caused by").filter_map(phpunit_error);
    let error = chain.next()?;
    Some(ProgramError { causes: chain.collect(), ..error })
}
