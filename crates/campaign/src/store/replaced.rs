//! Keeps a bundle whose name another failure needs.
//!
//! Bundles are named after their seeds, and after an edit of the code the same seed may fail in another way. Scripts rely on
//! those names, so it is the former file that moves.

use crate::base::user_error::UserError;
use crate::base::{files, secrets};
use crate::run::failure_kind;
use crate::run::known::short_id;
use crate::store::bundle::Bundle;
use crate::store::inputs::SECRET_DIGITS;
use crate::store::rate::FailureRate;
use std::path::Path;

/// A subdirectory, so that `*.repro` matches no replaced bundle.
const DIRECTORY: &str = "replaced";

impl Bundle {
    /// Writes `text`, which is that of this bundle. The bundle of another failure at `path` is first copied to [`DIRECTORY`].
    pub(crate) fn write_text(&self, path: &Path, text: &str) -> Result<(), UserError> {
        if let Some(former) = former_text(path)
            && self.same_failure_in(&former).is_none()
        {
            let directory = path.with_file_name(DIRECTORY);
            files::prepare_directory(&directory)?;
            let stem = path.file_stem().unwrap_or_default().display();
            let name = format!("{stem}-{}.repro", short_id(&former));
            let shared = self.without_secrets(&former, &name)?.unwrap_or(former);
            files::write_derived(&directory.join(name), shared.as_bytes(), path)?;
        }
        files::write(path, text.as_bytes())
    }

    /// Returns the text of a former bundle without what has become secret since it was written, if it has any of that.
    fn without_secrets(&self, former: &str, name: &str) -> Result<Option<String>, UserError> {
        let Ok(original) = Bundle::from_text(former, name) else { return Ok(None) };
        let mut bundle = original.clone();
        if let Some(verdict) = &mut bundle.verdict {
            verdict.what = verdict.what.as_deref().map(secrets::mask);
            verdict.failure = verdict.failure.as_ref().map(failure_kind::masked);
        }
        if let Some(inputs) = &mut bundle.inputs {
            for (path, text) in std::mem::take(&mut inputs.texts) {
                let current_hash = self.inputs.as_ref().and_then(|current| current.sources.get(&path));
                if current_hash.is_some_and(|hash| hash.len() <= SECRET_DIGITS)
                    || secrets::has_credential(&text)
                {
                    inputs.withhold(&path, &text);
                } else {
                    inputs.texts.insert(path, text);
                }
            }
        }
        (bundle != original).then(|| bundle.text_named(name)).transpose()
    }

    /// Returns the rate of the bundle at `path`, if that has the same failure.
    pub(super) fn former_rate(&self, path: &Path) -> Option<FailureRate> {
        self.same_failure_in(&former_text(path)?)?.rate
    }

    fn same_failure_in(&self, text: &str) -> Option<Bundle> {
        let kind = |bundle: &Bundle| bundle.kind().map(|kind| kind.name);
        let former = Bundle::from_text(text, "").ok()?;
        let is_same =
            former.plan_hash == self.plan_hash && !former.is_edited() && kind(&former) == kind(self);
        is_same.then_some(former)
    }
}

/// Reads the bundle at `path`. `--out` can also name a pipe or a temporary file, which holds none.
fn former_text(path: &Path) -> Option<String> {
    let is_bundle = path.is_file() && path.extension().is_some_and(|extension| extension == "repro");
    is_bundle.then(|| files::read_text(path).ok())?.filter(|text| !text.is_empty())
}
