//! Catches panics outside of runs. Inside a run, the world catches the panic of a process, which is a verdict. A panic
//! outside comes from a scenario that cannot draw its plan or create its scene, and is reported in one sentence; or it
//! is a bug of Seedfast, and is printed as usual and reported with its seed.

use seedfast_harness::inert;
use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::sync::Once;

/// Runs `work`. If it panics, the panic is printed as in [`escaping`], and its message is returned.
pub fn caught<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    panic::catch_unwind(AssertUnwindSafe(|| escaping(work))).map_err(|payload| {
        let text = payload.downcast_ref::<String>().cloned();
        let text = text.or_else(|| payload.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        text.unwrap_or_else(|| "a panic without a message".to_owned())
    })
}

/// Runs `work`. If it panics, the panic is printed as usual, unless its message has to be escaped for a CI log. Panics
/// elsewhere are left alone, because they may be those of a user's other tests.
pub fn escaping<T>(work: impl FnOnce() -> T) -> T {
    let outer = QUIET.with_borrow_mut(|quiet| std::mem::replace(&mut quiet.escapes, true));
    let result = panic::catch_unwind(AssertUnwindSafe(work));
    QUIET.with_borrow_mut(|quiet| quiet.escapes = outer);
    result.unwrap_or_else(|panic| panic::resume_unwind(panic))
}

#[derive(Default)]
struct Quiet {
    depth: u32,
    escapes: bool,
    message: String,
}

thread_local! {
    static QUIET: RefCell<Quiet> = RefCell::default();
}

/// Installs the panic hook that [`quietly`] needs. This must be called before any world runs, because the world records
/// the panics of its processes through a hook of its own, which must come first.
pub fn prepare() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            let (is_quiet, escapes) = QUIET.with_borrow_mut(|quiet| {
                if quiet.depth > 0 {
                    quiet.message = message_of(info);
                }
                (quiet.depth > 0, quiet.escapes)
            });
            if is_quiet {
                return;
            }
            let message = info.to_string();
            match inert::text(&message) {
                inert if escapes && inert != message && !seedfast_sim::is_catching_panics() => {
                    eprintln!("{inert}")
                }
                _ => previous(info),
            }
        }));
    });
}

fn message_of(info: &PanicHookInfo<'_>) -> String {
    let text = info.payload_as_str().unwrap_or("a panic without a message");
    match info.location() {
        Some(place) => format!("{text} ({}:{})", place.file(), place.line()),
        None => text.to_owned(),
    }
}

/// Runs `work`. If it panics, nothing is printed, and the panic's message and location are returned.
pub fn quietly<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    prepare();
    QUIET.with_borrow_mut(|quiet| quiet.depth += 1);
    let result = panic::catch_unwind(AssertUnwindSafe(work));
    QUIET.with_borrow_mut(|quiet| {
        quiet.depth -= 1;
        result.map_err(|_| std::mem::take(&mut quiet.message))
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_caught_panic_is_returned_with_its_location() {
        let caught = super::quietly(|| panic!("seed {} is odd", 7));
        assert!(
            caught.as_ref().is_err_and(
                |message| message.starts_with("seed 7 is odd (") && message.contains("panics.rs:")
            ),
            "{caught:?}"
        );
        assert_eq!(super::quietly(|| 3), Ok(3));
    }
}
