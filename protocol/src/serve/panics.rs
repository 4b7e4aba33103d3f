//! Turns the panic of a node into one line.

use crate::definition::take_task_panic;
use seedfast_boundary::{breaks_line, one_line};
use seedfast_node::log;
use std::backtrace::Backtrace;
use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe};
use std::{env, thread};

thread_local!(static LAST_PLACE: Cell<String> = const { Cell::new(String::new()) });

/// Runs `work`, and describes its panic as "panicked: MESSAGE". After [`install_hook`], that includes the place.
pub(super) fn catch<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    panic::catch_unwind(AssertUnwindSafe(work)).map_err(|payload| {
        let formatted = payload.downcast_ref::<String>().map(String::as_str);
        let message = formatted.or(payload.downcast_ref::<&str>().copied()).unwrap_or("no message");
        let message = one_line(message);
        // A node's function often fails only because a task has panicked, and dropped its end of a channel.
        let cause = take_task_panic().filter(|first| !first.starts_with(&message));
        let cause = cause.map(|first| format!("; a task had panicked before: {first}")).unwrap_or_default();
        format!("panicked{}: {message}{cause}", LAST_PLACE.take())
    })
}

/// Ends the node if a task has panicked in this turn, before any output of the burst takes effect. Tokio has caught the
/// panic, but the task may have left the state half changed.
pub(super) fn check_tasks(allows_caught_panics: bool) {
    let Some(panic) = take_task_panic() else { return };
    assert!(
        allows_caught_panics,
        "a task has panicked: {panic}; if the node recovers from that, declare `allow_caught_panics`"
    );
    tracing::error!("a task has panicked, and the node continues: {panic}");
}

/// Keeps the panics of this thread from being printed, because its caller reports them.
#[expect(clippy::disallowed_methods, reason = "it runs outside of the simulation")]
pub(super) fn install_hook() {
    let (print, owner) = (panic::take_hook(), thread::current().id());
    let wants_backtrace = env::var_os("RUST_BACKTRACE").is_some_and(|value| value != "0");
    panic::set_hook(Box::new(move |info| {
        #[cfg(feature = "tokio-node")]
        seedfast_protocol_core::tokio_node::refusals::observe_panic(info);
        let place = info.location().map(|place| format!(" at {place}")).unwrap_or_default();
        if wants_backtrace || cfg!(panic = "abort") || thread::current().id() != owner {
            // The previous hook would print the message as it is.
            match info.payload_as_str().filter(|message| message.contains(breaks_line)).map(one_line) {
                Some(line) => {
                    log::write_error(&format!("a thread panicked{place}: {line}\n{}", Backtrace::capture()))
                }
                None => print(info),
            }
        }
        LAST_PLACE.set(place);
    }));
}
