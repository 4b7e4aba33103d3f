//! Runs plans on several workers, one by one or in batches.

use crate::base::duration::human;
use crate::base::panics;
use crate::base::text::{count, grouped};
use crate::base::user_error::UserError;
use crate::base::watchdog::{TICK, WaitClock, is_overdue};
use crate::run::execute;
use crate::run::threads::WorkerThreads;
use crate::run::trial::Trial;
use seedfast_sim::draw::Branch;
use seedfast_sim::{NoTrace, Outcome, Scenario, World};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The maximum of `--jobs`.
pub(crate) const MOST_JOBS: u64 = 4096;

/// Returns the default number of workers: one for each processor.
pub fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// A seed with its plan, and the point from which its draws are those of another seed.
pub type PooledRun = (Trial, Option<Branch>);
/// The outcome of a run, or the scenario's reason to refuse its plan.
pub(crate) type PooledResult = Result<Outcome, UserError>;

/// What a worker does with a task.
type PoolWork<Task, Output> = dyn Fn(&mut World, &Task) -> Result<Output, UserError> + Send + Sync;

/// Workers that keep their worlds between runs. They end when the pool is dropped.
pub struct RunPool<Task = PooledRun, Output = Outcome> {
    work: Arc<PoolWork<Task, Output>>,
    tasks: Sender<(usize, Task)>,
    queue: Arc<Mutex<Receiver<(usize, Task)>>>,
    done: Sender<(usize, Result<Output, UserError>)>,
    results: Receiver<(usize, Result<Output, UserError>)>,
    /// A run that takes longer counts as looping forever.
    pub watchdog: Duration,
    /// Set by a task that begins a further run, which restarts the watchdog.
    pub heartbeat: Arc<AtomicBool>,
}

impl<Task: Send + 'static, Output: Send + 'static> RunPool<Task, Output> {
    pub(crate) fn of(
        work: impl Fn(&mut World, &Task) -> Result<Output, UserError> + Send + Sync + 'static,
        jobs: usize,
        watchdog: Duration,
    ) -> Result<Self, UserError> {
        Self::on(&WorkerThreads::default(), work, jobs, watchdog)
    }

    /// Starts the workers on threads that may have run plans before.
    pub fn on(
        threads: &WorkerThreads,
        work: impl Fn(&mut World, &Task) -> Result<Output, UserError> + Send + Sync + 'static,
        jobs: usize,
        watchdog: Duration,
    ) -> Result<Self, UserError> {
        let ((tasks, queue), (done, results)) = (mpsc::channel(), mpsc::channel());
        let pool = RunPool {
            work: Arc::new(work),
            tasks,
            queue: Arc::new(Mutex::new(queue)),
            done,
            results,
            watchdog,
            heartbeat: Arc::default(),
        };
        (0..jobs).try_for_each(|number| pool.add_worker_on(threads, number))?;
        Ok(pool)
    }

    pub(crate) fn add_worker(&self) -> Result<(), UserError> {
        self.add_worker_on(&WorkerThreads::default(), 0)
    }

    fn add_worker_on(&self, threads: &WorkerThreads, number: usize) -> Result<(), UserError> {
        let (perform, queue, done) = (self.work.clone(), self.queue.clone(), self.done.clone());
        let work = move || {
            let mut world = World::new();
            let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).recv();
            while let Ok((number, run)) = next() {
                let result = panics::caught(|| perform(&mut world, &run));
                if result.is_err() {
                    // The harness itself panicked, so the world may be inconsistent.
                    world = World::new();
                }
                if done.send((number, result.map_err(UserError::new).flatten())).is_err() {
                    return;
                }
            }
        };
        threads.run_on(number, work).map_err(|error| {
            UserError::new(format!("no worker can be started: {error}; ask for fewer --jobs"))
        })
    }

    /// Queues a run, whose result will carry `number`.
    pub(crate) fn submit(&self, number: usize, run: Task) {
        self.tasks.send((number, run)).expect("the pool holds the other end");
    }

    /// Returns the result of the run that ends next, unless the watchdog gives up.
    pub(crate) fn await_result(&self) -> Option<(usize, Result<Output, UserError>)> {
        let mut clock = WaitClock::start();
        loop {
            let result = self.next_result(TICK);
            if self.heartbeat.swap(false, Ordering::Relaxed) {
                clock = WaitClock::start();
            }
            if result.is_some() || is_overdue(clock.tick(), self.watchdog) {
                return result;
            }
        }
    }

    /// Runs tasks, `jobs` at a time, and passes their results to `visit` in the order of the tasks until that has enough.
    pub fn run_in_order(
        self,
        tasks: Vec<Task>,
        jobs: usize,
        visit: &mut dyn FnMut(Output) -> ControlFlow<()>,
    ) -> Result<(), UserError> {
        let numbers = 0..tasks.len();
        let mut waiting = tasks.into_iter().enumerate();
        waiting.by_ref().take(jobs).for_each(|(number, task)| self.submit(number, task));
        let mut ended = BTreeMap::new();
        for number in numbers {
            let result = loop {
                if let Some(result) = ended.remove(&number) {
                    break result;
                }
                let (other, result) = self.await_result().ok_or_else(|| {
                    UserError::new(
                        "a run does not end, so it is slow or loops forever; --watchdog sets a longer limit",
                    )
                })?;
                ended.insert(other, result);
                waiting.next().into_iter().for_each(|(number, task)| self.submit(number, task));
            };
            if visit(result?).is_break() {
                break;
            }
        }
        Ok(())
    }

    /// Returns the result of the run that ends next, if one does within `timeout`.
    pub(crate) fn next_result(&self, timeout: Duration) -> Option<(usize, Result<Output, UserError>)> {
        self.results.recv_timeout(timeout).ok()
    }
}

