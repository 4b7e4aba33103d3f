//! What is printed if a stack overflows. A handler of signals cannot format text, so hosts prepare it in advance.

use crate::stack::is_overflow;
use std::cell::Cell;
use std::mem::ManuallyDrop;
use std::sync::Arc;

/// What a user can do about an overflow.
pub const OVERFLOW_ADVICE: &str =
    "look for an endless recursion; deeply nested values need the statement `deep_values()`";

thread_local! {
    // A destructor would have to be registered at the first access, which may be that of the handler.
    static REPORT: Cell<ManuallyDrop<Option<Arc<str>>>> = const { Cell::new(ManuallyDrop::new(None)) };
}

fn replace_report(report: Option<Arc<str>>) -> Option<Arc<str>> {
    ManuallyDrop::into_inner(REPORT.replace(ManuallyDrop::new(report)))
}

/// Gives the thread its former report again, also after a panic.
struct FormerReport(Option<Arc<str>>);

impl Drop for FormerReport {
    fn drop(&mut self) {
        replace_report(self.0.take());
    }
}

/// Runs `work`, during which an overflow of this thread prints `report`.
pub fn with_overflow_report<T>(report: Option<Arc<str>>, work: impl FnOnce() -> T) -> T {
    let _former = FormerReport(replace_report(report));
    work()
}

/// Returns the report of this thread. It neither allocates nor locks.
pub fn overflow_report() -> Option<Arc<str>> {
    let report = replace_report(None);
    replace_report(report.clone());
    report
}

/// Passes the report to `print`, if an invalid access of this thread at `address` is an overflow. Returns whether it is.
pub fn report_overflow(address: usize, print: fn(&str)) -> bool {
    if !is_overflow(address) {
        return false;
    }
    match overflow_report() {
        Some(report) => print(&report),
        None => ["error: stack overflow: ", OVERFLOW_ADVICE, "\n"].into_iter().for_each(print),
    }
    true
}
