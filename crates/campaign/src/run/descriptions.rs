//! The messages and the writes of a run in the terms of its protocol.

use crate::base::panics::quietly;
use crate::base::text::clipped;
use crate::run::execute;
use seedfast_boundary::{Kind, LIBRARY_LINE, NodeId, ObservationKind, OperationId, Process, one_line};
use seedfast_sim::trace::Actor;
use seedfast_sim::{DescribedWrite, Plan, Scenario, Scene};
use std::cell::RefCell;
use std::collections::HashMap;

/// Maximum number of characters of a request, a response, a step or a write.
const MAX_VALUE_WIDTH: usize = 400;

/// Describes the frames, requests, responses, steps and writes of a protocol.
#[derive(Default)]
pub(crate) struct Descriptions {
    processes: Vec<Box<dyn Process>>,
    scene: Option<RefCell<Box<dyn Scene>>>,
    /// By the index of the turn that submitted them.
    writes: HashMap<(u64, OperationId), String>,
    library_lines: HashMap<u64, Vec<String>>,
}

impl Descriptions {
    /// Uses the descriptions of the processes that `scenario` runs.
    pub(crate) fn of(scenario: &dyn Scenario, seed: u64, plan: &Plan) -> Self {
        let Ok(mut scene) = execute::scene(scenario, seed, plan) else { return Self::none() };
        // The nodes of programs all run the same kernel.
        let nodes = if scenario.executor().is_some() { 1 } else { plan.schedule.nodes };
        // The failure that is shown may be a panic of a constructor.
        let processes = (0..nodes).map_while(|node| quietly(|| scene.process(NodeId(node))).ok()).collect();
        Descriptions { scene: Some(RefCell::new(scene)), ..Self::of_processes(processes) }
    }

    /// Uses the descriptions of one process for each node.
    pub(crate) fn of_processes(processes: Vec<Box<dyn Process>>) -> Self {
        Descriptions { processes, ..Self::default() }
    }

    /// Describes nothing, so that all is printed as bytes.
    pub(crate) fn none() -> Self {
        Self::default()
    }

    /// Adds the writes that the processes described during the run.
    pub(crate) fn with_writes(mut self, writes: Vec<DescribedWrite>) -> Self {
        self.add_writes(writes);
        self
    }

    /// Adds the writes of further turns.
    pub(crate) fn add_writes(&mut self, writes: Vec<DescribedWrite>) {
        for (turn, op, text) in writes {
            match op {
                LIBRARY_LINE => self.library_lines.entry(turn).or_default().push(one_line(&text)),
                _ => _ = self.writes.insert((turn, op), clipped(&text, MAX_VALUE_WIDTH)),
            }
        }
    }

    /// Discards the writes and the lines of all turns but these.
    pub(crate) fn retain_turns(&mut self, turns: &[u64]) {
        self.writes.retain(|(turn, _), _| turns.contains(turn));
        self.library_lines.retain(|turn, _| turns.contains(turn));
    }

    /// Asks `node` before the others, because a node of another type may decode the same bytes as another value.
    fn first(&self, node: Actor, describe: impl Fn(&dyn Process) -> Option<String>) -> Option<String> {
        let own = match node {
            Actor::Node(node) => self.processes.get(usize::from(node)),
            _ => None,
        };
        own.into_iter()
            .chain(&self.processes)
            .find_map(|process| describe(&**process))
            .map(|text| one_line(&text))
    }

    pub(crate) fn of_frame(&self, sender: Actor, kind: u8, frame: &[u8]) -> Option<String> {
        self.first(sender, |process| process.describe(Kind(kind), frame))
    }

    pub(crate) fn of_request(&self, server: Actor, bytes: &[u8]) -> Option<String> {
        let text = self.first(server, |process| process.describe_request(bytes))?;
        Some(clipped(&text, MAX_VALUE_WIDTH))
    }

    pub(crate) fn of_response(&self, server: Actor, bytes: &[u8]) -> Option<String> {
        let text = self.first(server, |process| process.describe_response(bytes))?;
        Some(clipped(&text, MAX_VALUE_WIDTH))
    }

    pub(crate) fn of_step(&self, kind: u8, bytes: &[u8]) -> Option<String> {
        let mut scene = self.scene.as_ref()?.borrow_mut();
        let text = scene.report()?.describe_step(ObservationKind(kind), bytes)?;
        Some(clipped(&one_line(&text), MAX_VALUE_WIDTH))
    }

    /// Returns what a turn has passed to `tracing` and `log`.
    pub(crate) fn library_lines(&self, turn: u64) -> &[String] {
        self.library_lines.get(&turn).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn of_write(&self, turn: u64, op: OperationId) -> Option<&str> {
        self.writes.get(&(turn, op)).map(String::as_str)
    }
}
