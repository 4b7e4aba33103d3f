//! Tries cases on several workers at once and takes the first one in order that still breaks, so that the result
//! depends neither on the number of workers nor on their speed.

use super::case::{FailureKind, Trial, TrialResult};
use crate::execute;
use crate::panics;
use crate::user_error::UserError;
use seedfast_sim::trace::NoTrace;
use seedfast_sim::{Scenario, World};
use std::collections::{BTreeMap, HashMap};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Interval at which progress is reported.
const TICK: Duration = Duration::from_millis(100);

/// The workers, the signature that they look for, and the cases that they have tried.
pub(crate) struct TrialRunner {
    scenario: &'static dyn Scenario,
    signature: FailureKind,
    workers: usize,
    /// The time after which no case is started.
    pub(crate) deadline: Option<Instant>,
    /// Maximum duration of one run. A run that takes longer counts as looping forever, and so as not breaking the same
    /// way.
    patience: Duration,
    tasks: Sender<TrialTask>,
    queue: Arc<Mutex<Receiver<TrialTask>>>,
    replies: Receiver<TrialReply>,
    answers: Sender<TrialReply>,
    /// The number of the last task. A reply with the number of a task that was given up is ignored.
    next: u64,
    tried: HashMap<u128, Option<TrialResult>>,
    /// Number of cases that were looked at, up to each one that was taken. It does not depend on what the workers did
    /// ahead.
    pub(crate) looked_at: u64,
    /// Whether the time was up before everything had been tried.
    pub(crate) is_late: bool,
}

struct TrialTask {
    number: u64,
    case: Trial,
}

struct TrialReply {
    number: u64,
    seen: Option<TrialResult>,
}

/// The first case that breaks, and its index in the order.
pub(crate) struct Hit {
    pub(crate) index: usize,
    pub(crate) case: Trial,
    pub(crate) seen: TrialResult,
}

impl TrialRunner {
    /// Creates a lab with `jobs` workers that looks for `signature`, without a time limit.
    ///
    /// # Errors
    /// If a worker cannot be started.
    pub(crate) fn new(
        scenario: &'static dyn Scenario,
        signature: FailureKind,
        jobs: usize,
        patience: Duration,
    ) -> Result<Self, UserError> {
        let (tasks, queue) = mpsc::channel();
        let (answers, replies) = mpsc::channel();
        let lab = TrialRunner {
            scenario,
            signature,
            workers: jobs.max(1),
            deadline: None,
            patience,
            tasks,
            queue: Arc::new(Mutex::new(queue)),
            replies,
            answers,
            next: 0,
            tried: HashMap::new(),
            looked_at: 0,
            is_late: false,
        };
        (0..lab.workers).try_for_each(|_| lab.start_worker())?;
        Ok(lab)
    }

    /// Starts a worker, which ends when the lab is dropped.
    fn start_worker(&self) -> Result<(), UserError> {
        let (queue, answers) = (self.queue.clone(), self.answers.clone());
        let (scenario, signature) = (self.scenario, self.signature.clone());
        let work = move || {
            let mut world = World::new();
            loop {
                let task = queue.lock().unwrap_or_else(PoisonError::into_inner).recv();
                let Ok(TrialTask { number, case }) = task else { return };
                let seen = panics::caught(|| run(&mut world, scenario, &case, &signature));
                let seen = seen.unwrap_or_else(|_| {
                    // The harness itself panicked and has reported it. This is not the failure that is looked for, and
                    // the world may be inconsistent.
                    world = World::new();
                    None
                });
                if answers.send(TrialReply { number, seen }).is_err() {
                    return;
                }
            }
        };
        let thread = std::thread::Builder::new().name("shrink".to_owned());
        thread.spawn(work).map(drop).map_err(|error| {
            UserError::new(format!("no worker can be started: {error}; ask for fewer --jobs"))
        })
    }

    /// Whether there is time left.
    pub(crate) fn has_time(&mut self) -> bool {
        self.is_late |= self.deadline.is_some_and(|deadline| Instant::now() >= deadline);
        !self.is_late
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
        let mut open: BTreeMap<u64, (usize, Trial)> = BTreeMap::new();
        let mut best: Option<Hit> = None;
        let (mut index, mut is_over) = (0, false);
        let mut last_reply = Instant::now();
        loop {
            while !is_over && best.is_none() && open.len() < self.workers {
                let Some(case) = self.has_time().then(|| cases.next()).flatten() else {
                    is_over = true;
                    break;
                };
                let place = index;
                index += 1;
                match self.tried.get(&case.key()) {
                    Some(None) => {}
                    Some(Some(seen)) => best = Some(Hit { index: place, case, seen: seen.clone() }),
                    None => {
                        self.next += 1;
                        let task = TrialTask { number: self.next, case: case.clone() };
                        self.tasks.send(task).expect("the lab itself holds the other end");
                        open.insert(self.next, (place, case));
                    }
                }
            }
            // Cases behind the best one in the order do not matter any more.
            let awaited = |best: &Option<Hit>, place| best.as_ref().is_none_or(|hit| place < hit.index);
            if !open.values().any(|(place, _)| awaited(&best, *place)) && (is_over || best.is_some()) {
                // The workers finish by themselves, and their replies are ignored.
                self.looked_at += best.as_ref().map_or(index, |hit| hit.index + 1) as u64;
                return Ok(best);
            }
            match self.replies.recv_timeout(TICK) {
                Ok(TrialReply { number, seen }) => {
                    last_reply = Instant::now();
                    let Some((place, case)) = open.remove(&number) else { continue };
                    self.tried.insert(case.key(), seen.clone());
                    if let Some(seen) = seen.filter(|_| awaited(&best, place)) {
                        best = Some(Hit { index: place, case, seen });
                    }
                }
                Err(RecvTimeoutError::Timeout) if last_reply.elapsed() > self.patience => {
                    // Each worker that is still running loops forever. Its thread cannot be stopped, so another one
                    // takes its place.
                    for (_, (_, case)) in std::mem::take(&mut open) {
                        self.tried.insert(case.key(), None);
                        self.start_worker()?;
                    }
                    last_reply = Instant::now();
                }
                Err(_) => {}
            }
            tick(self.looked_at + index as u64);
        }
    }
}

/// Runs a case and returns what was seen if it breaks the same way.
fn run(
    world: &mut World,
    scenario: &dyn Scenario,
    case: &Trial,
    signature: &FailureKind,
) -> Option<TrialResult> {
    // If the scenario refuses the plan, there is no run.
    let outcome = execute::execute(world, scenario, case.seed, &case.plan, &mut NoTrace).ok()?;
    let broken = outcome.broken.as_ref().filter(|_| FailureKind::of(&outcome).as_ref() == Some(signature))?;
    Some(TrialResult { at: broken.at, what: broken.violation.what.clone(), hash: outcome.trace_hash })
}
