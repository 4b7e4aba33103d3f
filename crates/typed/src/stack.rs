//! The limit of nesting, and the stack that belongs to it. Code that encodes, decodes, prints or drops a value recurses
//! once for each level.
//!
//! A host chooses a [`Nesting`] for the thread on which it runs a node. Decoding needs far more for each level than the
//! others, as its frames grow with the width of a type, so it also continues on a further stack when it has used up one.

use std::cell::Cell;
use std::ops::Range;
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

/// The bytes that decoding uses of a stack whose size it does not know.
const CALLER_SHARE: usize = 256 << 10;
/// The size of each further stack. Decoding uses half of a stack. The rest is for the frames between two checks, and for
/// dropping the parts of a value that is refused.
const FURTHER_STACK: usize = 16 << 20;
/// The address space that a new stack has to leave, so that it is not the next allocation which fails.
const HEADROOM: usize = 32 << 20;
/// Maximum distance between the expected end of a stack and the address at which an overflow faults.
const GUARD: usize = 1 << 20;

/// How deeply the values of a node may be nested. A link of a boxed list takes two levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nesting {
    /// Messages and stored values have at most 2,048 levels, on a stack of 8 MiB.
    Ordinary,
    /// Messages have at most 32,768 levels and stored values any number, on a stack of 256 MiB.
    Deep,
}

/// The stack on which a host runs this thread.
#[derive(Clone, Copy)]
struct HostStack {
    nesting: Nesting,
    top: usize,
    /// Whether it has the size that belongs to the nesting.
    is_whole: bool,
}

thread_local! {
    static CURRENT: Cell<Option<HostStack>> = const { Cell::new(None) };
    /// The last large stack. A replay enters one for each turn.
    static SPARE: Cell<Option<DefaultStack>> = const { Cell::new(None) };
}

/// Gives the thread its former stack again, also after a panic.
struct FormerStack(Option<HostStack>);

impl Drop for FormerStack {
    fn drop(&mut self) {
        CURRENT.set(self.0);
    }
}

impl Nesting {
    /// Returns [`Deep`](Self::Deep) for true.
    pub fn deep_if(is_deep: bool) -> Self {
        if is_deep { Nesting::Deep } else { Nesting::Ordinary }
    }

    /// Returns the one that applies to this thread.
    #[inline]
    pub fn current() -> Self {
        CURRENT.get().map_or(Nesting::Ordinary, |stack| stack.nesting)
    }

    /// Returns the size of its stack.
    pub const fn stack_bytes(self) -> usize {
        match self {
            Nesting::Ordinary => 8 << 20,
            Nesting::Deep => 256 << 20,
        }
    }

    pub(crate) const fn message_levels(self) -> usize {
        match self {
            Nesting::Ordinary => 2048,
            Nesting::Deep => 32_768,
        }
    }

    /// Runs `work` on this thread with this limit, and on such a stack if the address space has room for that.
    pub fn enter<T>(self, work: impl FnOnce() -> T) -> T {
        let (mut work, mut result) = (Some(work), None);
        self.run_on_stack(&mut || result = work.take().map(|work| work()));
        result.expect("the work has run")
    }

    /// This is not generic, so that it is compiled once.
    fn run_on_stack(self, work: &mut dyn FnMut()) {
        if CURRENT.get().is_some_and(|stack| stack.nesting == self) {
            return work();
        }
        let spare = if self == Nesting::Deep { SPARE.take() } else { None };
        let Some(mut stack) = spare.or_else(|| new_stack(self.stack_bytes())) else {
            return self.apply(false, work);
        };
        on_stack(&mut stack, || self.adopt(work));
        if self == Nesting::Deep {
            SPARE.set(Some(stack));
        }
    }

    /// Runs all the work of a thread that was started with [`stack_bytes`](Self::stack_bytes).
    pub fn adopt<T>(self, work: impl FnOnce() -> T) -> T {
        self.apply(true, work)
    }

    fn apply<T>(self, is_whole: bool, work: impl FnOnce() -> T) -> T {
        let stack = HostStack { nesting: self, top: stack_address(), is_whole };
        let _former = FormerStack(CURRENT.replace(Some(stack)));
        work()
    }
}

impl HostStack {
    #[inline]
    fn addresses(self) -> Range<usize> {
        self.top.saturating_sub(self.nesting.stack_bytes())..self.top
    }
}

/// Whether an invalid access of this thread at `address` is an overflow of the stack that its host has given it.
pub(crate) fn is_overflow(address: usize) -> bool {
    let addresses = CURRENT.get().map(HostStack::addresses);
    addresses.is_some_and(|own| (own.start.saturating_sub(GUARD)..own.end).contains(&address))
}

fn new_stack(bytes: usize) -> Option<DefaultStack> {
    let _headroom = DefaultStack::new(HEADROOM).ok()?;
    DefaultStack::new(bytes).ok()
}

/// The stacks on which one value is decoded. Unless memory is short, their use has no effect on the result.
pub(crate) struct GrowingStack {
    /// The address below which the current stack counts as used up.
    floor: Cell<usize>,
    /// It is kept because each element of a list may cross the floor.
    spare: Cell<Option<DefaultStack>>,
}

impl GrowingStack {
    #[inline]
    pub(crate) fn new() -> Self {
        let here = stack_address();
        let floor = match CURRENT.get() {
            Some(stack) if stack.is_whole && stack.addresses().contains(&here) => {
                stack.top.saturating_sub(stack.nesting.stack_bytes() / 2)
            }
            _ => here.saturating_sub(CALLER_SHARE),
        };
        GrowingStack { floor: Cell::new(floor), spare: Cell::new(None) }
    }

    #[inline]
    pub(crate) fn is_used_up(&self) -> bool {
        stack_address() < self.floor.get()
    }

    /// Runs `work` on a further stack. Returns `None` if there is no memory for that.
    #[cold]
    #[inline(never)]
    pub(crate) fn continue_on_next<T>(&self, work: impl FnOnce() -> T) -> Option<T> {
        let mut work = Some(work);
        let mut result = None;
        self.run_on_next(&mut || result = work.take().map(|work| work()));
        result
    }

    /// This is not generic, so that it is compiled once for all types.
    #[cold]
    fn run_on_next(&self, work: &mut dyn FnMut()) {
        let Some(mut stack) = self.spare.take().or_else(|| new_stack(FURTHER_STACK)) else { return };
        let outer_floor = self.floor.get();
        on_stack(&mut stack, || {
            self.floor.set(stack_address().saturating_sub(FURTHER_STACK / 2));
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
