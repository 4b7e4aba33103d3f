//! Reads the files of a scenario from the disk or from a bundle, and selects what a new bundle keeps of them.

use super::privacy::{LONGEST_SETTINGS, PrivateFiles};
use seedfast_campaign::scenario_files::{
    LoadedFiles, SECRET_DIGITS, ScenarioInputs, file_name, hash, is_same_hash,
};
use seedfast_campaign::{decode, files, names, parameters, secrets};
use seedfast_sim::sorting::SharedSort;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::{Path, PathBuf};

/// The length of all texts in a bundle. Of further files, it has only the hashes.
pub(super) const TEXT_BYTES: usize = 256 << 10;
/// Bounds the memory that a damaged bundle can ask for.
const LONGEST_STAND_IN: u64 = 1 << 32;

/// What a program can learn of a file on its node without reading it, and how the file got there.
struct CopiedFile {
    length: u64,
    is_executable: bool,
    /// Whether the description names the file itself, instead of a directory or a pattern.
    is_named: bool,
    is_stand_in: bool,
}

/// The files of one scenario, on the disk or in a bundle. It records what the parser reads.
pub(crate) struct ScenarioSource {
    name: &'static str,
    /// The values of `--set`, with the secrets that the name lacks.
    parameters: BTreeMap<&'static str, &'static str>,
    directory: PathBuf,
    saved: Option<ScenarioInputs>,
    /// What was read, with whole hashes and with the first texts, whether they are private or not.
    read: ScenarioInputs,
    /// The size of those texts.
    text_bytes: usize,
    /// The files that are short enough texts for a bundle.
    short_texts: BTreeSet<String>,
    /// The files on whose contents every run depends.
    pub(super) needed: BTreeSet<String>,
    /// The files that are only copied to nodes.
    copied: BTreeMap<String, CopiedFile>,
    private: PrivateFiles,
}

impl ScenarioSource {
    pub(super) fn new(name: &str, saved: Option<&ScenarioInputs>) -> Self {
        let (file, _) = parameters::split(name);
        let path = std::path::absolute(file).unwrap_or_else(|_| file.into());
        let former = saved.and_then(|saved| saved.directory.as_deref()).map(Path::new);
        let directory = former.filter(|former| !path.exists() && former.is_dir()).or(path.parent());
        let directory = directory.unwrap_or(&path).to_owned();
        let mut read = ScenarioInputs::default();
        read.directory = Some(directory.display().to_string());
        secrets::add_name(&directory.display().to_string());
        let mut source = ScenarioSource {
            name: names::kept(&parameters::without_secrets(name)),
            parameters: parameters::split(names::kept(name)).1,
            private: PrivateFiles::new(&directory),
            directory,
            saved: saved.cloned(),
            read,
            text_bytes: 0,
            short_texts: BTreeSet::new(),
            needed: BTreeSet::new(),
            copied: BTreeMap::new(),
        };
        for (parameter, value) in parameters::secrets_of(name) {
            source.conceal(Some(parameter), value);
            secrets::of_parameter(parameter, value)
                .into_iter()
                .for_each(|secret| source.conceal(None, secret));
            // A few digits of its hash show whether a replay or another shard has the same value.
            let key = format!("--set {parameter}");
            if !source.is_bundle() || source.has_file(&key) {
                source.record_private(key, value);
            }
        }
        source
    }

