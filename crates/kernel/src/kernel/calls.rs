//! How a subject declares its table of system calls.
//!
//! # Adding a system call
//!
//! 1. Write a case in `host/tests/linux/` that makes the call and prints its results, also for bad arguments.
//!    `cargo test -p seedfast-host --test linux -- NAME` runs it on the real kernel, as a function and as an
//!    executable, and shows where the lines differ.
//! 2. Add a row to the table of the call's subject, such as `machine.rs`. Remove it from `optional.rs` if it is listed
//!    there.
//!
//!    ```text
//!    /// The bytes come from the seed.
//!    SYS_getrandom(to: Address, length: Length, flags: RandomFlags) => { .. };
//!    ```
//!
//! 3. Declare its flags with `flags!`, and its commands with `choices!` (`base/arguments.rs`). A value that they do not
//!    list is refused.
//! 4. Write the logic as a method of the state that it changes, and pass it the `Caller`. Calls of files get a
//!    `FileCall`, and those of sockets a `SocketCall`. Only a call that concerns several subsystems is a method of
//!    `Kernel`.
//! 5. `UPDATE_EXPECT=1 cargo test -p seedfast-kernel manual` writes the page of calls (`docs/simulating/calls.md`)
//!    again.
//!
//! # What the nodes share
//!
//! Put what the plan or the user decides into `ClusterSettings`, and what changes during a run into `ClusterProgress`.
//! A seed that continues a shared boot replaces the first and keeps the second.
//!
//! # The program's memory
//!
//! `caller.get::<T>(address)` reads a whole structure, and `put_value` or `put_struct` writes one. `bytes` and
//! `writable` lend a range. Each fails with `EFAULT` unless the program itself could make the access. List a new
//! structure of `libc` or `linux-raw-sys` in `crates/kernel/src/platform/sys_plain.rs`.
//!
//! The check misses a function's pointers into the heap that it shares with the simulator, and pointers with the tag of
//! a ring's copies. To reach the memory of another process, use `in_process`, because memory moves between processes
//! after `vfork`.
//!
//! # Calls that wait
//!
//! A handler never blocks. It returns `CallStop::Wait` and later runs again from its beginning, so it records in
//! `caller.call.phase` each step that it must not repeat.
//!
//! Code that may let a waiting call continue has to call `objects.wake` or `objects.notify`. With
//! `SEEDFAST_CHECK_WAKEUPS=1`, a kernel panics at a missed wakeup.
//!
//! Any call may stop or end its process, so a loop over threads checks `is_caller_active` before each attempt. The
//! deadlines of a stopped process and its rings must not set the node's timer, or no time would pass.

use super::Kernel;
use super::base::CallResult;
use super::base::arguments::Vocabulary;

/// Decodes the arguments of a thread's call, and attempts it.
pub(super) type CallHandler = fn(&mut Kernel, usize, &[usize; 6]) -> CallResult;

/// A row of a table.
pub(crate) struct CallEntry {
    pub(crate) number: i64,
    pub(crate) handler: CallHandler,
    /// What the manual says about the call.
    pub(crate) note: &'static str,
    pub(crate) vocabularies: &'static [Option<&'static Vocabulary>],
}

/// Declares the table `CALLS` of a module.
///
/// Each argument has a [type](super::base::arguments), which decodes it. `with` lists the types that the call decodes itself,
/// from structures or dependent arguments. Those and the doc comment appear in the manual.
///
/// ```text
/// calls! { |kernel, thread|
///     /// A note for the manual.
///     SYS_fcntl(fd: Fd, command: FileCommand, word: Dependent) with [StatusFlags] => kernel.fcntl(fd, command, word);
/// }
/// ```
macro_rules! calls {
    (|$kernel:ident, $thread:pat_param| $(
        $(#[doc = $note:literal])*
        $($number:ident)::+ ($($argument:tt: $kind:ty),* $(,)?) $(with [$($field:ty),* $(,)?])? => $body:expr;
    )*) => {
        #[allow(unused_variables, reason = "not every call needs the kernel or the thread")]
        pub(crate) const CALLS: &[$crate::kernel::calls::CallEntry] = &[$($crate::kernel::calls::CallEntry {
            number: $($number)::+,
            handler: |$kernel, $thread, words| {
                // Unit tests only read the tables. Without this, their binary would compile every call a second time.
                if cfg!(test) {
                    return Err($crate::kernel::CallStop::Refused("a call in a unit test"));
                }
                $(
                    let [word, words @ ..] = words;
                    #[warn(unused_variables)]
                    let $argument = <$kind as $crate::kernel::base::arguments::CallArgument>::decode(*word)?;
                )*
                $body
            },
            note: concat!($($note),*),
            vocabularies: &[
                $(<$kind as $crate::kernel::base::arguments::CallArgument>::VOCABULARY,)*
                $($(<$field as $crate::kernel::base::arguments::CallArgument>::VOCABULARY,)*)?
            ],
        }),*];
    };
}
pub(crate) use calls;
