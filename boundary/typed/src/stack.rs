//! Stacks for deeply nested values. Code that encodes, decodes, prints or drops a value recurses once for each level.
//!
//! Every host runs a protocol on a stack of [`STACK_BYTES`]. Decoding needs far more for each level than the others, as
//! its frames grow with the width of a type, so it also continues on a further stack when it has used up one.

use std::cell::Cell;
use switching::{DefaultStack, on_stack};

#[cfg(all(unix, any(target_arch = "x86_64", target_arch = "aarch64")))]
mod switching {
    pub(super) use corosensei::{on_stack, stack::DefaultStack};
}

/// On other platforms, all work stays on the stack of its thread.
#[cfg(not(all(unix, any(target_arch = "x86_64", target_arch = "aarch64"))))]
mod switching {
    pub(super) struct DefaultStack;

    impl DefaultStack {
        pub(super) fn new(_: usize) -> std::io::Result<Self> {
            Ok(DefaultStack)
        }
    }

    pub(super) fn on_stack<S, T>(_: S, work: impl FnOnce() -> T) -> T {
        work()
    }
}

/// The size of a protocol's stack: 8 KiB for each level of a message. Only the pages in use take memory.
pub const STACK_BYTES: usize = 256 << 20;
/// The bytes that decoding uses of its caller's stack, which may be small.
const CALLER_SHARE: usize = 256 << 10;
/// The bytes that it uses of each further stack. The rest is for the frames between two checks, and for dropping the
/// parts of a value that is refused.
const OWN_SHARE: usize = STACK_BYTES / 2;

/// Runs `work` on this thread, with a stack of [`STACK_BYTES`] if the address space has room for that.
pub fn with_large_stack<T>(work: impl FnOnce() -> T) -> T {
    match DefaultStack::new(STACK_BYTES) {
        Ok(stack) => on_stack(stack, work),
        Err(_) => work(),
    }
}

/// The stacks on which one value is decoded. Their use has no effect on the result.
pub(crate) struct GrowingStack {
    /// The address below which the current stack counts as used up.
    floor: Cell<usize>,
    /// It is kept because each element of a list may cross the floor.
    spare: Cell<Option<DefaultStack>>,
}

impl GrowingStack {
    #[inline]
    pub(crate) fn new() -> Self {
        GrowingStack {
            floor: Cell::new(stack_address().saturating_sub(CALLER_SHARE)),
            spare: Cell::new(None),
        }
    }

    #[inline]
    pub(crate) fn is_used_up(&self) -> bool {
        stack_address() < self.floor.get()
    }

    /// Runs `work` on a further stack.
    #[cold]
    #[inline(never)]
    pub(crate) fn continue_on_next<T>(&self, work: impl FnOnce() -> T) -> T {
        let mut work = Some(work);
        let mut result = None;
        self.run_on_next(&mut || result = work.take().map(|work| work()));
        result.expect("the work has run")
    }

    /// This is not generic, so that it is compiled once for all types.
    #[cold]
    fn run_on_next(&self, work: &mut dyn FnMut()) {
        let stack = self.spare.take().map_or_else(|| DefaultStack::new(STACK_BYTES), Ok);
        let mut stack = stack.expect("a deeply nested value needs more memory for its stack");
        let outer_floor = self.floor.get();
        on_stack(&mut stack, || {
            self.floor.set(stack_address().saturating_sub(OWN_SHARE));
            work();
        });
        self.floor.set(outer_floor);
        self.spare.set(Some(stack));
    }
}

/// Returns an address in the current frame. Stacks grow downwards.
#[inline]
fn stack_address() -> usize {
    let marker = 0_u8;
    (&raw const marker).addr()
}
