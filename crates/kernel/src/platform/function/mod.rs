//! Runs functions of the test as programs. Their threads are coroutines in the process of the job.
//!
//! # Details of glibc
//!
//! Functions share the test's glibc, and the simulator relies on some undocumented details of it. It checks these, and
//! exits with 2 if one differs:
//!
//! - The loader keeps its pointers to the vDSO in `_rtld_global_ro` (`sys_libc.rs`).
//! - A signal handler returns through a `syscall` at the start of its restorer (`sys_traps.rs`).
//! - Thread attributes without a stack report one that ends at address 0 (`sys_pthread.rs`).
//! - A thread's control block has its list links before its id (`sys_stack.rs`).
//!
//! It also assumes that:
//!
//! - `__libc_malloc` exists, and handlers are registered through `__cxa_atexit`, `__cxa_thread_atexit_impl` and
//!   `__register_atfork`.
//! - A thread gets its state for `getrandom` at its first call. Only a test checks this.
//! - Only known libraries and functions keep state (`sys_statics.rs`). The second run of a seed reveals others.
//! - A mutex has its usual fields, also in executables. Otherwise a deadlock shows only as a hang.

pub mod imports;
mod stub_resolver;
pub(crate) mod symbols;
pub(crate) mod sys_code;
pub mod sys_coverage;
pub(super) mod sys_fork;
pub(crate) mod sys_heap;
pub(crate) mod sys_inspect;
pub(crate) mod sys_libc;
pub(crate) mod sys_names;
pub(crate) mod sys_patch;
pub(crate) mod sys_pthread;
pub(crate) mod sys_resolver;
pub(crate) mod sys_signals;
pub(crate) mod sys_space;
pub(crate) mod sys_spin;
pub(crate) mod sys_stack;
pub(crate) mod sys_start;
pub(crate) mod sys_statics;
pub mod sys_thread;
pub(crate) mod sys_traps;
pub(crate) mod sys_users;
pub mod sys_wakers;
