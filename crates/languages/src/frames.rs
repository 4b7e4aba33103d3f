//! Decides by names and paths whether a frame of an executable is the user's.

use crate::{LANGUAGES, words_of_all};
use seedfast_sim::explanation::SourceFrame;

/// The number of frames that identify a crash. One would join the callers of a helper, and more split a bug by its paths.
pub const TOP_FRAMES: usize = 2;

/// Whose code a frame executes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum FrameOwner {
    Simulator,
    /// The standard library or the C runtime.
    Runtime,
    Dependency,
    User,
    /// A dependency or the user; only debug information distinguishes them.
    Program,
}

pub type OwnedFrame = (FrameOwner, SourceFrame);

/// The owner of a library's file, and its path from the package on.
pub(crate) type LibraryFile<'a> = (FrameOwner, &'a str);

/// How the libraries of a language are recognised. Spaces separate the words of each list.
pub(crate) struct LibraryPaths {
    /// Parts of the paths of the sources of compiled dependencies.
    pub(crate) dependency_sources: &'static str,
    /// The beginnings of the names of their functions.
    pub(crate) dependency_functions: &'static str,
    /// Whether a compiled function is of the standard library. The path is empty without debug information.
    pub(crate) is_standard: fn(function: &str, path: &str) -> bool,
    /// Recognises an interpreted function that is not the user's.
    pub(crate) of_script: for<'a> fn(function: &str, path: &'a str) -> Option<LibraryFile<'a>>,
    /// Returns the owner of all code in the executable or the shared library with this name.
    pub(crate) of_object: fn(&str) -> Option<FrameOwner>,
}

impl LibraryPaths {
    pub(crate) const NONE: Self = LibraryPaths {
        dependency_sources: "",
        dependency_functions: "",
        is_standard: |_, _| false,
        of_script: |_, _| None,
        of_object: |_| None,
    };
}

/// Shortens the path of a source file to a form that is the same on every machine. For a dependency it begins with
/// the crate and its version.
pub fn portable(path: &str) -> &str {
    if !path.starts_with('/') {
        return path.trim_start_matches("./");
    }
    let crate_end =
        ["/src/", "/tests/", "/examples/"].iter().filter_map(|directory| path.rfind(directory)).max();
    path[..crate_end.unwrap_or(path.len())].rfind('/').map_or(path, |start| &path[start + 1..])
}

/// Returns the name of a frame's function, if it has one.
pub fn function_name(frame: &SourceFrame) -> Option<&str> {
    // Without debug information, the object and an offset follow the symbol or replace it.
    let name = frame.function.split(" (").next()?.split("::{").next()?;
    let is_anonymous = name.is_empty()
        || name.starts_with(['{', '('])
        || ["<module>", "<anonymous>", "<unknown>", "+0x"].iter().any(|sign| name.contains(sign));
    (!is_anonymous).then_some(name)
}

/// Returns the frame of a function, with the path and the line of its source if they are known.
pub fn source_frame(function: &str, source: Option<(&str, usize)>) -> OwnedFrame {
    let (path, line) = source.unwrap_or_default();
    let is_dependency = words_of_all(|language| language.libraries.dependency_sources)
        .any(|part| path.contains(part))
        || words_of_all(|language| language.libraries.dependency_functions)
            .any(|start| function.starts_with(start));
    let owner = if is_dependency {
        FrameOwner::Dependency
    } else if LANGUAGES.iter().any(|language| (language.libraries.is_standard)(function, path)) {
        FrameOwner::Runtime
    } else if path.is_empty() {
        FrameOwner::Program
    } else {
        FrameOwner::User
    };
    let mut frame = SourceFrame::default();
    // Go appends the shapes of generic types.
    frame.function = match function.split_once('[').zip(function.rsplit_once(']')) {
        Some(((before, _), (_, after))) => format!("{before}{after}"),
        None => function.to_owned(),
    };
    frame.place = if path.is_empty() { String::new() } else { format!("{}:{line}", portable(path)) };
    frame.is_own = owner == FrameOwner::User;
    (owner, frame)
}

/// Does the same for an interpreted function. The place in a library begins with its package.
pub fn script_frame(function: &str, path: &str, line: usize) -> OwnedFrame {
    let in_library = LANGUAGES.iter().find_map(|language| (language.libraries.of_script)(function, path));
    // A project's files are copied there, so the rest is the path within the project.
    let in_project = path.trim_start_matches("file://").strip_prefix("/srv/");
    let (owner, file) =
        in_library.unwrap_or_else(|| (FrameOwner::User, in_project.unwrap_or_else(|| portable(path))));
    let mut frame = SourceFrame::default();
    frame.function = function.to_owned();
    frame.place = if line == 0 { file.to_owned() } else { format!("{file}:{line}") };
    frame.is_own = owner == FrameOwner::User;
    frame.is_interpreted = true;
    (owner, frame)
}

/// Does the same for a function in the executable or the library `object`.
pub fn native_frame(object: &str, function: &str, source: Option<(&str, usize)>) -> OwnedFrame {
    let (of_source, mut frame) = source_frame(function, source);
    let owner =
        LANGUAGES.iter().find_map(|language| (language.libraries.of_object)(object)).unwrap_or(of_source);
    frame.is_own = owner == FrameOwner::User;
    (owner, frame)
}
