//! Decides which files of a project are private, and adds the secrets in them to those that reports mask.
//!
//! # Private files
//!
//! A bundle stores three digits of a private file's hash, and its length if the run did not read it. These files are
//! private:
//!
//! - **What git does not track,** if there is a repository. If git is not installed there, that is every file.
//! - **What git ignores,** even if it is tracked or there is no repository. The rules are those of every `.gitignore`,
//!   of `.git/info/exclude` and of your global excludes.
//! - **What others may not read,** by the mode of the file or of a directory within the project.
//! - **Private keys** in PEM, OpenSSH, PGP, PuTTY, age or JWK form, also inside JSON, YAML or code.
//! - **Credentials** with names such as `.env*`, `.npmrc`, `.netrc`, `.pgpass`, `password`, `credentials.json`,
//!   `secrets.yaml`, `*.key` and `*.tfvars`, and everything in `.aws` or `.ssh`.
//! - **Compose's** `secrets` and `env_file`s, also those of inactive services.
//!
//! A link to a private file is private too. So is a file that repeats a masked password, such as a cluster file or a
//! Compose file that sets one in a variable.
//!
//! For `replay` and `fixed` to work after an edit, a failure leaves a copy of each such file of up to 256 KiB in
//! `seedfast/private` of `$XDG_STATE_HOME` or `~/.local/state`, with mode 0600. You may delete those copies. Without a
//! copy, a replay looks in the current directory, or else in the project's former one. If it lacks a file that the run
//! read, it names that file and exits with 2. If an unread file is missing or has changed, `shrink` and `why` skip the
//! variations that would read it. The bundle of a stuck or refused schedule treats all files of directories and
//! patterns as unread.
//!
//! # Masking
//!
//! Reports, verbose replays, JSON, JUnit, pages, the names of tests and the verdict in a bundle have `***` in place of
//! these values:
//!
//! | where | what is masked |
//! |---|---|
//! | declared secrets and private keys | each line |
//! | `.env` files, `env_file`, and variables of the shell that a Compose file uses | the value under a secret's name; a password in a URL; a part that looks generated, such as `sk_live_4eC39HqL`, unless the name has no secret word and ends in `NAME`, `HOST`, `VERSION` or the like. The path of a file is never masked |
//! | `env` and Compose's `environment` | the same, and the secret in a header or a connection string. Quantities such as `MAX_KEYS=1000`, options such as `-XX:+UseSerialGC` and identifiers such as `COMMIT` or `CLUSTER_ID` stay readable |
//! | `--set` | a value under a secret's name, but no plain setting such as `auth=trust`; the secret in a URL, a header or a connection string |
//! | other short private files | the value of a setting or an option with a secret's name; the file's only word, if it looks generated or the file has a secret's name |
//! | short files that others may not read | also each line, if the file has a secret's name; each entry of a list of passwords or of `user:password`, but not of pip's `requirements*` and `constraints*`; in code, a string that is assigned to a secret's name |
//! | what programs send and print | the value of a header, a query parameter or a JSON field with a secret's name; the password in a URL |
//!
//! A secret's name has a word such as `password`, `secret`, `token`, `key`, `auth` or `signature`, or ends in `session`
//! or `cookie`. Names such as `PASSWORD_FILE`, `TOKEN_TTL` and `Idempotency-Key` do not count. A header is also secret
//! if its name contains `auth` or `cookie`. Values are also found if they are escaped for a URL, JSON, HTML or SQL and,
//! from 6 bytes on, in base64 or hexadecimal. Timelines and pages omit what a program reads from private or mounted
//! files.
//!
//! Masking has these limits:
//!
//! - It misses a value that has fewer than 4 bytes, or that a program has hashed or compressed.
//! - In a private file, it misses a password that nothing marks as one, such as the word after `-a` in a command.
//! - If a password is also the name of a program, image or file, as `postgres` often is, it is masked only where a
//!   report quotes a program. Files that contain it are stored.
//! - A password that is a plain word of up to 10 letters is not masked inside a longer name, so the password `test`
//!   leaves `test_pay` readable.
//! - A page shows the first 48 bytes of each packet, which can be part of an undeclared token.

mod credentials;
mod unshared;

use super::source::TEXT_BYTES;
pub(super) use credentials::LONGEST_SETTINGS;
use seedfast_campaign::scenario_files::hash;
use seedfast_campaign::{decode, decode_leniently, files, is_utf16};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The files of which bundles have only a short hash.
pub(super) struct PrivateFiles {
    project: PathBuf,
    paths: BTreeSet<String>,
    /// Where they are on the machine, by which they are recognised behind a mount.
    places: BTreeSet<PathBuf>,
    /// The hashes of their contents, by which a link, a copy or another spelling of a path is recognised.
    hashes: BTreeSet<String>,
    /// The files for which git has not been asked yet.
    undecided: BTreeSet<String>,
}