    /// Returns the name that the scenario must have.
    pub(crate) fn name(&self) -> &'static str {
        self.name
    }

    /// Returns the values that `--set` gives to parameters.
    pub(crate) fn parameters(&self) -> BTreeMap<&'static str, &'static str> {
        self.parameters.clone()
    }

    /// Returns the directory to which the paths in the description refer.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the digest that a container image had in the run of a bundle.
    pub(crate) fn pinned_image(&self, name: &str) -> Option<&str> {
        // A tag may also move between two programs that use it.
        self.read.images.get(name).or_else(|| self.saved.as_ref()?.images.get(name)).map(String::as_str)
    }

    /// Records the digest of a container image.
    pub(crate) fn pin_image(&mut self, name: &str, digest: &str) {
        self.read.images.insert(name.to_owned(), digest.to_owned());
    }

    /// Reads the description itself, with `\n` as its line break and without a byte order mark.
    pub(crate) fn description(&mut self) -> Result<String, String> {
        let name = file_name(self.name);
        let text = decode(&self.fetch(name)?).map_err(|why| why.to_string())?;
        self.record(name, text.as_bytes());
        self.needed.insert(name.to_owned());
        Ok(text)
    }

    /// Reads a file on whose contents every run depends.
    pub(crate) fn read(&mut self, path: &str) -> Result<Vec<u8>, String> {
        self.add_name(path);
        self.needed.insert(path.to_owned());
        self.fetch(path).inspect(|bytes| self.record(path, bytes))
    }

    /// Reads a file that nodes get as `convert` returns it. Unless the description names it by itself, a bundle has its
    /// text only if the run [reads](seedfast_sim::MachineReads::sources) it.
    ///
    /// If a bundle's run did not read it and this machine lacks it, the result is a [stand-in](Self::is_stand_in).
    pub(crate) fn read_for_nodes(
        &mut self,
        path: &str,
        is_named: bool,
        convert: fn(Vec<u8>) -> Vec<u8>,
    ) -> Result<Vec<u8>, String> {
        self.add_name(path);
        let found = self.fetch(path);
        let stand_in = self.stand_in(path, found.as_deref().ok())?;
        let is_stand_in = stand_in.is_some();
        let bytes = match stand_in {
            Some(bytes) => bytes,
            None => convert(found.inspect(|bytes| self.record(path, bytes))?),
        };
        let copy = CopiedFile {
            length: bytes.len() as u64,
            is_executable: bytes.starts_with(b"#!") || bytes.starts_with(b"\x7fELF"),
            is_named: is_named || self.copied.get(path).is_some_and(|former| former.is_named),
            is_stand_in,
        };
        self.copied.insert(path.to_owned(), copy);
        Ok(bytes)
    }

    /// Returns other bytes with the length and the mode of an unread file, unless what was `found` is that file.
    fn stand_in(&mut self, path: &str, found: Option<&[u8]>) -> Result<Option<Vec<u8>>, String> {
        let Some(saved) = &self.saved else { return Ok(None) };
        let (Some(&length), Some(recorded)) = (saved.unread.get(path), saved.sources.get(path)) else {
            return Ok(None);
        };
        if found.is_some_and(|bytes| is_same_hash(recorded, &hash(bytes))) {
            return Ok(None);
        }
        if length > LONGEST_STAND_IN {
            return Err(format!(
                "the bundle gives it {length} bytes, which no node can have; correct it by hand"
            ));
        }
        // Damage strikes only bytes that are not zero.
        let mut bytes = vec![b'#'; length as usize];
        if saved.unread_executables.contains(path) && length > 1 {
            bytes[1] = b'!';
        }
        self.read.sources.insert(path.to_owned(), recorded.clone());
        Ok(Some(bytes))
    }

    /// Whether nodes have other bytes in place of a file, so that a run which reads them has to be refused.
    pub(crate) fn is_stand_in(&self, path: &str) -> bool {
        self.copied.get(path).is_some_and(|copy| copy.is_stand_in)
    }

    /// Whether the scenario is that of a bundle.
    pub(crate) fn is_bundle(&self) -> bool {
        self.saved.is_some()
    }

    /// Whether a file exists or, for a bundle, was read.
    pub(crate) fn has_file(&self, path: &str) -> bool {
        self.saved
            .as_ref()
            .map_or_else(|| self.directory.join(path).is_file(), |saved| saved.sources.contains_key(path))
    }

    /// Records what the parser has found on this machine, such as the matches of a pattern, and returns it. A bundle's
    /// answer to the same question takes its place.
    pub(crate) fn answer(&mut self, question: &str, found: Vec<String>) -> Vec<String> {
        let answer =
            self.saved.as_ref().and_then(|saved| saved.answers.get(question).cloned()).unwrap_or(found);
        self.read.answers.insert(question.to_owned(), answer.clone());
        answer
    }

    /// Whether a bundle has such an answer.
    pub(crate) fn has_answer(&self, question: &str) -> bool {
        self.saved.as_ref().is_some_and(|saved| saved.answers.contains_key(question))
    }

    /// Returns a variable of this process, which stays out of bundles. One that a bundle's run did not have is unset.
    pub(crate) fn variable(&mut self, name: &str) -> Option<String> {
        let key = format!("${name}");
        let value = std::env::var(name).ok().filter(|_| !self.is_bundle() || self.has_file(&key))?;
        self.conceal(Some(name), &value);
        self.record_private(key, &value);
        Some(value)
    }

    fn record_private(&mut self, key: String, value: &str) {
        self.private.add_variable(&key);
        self.private.examine(&key, value.as_bytes());
        self.read.sources.insert(key.clone(), hash(value.as_bytes()));
        self.needed.insert(key);
    }

    /// Keeps the secrets in the value of a variable or, without a name, a whole secret out of bundles and reports.
    pub(crate) fn conceal(&mut self, name: Option<&str>, value: &str) {
        secrets::add(name, value);
    }

    /// Keeps the contents of a file out of bundles under any path, so that a replay reads it from the disk.
    pub(crate) fn conceal_file(&mut self, path: &str) {
        let contents = self.fetch(path).unwrap_or_default();
        self.private.add_file(path, &contents);
    }

    /// Keeps the secrets of a file that nodes may read through a mount out of bundles and reports.
    pub(crate) fn examine_mounted(&mut self, path: &str, contents: &[u8]) {
        self.private.examine(path, contents);
    }

    /// Adds the name of a program, an image or a path, which masking leaves intact.
    pub(crate) fn add_name(&self, name: &str) {
        secrets::add_name(name);
    }

    /// Decides which of the files so far are [private](Self::is_private).
    pub(crate) fn find_private_files(&mut self) {
        let mut unshared = self.private.take_unshared();
        // A local copy stays private, whatever has become of its file.
        let recorded = self.saved.iter().flat_map(|saved| &saved.sources);
        unshared
            .extend(recorded.filter(|(_, hash)| hash.len() <= SECRET_DIGITS).map(|(path, _)| path.clone()));
        for path in unshared {
            let beginning = self.fetch_beginning(&path, LONGEST_SETTINGS + 1).unwrap_or_default();
            self.private.add_unshared(&path, &beginning);
        }
        // A file that repeats a credential may have further ones, which other files repeat in turn.
        loop {
            let mut shared = self.read.texts.iter().filter(|(path, _)| !self.is_private(path));
            let Some((path, text)) = shared.find(|(_, text)| secrets::has_credential(text)) else { break };
            self.private.add_file(path, text.as_bytes());
            self.private.add_unshared(path, text.as_bytes());
        }
        let stored = self.needed.iter().filter(|path| !self.is_private(path));
        stored.filter_map(|path| self.read.texts.get(path)).for_each(|text| secrets::disclose(text));
    }

    /// Whether no bundle or report may have the contents of a file.
    pub(crate) fn is_private(&self, path: &str) -> bool {
        self.read.sources.get(path).is_some_and(|hash| self.private.contains(path, hash))
    }

    /// Returns what a short file contained when it was read, unless that is lost.
    fn short_contents(&self, path: &str) -> Option<Vec<u8>> {
        if let Some(text) = self.read.texts.get(path) {
            return Some(text.clone().into_bytes());
        }
        let bytes = self.fetch_beginning(path, TEXT_BYTES as u64).ok()?;
        (self.read.sources.get(path) == Some(&hash(&bytes))).then_some(bytes)
    }

    /// Returns the text that a file had when it was read, if a bundle may have it.
    fn shared_text(&self, path: &str) -> Option<String> {
        if !self.short_texts.contains(path) || self.is_private(path) {
            return None;
        }
        String::from_utf8(self.short_contents(path)?).ok().filter(|text| !secrets::has_credential(text))
    }

    /// Returns the files whose contents a bundle should have, the most important first.
    fn wanted_files<'a>(&'a self, reads: Option<&'a BTreeSet<String>>) -> impl Iterator<Item = &'a str> {
        let named = self.copied.iter().filter(|(_, copy)| copy.is_named).map(|(path, _)| path);
        let others = self.needed.iter().chain(reads.into_iter().flatten()).chain(named);
        std::iter::once(file_name(self.name)).chain(others.map(String::as_str))
    }

    /// Returns the files below a directory, relative to it and in order; `None` if the path is no directory.
    pub(crate) fn list(&self, path: &str) -> Option<Vec<String>> {
        if let Some(saved) = &self.saved {
            let below = saved.sources.keys().filter_map(|name| name.strip_prefix(path)?.strip_prefix('/'));
            let below: Vec<String> = below.map(str::to_owned).collect();
            return (!saved.sources.contains_key(path)).then_some(below);
        }
        let mut found = Vec::new();
        for entry in std::fs::read_dir(self.directory.join(path)).ok()?.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            // A link to a directory is not followed, because it may form a cycle.
            let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
            match is_directory.then(|| self.list(&format!("{path}/{name}"))).flatten() {
                Some(below) => found.extend(below.iter().map(|file| format!("{name}/{file}"))),
                None => found.push(name),
            }
        }
        found.shared_sort();
        Some(found)
    }

    /// Reads a file on which runs do not depend, or not by way of its bytes in the description.
    pub(crate) fn fetch(&self, path: &str) -> Result<Vec<u8>, String> {
        self.fetch_beginning(path, u64::MAX)
    }

    /// Like [`fetch`](Self::fetch), but may stop after `length` bytes.
    pub(crate) fn fetch_beginning(&self, path: &str, length: u64) -> Result<Vec<u8>, String> {
        if let Some(contents) = self.saved_contents(path) {
            return Ok(contents);
        }
        self.read_disk(path, length).map_err(|why| match self.is_bundle() && self.has_file(path) {
            true => format!(
                "{why}; the run needs it and the bundle has only its hash, so put it there or replay in the project's directory"
            ),
            false => why,
        })
    }

    /// Returns what a file contained in the run of a bundle, if the bundle or this machine has kept that.
    fn saved_contents(&self, path: &str) -> Option<Vec<u8>> {
        let saved = self.saved.as_ref()?;
        saved.text_of(path).map(|text| text.clone().into_bytes()).or_else(|| saved.local_copy(path))
    }

    fn read_disk(&self, path: &str, length: u64) -> Result<Vec<u8>, String> {
        let path = self.directory.join(path);
        if path.exists() && !path.is_file() {
            return Err("it is not a regular file".to_owned());
        }
        let mut bytes = Vec::new();
        let read = std::fs::File::open(path).and_then(|file| file.take(length).read_to_end(&mut bytes));
        read.map(|_| bytes).map_err(|error| files::plain(&error))
    }

    fn record(&mut self, path: &str, bytes: &[u8]) {
        self.read.sources.insert(path.to_owned(), hash(bytes));
        self.private.examine(path, bytes);
        let Some(text) = (bytes.len() <= TEXT_BYTES).then(|| str::from_utf8(bytes).ok()).flatten() else {
            return;
        };
        self.short_texts.insert(path.to_owned());
        // A project may be large, so further texts are read again when a bundle needs them.
        if self.text_bytes + text.len() <= TEXT_BYTES {
            let former = self.read.texts.insert(path.to_owned(), text.to_owned());
            self.text_bytes = self.text_bytes + text.len() - former.map_or(0, |former| former.len());
        }
    }
}