impl RunPool {
    /// Starts workers that run plans of a scenario.
    pub(crate) fn start(
        scenario: &'static dyn Scenario,
        jobs: usize,
        watchdog: Duration,
    ) -> Result<Self, UserError> {
        RunPool::of(move |world, run| run_one(world, scenario, run), jobs, watchdog)
    }

    /// Measures how fast the `jobs` workers run cases like this one, once they have booted.
    pub(crate) fn measure(&self, case: &Trial, jobs: usize) -> Result<RunPace, UserError> {
        let batch = vec![(case.clone(), None); jobs];
        self.run(&batch)?;
        let began = Instant::now();
        self.run(&batch)?;
        Ok(RunPace { round: began.elapsed().max(Duration::from_nanos(1)), jobs: jobs as u64 })
    }

    /// Runs a batch. After an error, which means that a run does not end, the pool must not be used again.
    pub(crate) fn run(&self, batch: &[PooledRun]) -> Result<Vec<PooledResult>, UserError> {
        for (index, run) in batch.iter().cloned().enumerate() {
            self.submit(index, run);
        }
        let mut results = vec![None; batch.len()];
        while let Some(open) = results.iter().position(Option::is_none) {
            let (index, result) = self.await_result().ok_or_else(|| {
                UserError::new(format!(
                    "a run with seed {} has not ended after {:?}, so it is slow or may loop forever; --watchdog sets a \
                     longer limit",
                    batch[open].0.seed, self.watchdog
                ))
            })?;
            results[index] = Some(result);
        }
        Ok(results.into_iter().flatten().collect())
    }
}

/// The speed of a pool.
#[derive(Clone, Copy)]
pub(crate) struct RunPace {
    /// The time in which each job ends one run.
    round: Duration,
    jobs: u64,
}

impl RunPace {
    pub(crate) fn runs_in(self, time: Duration) -> u64 {
        (time.div_duration_f64(self.round) as u64).saturating_mul(self.jobs)
    }

    /// The number of runs between two looks at the clock.
    pub(crate) fn batch(self) -> u64 {
        self.runs_in(Duration::from_secs(2)).clamp(self.jobs, 8 * self.jobs)
    }

    /// States the time for this many runs, and how many the limit allows if those are fewer.
    pub(crate) fn estimate(self, runs: u64, limit: Duration) -> String {
        let time = human(self.round.as_nanos() * u128::from(runs.div_ceil(self.jobs)));
        let cost =
            format!("up to {} will take about {time} with {}", count(runs, "run"), count(self.jobs, "job"));
        match self.runs_in(limit) {
            allowed if allowed < runs => format!(
                "{cost}; the limit of {} (--for) allows about {}\n",
                human(limit.as_nanos()),
                grouped(allowed)
            ),
            _ => cost + "\n",
        }
    }
}

/// Runs a trial, or a branch of it, on this thread and without a trace.
pub fn run_one(world: &mut World, scenario: &dyn Scenario, (case, branch): &PooledRun) -> PooledResult {
    match branch {
        Some(branch) => execute::branch(world, scenario, case.seed, &case.plan, *branch),
        None => execute::execute(world, scenario, case.seed, &case.plan, &mut NoTrace),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_estimate_counts_the_jobs_and_names_a_limit_that_is_too_short() {
        let pace = RunPace { round: Duration::from_secs(2), jobs: 4 };
        let cost = "up to 100 runs will take about 50.0 s with 4 jobs";
        assert_eq!(pace.estimate(100, Duration::from_secs(50)), format!("{cost}\n"));
        assert_eq!(
            pace.estimate(100, Duration::from_secs(10)),
            format!("{cost}; the limit of 10.0 s (--for) allows about 20\n")
        );
    }
}
