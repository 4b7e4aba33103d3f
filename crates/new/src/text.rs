//! Formats values for the files of a new crate, and for the messages about it.

use std::io;
use std::path::Path;

/// Quotes a string for TOML and YAML, which both read these escapes.
pub(crate) fn quoted(text: &str) -> String {
    let escape = |character: char| match character {
        '"' | '\\' => format!("\\{character}"),
        _ if character.is_control() => format!("\\u{:04x}", u32::from(character)),
        _ => character.to_string(),
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}

/// Formats a path as an argument of a shell's command, which must not be taken for an option.
pub(crate) fn shell_path(path: &Path) -> String {
    let path = path.to_string_lossy();
    let word = if path.starts_with('-') { format!("./{path}") } else { path.into_owned() };
    shlex::Quoter::new().allow_nul(true).quote(&word).expect("only NUL can be refused").into_owned()
}

/// Formats an error as a part of a sentence, without the number that the standard library appends.
pub(crate) fn plain(error: &io::Error) -> String {
    let text = error.to_string();
    let mut characters = text.split(" (os error").next().unwrap_or_default().chars();
    characters.next().map_or_else(String::new, |first| first.to_lowercase().chain(characters).collect())
}
