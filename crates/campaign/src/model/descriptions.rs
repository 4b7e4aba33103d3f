//! The messages and the writes of a run in the terms of its protocol.

use super::MessageKind;
use crate::base::panics::quietly;
use crate::base::text::clipped;
use seedfast_boundary::{Kind, LIBRARY_LINE, NodeId, ObservationKind, OperationId, Process, one_line};
use seedfast_sim::trace::Actor;
use seedfast_sim::{DescribedWrite, Plan, Scenario, Scene};
use std::cell::RefCell;
use std::collections::HashMap;

/// Maximum number of characters of a request, a response, a step or a write.
const MAX_VALUE_WIDTH: usize = 400;

/// Describes the frames, requests, responses, steps and writes of a protocol.
#[derive(Default)]
pub struct Descriptions {
    /// Each after its node.
    processes: Vec<(u8, Box<dyn Process>)>,
    scene: Option<RefCell<Box<dyn Scene>>>,
    /// By the index of the turn that submitted them.
    writes: HashMap<(u64, OperationId), String>,
    library_lines: HashMap<u64, Vec<String>>,
    /// Replaces [`MAX_VALUE_WIDTH`], and also bounds frames.
    width: Option<usize>,
}

impl Descriptions {
    /// Uses the descriptions of the processes that `scenario` runs.
    pub(crate) fn of(scenario: &dyn Scenario, seed: u64, plan: &Plan) -> Self {
        let Ok(Ok(mut scene)) = quietly(|| scenario.scene(plan, seed)) else { return Self::none() };
        // The nodes of programs all run the same kernel.
        let nodes = if scenario.executor().is_some() { 1 } else { plan.schedule.nodes };
        // The failure that is shown may be a panic of a constructor.
        let processes = (0..nodes)
            .map_while(|node| Some((node, quietly(|| scene.process(NodeId(node))).ok()?)))
            .collect();
        Descriptions { scene: Some(RefCell::new(scene)), processes, ..Self::default() }
    }

    /// Uses the descriptions of these nodes, and cuts each after `width` characters. Real values may have megabytes.
    pub fn of_processes(processes: Vec<(u8, Box<dyn Process>)>, width: usize) -> Self {
        Descriptions { processes, width: Some(width), ..Self::default() }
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
    pub fn add_writes(&mut self, writes: Vec<DescribedWrite>) {
        for (turn, op, text) in writes {
            match op {
                LIBRARY_LINE => self.library_lines.entry(turn).or_default().push(one_line(&text)),
                _ => _ = self.writes.insert((turn, op), self.clipped(&text)),
            }
        }
    }

    /// Discards the writes and the lines of all turns but these.
    pub fn retain_turns(&mut self, turns: &[u64]) {
        self.writes.retain(|(turn, _), _| turns.contains(turn));
        self.library_lines.retain(|turn, _| turns.contains(turn));
    }

    fn clipped(&self, text: &str) -> String {
        clipped(text, self.width.unwrap_or(MAX_VALUE_WIDTH))
    }

    /// Asks `node` before the others, because a node of another type may decode the same bytes as another value.
    fn first(&self, node: Actor, describe: impl Fn(&dyn Process) -> Option<String>) -> Option<String> {
        let own = self.processes.iter().find(|(own, _)| Actor::Node(*own) == node);
        own.into_iter()
            .chain(&self.processes)
            .find_map(|(_, process)| describe(&**process))
            .map(|text| one_line(&text))
    }

    pub(crate) fn of_message(
        &self,
        kind: MessageKind,
        from: Actor,
        to: Actor,
        bytes: &[u8],
    ) -> Option<String> {
        let text = match kind {
            MessageKind::Frame(kind) => self.first(from, |process| process.describe(Kind(kind), bytes)),
            MessageKind::Request { .. } => self.first(to, |process| process.describe_request(bytes)),
            MessageKind::Response { .. } => self.first(from, |process| process.describe_response(bytes)),
            MessageKind::Close { .. } => None,
        }?;
        let is_whole = matches!(kind, MessageKind::Frame(_)) && self.width.is_none();
        Some(if is_whole { text } else { self.clipped(&text) })
    }

    pub(crate) fn of_step(&self, kind: ObservationKind, bytes: &[u8]) -> Option<String> {
        let mut scene = self.scene.as_ref()?.borrow_mut();
        let text = scene.report()?.describe_step(kind, bytes)?;
        Some(self.clipped(&one_line(&text)))
    }

    /// Returns what a turn has passed to `tracing` and `log`.
    pub(crate) fn library_lines(&self, turn: u64) -> &[String] {
        self.library_lines.get(&turn).map_or(&[], Vec::as_slice)
    }

    pub(crate) fn of_write(&self, turn: u64, op: OperationId) -> Option<&str> {
        self.writes.get(&(turn, op)).map(String::as_str)
    }
}
