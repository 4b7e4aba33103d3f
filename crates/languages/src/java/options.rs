//! The options with which a JVM starts, unless the user has chosen its compilers.
//!
//! HotSpot first compiles a method with counters, and later again with its optimising compiler. A seed is too short to
//! repay either, and the next one discards both.

use crate::starts::ProgramStart;

/// Selects the quick compiler alone, and keeps the usual room for code, which that would cut to a fifth. They precede
/// all arguments, so that a file of arguments overrides them too.
const QUICK_COMPILER: &[&[u8]] = &[b"-XX:TieredStopAtLevel=1", b"-XX:ReservedCodeCacheSize=240m"];
/// Parts of the options that configure the compilers.
const OWN_CHOICES: [&str; 8] =
    ["Tiered", "CodeCache", "CodeHeap", "CompilationMode", "JVMCI", "Graal", "-Xint", "-Xcomp"];
/// The variables from which a JVM takes options. It reports them on its standard error, so none is used for these.
const OPTION_VARIABLES: [&[u8]; 3] = [b"JAVA_TOOL_OPTIONS=", b"JDK_JAVA_OPTIONS=", b"_JAVA_OPTIONS="];

/// Returns the arguments that a program gets before its own, if it is Java's launcher.
pub(super) fn default_options(start: &ProgramStart) -> Option<&'static [&'static [u8]]> {
    // For a script of that name, the first argument is its interpreter.
    let names = [&start.path, start.arguments.first()?];
    if !names.iter().all(|name| *name == b"java" || name.ends_with(b"/java")) {
        return None;
    }
    let variables =
        start.variables.iter().filter(|entry| OPTION_VARIABLES.iter().any(|name| entry.starts_with(name)));
    let options = start.arguments.iter().filter(|word| word.starts_with(b"-X")).chain(variables);
    let mut options = options.map(|option| String::from_utf8_lossy(option));
    let has_chosen = options.any(|option| OWN_CHOICES.iter().any(|choice| option.contains(choice)));
    (!has_chosen).then_some(QUICK_COMPILER)
}
