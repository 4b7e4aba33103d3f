//! Turns the use of Tokio's sockets, files and threads into one clear panic of the node.
//!
//! The runtime has no driver for I/O and refuses threads, so Tokio panics. The panic of a task is caught, and its library
//! may never look at the result, so a panic hook observes it.
//!
//! Only a simulation on Linux refuses a socket before it exists. Otherwise Tokio binds or connects the socket first, and it
//! also starts a child process before that is refused.

use seedfast_boundary::one_line;
use std::backtrace::Backtrace;
use std::cell::{Cell, RefCell};
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::sync::Once;

pub(super) const THREAD: &str = "a `TokioNode` has no threads";
const BLOCKING: &str = "a `TokioNode` has no threads, which `block_in_place` needs: compute in a task";
const SOCKET: &str = "a `TokioNode` has no sockets, signals or child processes: use its `TokioHandle`";

/// A part of the message of a panic, with the cause and the first remedy.
const REFUSALS: [(&str, &str); 6] = [
    ("IO is disabled", SOCKET),
    ("no signal driver running", SOCKET),
    (
        THREAD,
        "a `TokioNode` has no threads, which `spawn_blocking`, `tokio::fs` and host names need: compute in a task, and store in a `TokioLog`",
    ),
    ("cannot call `block_in_place`", BLOCKING),
    // The same, before Tokio 1.55.
    ("can call blocking only when", BLOCKING),
    (
        "Cannot start a runtime from within a runtime",
        "a `TokioNode` has its own runtime, and another cannot run in it or around it: use no `block_on` in it, and no `#[tokio::main]` or `#[tokio::test]` around it",
    ),
];

/// The crates that lie between a node's code and a refusal, by the beginnings of their functions and by their files.
const RUNTIME_CRATES: [&str; 8] =
    ["std::", "core::", "alloc::", "__rustc::", "tokio::", "mio::", "socket2::", "seedfast_"];
const RUNTIME_FILES: [&str; 7] =
    ["/library/", "/tokio-1.", "/mio-", "/socket2-", "/src/tokio_node/", "/sys_seeded.rs", "/panics.rs"];
/// Maximum number of callers that are named. The first ones may be a library's.
const MAX_CALLERS: usize = 4;

thread_local! {
    /// Whether this thread runs the tasks of a node.
    static IS_WATCHING: Cell<bool> = const { Cell::new(false) };
    /// The first refusal of a turn, and its callers.
    static REFUSAL: RefCell<Option<(&'static str, String)>> = const { RefCell::new(None) };
    static FIRST_PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

pub(super) fn install_hook() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        // The simulator's hook does not pass on the panics of nodes, so it has to be the earlier one.
        #[cfg(feature = "sim")]
        seedfast_sim::CarriedPanic::of(&mut || {});
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            observe_panic(info);
            previous(info);
        }));
    });
}

/// Notes a panic if it belongs to a node. A later hook that does not pass it on calls this itself.
pub fn observe_panic(info: &PanicHookInfo<'_>) {
    if !IS_WATCHING.get() {
        return;
    }
    let message = info.payload_as_str().unwrap_or("no message");
    let place = match REFUSALS.iter().find(|(part, _)| message.contains(part)) {
        Some((_, refusal)) => format!(" ({})", refuse(refusal)),
        None => info.location().map(|place| format!(" (at {place})")).unwrap_or_default(),
    };
    FIRST_PANIC.with_borrow_mut(|first| _ = first.get_or_insert_with(|| one_line(message) + &place));
}

/// Notes a refusal unless the turn has one, and returns the callers of the first.
fn refuse(refusal: &'static str) -> String {
    // The location of the panic is within Tokio, so only the stack shows the caller.
    let with_callers = || (refusal, callers(&Backtrace::force_capture().to_string()));
    REFUSAL.with_borrow_mut(|first| first.get_or_insert_with(with_callers).1.clone())
}

/// Names the innermost frames of a printed backtrace that belong to the node.
fn callers(backtrace: &str) -> String {
    let mut frames: Vec<(&str, Option<&str>)> = Vec::new();
    for line in backtrace.lines().map(str::trim).take_while(|line| !line.contains("refusals::watch")) {
        match (line.strip_prefix("at "), frames.last_mut()) {
            (Some(place), Some(frame)) => frame.1 = Some(place),
            _ => frames.extend(line.split_once(": ").map(|(_, function)| (function, None))),
        }
    }
    let of_node = frames.into_iter().filter_map(|(function, place)| {
        // In `<F as core::future::Future>::poll`, only the trait has a crate.
        let first_path = function.split([' ', '<', '&']).find(|word| word.contains("::"));
        let is_runtime = first_path
            .is_some_and(|path| RUNTIME_CRATES.iter().any(|name| path.starts_with(name)))
            || place.is_some_and(|place| RUNTIME_FILES.iter().any(|part| place.contains(part)));
        place.or(first_path.and(Some(function))).filter(|_| !is_runtime)
    });
    let callers: Vec<&str> = of_node.take(MAX_CALLERS).collect();
    if callers.is_empty() {
        return "its caller is inlined, or a task of its own: build with `debug = \"line-tables-only\"`"
            .to_owned();
    }
    format!("called from {}", callers.join(" < "))
}

/// Notes the attempt to create a socket. Returns whether it belongs to a node, and must therefore fail.
#[cfg_attr(not(all(feature = "sim", target_os = "linux")), expect(dead_code))]
pub(crate) fn refuses_socket() -> bool {
    if IS_WATCHING.get() {
        refuse(SOCKET);
    }
    IS_WATCHING.get()
}

/// Returns the first panic among the tasks of this thread's node since the last call. Its host decides what follows.
pub(crate) fn take_panic() -> Option<String> {
    FIRST_PANIC.take()
}

/// Runs the tasks of a node, and keeps the first panic among them for [`take_panic`].
///
/// # Panics
/// If something was refused, or `tasks` panics.
// Its frame marks the end of the node's frames in a backtrace.
#[inline(never)]
pub(super) fn watch(tasks: impl FnOnce()) {
    IS_WATCHING.set(true);
    let result = panic::catch_unwind(AssertUnwindSafe(tasks));
    IS_WATCHING.set(false);
    if let Some((refusal, _callers)) = REFUSAL.take() {
        // They depend on the build, so they stay out of the message, which is part of the trace.
        #[cfg(feature = "sim")]
        seedfast_sim::remark_on_next_panic(&_callers);
        panic!("{refusal}; or test the unchanged program with seedfast-host (docs/protocols/tokio.md)");
    }
    result.unwrap_or_else(|payload| panic::resume_unwind(payload));
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_callers_are_the_frames_of_the_node_with_their_lines_if_the_build_has_them() {
        let backtrace = "
   0: seedfast_protocol::tokio_node::refusals::refuse
   1: socket
   2: spawn_blocking<store::save::{closure#0}>
             at /a/registry/src/b/tokio-1.50.0/src/task/blocking.rs:1:2
   3: {async_fn#0}
             at ./src/store.rs:12:5
   4: <F as core::future::Future>::poll
   5: <store::Server as seedfast_protocol::TokioProcess>::run
   6: seedfast_protocol::tokio_node::refusals::watch
   7: store::main";
        let expected = "./src/store.rs:12:5 < <store::Server as seedfast_protocol::TokioProcess>::run";
        assert_eq!(super::callers(backtrace), format!("called from {expected}"));
    }
}