impl LoadedFiles for ScenarioSource {
    fn keep_local_copies(&self, inputs: &ScenarioInputs, reads: Option<&BTreeSet<String>>) {
        for path in self.wanted_files(reads).filter(|path| !inputs.texts.contains_key(*path)) {
            if let Some(contents) = self.short_contents(path)
                && (self.is_private(path) || str::from_utf8(&contents).is_ok_and(secrets::has_credential))
            {
                inputs.keep_local_copy(path, &contents);
            }
        }
    }

    fn inputs(&self, reads: Option<&BTreeSet<String>>) -> ScenarioInputs {
        let mut inputs = self.read.clone();
        inputs.texts.clear();
        for (_, hash) in inputs.sources.iter_mut().filter(|(path, _)| self.is_private(path)) {
            hash.truncate(SECRET_DIGITS);
        }
        let mut room = TEXT_BYTES;
        for path in self.wanted_files(reads) {
            if !inputs.texts.contains_key(path)
                && let Some(text) = self.shared_text(path).filter(|text| text.len() <= room)
            {
                room -= text.len();
                inputs.texts.insert(path.to_owned(), text);
            }
        }
        for (path, copy) in &self.copied {
            let is_read = reads.is_some_and(|reads| reads.contains(path));
            if !(is_read || self.needed.contains(path) || inputs.texts.contains_key(path)) {
                inputs.unread.insert(path.clone(), copy.length);
                inputs.unread_executables.extend(copy.is_executable.then(|| path.clone()));
            }
        }
        inputs
    }

    fn edited_files(&self) -> Vec<String> {
        let is_edited = |path: &&String| {
            self.saved_contents(path).is_some_and(|saved| {
                let here = self.read_disk(path, u64::MAX);
                here.is_ok_and(|here| {
                    here != saved && (decode(&here).is_err() || decode(&here) != decode(&saved))
                })
            })
        };
        let Some(saved) = &self.saved else { return Vec::new() };
        let copied = saved.sources.keys().filter(|path| !saved.unread.contains_key(*path));
        copied.filter(is_edited).cloned().collect()
    }

    fn stand_ins(&self) -> Vec<String> {
        self.copied.keys().filter(|path| self.is_stand_in(path)).cloned().collect()
    }

    fn is_private_place(&self, path: &Path) -> bool {
        self.private.contains_place(path)
    }
}
