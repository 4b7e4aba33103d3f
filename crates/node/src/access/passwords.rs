//! Reads files with one password, or one secret of the peers, on each line.
//!
//! Release 29cd609 takes each line verbatim, with a byte order mark and blanks at its ends, and its replicas and clients
//! may share a file with ours. A line with such characters therefore has two spellings, and both are valid: the verbatim
//! one, and the one that an editor shows.

use super::LONGEST_PASSWORD;
use super::text::{CredentialFile, to_utf8, trim};
use std::path::Path;

/// What comment lines begin with. Only `#` is so common that a line is suspect even without a blank after it.
const MARKERS: [&str; 3] = ["#", ";", "//"];

/// A line with a password.
struct PasswordLine {
    /// Its number, from 1.
    number: usize,
    /// One or two; the verbatim one is first.
    spellings: Vec<String>,
}

/// The passwords of a file, at least one.
pub(crate) struct PasswordFile {
    lines: Vec<PasswordLine>,
    first_comment: Option<usize>,
    /// One sentence for each kind of line that its author may have meant differently. They quote nothing of the file.
    pub(crate) warnings: Vec<String>,
}

fn is_comment(line: &str) -> bool {
    MARKERS.iter().any(|marker| {
        let rest = line.trim_start_matches(|c| marker.contains(c));
        line.starts_with(marker) && rest.chars().next().is_none_or(char::is_whitespace)
    })
}

/// Removes the backslash that keeps a line from being a comment.
fn unescape(line: &str) -> &str {
    line.strip_prefix('\\').filter(|rest| rest.starts_with('#') || is_comment(rest)).unwrap_or(line)
}

impl PasswordFile {
    /// Reads the passwords of clients.
    ///
    /// # Errors
    /// The file has no password, or has a line that is invalid or ambiguous.
    pub(crate) fn parse(source: &CredentialFile) -> Result<Self, String> {
        let (at, bytes) = (source.path.display(), to_utf8(source.bytes.clone()));
        let place = |number: usize, what: &str| format!("{at}, line {number}: {what}");
        // UTF-16 without a byte order mark is valid UTF-8, in which NUL would be a password.
        let text = bytes.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        let text = text.split('\0').next().unwrap_or_default();
        if text.len() < bytes.len() {
            return Err(place(
                text.matches('\n').count() + 1,
                "this is not UTF-8 text: save the file as UTF-8",
            ));
        }
        let is_single = text.lines().filter(|line| !trim(line).is_empty()).nth(1).is_none();
        let mut file = PasswordFile { lines: Vec::new(), first_comment: None, warnings: Vec::new() };
        let mut reported = Vec::new();
        for (verbatim, number) in text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty()) {
            let mut warn = |what: &'static str| {
                if !reported.contains(&what) {
                    reported.push(what);
                    file.warnings.push(place(number, what));
                }
            };
            let shown = trim(verbatim);
            if shown.contains('\r') {
                return Err(place(
                    number,
                    "a carriage return alone ends no line: save the file with LF or CRLF",
                ));
            } else if shown.is_empty() {
                warn("a line of invisible characters is not a password: delete it");
                continue;
            } else if is_comment(shown) {
                warn("a comment is not a password: if clients send this line, write a backslash before it");
                file.first_comment.get_or_insert(number);
                continue;
            } else if shown.starts_with('#') && !is_single {
                let ambiguous = "this may be a comment or a password: write a blank after the # of a comment, or a \
                                 backslash before that of a password";
                return Err(place(number, ambiguous));
            } else if shown.starts_with('#') {
                warn("the only line is the password although it begins with #: write a backslash before it");
            } else if shown.contains(char::is_whitespace) {
                warn(
                    "the whole line is one password, with its blanks: a comment needs a line that begins with \"# \"",
                );
            }
            if shown != verbatim {
                warn(
                    "the line has a byte order mark or blanks at an end, and is valid with and without them: remove \
                     them once no client or peer sends them",
                );
            }
            let fitting = [verbatim, unescape(shown)].into_iter().filter(|one| one.len() <= LONGEST_PASSWORD);
            let mut spellings: Vec<String> = fitting.map(str::to_owned).collect();
            spellings.dedup();
            if spellings.is_empty() {
                return Err(place(
                    number,
                    &format!("a password has at most {LONGEST_PASSWORD} bytes: shorten it"),
                ));
            }
            file.lines.push(PasswordLine { number, spellings });
        }
        match (file.lines.is_empty(), file.first_comment) {
            (false, _) => Ok(file),
            (true, None) => Err(format!("{at} contains no password: write one with `openssl rand -hex 32`")),
            (true, Some(number)) => Err(place(
                number,
                "the file has only comments: add a password, or write a backslash before this line if it is one",
            )),
        }
    }

    /// Reads the secrets of the peers, which have at least `shortest` bytes.
    ///
    /// # Errors
    /// As [`PasswordFile::parse`], or a secret is too short, or a comment precedes the first one.
    pub(crate) fn parse_secrets(source: &CredentialFile, shortest: usize) -> Result<Self, String> {
        let (at, mut file) = (source.path.display(), Self::parse(source)?);
        // To ignore it would cut this replica off from those that have not been upgraded.
        if let Some(number) = file.first_comment.filter(|number| *number < file.lines[0].number) {
            return Err(format!(
                "{at}, line {number}: a comment precedes the first secret, and replicas of release 29cd609 would use \
                 it as theirs: move it below the secret on all replicas"
            ));
        }
        for PasswordLine { number, spellings } in &mut file.lines {
            spellings.retain(|secret| secret.len() >= shortest);
            if spellings.is_empty() {
                return Err(format!(
                    "{at}, line {number}: a secret has less than {shortest} bytes: create one with `openssl rand -hex 32`"
                ));
            }
        }
        Ok(file)
    }

    /// Returns the spellings of the first password, in the order in which a client or a connecting peer tries them.
    pub(crate) fn first(&self) -> &[String] {
        &self.lines[0].spellings
    }

    /// Returns everything that is accepted.
    pub(crate) fn all(&self) -> impl Iterator<Item = &String> {
        self.lines.iter().flat_map(|line| &line.spellings)
    }
}

/// Reads a file with one password on each line, and returns those lines verbatim, without the comments.
///
/// # Errors
/// The file cannot be read, has no password, or has a line that is too long or ambiguous.
pub fn read_passwords(path: &Path) -> Result<Vec<String>, String> {
    let file = CredentialFile::load(path, PasswordFile::parse)?;
    Ok(file.lines.into_iter().map(|mut line| line.spellings.remove(0)).collect())
}
