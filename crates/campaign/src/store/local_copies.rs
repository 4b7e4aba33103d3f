//! Copies of the files that bundles must not contain, so that those still replay on this machine after an edit.
//!
//! They are in the user's directory for state, because CI uploads the directory of the bundles, and often shares the
//! cache between jobs. A bundle needs no field for them: their names follow from what it records of each file.

use crate::base::files;
use crate::store::inputs::{SECRET_DIGITS, ScenarioInputs, hash, is_same_hash};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

fn directory() -> Option<PathBuf> {
    let stated = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    Some(stated.or_else(|| Some(std::env::home_dir()?.join(".local/state")))?.join("seedfast/private"))
}

impl ScenarioInputs {
    fn place_of_copy(&self, path: &str) -> Option<PathBuf> {
        let key = [self.directory.as_deref()?, path, self.sources.get(path)?.as_str()].join("\0");
        Some(directory()?.join(hash(key.as_bytes())))
    }

    /// Returns what a source contained in the run, if this machine has kept that.
    #[doc(hidden)]
    pub fn local_copy(&self, path: &str) -> Option<Vec<u8>> {
        let contents = std::fs::read(self.place_of_copy(path)?).ok()?;
        is_same_hash(&self.sources[path], &hash(&contents)).then_some(contents)
    }

    /// Replaces the text of a source, which the caller has removed, by a short hash and a local copy.
    pub(super) fn withhold(&mut self, path: &str, text: &str) {
        let whole = hash(text.as_bytes());
        // The file may also be listed under another spelling of its path.
        for recorded in self.sources.values_mut().filter(|recorded| **recorded == whole) {
            recorded.truncate(SECRET_DIGITS);
        }
        self.keep_local_copy(path, text.as_bytes());
    }

    /// Keeps what a source contained in the run. If that fails, a replay reads the project's file, as it does elsewhere.
    #[doc(hidden)]
    pub fn keep_local_copy(&self, path: &str, contents: &[u8]) {
        // Workers make bundles at the same time, and would share a temporary file.
        static WRITING: Mutex<()> = Mutex::new(());
        let _writing = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
        if self.local_copy(path).as_deref() != Some(contents)
            && let Some(place) = self.place_of_copy(path)
            && place.parent().is_some_and(|directory| files::create_private_directory(directory).is_ok())
        {
            let _ = files::write_private(&place, contents);
        }
    }
}
