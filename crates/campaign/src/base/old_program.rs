//! The program of `--upgrade-from`.
//!
//! The name of a scenario ends with its *label*, as in `raft --upgrade-from raft-1.4@0123456789abcdef`, so bundles, shards
//! and regressions identify it as they do the values of `--set`. A label is only shown and compared. The path comes from
//! the command line alone, so no file can make a command start a program.

use crate::base::files;
use crate::base::text::shell_word;
use crate::base::user_error::UserError;
use std::cell::RefCell;
use std::path::Path;

pub(crate) use seedfast_harness::reporting::{OLD_PROGRAM_FAILED, UPGRADE_FROM};

/// The program that the user has named.
#[derive(Clone)]
pub(crate) struct NamedProgram {
    /// As it was typed.
    pub(crate) path: String,
    pub(crate) label: String,
}

thread_local! {
    static NAMED: RefCell<Option<NamedProgram>> = const { RefCell::new(None) };
}

fn is_plain(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "._-".contains(letter)
}

/// Runs `work` with an old program for every scenario that it looks up. It gets the label.
pub fn with_old_program<T>(path: &str, work: impl FnOnce(&str) -> T) -> Result<T, UserError> {
    let unreadable = |why: &str| {
        UserError::new(format!(
            "{UPGRADE_FROM}: {path} cannot be read ({why}); name the executable of the deployed release"
        ))
    };
    // Reading a device or a pipe might never end.
    if !std::fs::metadata(path).map_err(|error| unreadable(&files::plain(&error)))?.is_file() {
        return Err(unreadable("it is no regular file"));
    }
    let checksum = files::checksum(Path::new(path)).map_err(|error| unreadable(&files::plain(&error)))?;
    let name = Path::new(path).file_name().unwrap_or_default().to_string_lossy();
    let label = format!("{}@{checksum:016x}", name.replace(|letter| !is_plain(letter), "_"));
    NAMED.set(Some(NamedProgram { path: path.to_owned(), label: label.clone() }));
    let result = work(&label);
    NAMED.take();
    Ok(result)
}

pub(crate) fn named() -> Option<NamedProgram> {
    NAMED.with_borrow(Clone::clone)
}

/// Splits the label off the name of a scenario.
pub(crate) fn split(scenario: &str) -> (&str, Option<&str>) {
    let labelled = || {
        let (before, label) = scenario.rsplit_once(' ')?;
        let (name, hash) = label.split_once('@')?;
        let rest = before.strip_suffix(UPGRADE_FROM)?.strip_suffix(' ')?;
        name.chars().chain(hash.chars()).all(is_plain).then_some((rest, Some(label)))
    };
    labelled().unwrap_or((scenario, None))
}

/// Whether two labels are those of one executable, which may have been renamed.
pub(crate) fn is_same(one: &str, other: &str) -> bool {
    one.rsplit('@').next() == other.rsplit('@').next()
}

/// Formats the flag for a shell, after a blank.
pub(crate) fn flag(label: &str) -> String {
    named()
        .map_or_else(|| unnamed_flag(label), |named| format!(" {UPGRADE_FROM} {}", shell_word(&named.path)))
}

/// Formats the flag for a reader who has to fill in the directory.
pub(crate) fn unnamed_flag(label: &str) -> String {
    format!(" {UPGRADE_FROM} DIRECTORY/{}", label.split('@').next().unwrap_or_default())
}
