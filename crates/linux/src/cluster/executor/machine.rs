//! Describes what a run saw of the real machine, so that a replay can name what differs on another.

use seedfast_campaign::scenario_files::{SECRET_DIGITS, hash, hash_of_file, is_same_hash};
use seedfast_campaign::text::count;
use seedfast_sim::sorting::{CollectTree, SharedSort};
use seedfast_sim::{MachineReads, MachineRecord, PlanExecutor};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Number of digits that are kept of a hash. A run of an interpreter reads hundreds of files.
const DIGITS: usize = 12;
const ABSENT: &str = "absent";
/// The entry of a file whose length would help to guess its contents.
const PRIVATE_FILE: &str = "a private file";

/// Describes one aspect of a path of the machine; `None` if it cannot be read.
type PathDescriber = fn(&Path) -> Option<String>;
/// Whether a recorded description agrees with that of this machine.
type DescriptionMatcher = fn(&str, &str) -> bool;

fn describe(executor: &dyn PlanExecutor, on_node: &str, describer: PathDescriber) -> String {
    describer(executor.machine_path_of(on_node).as_ref()).unwrap_or_else(|| ABSENT.to_owned())
}

/// Describes what was read as it is on this machine.
pub(super) fn record(
    executor: &dyn PlanExecutor,
    reads: &MachineReads,
    is_private_place: &dyn Fn(&Path) -> bool,
) -> MachineRecord {
    let table = |paths: &BTreeSet<String>, describer: PathDescriber| {
        paths.iter().map(|path| (path.clone(), describe(executor, path, describer))).collect_map()
    };
    let mut record = MachineRecord {
        processor: processor(),
        contents: table(&reads.contents, contents),
        listings: table(&reads.listings, listing),
        entries: table(&reads.entries, entry),
    };
    let is_private = |on_node: &str| is_private_place(executor.machine_path_of(on_node).as_ref());
    for (_, hash) in record.contents.iter_mut().filter(|(path, hash)| *hash != ABSENT && is_private(path)) {
        hash.truncate(SECRET_DIGITS);
    }
    for (_, entry) in record.entries.iter_mut().filter(|(path, entry)| has_length(entry) && is_private(path))
    {
        PRIVATE_FILE.clone_into(entry);
    }
    record
}

/// Names each path that differs on this machine once, and the processor if that differs.
pub(super) fn differences(executor: &dyn PlanExecutor, record: &MachineRecord) -> Vec<String> {
    let aspects: [(_, PathDescriber, DescriptionMatcher); 3] = [
        (&record.contents, contents, is_same_hash),
        (&record.listings, listing, |there, here| there == here),
        (&record.entries, entry, |there, here| there == here || (there == PRIVATE_FILE && has_length(here))),
    ];
    let mut by_path = BTreeMap::new();
    for (table, describer, is_same) in aspects {
        for (path, there) in table {
            let here = describe(executor, path, describer);
            if !is_same(there, &here) {
                by_path.entry(path).or_insert_with(|| format!("{path} {there} there, {here} here"));
            }
        }
    }
    let mut lines = Vec::from_iter(by_path.into_values());
    let here = processor();
    if record.processor != here {
        lines.push(format!("the CPU {} there, {here} here", record.processor));
    }
    lines
}

fn contents(path: &Path) -> Option<String> {
    Some(format!("{:.DIGITS$}", hash_of_file(path)?))
}

fn listing(path: &Path) -> Option<String> {
    let mut names =
        Vec::from_iter(path.read_dir().ok()?.flatten().map(|entry| entry.file_name().into_encoded_bytes()));
    // Nodes do not see it.
    names.retain(|name| name != b"seedfast-failures");
    names.shared_sort();
    Some(format!("{} ({:.DIGITS$})", count(names.len() as u64, "name"), hash(&names.join(&0))))
}

/// Whether an [`entry`] is that of a regular file.
fn has_length(entry: &str) -> bool {
    entry.starts_with(|letter: char| letter.is_ascii_digit())
}

/// Describes those attributes that nodes see as they are on the machine.
fn entry(path: &Path) -> Option<String> {
    let metadata = path.symlink_metadata().ok()?;
    if metadata.is_symlink() {
        return Some(format!("a link to {}", path.read_link().ok()?.display()));
    }
    if !metadata.is_file() {
        return metadata.is_dir().then(|| "a directory".to_owned());
    }
    let mut text = format!("{} bytes", metadata.len());
    if std::os::unix::fs::MetadataExt::mode(&metadata) & 0o111 != 0 {
        text += " executable";
    }
    if path.extension().is_some_and(|extension| extension == "py") {
        let modified = metadata.modified().ok()?.duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        text += &format!(" of time {}", modified.as_secs());
    }
    Some(text)
}

fn processor() -> String {
    let text = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let field = |name: &str| {
        let mut fields = text.lines().filter_map(|line| line.split_once(':'));
        fields.find(|(key, _)| key.trim() == name).map_or("unknown", |(_, value)| value.trim())
    };
    // Virtual machines give one name to several generations.
    format!("{} (family {}, model {})", field("model name"), field("cpu family"), field("model"))
}
