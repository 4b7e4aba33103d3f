//! Watches a job while its worker waits for the results of a run. Nothing here changes a run that ends by itself.

use super::causes;
use super::messages::JobRequest;
use super::sampler::RunSampler;
use super::scenario::JobScenario;
use super::sys_job::{JobProcess, children_of};
use crate::platform::executable::sys_process::{NODE_PREFIX, TEMPLATE_NAME};
use crate::platform::sys_status::JobFailure;
use crate::platform::{LOW, PAGE, node_at};
use seedfast_campaign::executor::{self, EXHAUSTED};
use std::io::{self, Read};
use std::time::{Duration, Instant};

/// The time between two looks at a job. A shorter run is never examined.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);
/// The time without a message after which a job is sampled. A start of a program takes several of these.
pub(super) const INTERVAL: Duration = Duration::from_millis(20);
/// The pause after a measurement of memory, as a multiple of the time that it took, and its maximum.
const PAUSE_FACTOR: u32 = 20;
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// The stream of a job, which is examined while it is read. What ends a run is an error of the kind `Other`.
pub(super) struct WatchedStream<'a> {
    scenario: &'a dyn JobScenario,
    job: &'a JobProcess,
    resident_limit: usize,
    next_look: Instant,
    next_measurement: Instant,
    sampler: RunSampler<'a>,
}

impl<'a> WatchedStream<'a> {
    pub(super) fn new(
        scenario: &'a dyn JobScenario,
        job: &'a JobProcess,
        request: Option<&'a JobRequest>,
        resident_limit: usize,
    ) -> Self {
        let now = Instant::now();
        WatchedStream {
            scenario,
            job,
            resident_limit,
            next_look: now + LOOK_INTERVAL,
            next_measurement: now,
            sampler: RunSampler::new(scenario, &job.status, request),
        }
    }

    fn look(&mut self) -> Result<(), String> {
        match self.job.status.failure() {
            Some(JobFailure { text, errno: 0, .. }) => return Err(text),
            Some(JobFailure { text, errno, process }) => {
                return Err(causes::denied(&text, &io::Error::from_raw_os_error(errno), process));
            }
            None => {}
        }
        if executor::is_overdue() {
            self.job.status.set_overdue();
        }
        let names = self.scenario.node_names();
        self.sampler.show(&names);
        let began = Instant::now();
        if self.next_measurement <= began {
            self.check_memory(&names)?;
            self.next_measurement = Instant::now() + (began.elapsed() * PAUSE_FACTOR).min(LONGEST_PAUSE);
        }
        Ok(())
    }

    fn check_memory(&self, names: &[String]) -> Result<(), String> {
        let limit = self.resident_limit;
        let mut processes = children_of(self.job.id);
        processes.retain(|id| file_of(*id, "comm").trim() != TEMPLATE_NAME);
        processes.push(self.job.id);
        // This sum counts a page once for each process that shares it, but Linux need not walk the page tables for it.
        if processes.iter().filter_map(|id| resident_bytes(*id)).sum::<usize>() <= limit {
            return Ok(());
        }
        let mut by_node = vec![0; names.len()];
        processes.iter().for_each(|id| add_memory(*id, &mut by_node));
        match by_node.into_iter().zip(names).max() {
            Some((bytes, name)) if bytes > limit => Err(format!(
                "{EXHAUSTED}{name} uses more than {} MiB of the machine's memory; `max_resident_memory` raises the \
                 limit, and `max_memory` finds the code that allocates",
                limit >> 20
            )),
            _ => Ok(()),
        }
    }
}

impl Read for WatchedStream<'_> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        loop {
            if self.next_look <= Instant::now() {
                self.next_look = Instant::now() + LOOK_INTERVAL;
                self.sampler.sample();
                self.look().map_err(io::Error::other)?;
            }
            match (&self.job.stream.input).read(to) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.sampler.sample(),
                result => return result,
            }
        }
    }
}

/// Returns a file of a process, which is empty if that has just ended.
fn file_of(process: i32, name: &str) -> String {
    String::from_utf8_lossy(&std::fs::read(format!("/proc/{process}/{name}")).unwrap_or_default()).into()
}

fn resident_bytes(process: i32) -> Option<usize> {
    Some(file_of(process, "statm").split(' ').nth(1)?.parse::<usize>().ok()? * PAGE)
}

/// Adds the share that a process has of the writable memory of programs to their nodes.
fn add_memory(process: i32, by_node: &mut [usize]) {
    let name = file_of(process, "comm");
    let owner: Option<usize> = name.trim().strip_prefix(NODE_PREFIX).and_then(|number| number.parse().ok());
    let mut node = None;
    for line in file_of(process, "smaps").lines() {
        let mut words = line.split_whitespace();
        let (Some(first), Some(second)) = (words.next(), words.next()) else { continue };
        if let Some(start) =
            first.split_once('-').and_then(|(start, _)| usize::from_str_radix(start, 16).ok())
        {
            let of_function = node_at(start, by_node.len());
            let is_of_program = of_function.is_some() || LOW.contains(&start);
            node = owner.or(of_function).filter(|_| is_of_program && second.contains('w'));
        } else if first == "Pss:"
            && let Some(sum) = node.and_then(|node| by_node.get_mut(node))
        {
            *sum += second.parse::<usize>().unwrap_or(0) << 10;
        }
    }
}
