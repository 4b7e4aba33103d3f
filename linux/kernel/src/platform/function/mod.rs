//! Runs functions of the test as programs. Their threads are coroutines in the process of the job.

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
