//! Shares the processes of a run between the world, which runs them, and the judges, which read their state.

use crate::definition::InspectableProcess;
use crate::log::{DamageFilter, is_write};
use seedfast_boundary::__private::one_line;
use seedfast_boundary::{Buffer, Geometry, Input, Kind, NodeId, Now, Outbox, Output, PeerSet, Process};
use seedfast_sim::Damage;
use seedfast_typed::TypedProcess;
use smallvec::SmallVec;
use std::cell::{Cell, Ref, RefCell};
use std::rc::Rc;

/// Number of halts without a fault from which a node is in a restart loop. The first may follow from the last fault.
const RESTART_LOOP: usize = 3;

type BorrowedProcess<'a> = Ref<'a, Box<dyn InspectableProcess>>;
type SharedProcess = Rc<RefCell<Box<dyn InspectableProcess>>>;

/// The order in which requests have reached a process, by their sequence numbers, which are unique within a run.
#[derive(Clone, Default)]
pub(super) struct RequestArrivals {
    /// The sequence numbers in the order of their arrival.
    order: Rc<RefCell<Vec<u64>>>,
    /// Whether `responses` is filled. Only a user's model needs them, and keeping them takes their buffers from the pool.
    pub(super) keeps_responses: Rc<Cell<bool>>,
    /// All responses that were sent, including those that no client has received.
    pub(super) responses: Rc<RefCell<Vec<Buffer>>>,
}

impl RequestArrivals {
    fn record(&self, sequence: u64) {
        self.order.borrow_mut().push(sequence);
    }

    /// Returns how many requests arrived before this one, or `None` if it has not arrived.
    pub(super) fn rank(&self, sequence: u64) -> Option<usize> {
        self.order.borrow().iter().rposition(|own| *own == sequence)
    }
}

/// What is recorded about a node over all of its incarnations.
struct NodeRecord {
    damage_filter: DamageFilter,
    /// Whether a fault has broken it permanently.
    is_broken: bool,
    has_written: bool,
    /// The reasons of its halts since the faults have ended.
    halts: Vec<String>,
}

/// The processes that are running.
pub(super) struct RunningNodes {
    records: Vec<Rc<RefCell<NodeRecord>>>,
    /// In the order of their ids. It is read after every turn, for which a map is too slow.
    processes: Vec<(NodeId, SharedProcess)>,
    pub(super) arrivals: RequestArrivals,
    /// The nodes with a lasting fault that the protocol tolerates.
    pub(super) impaired: PeerSet,
}

impl RunningNodes {
    pub(super) fn new(nodes: usize, geometry: &Geometry) -> Self {
        let record = || NodeRecord {
            damage_filter: DamageFilter::new(geometry),
            is_broken: false,
            has_written: false,
            halts: Vec::new(),
        };
        RunningNodes {
            records: (0..nodes).map(|_| Rc::new(record().into())).collect(),
            processes: Vec::new(),
            arrivals: RequestArrivals::default(),
            impaired: PeerSet::EMPTY,
        }
    }

    /// Whether a `TypedLog` could detect this damage.
    pub(super) fn may_damage(&self, damage: &Damage<'_>) -> bool {
        self.records[usize::from(damage.node.0)].borrow().damage_filter.may_damage(damage)
    }

    /// Notes that a node may never start again, through no fault of the protocol.
    pub(super) fn set_broken(&self, node: NodeId) {
        self.records[usize::from(node.0)].borrow_mut().is_broken = true;
    }

    /// Whether any node has submitted a write to its device.
    pub(super) fn has_written(&self) -> bool {
        self.records.iter().any(|record| record.borrow().has_written)
    }

    pub(super) fn healed(&self) {
        self.records.iter().for_each(|record| record.borrow_mut().halts.clear());
    }

    /// Returns a node that halts again and again, with its last reason. A quorum of the others would hide that.
    pub(super) fn restart_loop(&self) -> Option<(NodeId, String)> {
        self.records.iter().zip(0..).find_map(|(record, node)| {
            let record = record.borrow();
            let why =
                record.halts.last().filter(|_| !record.is_broken && record.halts.len() >= RESTART_LOOP)?;
            Some((NodeId(node), why.clone()))
        })
    }

