//! Keeps a bundle whose name another failure needs.
//!
//! Bundles are named after their seeds, and after an edit of the code the same seed may fail in another way. Scripts rely on
//! those names, so it is the former file that moves.

use crate::base::files;
use crate::base::user_error::UserError;
use crate::run::known::short_id;
use crate::store::bundle::Bundle;
use std::path::Path;

/// A subdirectory, so that `*.repro` matches no replaced bundle.
const DIRECTORY: &str = "replaced";

impl Bundle {
    /// Prepares for writing this bundle to `path`. A bundle that is there is returned if it has the same failure, and
    /// otherwise copied to [`DIRECTORY`].
    pub(crate) fn supersede(&self, path: &Path) -> Result<Option<Bundle>, UserError> {
        let Ok(text) = files::read_text(path) else { return Ok(None) };
        let kind = |bundle: &Bundle| bundle.kind().map(|kind| kind.name);
        if let Ok(former) = Bundle::from_text(&text, "")
            && former.plan_hash == self.plan_hash
            && !former.is_edited()
            && kind(&former) == kind(self)
        {
            return Ok(Some(former));
        }
        let directory = path.with_file_name(DIRECTORY);
        files::prepare_directory(&directory)?;
        let name = format!("{}-{}.repro", path.file_stem().unwrap_or_default().display(), short_id(&text));
        files::write(&directory.join(name), text.as_bytes()).map(|()| None)
    }
}
