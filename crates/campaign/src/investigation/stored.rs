//! Saves what only the programs of a campaign can show, so that `merge` reports it without running them.
//!
//! It is no part of `campaign.json`, whose contents do not depend on how far the shrinker came in its time.

use super::Investigations;
use crate::base::user_error::UserError;
use crate::base::{files, secrets};
use crate::engine::campaign::Findings;
use crate::run::events::hash;
use crate::store::scenario_files;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::Path;

const FILE: &str = "reports.json";
const FORMAT: &str = "seedfast reports, format 1";

/// The contents of the file.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct StoredReports {
    format: String,
    /// The sum of the campaign's trace hashes. A campaign that is killed leaves the file of the one before it.
    traces: String,
    pub(crate) failures: Investigations,
    /// The meanings of the probes that programs declared and never reached, by their names.
    pub(crate) unreached: BTreeMap<String, String>,
}

impl StoredReports {
    /// Writes the file, unless it would be empty.
    pub(crate) fn write(
        directory: &Path,
        findings: &Findings,
        failures: &Investigations,
    ) -> Result<(), UserError> {
        let mut stored = StoredReports {
            format: FORMAT.to_owned(),
            traces: hash(findings.total.trace_hash),
            failures: failures.clone(),
            unreached: BTreeMap::new(),
        };
        if findings.scenarios.iter().any(|(name, _)| scenario_files::stem(name).is_some()) {
            stored
                .unreached
                .extend(findings.unreached.iter().map(|probe| (probe.name.into(), probe.meaning.into())));
        }
        if failures.is_empty() && stored.unreached.is_empty() {
            return Ok(());
        }
        for line in stored.failures.values_mut().flat_map(|failure| &mut failure.lines) {
            *line = secrets::mask(line);
        }
        stored.place_bundles_in(Path::new(""));
        files::write(&directory.join(FILE), &serde_json::to_vec_pretty(&stored).expect("it consists of text"))
    }

    /// Reads the file of the campaign with this sum of trace hashes. Without one, the result is empty.
    pub(crate) fn read(directory: &Path, traces: u128) -> Result<Self, UserError> {
        let path = directory.join(FILE);
        if !path.exists() {
            return Ok(Self::default());
        }
        let parsed = serde_json::from_str::<Self>(&files::read_text(&path)?).ok();
        let mut stored = parsed.filter(|stored| stored.format == FORMAT).ok_or_else(|| {
            UserError::new(format!(
                "{} is damaged or of a later build; `replay` explains its failures",
                path.display()
            ))
        })?;
        stored.place_bundles_in(directory);
        Ok(if stored.traces == hash(traces) { stored } else { Self::default() })
    }

    fn place_bundles_in(&mut self, directory: &Path) {
        for path in self.failures.values_mut().filter_map(|failure| failure.shrunk_bundle.as_mut()) {
            *path = directory.join(path.file_name().unwrap_or_default());
        }
    }
}
