//! Runs plans on several workers, one by one or in batches.

use crate::campaign::TICK;
use crate::shrink::case::Trial;
use crate::user_error::UserError;
use crate::{execute, panics};
use seedfast_sim::draw::Branch;
use seedfast_sim::{NoTrace, Outcome, Scenario, World};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// A seed with its plan, and the point from which its draws are those of another seed.
pub(crate) type PooledRun = (Trial, Option<Branch>);
/// The outcome of a run, or the scenario's reason to refuse its plan.
pub(crate) type PooledResult = Result<Outcome, UserError>;

/// Workers that keep their worlds between runs. They end when the pool is dropped.
pub(crate) struct RunPool {
    scenario: &'static dyn Scenario,
    tasks: Sender<(usize, PooledRun)>,
    queue: Arc<Mutex<Receiver<(usize, PooledRun)>>>,
    done: Sender<(usize, PooledResult)>,
    results: Receiver<(usize, PooledResult)>,
    /// A run that takes longer counts as looping forever.
    pub(crate) watchdog: Duration,
}

impl RunPool {
    pub(crate) fn start(
        scenario: &'static dyn Scenario,
        jobs: usize,
        watchdog: Duration,
    ) -> Result<Self, UserError> {
        let ((tasks, queue), (done, results)) = (mpsc::channel(), mpsc::channel());
        let pool = RunPool { scenario, tasks, queue: Arc::new(Mutex::new(queue)), done, results, watchdog };
        (0..jobs).try_for_each(|_| pool.add_worker())?;
        Ok(pool)
    }

    pub(crate) fn add_worker(&self) -> Result<(), UserError> {
        let (scenario, queue, done) = (self.scenario, self.queue.clone(), self.done.clone());
        let work = move || {
            let mut world = World::new();
            let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).recv();
            while let Ok((number, run)) = next() {
                let result = panics::caught(|| run_one(&mut world, scenario, &run));
                if result.is_err() {
                    // The harness itself panicked, so the world may be inconsistent.
                    world = World::new();
                }
                if done.send((number, result.map_err(UserError::new).flatten())).is_err() {
                    return;
                }
            }
        };
        std::thread::Builder::new().name("pool".to_owned()).spawn(work).map(drop).map_err(|error| {
            UserError::new(format!("no worker can be started: {error}; ask for fewer --jobs"))
        })
    }

    /// Queues a run, whose result will carry `number`.
    pub(crate) fn submit(&self, number: usize, run: PooledRun) {
        self.tasks.send((number, run)).expect("the pool holds the other end");
    }

    /// Returns the result of the run that ends next, if one does within `timeout`.
    pub(crate) fn next_result(&self, timeout: Duration) -> Option<(usize, PooledResult)> {
        self.results.recv_timeout(timeout).ok()
    }

    /// Runs a batch. After an error, which means that a run does not end, the pool must not be used again.
    pub(crate) fn run(&self, batch: &[PooledRun]) -> Result<Vec<PooledResult>, UserError> {
        for (index, run) in batch.iter().cloned().enumerate() {
            self.submit(index, run);
        }
        let mut results = vec![None; batch.len()];
        while let Some(open) = results.iter().position(Option::is_none) {
            let (index, result) = self.next_result(self.watchdog.max(TICK)).ok_or_else(|| {
                UserError::new(format!(
                    "a run with seed {} has not ended after {:?}, so a turn may loop forever; --watchdog sets a \
                     longer limit",
                    batch[open].0.seed, self.watchdog
                ))
            })?;
            results[index] = Some(result);
        }
        Ok(results.into_iter().flatten().collect())
    }
}

fn run_one(world: &mut World, scenario: &dyn Scenario, (case, branch): &PooledRun) -> PooledResult {
    match branch {
        Some(branch) => execute::branch(world, scenario, case.seed, &case.plan, *branch),
        None => execute::execute(world, scenario, case.seed, &case.plan, &mut NoTrace),
    }
}
