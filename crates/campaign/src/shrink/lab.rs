//! Tries cases on several workers at once and takes the first one in order that still breaks, so that the result
//! depends neither on the number of workers nor on their speed.

use super::case::{Trial, TrialResult};
use crate::base::user_error::UserError;
use crate::base::watchdog::is_overdue;
use crate::run::failure_kind::FailureKind;
use crate::run::pool::{PooledResult, RunPool};
use crate::store::bundle::SavedVerdict;
use crate::store::other_failures::OtherFailures;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// Interval at which progress is reported.
const TICK: Duration = Duration::from_millis(100);

/// The workers, the signature that they look for, and the cases that they have tried.
pub(crate) struct TrialRunner {
    pool: RunPool,
    signature: FailureKind,
    pub(super) workers: usize,
    /// The time after which no case is started.
    pub(crate) deadline: Option<Instant>,
    /// The number of the last task.
    next: usize,
    /// The numbers and the keys of the tasks that have neither ended nor been given up.
    running: Vec<(usize, u128)>,
    tried: HashMap<u128, Option<TrialResult>>,
    /// The kinds of the tried cases that were not looked at yet.
    kinds: HashMap<u128, Vec<FailureKind>>,
    /// The other kinds among the cases that were looked at.
    pub(super) others: OtherFailures,
    /// Number of cases that were looked at, up to each one that was taken. It does not depend on what the workers did
    /// ahead.
    pub(crate) looked_at: u64,
    /// Whether the time was up before everything had been tried.
    pub(crate) is_late: bool,
}

/// The first case that breaks, and its index in the order.
pub(crate) struct Hit {
    pub(crate) index: usize,
    pub(crate) case: Trial,
    pub(crate) seen: TrialResult,
}

impl TrialRunner {
    /// Creates a lab that looks for `signature`, without a time limit. A run that exceeds the pool's watchdog counts as
    /// not breaking the same way.
    pub(crate) fn new(pool: RunPool, signature: FailureKind, workers: usize, others: OtherFailures) -> Self {
        TrialRunner {
            pool,
            signature,
            workers,
            deadline: None,
            next: 0,
            running: Vec::new(),
            tried: HashMap::new(),
            kinds: HashMap::new(),
            others,
            looked_at: 0,
            is_late: false,
        }
    }

    /// Whether there is time left.
    pub(crate) fn has_time(&mut self) -> bool {
        self.is_late |= self.deadline.is_some_and(|deadline| Instant::now() >= deadline);
        !self.is_late
    }

    /// Starts a case that may be asked for soon, if a worker is idle. That changes no result.
    pub(super) fn start_early(&mut self, case: &Trial) {
        if self.running.len() < self.workers && self.has_time() && !self.tried.contains_key(&case.key()) {
            self.start(case);
        }
    }

    /// Starts a case unless it is running, and returns the number of its task.
    fn start(&mut self, case: &Trial) -> usize {
        let key = case.key();
        if let Some((number, _)) = self.running.iter().find(|(_, running)| *running == key) {
            return *number;
        }
        self.next += 1;
        self.pool.submit(self.next, (case.clone(), None));
        self.running.push((self.next, key));
        self.next
    }

    /// Returns the first of `cases` that breaks the same way; `None` if there is none, or if the time is up. `tick` is
    /// called several times a second.
    ///
    /// # Errors
    /// If a worker that did not finish in time cannot be replaced.
    pub(crate) fn first(
        &mut self,
        cases: &mut dyn Iterator<Item = Trial>,
        tick: &mut dyn FnMut(u64),
    ) -> Result<Option<Hit>, UserError> {
        // Pending tasks: the number of the task, the case's index in the order, and the case.
        let mut open: HashMap<usize, (usize, Trial)> = HashMap::new();
        let mut best: Option<Hit> = None;
        let (mut index, mut is_over) = (0, false);
        let mut in_order = Vec::new();
        let mut last_reply = Instant::now();
        loop {
            while !is_over && best.is_none() && open.len() < self.workers {
                let Some(case) = self.has_time().then(|| cases.next()).flatten() else {
                    is_over = true;
                    break;
                };
                let place = index;
                index += 1;
                let key = case.key();
                in_order.push((key, case.clone()));
                match self.tried.get(&key) {
                    Some(None) => {}
                    Some(Some(seen)) => best = Some(Hit { index: place, case, seen: seen.clone() }),
                    None => _ = open.entry(self.start(&case)).or_insert((place, case)),
                }
            }
            // Cases behind the best one in the order do not matter any more.
            let awaited = |best: &Option<Hit>, place| best.as_ref().is_none_or(|hit| place < hit.index);
            if !open.values().any(|(place, _)| awaited(&best, *place)) && (is_over || best.is_some()) {
                // The workers finish by themselves, and a later call collects their replies.
                in_order.truncate(best.as_ref().map_or(index, |hit| hit.index + 1));
                self.looked_at += in_order.len() as u64;
                for (key, case) in &in_order {
                    self.others.add(&self.signature, &self.kinds.remove(key).unwrap_or_default(), case);
                }
                return Ok(best);
            }
            match self.pool.next_result(TICK) {
                Some((number, result)) => {
                    last_reply = Instant::now();
                    let Some(task) = self.running.iter().position(|(own, _)| *own == number) else {
                        continue;
                    };
                    self.kinds.insert(
                        self.running[task].1,
                        result.as_ref().map(FailureKind::all).unwrap_or_default(),
                    );
                    let seen = same_failure(result, &self.signature);
                    self.tried.insert(self.running.remove(task).1, seen.clone());
                    let Some((place, case)) = open.remove(&number) else { continue };
                    if let Some(seen) = seen.filter(|_| awaited(&best, place)) {
                        best = Some(Hit { index: place, case, seen });
                    }
                }
                None if is_overdue(last_reply.elapsed(), self.pool.watchdog) => {
                    // Each worker that is still running loops forever. Its thread cannot be stopped, so another one
                    // takes its place. The later tasks have only waited in the queue.
                    for (number, key) in self.running.drain(..self.workers.min(self.running.len())) {
                        open.remove(&number);
                        self.tried.insert(key, None);
                        self.pool.add_worker()?;
                    }
                    last_reply = Instant::now();
                }
                None => {}
            }
            tick(self.looked_at + index as u64);
        }
    }
}

/// Returns what was seen if a run broke the same way. A refused plan or a panic of the harness is another failure.
pub(super) fn same_failure(result: PooledResult, signature: &FailureKind) -> Option<TrialResult> {
    let mut outcome = result.ok()?;
    let is_same = signature.select(&mut outcome);
    let broken = outcome.broken.as_ref().filter(|_| is_same)?;
    let verdict = SavedVerdict::of(&outcome);
    Some(TrialResult {
        at: broken.at,
        what: broken.violation.what.clone(),
        hash: outcome.trace_hash,
        verdict,
    })
}
