//! Restores the directories of a simulated backup, and panics unless they are those of one instant:
//!
//! - no node has executed outputs after its cut before another has executed the last ones before its own
//! - each device has exactly what its process wrote before the cut
//! - each log recovers, with all that was durable when the command began, and so with every acknowledged write
//! - each history contains what the other members have seen of it, which restored nodes compare before they form

use super::sleep_below;
use crate::client::backup::{BackupFailure, BackupSink, CopiedMember};
use crate::log::OfflineLog;
use crate::simulation::run::nodes::RunningNodes;
use crate::stack::backup::{DeviceChunk, SnapshotControl};
use seedfast_boundary::{Buffer, ClusterId, Completion, Input, Instant, NodeId, Now, Output, Step};
use seedfast_runtime::runtime::drive::Tap;
use seedfast_runtime_sim::SimRuntime;
use seedfast_sim::BTreeMap;
use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

/// Maximum time that the target takes for a chunk, in microseconds.
const MAX_WRITE_TIME: u64 = 3000;

/// The writes of one incarnation, as its loop executes them. Clones refer to the same ones.
#[derive(Clone)]
pub(in crate::simulation::run) struct WriteLog(Rc<LoggedWrites>);

struct LoggedWrites {
    device: Rc<SnapshotControl>,
    /// They own the logs of all cuts, and have the true time.
    nodes: Weak<RunningNodes>,
    /// The times of the first and the last burst after each number of cuts.
    bursts: RefCell<BTreeMap<u64, (Instant, Instant)>>,
    /// The contents of the device before them, unless those could not be read.
    initial: Option<Vec<u8>>,
    /// Those of the present burst, with their offsets.
    pending: RefCell<Vec<(u64, Buffer)>>,
    /// The earlier ones, each after the number of cuts before it.
    executed: RefCell<Vec<(u64, u64, Buffer)>>,
    /// Any part of a failed write may have taken effect.
    has_failed: Cell<bool>,
}

/// The writes that precede one cut.
pub(in crate::simulation::run) struct CutWrites {
    log: WriteLog,
    cut: u64,
}

impl WriteLog {
    pub(in crate::simulation::run) fn new(
        device: Rc<SnapshotControl>,
        nodes: &Rc<RunningNodes>,
        initial: Option<Vec<u8>>,
    ) -> Self {
        let nodes = Rc::downgrade(nodes);
        let (bursts, pending, executed, has_failed) = Default::default();
        WriteLog(Rc::new(LoggedWrites { device, nodes, bursts, initial, pending, executed, has_failed }))
    }

    pub(super) fn until_cut(&self) -> CutWrites {
        CutWrites { log: self.clone(), cut: self.0.device.cuts.get() }
    }
}

impl Tap for WriteLog {
    fn input(&mut self, _: Now, input: &Input) {
        if let Input::Completed { result: Completion::Failed(_), .. } = input {
            self.0.has_failed.set(true);
        }
    }

    fn outputs(&mut self, outputs: &[Output]) {
        for output in outputs {
            let Output::Submit { chain, .. } = output else { continue };
            for step in chain {
                if let Step::Write { at, buffer } = step {
                    self.0.pending.borrow_mut().push((*at, buffer.clone()));
                }
            }
        }
    }

    fn burst(&mut self) {
        let WriteLog(log) = self;
        let cuts = log.device.cuts.get();
        let now = log.nodes.upgrade().expect("they outlast each turn").inner.borrow().now;
        log.bursts.borrow_mut().entry(cuts).or_insert((now, now)).1 = now;
        log.executed.borrow_mut().extend(log.pending.take().into_iter().map(|(at, bytes)| (cuts, at, bytes)));
    }
}

impl CutWrites {
    fn last_burst_before(&self) -> Option<Instant> {
        self.log.0.bursts.borrow().range(..self.cut).next_back().map(|(_, (_, last))| *last)
    }

    fn first_burst_after(&self) -> Option<Instant> {
        self.log.0.bursts.borrow().range(self.cut..).next().map(|(_, (first, _))| *first)
    }

    fn result_in(&self, image: &[u8]) -> bool {
        let Some(mut expected) = self.log.0.initial.clone() else { return true };
        for (_, at, bytes) in self.log.0.executed.borrow().iter().filter(|(cuts, ..)| *cuts < self.cut) {
            expected[*at as usize..][..bytes.len()].copy_from_slice(bytes);
        }
        self.log.0.has_failed.get() || expected == image
    }
}

/// The target of one command.
pub(super) struct SimulatedBackup<'a> {
    runtime: &'a SimRuntime,
    nodes: &'a RunningNodes,
    /// The incarnation of each node when the command began, and the durable position of its log.
    durable: Vec<(u32, u64)>,
    members: BTreeMap<NodeId, (CopiedMember, Vec<u8>)>,
}

impl<'a> SimulatedBackup<'a> {
    pub(super) fn begin(runtime: &'a SimRuntime, nodes: &'a RunningNodes) -> Self {
        let slots = nodes.slots.iter();
        let durable =
            slots.map(|slot| (slot.record.borrow().incarnation, slot.progress.get().position)).collect();
        SimulatedBackup { runtime, nodes, durable, members: BTreeMap::new() }
    }

    pub(super) fn judge(mut self, cluster: ClusterId) {
        let mut last_before = None;
        let mut firsts_after = Vec::new();
        for (node, (member, image)) in &mut self.members {
            let record = self.nodes.slot(*node).record.borrow();
            let writes = &record.backup_cuts[member.files.incarnation as usize];
            last_before = last_before.max(writes.last_burst_before());
            firsts_after.extend(writes.first_burst_after());
            assert!(writes.result_in(image), "the backup of {node} is not its device at the cut");
            let position = match OfflineLog::read(cluster, *node, member.size, &mut image[..]) {
                Ok(log) => log.position(),
                Err(why) => panic!("the backup of {node} does not recover: {why}"),
            };
            // The positions of two incarnations may be those of different devices.
            let (incarnation, durable) = self.durable[usize::from(node.0)];
            let is_complete = incarnation != record.incarnation || position >= durable;
            assert!(is_complete, "the backup of {node} lacks writes from before the command");
            member.record.history.end_start(member.size, Some(position));
        }
        let is_one_instant = firsts_after.into_iter().all(|first| Some(first) >= last_before);
        assert!(is_one_instant, "the backup has no instant at which all members were paused");
        for (witness, (copied, _)) in &self.members {
            for (node, (member, _)) in &self.members {
                let is_behind = copied
                    .record
                    .seen
                    .get(node)
                    .is_some_and(|seen| !member.record.history.contains(&seen.mark, 0));
                assert!(
                    !is_behind,
                    "the backup of {witness} has seen more of {node} than the backup of that has"
                );
            }
        }
    }
}

impl BackupSink for SimulatedBackup<'_> {
    fn note_cut(&mut self) {}

    async fn begin(&mut self, members: Vec<CopiedMember>) -> Result<(), BackupFailure> {
        for member in members {
            let image = vec![0; member.size as usize];
            self.members.insert(member.node, (member, image));
        }
        Ok(())
    }

    async fn write(&mut self, node: NodeId, chunk: DeviceChunk) -> Result<(), BackupFailure> {
        let (_, image) = self.members.get_mut(&node).expect("all members have begun");
        image[chunk.at as usize..][..chunk.bytes.len()].copy_from_slice(&chunk.bytes);
        sleep_below(self.runtime, MAX_WRITE_TIME).await;
        Ok(())
    }
}