    /// Begins an incarnation, and returns the world's handle to it.
    pub(super) fn start(&mut self, node: NodeId, process: Box<dyn InspectableProcess>) -> Box<dyn Process> {
        let process = Rc::new(RefCell::new(process));
        self.stop(node);
        let place = self.processes.partition_point(|(other, _)| *other < node);
        self.processes.insert(place, (node, process.clone()));
        let record = self.records[usize::from(node.0)].clone();
        Box::new(WatchedProcess { process, record, arrivals: self.arrivals.clone() })
    }

    pub(super) fn stop(&mut self, node: NodeId) {
        self.processes.retain(|(other, _)| *other != node);
    }

    /// Borrows all nodes, which is possible between turns.
    #[inline(always)]
    pub(super) fn state(&self) -> ClusterState<'_> {
        let mut state =
            ClusterState { nodes: SmallVec::new(), impaired: self.impaired, was_read: Cell::new(false) };
        for (node, process) in &self.processes {
            state.nodes.push((*node, process.borrow()));
        }
        state
    }
}

/// The typed state of all running nodes.
pub struct ClusterState<'a> {
    nodes: SmallVec<[(NodeId, BorrowedProcess<'a>); 5]>,
    impaired: PeerSet,
    /// Whether a judge has found a node of the type that it asked for.
    pub(super) was_read: Cell<bool>,
}

impl ClusterState<'_> {
    /// Returns the running nodes of one type, in the order of their ids.
    pub fn nodes<T: TypedProcess + 'static>(&self) -> impl Iterator<Item = (NodeId, &T)> {
        self.nodes.iter().filter_map(|(node, process)| {
            let state = process.state().downcast_ref()?;
            self.was_read.set(true);
            Some((*node, state))
        })
    }

    /// Whether a node has a lasting fault that the protocol [tolerates](crate::Protocol::tolerates), so that it need not
    /// keep up. That is true of both ends of a cut link.
    pub fn is_impaired(&self, node: NodeId) -> bool {
        self.impaired.contains(node)
    }

    pub(super) fn running(&self) -> PeerSet {
        self.nodes.iter().map(|(node, _)| *node).collect()
    }

    /// Returns the beginning of the state of each node that describes it, one on a line.
    pub(super) fn describe(&self) -> String {
        let lines = self.nodes.iter().filter_map(|(node, process)| {
            Some(format!("\n{node}: {:.200}", one_line(&process.describe_state()?)))
        });
        lines.collect()
    }
}

struct WatchedProcess {
    process: SharedProcess,
    record: Rc<RefCell<NodeRecord>>,
    arrivals: RequestArrivals,
}

impl Process for WatchedProcess {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if let Input::Request { sequence, .. } = input {
            self.arrivals.record(sequence);
        }
        let mut record = self.record.borrow_mut();
        record.damage_filter.before_turn(&input);
        self.process.borrow_mut().turn(now, input, out);
        if out.outputs().is_empty() {
            return;
        }
        record.damage_filter.after_turn(out.outputs());
        for output in out.outputs() {
            if let Output::Respond { bytes, .. } = output
                && self.arrivals.keeps_responses.get()
            {
                self.arrivals.responses.borrow_mut().push(bytes.clone());
            }
        }
        record.has_written = record.has_written || out.outputs().iter().any(is_write);
        record.halts.extend(out.outputs().iter().find_map(|output| match output {
            Output::Halt { why } => Some(String::from_utf8_lossy(why).into_owned()),
            _ => None,
        }));
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        self.process.borrow().describe(kind, frame)
    }

    fn describe_request(&self, request: &[u8]) -> Option<String> {
        self.process.borrow().describe_request(request)
    }

    fn describe_response(&self, response: &[u8]) -> Option<String> {
        self.process.borrow().describe_response(response)
    }

    fn describe_state(&self) -> Option<String> {
        self.process.borrow().describe_state()
    }
}
