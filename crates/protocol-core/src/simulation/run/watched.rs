//! The handle with which a host runs a node. It records what the judges need of each turn.

use super::byzantine::ByzantineNode;
use super::canaries::DeviceContents;
use super::monitoring::SimulatedScrapes;
use super::nodes::{NodePhase, RunningNodes};
use super::operator::turn_on_new_disk;
use super::steps::put_steps_first;
use crate::definition::InspectableProcess;
use crate::log::is_write;
use crate::stack::readiness::ReportedProgress;
use seedfast_boundary::{HostNote, Input, Kind, NodeId, Now, Outbox, Output, Process, with_notes};
use seedfast_sim::{FailureName, FailureRecord, SizedItem};
use seedfast_typed::MAX_RESPONSE;
use std::rc::Rc;

#[derive(Clone)]
pub(super) struct WatchedProcess {
    pub(super) nodes: Rc<RunningNodes>,
    pub(super) node: NodeId,
    frame_limit: usize,
    scrapes: SimulatedScrapes,
}

impl WatchedProcess {
    /// Begins an incarnation.
    pub(super) fn new(nodes: Rc<RunningNodes>, node: NodeId, process: Box<dyn InspectableProcess>) -> Self {
        nodes.slot(node).process.replace(Some(process));
        nodes.slot(node).phase.set(NodePhase::Starting);
        nodes.slot(node).progress.set(ReportedProgress::new(nodes.decided.borrow().founders()));
        WatchedProcess { nodes, node, frame_limit: 0, scrapes: SimulatedScrapes::default() }
    }

    fn measure(&self, item: SizedItem, bytes: usize, limit: usize) {
        if let Err(failure) = self.nodes.sizes.borrow_mut().add(item, bytes, limit) {
            self.nodes.fail(self.node, *failure);
        }
    }

    /// Runs a turn of which nothing is recorded for the judges.
    #[cold]
    fn byzantine_turn(&self, byzantine: &mut ByzantineNode, now: Now, input: Input, out: &mut Outbox) {
        let Some(process) = &mut *self.nodes.slot(self.node).process.borrow_mut() else { return };
        let at = self.nodes.inner.borrow().now;
        let first = out.outputs().len();
        for note in with_notes(out, |out| byzantine.turn(&mut **process, (at, now), input, out)) {
            // Its transport still follows the members.
            self.nodes.slot(self.node).progress.update(|progress| progress.with_note(&note));
        }
        // The real client follows a redirect to any member, and would believe it. A script knows whom it has called.
        if self.nodes.script.get().is_none() {
            out.outputs_mut().extract_if(first.., |output| matches!(output, Output::Respond { .. })).count();
        }
    }

    fn take_note(&self, note: HostNote) {
        self.nodes.slot(self.node).progress.update(|progress| progress.with_note(&note));
        let contents = &self.nodes.slot(self.node).contents;
        match note {
            HostNote::Undecodable { from, .. }
                if self.nodes.builds.get().is_some_and(|builds| builds.drops(from, self.node)) => {}
            HostNote::Undecodable { from, .. } if self.nodes.is_byzantine(from) => {}
            HostNote::Undecodable { from, why } => {
                let what = format!("{} has dropped an intact message of {from}, which {why}", self.node);
                self.nodes.fail(
                    self.node,
                    FailureRecord::new(FailureName::UndecodableMessage, what).naming([from]),
                );
            }
            HostNote::Event(bytes, json) => {
                if let Some(export) = self.nodes.export.get() {
                    export.borrow_mut().describe(self.node, (bytes, json));
                }
            }
            HostNote::Record { bytes, limit } => {
                contents.set(DeviceContents::Data);
                self.measure(SizedItem::Record, bytes as usize, limit as usize)
            }
            HostNote::WalFlushed => contents.set(DeviceContents::Data),
            // A log without a checkpoint has been recovered.
            HostNote::Checkpoint { bytes: 0, .. } => {}
            HostNote::Checkpoint { bytes, limit } => {
                contents.set(DeviceContents::Data);
                self.measure(SizedItem::Checkpoint, bytes as usize, limit as usize)
            }
            HostNote::Members { version, members } => self.nodes.report_members(self.node, version, members),
            HostNote::LogOpened(_) if contents.get() == DeviceContents::Nothing => {
                contents.set(DeviceContents::EmptyLog)
            }
            HostNote::LogOpened(_)
            | HostNote::LogRecovered
            | HostNote::LogFull(_)
            | HostNote::LogPosition(_) => {}
        }
    }
}

