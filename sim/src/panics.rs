//! Catches panics without printing them: a process that panics fails its seed and does not fill the terminal.

use crate::failure::{FailureIdentity, FailureName, FailureRecord};
use seedfast_boundary::{Input, NodeId, Now, Outbox, Process, broken_contract};
use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind, resume_unwind, set_hook, take_hook};
use std::sync::Once;

/// A panic that was caught.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct CaughtPanic {
    /// The message with its place.
    pub(crate) text: String,
    message: String,
    /// A contract fails under its own name.
    pub(crate) identity: FailureIdentity,
    /// Further lines, such as an earlier panic of the same turn. They are no part of the trace.
    remark: String,
    is_contract: bool,
}

impl CaughtPanic {
    /// Returns it as the failure of a node, or of the scene.
    pub(crate) fn into_failure(self, node: Option<u8>) -> FailureRecord {
        let who = node.map_or("the scene".to_string(), |node| format!("n{node}"));
        let what = format!("{who}: {}", self.text);
        let mut record = FailureRecord {
            identity: self.identity,
            what,
            remark: self.remark,
            message: self.message,
            node,
            ..FailureRecord::default()
        };
        if record.identity.invariant.as_str().is_empty() {
            // `resume_unwind` bypasses the hook.
            record.identity.invariant = FailureName::Panic;
        }
        record
    }
}

#[derive(Default)]
struct Catching {
    depth: u32,
    /// The latest panic.
    panic: CaughtPanic,
    /// The one that has set `HAS_PANICKED`.
    first: CaughtPanic,
    /// The remark of the next panic.
    remark: String,
}

thread_local! {
    static CATCHING: RefCell<Catching> = RefCell::default();
    /// It stands apart and has no destructor, because each turn of a protocol reads it.
    static HAS_PANICKED: Cell<bool> = const { Cell::new(false) };
}

fn describe(info: &PanicHookInfo<'_>) -> CaughtPanic {
    let message = info.payload_as_str().unwrap_or("(a panic without a message)");
    let identity = FailureIdentity { invariant: FailureName::Panic, ..FailureIdentity::default() };
    let mut panic = CaughtPanic {
        text: message.to_owned(),
        message: message.to_owned(),
        identity,
        ..CaughtPanic::default()
    };
    let Some(place) = info.location() else { return panic };
    // The text has only the file's name, because a path depends on this machine and the text is part of the trace.
    let file = place.file().rsplit(['/', '\\']).next().unwrap_or_default();
    panic.text += &format!(" ({file}:{})", place.line());
    match broken_contract(place) {
        Some(name) => {
            panic.identity.invariant = FailureName::user(contract_name(name));
            panic.is_contract = true;
        }
        None => panic.identity.set_panic(message, place.file(), Some(place.column())),
    }
    panic
}

/// Returns the name under which a contract fails, which is one word.
pub(crate) fn contract_name(stated: &str) -> &str {
    stated.split([' ', ':']).next().unwrap_or_default()
}

/// Runs `body`. A panic's message and location are returned as the error, and nothing is printed.
pub(crate) fn catch<T>(body: impl FnOnce() -> T) -> Result<T, Box<CaughtPanic>> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = take_hook();
        set_hook(Box::new(move |info| {
            let caught = CATCHING.with_borrow_mut(|catching| {
                if catching.depth > 0 {
                    catching.panic =
                        CaughtPanic { remark: std::mem::take(&mut catching.remark), ..describe(info) };
                    if !HAS_PANICKED.replace(true) {
                        catching.first = catching.panic.clone();
                    }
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
        result.map_err(|_| Box::new(std::mem::take(&mut catching.panic)))
    })
}

/// Runs code of a node within a run. Returns its result, and the first panic that this code has caught itself.
#[inline]
pub fn with_caught_panic<T>(node: NodeId, work: impl FnOnce() -> T) -> (T, Option<Box<FailureRecord>>) {
    // `LocalKey::set` takes the path of an initialisation, at every turn.
    HAS_PANICKED.with(|has_panicked| has_panicked.set(false));
    let result = catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|payload| {
        mention_first_panic();
        resume_unwind(payload)
    });
    (result, HAS_PANICKED.get().then(|| take_first_panic(node)))
}

/// A panic that ends a turn often follows from one that was caught, as when a task has dropped its channel.
#[cold]
fn mention_first_panic() {
    CATCHING.with_borrow_mut(|Catching { panic, first, .. }| {
        if HAS_PANICKED.get() && first != panic {
            panic.remark += &format!("\nnote: a panic was caught just before: {}", first.text);
        }
    });
}

#[cold]
fn take_first_panic(node: NodeId) -> Box<FailureRecord> {
    let panic = CATCHING.with_borrow_mut(|catching| std::mem::take(&mut catching.first));
    Box::new(panic.into_failure(Some(node.0)))
}

/// Adds a line to the report of the panic that the caller is about to raise. It may depend on the build.
pub fn remark_on_next_panic(line: &str) {
    CATCHING.with_borrow_mut(|catching| {
        if catching.depth > 0 {
            catching.remark = format!("\n{line}");
        }
    });
}

/// Whether a panic on this thread would be the verdict of a run. A later panic hook has to pass such a panic on.
pub fn is_catching_panics() -> bool {
    CATCHING.with_borrow(|catching| catching.depth > 0)
}

/// A panic on its way to the thread that waits for the work, where it is caught or printed.
pub struct CarriedPanic(Box<CaughtPanic>);

impl CarriedPanic {
    /// Runs `work`, and returns its panic.
    pub fn of(work: &mut dyn FnMut()) -> Option<Self> {
        catch(work).err().map(CarriedPanic)
    }

    /// Continues the panic on this thread.
    pub fn resume(self) -> ! {
        assert!(is_catching_panics(), "{}", self.0.text);
        CATCHING.with_borrow_mut(|catching| catching.panic = *self.0);
        resume_unwind(Box::new(()))
    }
}

/// Runs a turn. If the process panics, the turn's only output is a halt.
#[cold]
pub(crate) fn turn_or_halt(process: &mut dyn Process, now: Now, input: Input, out: &mut Outbox) {
    let Err(panic) = catch(|| process.turn(now, input, out)) else { return };
    if panic.is_contract {
        // A broken contract is a verdict, so it goes on to the `catch` around the run.
        CATCHING.with_borrow_mut(|catching| catching.panic = *panic);
        resume_unwind(Box::new(()));
    }
    out.outputs_mut().clear();
    out.halt(&format!("panicked: {}", panic.text));
}

#[cfg(test)]
mod tests {
    use crate::FailureName;

    #[test]
    fn the_message_and_the_location_are_returned() {
        let caught = super::catch(|| panic!("slot {} is taken", 7));
        assert!(caught.is_err_and(|panic| panic.text.starts_with("slot 7 is taken (panics.rs:")));
        assert_eq!(super::catch(|| 3), Ok(3));
    }

    #[test]
    fn only_a_contract_is_taken_for_one() {
        fn broken() {
            seedfast_boundary::break_contract("I7", "ensures", format_args!("it went back"))
        }
        let contract = super::catch(broken).unwrap_err();
        assert!(
            contract.is_contract && contract.identity.invariant == FailureName::user("I7"),
            "{contract:?}"
        );
        assert!(contract.text.starts_with("contract I7 (ensures): it went back (panics.rs:"), "{contract:?}");

        let imitation = super::catch::<()>(|| panic!("contract I7 (ensures): it went back")).unwrap_err();
        assert!(
            !imitation.is_contract && imitation.identity.invariant == FailureName::Panic,
            "{imitation:?}"
        );
    }
}
