//! Turns the use of Tokio's sockets, files and threads into one clear panic of the node.
//!
//! The runtime has no driver for I/O and refuses threads, so Tokio panics. The panic of a task is caught, and its library
//! may never look at the result, so a panic hook observes it.

use seedfast_boundary::one_line;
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

thread_local! {
    /// Whether this thread runs the tasks of a node.
    static IS_WATCHING: Cell<bool> = const { Cell::new(false) };
    static REFUSAL: Cell<Option<&'static str>> = const { Cell::new(None) };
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
pub(crate) fn observe_panic(info: &PanicHookInfo<'_>) {
    if !IS_WATCHING.get() {
        return;
    }
    let message = info.payload_as_str().unwrap_or("no message");
    let refusal = REFUSALS.iter().find(|(part, _)| message.contains(part)).map(|(_, refusal)| *refusal);
    REFUSAL.set(REFUSAL.get().or(refusal));
    let place = info.location().map(|place| format!(" (at {place})")).unwrap_or_default();
    FIRST_PANIC.with_borrow_mut(|first| _ = first.get_or_insert_with(|| one_line(message) + &place));
}

/// Notes the attempt to create a socket. Returns whether it belongs to a node, and must therefore fail.
#[cfg_attr(not(all(feature = "sim", target_os = "linux")), expect(dead_code))]
pub(crate) fn refuses_socket() -> bool {
    if IS_WATCHING.get() {
        REFUSAL.set(REFUSAL.get().or(Some(SOCKET)));
    }
    IS_WATCHING.get()
}

/// Returns the first panic among the tasks of this thread's node since the last call. Its host decides what follows.
#[cfg_attr(not(any(feature = "serve", feature = "recordings")), expect(dead_code))]
pub(crate) fn take_panic() -> Option<String> {
    FIRST_PANIC.take()
}

/// Runs the tasks of a node, and keeps the first panic among them for [`take_panic`].
///
/// # Panics
/// If something was refused, or `tasks` panics.
pub(super) fn watch(tasks: impl FnOnce()) {
    IS_WATCHING.set(true);
    let result = panic::catch_unwind(AssertUnwindSafe(tasks));
    IS_WATCHING.set(false);
    if let Some(refusal) = REFUSAL.take() {
        panic!("{refusal}; or test the unchanged program with seedfast-host (docs/protocols/tokio.md)");
    }
    result.unwrap_or_else(|payload| panic::resume_unwind(payload));
}