impl Process for WatchedProcess {
    fn turn(&mut self, now: Now, mut input: Input, out: &mut Outbox) {
        let (slot, arrivals) = (self.nodes.slot(self.node), &self.nodes.arrivals);
        match &mut input {
            Input::Start(start) => {
                start.frame_limit = self.nodes.message_limit.unwrap_or(start.frame_limit);
                self.frame_limit = start.frame_limit as usize;
                slot.phase.set(NodePhase::Running);
            }
            Input::Receive { from, .. } if *from != self.node && slot.sabotage.drops_message() => return,
            Input::Request { sequence, .. } => arrivals.record(*sequence),
            _ => {}
        }
        if let Some(byzantine) = slot.byzantine.get() {
            return self.byzantine_turn(&mut byzantine.borrow_mut(), now, input, out);
        }
        let mut record = slot.record.borrow_mut();
        record.damage_filter.before_turn(&input);
        // The outbox of the loop also has the earlier turns of the burst.
        let first = out.outputs().len();
        if let Some(process) = &mut *slot.process.borrow_mut() {
            let ends_burst = matches!(input, Input::EndOfBurst);
            let turn = |out: &mut Outbox| match record.lost_incarnations {
                0 => process.turn(now, input, out),
                earlier => turn_on_new_disk(&mut **process, earlier, now, input, out),
            };
            for note in self.nodes.watch_panics(self.node, || with_notes(out, turn)) {
                self.take_note(note);
            }
            // A real node is not asked after its halt.
            if ends_burst
                && !out.outputs()[first..].iter().any(|output| matches!(output, Output::Halt { .. }))
                && let Some(failure) = self.scrapes.after_burst(&**process, now.monotonic)
            {
                self.nodes.fail(self.node, failure);
            }
        }
        let Some(outputs @ [_, ..]) = out.outputs_mut().get_mut(first..) else { return };
        if self.nodes.has_steps() {
            put_steps_first(outputs);
        }
        record.damage_filter.after_turn(outputs);
        for output in outputs {
            match output {
                Output::Send { to, frame, .. } => {
                    self.nodes.count_sent(self.node, *to);
                    self.measure(SizedItem::Message, frame.len(), self.frame_limit)
                }
                Output::Respond { bytes, .. } => {
                    self.measure(SizedItem::Response, bytes.len(), MAX_RESPONSE);
                    if arrivals.keeps_responses.get() {
                        arrivals.responses.borrow_mut().push(bytes.clone());
                    }
                }
                Output::Submit { .. } if is_write(output) => {
                    record.has_written = true;
                    if slot.contents.get() == DeviceContents::Nothing {
                        slot.contents.set(DeviceContents::Data);
                    }
                }
                // A node may halt because it is no member.
                Output::Halt { .. } if !self.nodes.members().contains(self.node) => return,
                Output::Halt { why } => return record.halts.push(String::from_utf8_lossy(why).into_owned()),
                _ => {}
            }
        }
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        self.nodes.slot(self.node).borrow().describe(kind, frame)
    }

    fn describe_request(&self, request: &[u8]) -> Option<String> {
        self.nodes.slot(self.node).borrow().describe_request(request)
    }

    fn describe_response(&self, response: &[u8]) -> Option<String> {
        self.nodes.slot(self.node).borrow().describe_response(response)
    }

    fn describe_state(&self) -> Option<String> {
        let slot = self.nodes.slot(self.node);
        (slot.phase.get() != NodePhase::Starting).then(|| slot.borrow().describe_state())?
    }
}
