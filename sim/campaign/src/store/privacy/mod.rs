//! Decides which files of a project are private, and adds the secrets in them to those that reports mask.

mod credentials;
mod local_copies;

use crate::base::encoding::{decode, decode_leniently, is_utf16};
use crate::base::files;
use crate::store::inputs::hash;
use crate::store::scenario_files::UnsharedFilter;
use crate::store::scenario_source::TEXT_BYTES;
pub(super) use credentials::LONGEST_SETTINGS;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// The digits that are kept of the hash of a private file: enough to notice a change, and too few to confirm a guess.
pub(crate) const SECRET_DIGITS: usize = 3;

/// The files of which bundles have only a short hash.
pub(super) struct PrivateFiles {
    project: PathBuf,
    paths: BTreeSet<String>,
    /// Where they are on the machine, by which they are recognised behind a mount.
    places: BTreeSet<PathBuf>,
    /// The hashes of their contents, by which a link, a copy or another spelling of a path is recognised.
    hashes: BTreeSet<String>,
    /// The files that `unshared` has not been applied to yet.
    undecided: BTreeSet<String>,
    unshared: UnsharedFilter,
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
    pub(super) fn new(project: &Path, unshared: UnsharedFilter) -> Self {
        PrivateFiles {
            project: project.canonicalize().unwrap_or_else(|_| project.to_owned()),
            paths: BTreeSet::new(),
            places: BTreeSet::new(),
            hashes: BTreeSet::new(),
            undecided: BTreeSet::new(),
            unshared,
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
        let unshared = (self.unshared)(&self.project, &places);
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
