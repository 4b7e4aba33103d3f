//! Ready workloads: clients that are only adapters, whose operations the seed draws (`docs/simulating/workloads.md`).
//!
//! # Operations
//!
//! Written values are below 2^31 and in no order. None is written twice, except for amounts. `null` can stand for an
//! empty array, and an `error` in a result is optional.
//!
//! - With `cas_from_null = true`, a `cas` can also be `[null,8]`, which creates the register as `SET NX` does.
//! - Some holders of a lock stall for up to half of `faults_for`, so choose a much shorter lease. Only the tokens are
//!   judged.
//! - A bank does not notice a transfer that is lost as a whole. `counter` and `list-append` find such losses.
//! - Each `poll` before the final read continues from the adapter's last offset, so an open watch can serve it.
//!
//! The default model of a set is `set-full`. The causal models of a `register` take each adapter as a session, so it
//! has to stay with one server or carry a token.
//!
//! # A run
//!
//! Each attempt at `setup` gets at least 10 s. If an adapter falls behind, it gets a quarter of `settle` to catch up,
//! and its remaining operations are dropped. The final write and the final read are retried until `settle` is over,
//! with a `timeout` that grows up to eightfold. A queue or stream counts as drained after three empty results in a row.
//! Locks and identifiers have no final read. A missing write is a violation of `durability` after six repetitions of
//! the final read.
//!
//! A read-only replica or a demoted primary may rightly refuse the final write. A refusal is therefore accepted if
//! another adapter's write has succeeded. It is still a violation if the two adapters had been writing in turns,
//! because then both servers are meant to accept writes. If the refused adapter had written before, you get the warning
//! `no-final-write`. With queues, locks and identifiers, the final write of every adapter has to succeed.
//!
//! In a shrunk case, `operations-drawn.jobs 57` with `operations-kept.jobs 3` means that only operations 55 to 57
//! remain.

mod adapter;
mod driver;
mod ending;
mod output;
mod run;

pub(crate) use driver::AdapterDriver;

use crate::cluster::plan::{instances_key, nanos};
use crate::cluster::{Cluster, ProgramSpec};
use crate::kernel::{ProgramRole, ReadySign};
use run::WorkloadRun;
use seedfast_harness::ModelJudge;
use seedfast_harness::sampler::Draws;
use seedfast_harness::workloads::ReadyWorkload;
use seedfast_harness::{ValueOrder, WorkloadSource};
use seedfast_sim::{Plan, PlanKey};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

/// Returns the names of two numbers of a plan: how many operations are drawn, and how many of the last of those are kept.
/// By lowering them, shrinking removes operations from both ends.
fn operations_keys(program: &ProgramSpec) -> [PlanKey; 2] {
    [PlanKey::OperationsDrawnBy, PlanKey::OperationsKeptBy].map(|key| key(program.name.to_owned()))
}

impl Cluster {
    /// Makes the client that was added last the adapter of a workload, whose history is judged by the workload's model.
    ///
    /// An adapter reads each operation as a line of JSON, such as `{"f":"read","key":0,"value":null}`, and prints its
    /// result as one, such as `{"type":"ok","value":7}`. `docs/simulating/workloads.md` lists them.
    ///
    /// # Panics
    /// If the program that was added last is not a client, or has a workload already.
    #[track_caller]
    pub fn workload(mut self, workload: ReadyWorkload) -> Self {
        let program = self.last();
        assert_eq!(program.role, ProgramRole::Client, "only a client can be the adapter of a workload");

        program.ready = Some(ReadySign::Driver);
        let name = program.name;
        assert!(self.workloads.insert(name, workload).is_none(), "add another client for another workload");
        let mut judge = ModelJudge::new(workload.model.name(), workload.model);
        judge.programs.push(name);
        judge.settings = workload.check_settings();
        self.models.push(judge);
        self.changed()
    }

    fn workloads(&self) -> impl Iterator<Item = (&ProgramSpec, ReadyWorkload)> {
        self.programs.iter().filter_map(|program| Some((program, *self.workloads.get(program.name)?)))
    }

    /// Returns the numbers that workloads add to a plan, with the values that they have before shrinking.
    pub(crate) fn workload_numbers(&self) -> impl Iterator<Item = (PlanKey, u64)> {
        self.workloads().flat_map(|(program, workload)| {
            let operations = operations_keys(program).map(|key| (key, workload.operations));
            operations.into_iter().chain([(PlanKey::ValueBits, ValueOrder::ADAPTER_BITS)])
        })
    }

    /// Returns the time after the heal that the workloads may spend waiting.
    pub(crate) fn workload_wait(&self) -> Duration {
        self.workloads().map(|(_, workload)| workload.longest_wait()).max().unwrap_or_default()
    }

    pub(crate) fn check_workloads(&self) -> Result<(), String> {
        if self.outer.is_some() && !self.workloads.is_empty() {
            return Err("`workload` cannot be combined with `as_nodes_of`: remove one of them".into());
        }
        self.workloads().try_for_each(|(program, workload)| {
            workload.check().map_err(|why| format!("the workload of `{}`: {why}", program.name))
        })
    }

    /// Returns the driver of each adapter that a plan has.
    pub(crate) fn adapters(&self, plan: &Plan, seed: u64) -> Vec<Rc<AdapterDriver>> {
        let mut adapters = Vec::new();
        for (program, workload) in self.workloads() {
            let clients = plan.workload[&instances_key(program)] as usize;
            let [drawn, kept] = operations_keys(program).map(|key| plan.workload[&key] as usize);
            let window = nanos(self.faults.duration);
            let draws = Draws::new(&format!("workload {}", program.name), seed);
            let run = Rc::new(RefCell::new(WorkloadRun {
                name: program.name,
                workload,
                source: WorkloadSource::new(
                    workload,
                    &draws,
                    clients,
                    window,
                    drawn.saturating_sub(kept)..drawn,
                    ValueOrder::new(plan.get(&PlanKey::ValueBits).unwrap_or_default(), &draws),
                ),
                clients,
                prepared: 0,
                idle: 0,
                written: 0,
                finished: 0,
                cutoff: window + self.settle_time().saturating_sub(nanos(self.workload_wait())) / 4,
                tally: Default::default(),
            }));
            let first = self.nodes().take_while(|(other, _)| other.name != program.name).count();
            adapters.extend(
                (0..clients).map(|client| Rc::new(AdapterDriver::new(first + client, client, run.clone()))),
            );
        }
        adapters
    }
}
