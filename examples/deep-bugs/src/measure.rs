//! Runs the seeds of one subject, and counts its finds.

use crate::Options;
use crate::subjects::BenchSubject;
use cpu_time::ProcessTime;
use seedfast_sim::World;
use serde::{Deserialize, Serialize};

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
    let is_done = |count: &FindCount| match options.controls {
        Some(seeds) => count.seeds >= seeds,
        None => count.finds >= options.finds || count.cpu_seconds >= options.budget,
    };
    let mut world = World::new();
    let mut count = FindCount::default();
    let start = ProcessTime::now();
    while !is_done(&count) {
        let seed = options.base.wrapping_add(count.seeds);
        let result = (subject.run)(&mut world, seed);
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
