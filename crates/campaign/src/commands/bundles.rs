//! The bundles of a campaign. Each is written as soon as it is found, and again with what only the end shows.

use crate::base::user_error::UserError;
use crate::base::{files, interrupt};
use crate::engine::campaign::Signatures;
use crate::report::Saved;
use crate::store::bundle::Bundle;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The directory for bundles.
pub(super) struct BundleDirectory<'a> {
    pub(super) directory: &'a Path,
    pub(super) saved: Saved,
    /// The keys of the bundles that were written before the end, and so lack their events, rate or extent.
    outdated: BTreeSet<String>,
    /// The first error that occurred when a bundle was written.
    pub(super) problem: Option<UserError>,
}

impl<'a> BundleDirectory<'a> {
    pub(super) fn new(directory: &'a Path) -> Self {
        BundleDirectory { directory, saved: Saved::new(), outdated: BTreeSet::new(), problem: None }
    }

    /// Writes the bundles of the kept examples of each signature, unless they exist already.
    pub(super) fn put_examples(&mut self, signatures: &Signatures) {
        for signature in signatures.values() {
            signature.examples.iter().for_each(|failure| self.put(&failure.bundle));
        }
    }

    /// Writes the quickest failures. A later seed may replace these as long as the campaign runs.
    pub(super) fn put_quickest(&mut self, signatures: &Signatures) {
        signatures.values().for_each(|signature| self.put(&signature.quickest.bundle));
    }

    /// Notes that the campaign has ended.
    pub(super) fn outdate(&mut self) {
        // A bundle that could not be written is tried again.
        self.problem = None;
        self.outdated.extend(self.saved.keys().cloned());
    }

    /// Writes the outdated bundles again, as long as it `may_continue`.
    pub(super) fn update(&mut self, signatures: &Signatures, may_continue: fn() -> bool) {
        for failure in signatures.values().flat_map(|signature| &signature.examples) {
            if may_continue() && self.outdated.remove(&failure.bundle.key()) {
                self.write(&failure.bundle);
            }
        }
    }

    pub(super) fn put(&mut self, bundle: &Bundle) {
        if !self.saved.contains_key(&bundle.key()) {
            self.write(bundle);
        }
    }

    fn write(&mut self, bundle: &Bundle) {
        let directory = self.directory;
        let path: PathBuf = directory.join(bundle.file_name());
        let written = std::fs::create_dir_all(directory)
            .map_err(|error| {
                let why = files::plain(&error);
                UserError::new(format!(
                    "cannot create {}: {why}; name another place with --out",
                    directory.display()
                ))
            })
            .and_then(|()| interrupt::saving(|| bundle.write(&path)));
        match written {
            Ok(()) => {
                self.saved.insert(bundle.key(), path);
            }
            Err(problem) => {
                self.problem.get_or_insert(problem);
            }
        }
    }
}
