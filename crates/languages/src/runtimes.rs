//! How the kernel finds the threads, the stacks and the locks of a runtime in a running process.

pub use crate::rust::WELL_TESTED_CRATES;

use crate::frames::OwnedFrame;
use crate::{LANGUAGES, words_of_all};
use elf::ElfBytes;
use elf::endian::NativeEndian;
use seedfast_sim::explanation::WaitKind;
use std::ops::Range;

pub const WAITS_FOR_LOCK: &str = "waits for a lock";
/// The numbers of signals on a node.
pub(crate) const SIGQUIT: i32 = 3;
pub(crate) const SIGSTKFLT: i32 = 16;

pub(crate) type ElfFile<'a> = ElfBytes<'a, NativeEndian>;
pub(crate) type BoxedTable<'a> = Box<dyn FunctionTable<'a> + 'a>;

/// Spaces separate the words of each list.
pub(crate) struct RuntimeHooks {
    pub(crate) dump: Option<ThreadDump>,
    pub(crate) inspector: Option<ScriptInspector>,
    pub(crate) function_table: for<'a> fn(&ElfFile<'a>) -> Option<BoxedTable<'a>>,
    /// Recognises a mapped file by its name, and by whether it exports a symbol.
    pub(crate) code_kind: fn(name: &str, exports: ExportTest<'_>) -> Option<CodeKind>,
    /// The beginnings of the names of the functions that run often and are well tested, so that they are not preempted.
    pub(crate) quiet_functions: &'static str,
    /// The functions at whose beginnings threads are preempted nevertheless.
    pub(crate) switching_functions: &'static str,
}

impl RuntimeHooks {
    pub(crate) const NONE: Self = RuntimeHooks {
        dump: None,
        inspector: None,
        function_table: |_| None,
        code_kind: |_, _| None,
        quiet_functions: "",
        switching_functions: "",
    };
}

pub(crate) type ExportTest<'a> = &'a dyn Fn(&str) -> bool;

/// What a mapped file means for the places at which threads are preempted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum CodeKind {
    /// Its locks are not those of its program, so the process has no such place.
    Interpreter,
    /// The places are in the code that it generates.
    Generator,
    /// Only its locks have any.
    Locks,
    /// It runs often and is well tested, and has none.
    Quiet,
}

/// What shows that a process has a runtime.
#[derive(Clone, Copy)]
pub enum RuntimeMark {
    Library(&'static str),
    Function(&'static str),
}

/// A runtime that prints the stacks of its threads when it receives a signal.
pub struct ThreadDump {
    pub mark: RuntimeMark,
    pub signal: i32,
    pub read: fn(&str) -> Vec<DumpedThread>,
    pub main_thread: &'static str,
}

#[derive(Default)]
pub struct DumpedThread {
    pub name: String,
    pub state: String,
    pub wait: WaitKind,
    pub frames: Vec<OwnedFrame>,
    /// The thread whose lock it waits for, if the runtime has found it in a deadlock.
    pub holder: Option<String>,
}

/// Calls functions in a stopped thread, as a debugger does.
pub trait ForcedCalls {
    /// Copies bytes and a NUL to the stack, and returns their address.
    fn push(&mut self, bytes: &[u8]) -> Option<usize>;

    /// Returns the result of an exported function, unless that does not exist or does not return.
    fn call(&mut self, function: &str, arguments: &[usize]) -> Option<usize>;

    /// Lets a thread that is amid compiled code continue until it calls back. `request(receiver, callback, 0)` asks for that.
    fn reach_safepoint(&mut self, request: &str, receiver: usize) -> Option<()>;
}

/// Makes an interpreter print to its standard error. It gets what the earlier steps have printed.
pub(crate) type InspectionStep = fn(&mut dyn ForcedCalls, &str) -> Option<usize>;

/// An interpreter that prints its stacks when its functions are called: each as a heading, and a line for each frame.
pub struct ScriptInspector {
    /// A function that only this interpreter exports.
    pub symbol: &'static str,
    /// Whether each thread has an interpreter and an event loop of its own. Otherwise one prints for all, and only once.
    pub is_per_thread: bool,
    pub print_stacks: &'static [InspectionStep],
    /// Prints the stacks of pending work, under the headings `Task` and `Timer`. An event loop ends with the line `End`.
    pub print_pending: fn(&mut dyn ForcedCalls) -> Option<usize>,
    /// Returns a part of the heading of the thread with this thread pointer.
    pub heading: fn(usize) -> String,
    pub frame: fn(&str) -> Option<OwnedFrame>,
}

/// A runtime's own table of the functions of an executable.
pub trait FunctionTable<'a> {
    /// Returns the addresses and the name of a function, by its index.
    fn function(&self, index: usize) -> Option<(Range<usize>, &'a str)>;

    /// Returns the distance from the stack pointer to the return address.
    fn frame_size(&self, address: usize) -> Option<usize>;

    /// Returns the function, the file and the line of an address, and then of the calls by which it is inlined.
    fn lines(&self, elf: &ElfFile<'_>, address: usize) -> Option<Vec<(&'a str, &'a str, usize)>>;
}

pub fn thread_dumps() -> impl DoubleEndedIterator<Item = &'static ThreadDump> {
    LANGUAGES.iter().flat_map(|language| &language.runtime.dump)
}

pub fn script_inspectors() -> impl Iterator<Item = &'static ScriptInspector> {
    LANGUAGES.iter().flat_map(|language| &language.runtime.inspector)
}

pub fn function_table<'a>(elf: &ElfFile<'a>) -> Option<BoxedTable<'a>> {
    LANGUAGES.iter().find_map(|language| (language.runtime.function_table)(elf))
}

pub fn code_kind(name: &str, exports: ExportTest<'_>) -> Option<CodeKind> {
    LANGUAGES.iter().find_map(|language| (language.runtime.code_kind)(name, exports))
}

pub fn quiet_functions() -> Vec<&'static str> {
    words_of_all(|language| language.runtime.quiet_functions).collect()
}

pub fn switching_functions() -> Vec<&'static str> {
    words_of_all(|language| language.runtime.switching_functions).collect()
}
