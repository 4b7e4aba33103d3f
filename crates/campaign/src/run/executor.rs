//! What commands exchange with the executor of a cluster of programs, beside plans and their results.
//!
//! An executor runs a plan on the thread that calls it, so the requests are local to that thread.

use seedfast_sim::{MachineReads, PlanExecutor, Scenario};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

/// Begins the reason for a refusal that ends a campaign, because further seeds would only strain the machine.
pub const EXHAUSTED: &str = "out of resources: ";

/// Number of slow runs whose busiest nodes are kept.
const SLOW_RUNS: usize = crate::run::pool::MOST_JOBS as usize;

/// The address of an executor, and a seed.
type RunKey = (usize, u64);

static BUSIEST: Mutex<VecDeque<(RunKey, String)>> = Mutex::new(VecDeque::new());

/// Returns whether a run is no longer wanted. Once it has returned true, it always does.
type Cancellation = Box<dyn Fn() -> bool>;

/// Why a plan is run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RunPurpose {
    Verdict,
    Rerun,
    Confirmation,
    Control,
}

thread_local! {
    static PURPOSE: Cell<RunPurpose> = const { Cell::new(RunPurpose::Verdict) };
    static CANCELLATION: RefCell<Option<Cancellation>> = const { RefCell::new(None) };
    static DEADLINE: Cell<Option<Instant>> = const { Cell::new(None) };
    static WANTS_READS: Cell<bool> = const { Cell::new(false) };
    static READS: RefCell<Option<MachineReads>> = const { RefCell::new(None) };
}

/// Calls `run`, and also returns what that read of the machine, if it ran programs.
pub fn with_reads<T>(run: impl FnOnce() -> T) -> (T, Option<MachineReads>) {
    WANTS_READS.set(true);
    let result = with_reads_of_failure(run);
    WANTS_READS.set(false);
    result
}

/// Like [`with_reads`], but only a run that fails pays for reporting them.
pub(crate) fn with_reads_of_failure<T>(run: impl FnOnce() -> T) -> (T, Option<MachineReads>) {
    READS.take();
    (run(), READS.take())
}

/// Calls `run`, whose runs have this purpose.
pub(crate) fn with_purpose<T>(purpose: RunPurpose, run: impl FnOnce() -> T) -> T {
    let former = PURPOSE.replace(purpose);
    let result = run();
    PURPOSE.set(former);
    result
}

pub(super) fn purpose() -> RunPurpose {
    PURPOSE.get()
}

/// Whether the executor has to [report](report_reads) what this run reads, even if it does not fail.
pub fn wants_reads() -> bool {
    WANTS_READS.get()
}

/// Adds what a run has read.
pub fn report_reads(mut reads: MachineReads) {
    READS.with_borrow_mut(|all| {
        let all = all.get_or_insert_default();
        all.contents.append(&mut reads.contents);
        all.listings.append(&mut reads.listings);
        all.entries.append(&mut reads.entries);
        all.sources.append(&mut reads.sources);
    });
}

/// Sets the time at which the runs of this thread become [overdue](is_overdue).
pub(crate) fn set_deadline(deadline: Option<Instant>) {
    DEADLINE.set(deadline);
}

/// Calls `run` under a deadline. Returns `None` if that has passed, because a run may then have been cut short.
pub(crate) fn before<T>(deadline: Option<Instant>, run: impl FnOnce() -> T) -> Option<T> {
    let former = DEADLINE.replace(deadline);
    let output = run();
    let result = (!is_overdue()).then_some(output);
    DEADLINE.set(former);
    result
}

/// Moves the deadline of this thread.
pub(super) fn postpone_deadline(time: std::time::Duration) {
    DEADLINE.set(DEADLINE.get().map(|deadline| deadline + time));
}

/// Calls `run`, whose runs become [overdue](is_overdue) once they are cancelled.
pub(crate) fn cancellable<T>(is_cancelled: Cancellation, run: impl FnOnce() -> T) -> T {
    CANCELLATION.set(Some(is_cancelled));
    let result = run();
    CANCELLATION.set(None);
    result
}

/// Whether the executor has to end its run at once, and return the trace so far.
pub fn is_overdue() -> bool {
    DEADLINE.get().is_some_and(|deadline| deadline <= Instant::now())
        || CANCELLATION
            .with_borrow(|cancellation| cancellation.as_ref().is_some_and(|is_cancelled| is_cancelled()))
}

fn key(executor: &dyn PlanExecutor, seed: u64) -> RunKey {
    (std::ptr::from_ref(executor).addr(), seed)
}

/// Reports the node that has taken most of the real time of a slow run so far.
pub fn report_busiest(executor: &dyn PlanExecutor, seed: u64, node: &str) {
    let mut runs = BUSIEST.lock().unwrap_or_else(PoisonError::into_inner);
    runs.retain(|(run, _)| *run != key(executor, seed));
    runs.push_front((key(executor, seed), node.to_owned()));
    runs.truncate(SLOW_RUNS);
}

/// Returns the node that was last reported for a seed.
pub(crate) fn busiest(scenario: &dyn Scenario, seed: u64) -> Option<String> {
    let wanted = key(scenario.executor()?, seed);
    let runs = BUSIEST.lock().unwrap_or_else(PoisonError::into_inner);
    runs.iter().find(|(run, _)| *run == wanted).map(|(_, node)| node.clone())
}
