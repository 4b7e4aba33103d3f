//! How a runtime starts: its options, its templates (`python/templates/`) and its bytecode.

use crate::{LANGUAGES, words_of_all};
use serde::Serialize;

/// The directory that has the hook of a template. It exists only where templates are built.
pub const HOOK_DIRECTORY: &str = "/.seedfast-preload";
/// The signal that follows each reading of a clock, of the process id or of random bytes. Linux never sends it.
pub const HOOK_SIGNAL: i32 = crate::runtimes::SIGSTKFLT;

type AddedOptions = &'static [&'static [u8]];

pub(crate) struct StartHooks {
    /// Returns the arguments that a program gets before its own.
    pub(crate) options: fn(&ProgramStart) -> Option<AddedOptions>,
    pub(crate) templates: Option<&'static dyn TemplatePlanner>,
    pub(crate) bytecode: Option<BytecodeFormat>,
    /// The beginnings of the names of the directories with its caches, which no fault damages.
    pub(crate) cache_directories: &'static str,
    /// The beginnings of the paths that it looks up at every start, so that their absence explains no failure.
    pub(crate) probed_paths: &'static str,
}

impl StartHooks {
    pub(crate) const NONE: Self = StartHooks {
        options: |_| None,
        templates: None,
        bytecode: None,
        cache_directories: "",
        probed_paths: "",
    };
}

/// The strings that `execve` passes to a program.
#[derive(Clone, PartialEq, Eq)]
pub struct ProgramStart {
    pub path: Vec<u8>,
    pub arguments: Vec<Vec<u8>>,
    pub variables: Vec<Vec<u8>>,
}

impl ProgramStart {
    pub fn variable(&self, name: &str) -> Option<&str> {
        self.variables
            .iter()
            .find_map(|entry| str::from_utf8(entry).ok()?.strip_prefix(name)?.strip_prefix('='))
    }

    pub fn set_variable(&mut self, name: &str, value: &str) {
        let prefix = format!("{name}=");
        self.variables.retain(|entry| !entry.starts_with(prefix.as_bytes()));
        self.variables.push((prefix + value).into());
    }

    /// Returns the name of the executable, without its directory.
    pub(crate) fn file_name(&self) -> &str {
        str::from_utf8(&self.path).unwrap_or_default().rsplit('/').next().unwrap_or_default()
    }
}

/// The files of a node.
pub trait SourceTree {
    /// Returns the absolute path of a file that exists, without links.
    fn real_path(&mut self, path: &str) -> Option<String>;
    /// Returns the names in a directory, each with whether it is a regular file; `None` for another kind of file.
    fn names(&mut self, directory: &str) -> Option<Vec<(String, bool)>>;
    fn text(&mut self, path: &str) -> Option<String>;
}

/// An interpreter that can load libraries before its program, and survives a fork.
pub trait TemplatePlanner: Sync {
    fn is_interpreter(&self, path: &str) -> bool;

    /// Returns how the template of a command is built, or why the command starts cold.
    fn plan(
        &self,
        tree: &mut dyn SourceTree,
        arguments: &[String],
        variables: &[String],
    ) -> Result<TemplatePlan, &'static str>;
}

/// A script that offers its process as a template by calling `access` on [`HOOK_DIRECTORY`], and then `fork`.
#[derive(Serialize)]
pub struct TemplatePlan {
    /// The name of the script in that directory, and its text.
    pub hook_name: &'static str,
    pub hook: String,
    /// All variables of the interpreter, which make it run the script.
    pub variables: Vec<String>,
    /// The name of the directories whose files only stand for their sources.
    pub cache_directory: &'static str,
}

/// What bytecode records of its source.
#[derive(Clone, Copy)]
pub struct SourceStamp {
    /// Seconds since 1970.
    pub modified: u32,
    pub length: u32,
}

/// The bytecode of an interpreter that calls `stat` on the source of a module, and then opens its cache.
pub struct BytecodeFormat {
    /// The extensions of sources and of caches.
    pub source_extension: &'static str,
    pub extension: &'static str,
    /// Returns the variant of bytecode that the name of a file asks for, if that is a cache of this module.
    pub tag: for<'a> fn(name: &'a str, module: &str) -> Option<&'a str>,
    /// Whether the interpreter accepts a cache, given its first `header_length` bytes.
    pub is_current: fn(&[u8], SourceStamp) -> bool,
    pub header_length: u64,
    /// Makes a cache of the compiler's result.
    pub assemble: fn(&[u8], SourceStamp) -> Option<Vec<u8>>,
    /// The beginning of the interpreter's name, and a part of the path of its shared library.
    pub interpreter: &'static str,
    pub library: &'static str,
    /// The arguments that make it a compiler, before the path of a file with a tag, a line break and a source. It prints
    /// `started`, and then repeatedly replaces that file, prints `compiled` or `rejected`, and sleeps.
    pub compiler_arguments: &'static [&'static str],
    pub compiler_variables: &'static [&'static str],
    /// The variables of a program without which its interpreter may not start.
    pub needed_variables: &'static [&'static str],
}

pub fn default_options(start: &ProgramStart) -> AddedOptions {
    LANGUAGES.iter().find_map(|language| (language.start.options)(start)).unwrap_or_default()
}

pub fn template_planner(executable: &str) -> Option<&'static dyn TemplatePlanner> {
    LANGUAGES
        .iter()
        .filter_map(|language| language.start.templates)
        .find(|planner| planner.is_interpreter(executable))
}

pub fn bytecode_formats() -> impl Iterator<Item = &'static BytecodeFormat> {
    LANGUAGES.iter().flat_map(|language| &language.start.bytecode)
}

pub fn is_bytecode(name: &str) -> bool {
    // An interpreter appends a number to the name of the file that it writes, and then renames that.
    name.split('.').skip(1).any(|extension| bytecode_formats().any(|format| format.extension == extension))
}

pub fn is_runtime_cache(path: &str) -> bool {
    let Some((directory, name)) = path.rsplit_once('/') else { return false };
    let is_cache = |name: &str| {
        words_of_all(|language| language.start.cache_directories).any(|cache| name.starts_with(cache))
    };
    is_bytecode(name) || directory.split('/').any(is_cache)
}

/// Whether a runtime looks a path up at every start.
pub fn is_probed(path: &str) -> bool {
    words_of_all(|language| language.start.probed_paths).any(|start| path.starts_with(start))
}