/// Returns the text of a file, or none if that is binary. Damage does not keep the rest from being masked.
fn settings_text(bytes: &[u8]) -> String {
    if bytes.contains(&0) && !is_utf16(bytes) {
        decode(bytes).unwrap_or_default()
    } else {
        decode_leniently(bytes)
    }
}

impl PrivateFiles {
    pub(super) fn new(project: &Path) -> Self {
        PrivateFiles {
            project: project.canonicalize().unwrap_or_else(|_| project.to_owned()),
            paths: BTreeSet::new(),
            places: BTreeSet::new(),
            hashes: BTreeSet::new(),
            undecided: BTreeSet::new(),
        }
    }

    pub(super) fn contains(&self, path: &str, hash: &str) -> bool {
        self.paths.contains(path) || self.hashes.contains(hash)
    }

    /// Whether a path of the machine leads to one of them, or to a closed file or one of credentials that was not examined.
    pub(super) fn contains_place(&self, path: &Path) -> bool {
        path.canonicalize().is_ok_and(|place| {
            let name = place.strip_prefix(&self.project).unwrap_or(&place);
            place.is_file()
                && (self.places.contains(&place)
                    || credentials::is_well_known(name)
                    || self.is_closed(&place))
        })
    }

    /// Whether others may not read a file, or enter a directory above it. The project's own directory does not count,
    /// because it often lies in a closed home directory.
    fn is_closed(&self, place: &Path) -> bool {
        let mut steps = place.ancestors().take_while(|step| !self.project.starts_with(step));
        steps.any(|step| step.metadata().is_ok_and(|found| !files::is_open_to_others(&found)))
    }

    /// Adds a variable of the shell, which a bundle lists among the files.
    pub(super) fn add_variable(&mut self, key: &str) {
        self.paths.insert(key.to_owned());
    }

    pub(super) fn add_file(&mut self, path: &str, contents: &[u8]) {
        self.paths.insert(path.to_owned());
        self.places.append(&mut self.places_of(path));
        if !contents.trim_ascii().is_empty() {
            self.hashes.insert(hash(contents));
        }
    }

    /// Returns where a file is, without links to directories, and where it leads if it is a link itself.
    fn places_of(&self, path: &str) -> BTreeSet<PathBuf> {
        let given = self.project.join(path);
        let in_real_directory = || Some(given.parent()?.canonicalize().ok()?.join(given.file_name()?));
        in_real_directory().into_iter().chain(given.canonicalize().ok()).collect()
    }

    /// Adds a file if its name or its contents show that it holds credentials.
    pub(super) fn examine(&mut self, path: &str, contents: &[u8]) {
        if !self.undecided.insert(path.to_owned()) || contents.len() > TEXT_BYTES {
            return;
        }
        let text = settings_text(contents);
        let has_key = credentials::add_private_keys(&text);
        let places = self.places_of(path);
        // A project may itself lie in a directory with such a name.
        let names = places.iter().map(|place| place.strip_prefix(&self.project).unwrap_or(place));
        let well_known = names.chain([Path::new(path)]).find(|name| credentials::is_well_known(name));
        if let Some(name) = well_known {
            credentials::add_well_known(name, &text);
        }
        if has_key || well_known.is_some() {
            self.add_file(path, contents);
        }
    }

    /// Returns those of the examined files that git does not share, or that others may not read.
    pub(super) fn take_unshared(&mut self) -> BTreeSet<String> {
        let mut paths_by_place: BTreeMap<PathBuf, Vec<String>> = BTreeMap::new();
        for path in std::mem::take(&mut self.undecided) {
            for place in self.places_of(&path) {
                paths_by_place.entry(place).or_default().push(path.clone());
            }
        }
        let places = Vec::from_iter(paths_by_place.keys().map(PathBuf::as_path));
        let unshared = unshared::unshared_files(&self.project, &places);
        paths_by_place.retain(|place, _| unshared.contains(place) || self.is_closed(place));
        paths_by_place.into_values().flatten().collect()
    }

    /// Adds such a file, given more than [`LONGEST_SETTINGS`] bytes of it unless it is shorter. A shared file with the
    /// same contents stays shared, because builds copy many.
    pub(super) fn add_unshared(&mut self, path: &str, beginning: &[u8]) {
        self.paths.insert(path.to_owned());
        let mut places = self.places_of(path);
        let is_closed = places.iter().any(|place| self.is_closed(place));
        credentials::add_suspected(path.as_ref(), beginning, is_closed);
        self.places.append(&mut places);
    }
}

#[cfg(test)]
mod tests {
    use super::settings_text;

    #[test]
    fn damaged_utf_16_is_examined_and_a_binary_file_is_not() {
        assert_eq!(settings_text(b"\xff\xfeA\0=\0b\0\n"), "A=b");
        assert_eq!(settings_text(b"\xff\xfe\x00\xd8\n\0A\0=\0b\0"), "\u{fffd}\nA=b");
        assert_eq!(settings_text(b"\x7fELF\0\xff"), "");
    }
}
