//! Catches panics without printing them: a process that panics fails its seed and does not fill the terminal.

use seedfast_boundary::{Input, Now, Outbox, Process};
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind, resume_unwind, set_hook, take_hook};
use std::sync::Once;

#[derive(Default)]
struct Catching {
    depth: u32,
    message: String,
}

thread_local! {
    static CATCHING: RefCell<Catching> = RefCell::default();
}

fn message_of(info: &PanicHookInfo<'_>) -> String {
    let text = info.payload_as_str().unwrap_or("(a panic without a message)");
    match info.location() {
        // Only the file's name is used, because a path depends on this machine and the message is part of the trace.
        Some(place) => {
            let file = place.file().rsplit(['/', '\\']).next().unwrap_or_default();
            format!("{text} ({file}:{})", place.line())
        }
        None => text.to_string(),
    }
}

/// Runs `body`. A panic's message and location are returned as the error, and nothing is printed.
pub(crate) fn catch<T>(body: impl FnOnce() -> T) -> Result<T, String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = take_hook();
        set_hook(Box::new(move |info| {
            let caught = CATCHING.with_borrow_mut(|catching| {
                if catching.depth > 0 {
                    catching.message = message_of(info);
                }
                catching.depth > 0
            });
            if !caught {
                previous(info);
            }
        }));
    });
    CATCHING.with_borrow_mut(|catching| catching.depth += 1);
    let result = catch_unwind(AssertUnwindSafe(body));
    CATCHING.with_borrow_mut(|catching| {
        catching.depth -= 1;
        result.map_err(|_| std::mem::take(&mut catching.message))
    })
}

/// Whether a panic on this thread would be the verdict of a run. A later panic hook has to pass such a panic on.
pub fn is_catching_panics() -> bool {
    CATCHING.with_borrow(|catching| catching.depth > 0)
}

/// Runs a turn. If the process panics, the turn's only output is a halt.
#[cold]
pub(crate) fn turn_or_halt(process: &mut dyn Process, now: Now, input: Input, out: &mut Outbox) {
    let Err(message) = catch(|| process.turn(now, input, out)) else { return };
    if message.starts_with("contract ") {
        // A broken contract is a verdict, so it goes on to the `catch` around the run.
        CATCHING.with_borrow_mut(|catching| catching.message = message);
        resume_unwind(Box::new(()));
    }
    out.outputs_mut().clear();
    out.halt(&format!("panicked: {message}"));
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_message_and_the_location_are_returned() {
        let caught = super::catch(|| panic!("slot {} is taken", 7));
        assert!(caught.is_err_and(|message| message.starts_with("slot 7 is taken (panics.rs:")));
        assert_eq!(super::catch(|| 3), Ok(3));
    }
}
