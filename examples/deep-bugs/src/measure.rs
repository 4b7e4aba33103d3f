//! Runs the seeds of one subject, and counts its finds.

use crate::Options;
use crate::subjects::{BenchSubject, SeedRunner};
use cpu_time::ProcessTime;
use seedfast_campaign::WorkerThreads;
use seedfast_sim::World;
use serde::{Deserialize, Serialize};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct FindCount {
    pub seeds: u64,
    pub finds: u64,
    pub events: u64,
    pub cpu_seconds: f64,
    /// The first seed that failed, with its violation.
    pub first: Option<(u64, String)>,
}

impl FindCount {
    /// Returns the finds per CPU second.
    pub fn rate(&self) -> f64 {
        self.finds as f64 / self.cpu_seconds
    }
}

pub fn measure(subject: &BenchSubject, options: &Options) -> FindCount {
    let Options { base, budget, finds, controls, .. } = *options;
    let is_done = move |count: &FindCount| match controls {
        Some(seeds) => count.seeds >= seeds,
        None => count.finds >= finds || count.cpu_seconds >= budget,
    };
    let run = subject.run.clone();
    let (sender, result) = mpsc::channel();
    // As in a campaign. On any other thread, each seed would start a thread of its own.
    let work = move || _ = sender.send(catch_unwind(AssertUnwindSafe(|| count_finds(&run, base, is_done))));
    WorkerThreads::default().run_on(0, work).expect("a thread can start");
    result.recv().expect("the work catches its panics").unwrap_or_else(|panic| resume_unwind(panic))
}

fn count_finds(run: &SeedRunner, base: u64, is_done: impl Fn(&FindCount) -> bool) -> FindCount {
    let mut world = World::new();
    let mut count = FindCount::default();
    let start = ProcessTime::now();
    while !is_done(&count) {
        let seed = base.wrapping_add(count.seeds);
        let result = run(&mut world, seed);
        if let Some(violation) = result.violation {
            count.finds += 1;
            count.first.get_or_insert((seed, violation));
        }
        count.seeds += 1;
        count.events += result.events;
        count.cpu_seconds = start.elapsed().as_secs_f64();
    }
    count
}
