//! What the runs of a scenario depend on beside the build: the files that describe it, executables and libraries.

use crate::store::scenario_files;
use seedfast_sim::sorting::CollectTree;
use seedfast_sim::{MachineRecord, Scenario, hash_in_pieces};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// The digits that are kept of the hash of a private file: enough to notice a change, and too few to confirm a guess.
pub const SECRET_DIGITS: usize = 3;

/// XXH3-128 of files in hexadecimal, as `xxh128sum` prints it, by their paths.
pub(crate) type FileHashes = BTreeMap<String, String>;

/// The files on which a run depended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ScenarioInputs {
    /// The seed that failed, if this is its shrunk case. Shrinking may have replaced it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) shrunk_from: Option<u64>,
    /// The hash of the unshrunk plan with which the rate among related runs was measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unshrunk_hash: Option<String>,
    /// The directory of the file that describes the scenario.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub directory: Option<String>,
    /// That file, and those that it names.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[doc(hidden)]
    pub sources: FileHashes,
    /// The executables and libraries, by their paths on a node.
    pub(crate) code: FileHashes,
    /// The digests of the container images, by the names or paths in the description.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[doc(hidden)]
    pub images: BTreeMap<String, String>,
    /// What the parser found beside the sources, such as the matches of a pattern.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[doc(hidden)]
    pub answers: BTreeMap<String, Vec<String>>,
    /// The lengths of the sources that nodes have and the run did not read, so that a replay can do without them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[doc(hidden)]
    pub unread: BTreeMap<String, u64>,
    /// Those of the unread sources that nodes may execute.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    #[doc(hidden)]
    pub unread_executables: BTreeSet<String>,
    /// The contents of the sources, as far as they are short texts that may be shared.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[doc(hidden)]
    pub texts: BTreeMap<String, String>,
    /// The processor, and all that the run read of the machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) machine: Option<MachineRecord>,
}

impl ScenarioInputs {
    pub(super) fn has_origin(&self) -> bool {
        self.shrunk_from.is_some() || self.unshrunk_hash.is_some()
    }

    /// Returns the inputs of a scenario, as far as its runs in this process have shown them; `None` if it has none.
    pub(crate) fn of(scenario: &dyn Scenario) -> Option<Self> {
        let mut inputs =
            scenario_files::read_for(scenario).map(|source| source.inputs(None)).unwrap_or_default();
        inputs.add_code(scenario, scenario.executor()?.code_files());
        (inputs != Self::default()).then_some(inputs)
    }

    fn add_code(&mut self, scenario: &dyn Scenario, paths: impl IntoIterator<Item = String>) {
        let hashed = |path: String| {
            let hash = hash_of_file(scenario.executor()?.machine_path_of(&path).as_ref())?;
            Some((path, hash))
        };
        self.code.extend(paths.into_iter().filter_map(hashed));
    }

    /// Returns the text of a source. It may be stored under another spelling of its path, as the cluster file is.
    #[doc(hidden)]
    pub fn text_of(&self, path: &str) -> Option<&String> {
        self.texts.get(path).or_else(|| {
            let (wanted, length) = (self.sources.get(path)?, *self.unread.get(path)?);
            self.texts.values().find(|text| text.len() as u64 == length && hash(text.as_bytes()) == *wanted)
        })
    }

    /// Returns the hashes of all files.
    pub(crate) fn hashes(&self) -> FileHashes {
        let images = self
            .images
            .iter()
            .map(|(name, digest)| (format!("the image {name}"), digest.replace("sha256:", "")));
        self.sources.clone().into_iter().chain(self.code.clone()).chain(images).collect_map()
    }

    /// Names each file in which these saved inputs differ from those of the scenario.
    pub(crate) fn differences(&self, scenario: &dyn Scenario) -> Vec<String> {
        let mut here = Self::of(scenario).unwrap_or_default();
        // Only a run would show the executables of child processes, and the libraries that are loaded late.
        here.add_code(scenario, self.code.keys().cloned());
        let mut lines = differences(&self.hashes(), &here.hashes());
        if let (Some(machine), Some(executor)) = (&self.machine, scenario.executor()) {
            let mut further = executor.machine_differences(machine);
            further.retain(|line| !lines.contains(line));
            lines.extend(further);
        }
        lines
    }
}

/// Names each file that is not the same on both sides.
pub(crate) fn differences(there: &FileHashes, here: &FileHashes) -> Vec<String> {
    let paths: BTreeSet<&String> = there.keys().chain(here.keys()).collect_set();
    let describe = |path: &String| {
        let [there, here] = [there, here].map(|side| side.get(path).map_or("absent", String::as_str));
        (!is_same_hash(there, here)).then(|| format!("{path} {there:.12} there, {here:.12} here"))
    };
    paths.into_iter().filter_map(describe).collect()
}

/// Compares two hashes, of which one may be shortened because its file is private on that side.
pub fn is_same_hash(one: &str, other: &str) -> bool {
    (one == "absent") == (other == "absent") && (one.starts_with(other) || other.starts_with(one))
}

/// Returns the hash of contents as [`ScenarioInputs`] has it.
pub fn hash(bytes: &[u8]) -> String {
    crate::store::bundle::hash(twox_hash::XxHash3_128::oneshot(bytes))
}

/// Hashes a file once in a process, because every failing seed needs the hashes of tens of megabytes.
pub fn hash_of_file(path: &Path) -> Option<String> {
    static HASHES: Mutex<BTreeMap<PathBuf, Option<String>>> = Mutex::new(BTreeMap::new());
    let read = || {
        let mut file = path.is_file().then(|| File::open(path))?.ok()?;
        hash_in_pieces(&mut file).ok().map(crate::store::bundle::hash)
    };
    HASHES.lock().unwrap_or_else(PoisonError::into_inner).entry(path.to_owned()).or_insert_with(read).clone()
}
