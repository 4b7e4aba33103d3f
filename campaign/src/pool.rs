//! Runs batches of plans on several workers, and returns their results in order.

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

/// Workers that keep their worlds between batches. They end when the pool is dropped.
pub(crate) struct RunPool {
    tasks: Sender<(usize, PooledRun)>,
    results: Receiver<(usize, PooledResult)>,
    watchdog: Duration,
}

impl RunPool {
    pub(crate) fn start(
        scenario: &'static dyn Scenario,
        jobs: usize,
        watchdog: Duration,
    ) -> Result<Self, UserError> {
        let ((tasks, queue), (done, results)) = (mpsc::channel(), mpsc::channel());
        let queue = Arc::new(Mutex::new(queue));
        for _ in 0..jobs {
            let (queue, done) = (queue.clone(), done.clone());
            let work = move || {
                let mut world = World::new();
                let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).recv();
                while let Ok((index, run)) = next() {
                    let result = panics::caught(|| run_one(&mut world, scenario, &run));
                    if done.send((index, result.map_err(UserError::new).flatten())).is_err() {
                        return;
                    }
                }
            };
            std::thread::Builder::new().name("pool".to_owned()).spawn(work).map_err(|error| {
                UserError::new(format!("no worker can be started: {error}; ask for fewer --jobs"))
            })?;
        }
        Ok(RunPool { tasks, results, watchdog })
    }

    /// Runs a batch. After an error, which means that a run does not end, the pool must not be used again.
    pub(crate) fn run(&self, batch: &[PooledRun]) -> Result<Vec<PooledResult>, UserError> {
        for task in batch.iter().cloned().enumerate() {
            self.tasks.send(task).expect("the workers run until the pool is dropped");
        }
        let mut results = vec![None; batch.len()];
        while let Some(open) = results.iter().position(Option::is_none) {
            let (index, result) = self.results.recv_timeout(self.watchdog.max(TICK)).map_err(|_| {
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
