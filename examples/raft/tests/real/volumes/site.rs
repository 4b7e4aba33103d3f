//! The simulated machines of one seed, and what an operator can do with them.

use super::client::{self, ClientLedger};
use raft::Raft;
use seedfast::simulation::__private::{GuardedHost, SmallFiles};
use seedfast_boundary::random::Random;
use seedfast_boundary::{DeviceId, Duration, Geometry, Instant, NodeId, PeerSet, Process};
use seedfast_runtime::identity::IdentityRecord;
use seedfast_runtime_sim::AsyncClient;
use seedfast_sim::{
    Atlas, ClientId, ClientInput, ClientOutbox, Cut, Disk, Fault, Formatted, Loss, Nanos, Network, NoTrace,
    NodeStarts, Scene, Schedule, Target, World,
};
use std::cell::{RefCell, RefMut};
use std::fmt::Write;
use std::rc::Rc;

const MILLI: Nanos = 1_000_000;
const DEVICE_BYTES: u64 = 256 << 10;
/// Maximum time, in milliseconds, until something happens that has to happen.
const PATIENCE: u64 = 20_000;
/// The interval, in milliseconds, at which the operator looks.
const GLANCE: u64 = 20;

/// A copy of a data directory, as a snapshot of its volume takes it.
#[derive(Clone)]
pub(super) struct VolumeCopy {
    journal: Formatted,
    files: SmallFiles,
}

struct SiteScene {
    hosts: Vec<GuardedHost<Raft>>,
    client: AsyncClient,
    switched_on: PeerSet,
    checkpoint_interval: Option<u32>,
    /// The journal that the next exchange of a volume brings.
    replacement: Formatted,
}

/// Times are in milliseconds.
pub(super) struct SimulatedSite {
    pub(super) all: PeerSet,
    world: World,
    scene: SiteScene,
    random: Random,
    ledger: Rc<RefCell<ClientLedger>>,
    /// What the operator has done, for the report of a failure.
    steps: String,
}

impl Scene for SiteScene {
    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        self.hosts[usize::from(node.0)].process()
    }

    fn devices(&mut self, node: NodeId) -> Formatted {
        self.hosts[usize::from(node.0)].format(Geometry::disk(DEVICE_BYTES), self.checkpoint_interval)
    }

    fn replacement_devices(&mut self, _: NodeId, _: &[Geometry]) -> Formatted {
        std::mem::take(&mut self.replacement)
    }

    fn client(&mut self, _: ClientId, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox) {
        self.client.turn(now, input, out);
    }

    fn reuses_operation_numbers(&self) -> bool {
        true
    }

    fn starts(&mut self) -> Option<&mut dyn NodeStarts> {
        Some(self)
    }
}

impl NodeStarts for SiteScene {
    fn is_switched_off(&self, node: NodeId) -> bool {
        !self.switched_on.contains(node)
    }
}

impl SimulatedSite {
    /// Formats three or five founders, and starts none.
    pub(super) fn new(seed: u64) -> Self {
        let mut random = Random::from_seed(seed);
        let nodes = [3, 3, 5][random.below(3) as usize];
        let all = PeerSet::first(nodes);
        let host = |node| {
            let files = SmallFiles::new(node, all, random.next(), PeerSet::EMPTY);
            GuardedHost::new(raft::protocol(), node, all, files)
        };
        let hosts = all.iter().map(host).collect();
        let ledger = Rc::<RefCell<ClientLedger>>::default();
        let of_client = ledger.clone();
        let mut scene = SiteScene {
            hosts,
            client: AsyncClient::new(ClientId(0), move |runtime| client::run(runtime, nodes, of_client)),
            switched_on: PeerSet::EMPTY,
            checkpoint_interval: (random.below(3) > 0).then(|| 4 + random.below(12) as u32),
            replacement: Vec::new(),
        };
        let schedule = Schedule {
            nodes: nodes as u8,
            clients: 1,
            end: 3_600_000 * MILLI,
            network: Network::between(MILLI / 10, [1, 3, 10][random.below(3) as usize] * MILLI),
            disk: Disk { atlas: Atlas::Off, ..Disk::nvme() },
            ..Schedule::default()
        };
        let mut world = World::new();
        world.reset(seed, &schedule, &mut scene);
        SimulatedSite { all, world, scene, random, ledger, steps: String::new() }
    }

    pub(super) fn below(&mut self, bound: usize) -> usize {
        self.random.below(bound as u64) as usize
    }

    pub(super) fn flip(&mut self) -> bool {
        self.below(2) == 0
    }

    pub(super) fn shuffled(&mut self, nodes: PeerSet) -> Vec<NodeId> {
        let mut left: Vec<_> = nodes.iter().collect();
        (0..left.len()).map(|_| left.remove(self.below(left.len()))).collect()
    }

    /// Draws this number of nodes.
    pub(super) fn choose(&mut self, count: usize, nodes: PeerSet) -> PeerSet {
        self.shuffled(nodes).into_iter().take(count).collect()
    }

    pub(super) fn ledger(&self) -> RefMut<'_, ClientLedger> {
        self.ledger.borrow_mut()
    }

    fn host(&self, node: NodeId) -> &GuardedHost<Raft> {
        &self.scene.hosts[usize::from(node.0)]
    }

    /// Returns the nodes of whose stored record this holds.
    pub(super) fn stating(&self, holds: impl Fn(&IdentityRecord) -> bool) -> PeerSet {
        self.all.iter().filter(|node| holds(&self.host(*node).files.borrow().record)).collect()
    }

    pub(super) fn excluded(&self) -> PeerSet {
        self.stating(|record| record.exclusion.is_some())
    }

    pub(super) fn running(&self) -> PeerSet {
        self.all.iter().filter(|node| self.world.is_up(*node)).collect()
    }

    pub(super) fn ready(&self) -> PeerSet {
        self.running().iter().filter(|node| self.host(*node).is_ready()).collect()
    }

    pub(super) fn log(&mut self, step: impl std::fmt::Display) {
        writeln!(self.steps, "{:>7} ms: {step}", self.world.now().as_nanos() / MILLI).unwrap();
    }

    /// Returns the steps so far, and the stored records.
    pub(super) fn report(&self) -> String {
        let record = |node| format!("-- {node}\n{}", self.host(node).files.borrow().record);
        let records: String = self.all.iter().map(record).collect();
        format!("{}running: {:?}; ready: {:?}\n{records}", self.steps, self.running(), self.ready())
    }

    fn inject(&mut self, fault: Fault) {
        self.log(&fault);
        self.world.inject(fault, &mut self.scene, &mut NoTrace);
    }

    pub(super) fn wait(&mut self, millis: u64) {
        self.world.run_until(self.world.now() + Duration::from_millis(millis), &mut self.scene, &mut NoTrace);
        assert_eq!(self.world.broken(), None);
    }

    pub(super) fn wait_below(&mut self, millis: u64) {
        let drawn = self.random.below(millis);
        self.wait(drawn);
    }

    /// Returns whether `holds` within this time.
    pub(super) fn wait_for(&mut self, millis: u64, mut holds: impl FnMut(&mut Self) -> bool) -> bool {
        let deadline = self.world.now() + Duration::from_millis(millis);
        while !holds(self) {
            if self.world.now() >= deadline {
                return false;
            }
            self.wait(GLANCE);
        }
        true
    }

    /// Waits for what has to happen.
    #[track_caller]
    pub(super) fn expect(&mut self, what: &str, holds: impl FnMut(&mut Self) -> bool) {
        assert!(self.wait_for(PATIENCE, holds), "this has not happened: {what}");
        self.log(what);
    }

    /// Starts these nodes in a drawn order, each within this time after the one before.
    pub(super) fn start_within(&mut self, millis: u64, nodes: PeerSet) {
        for node in self.shuffled(nodes.and_not(self.running())) {
            self.scene.switched_on = self.scene.switched_on.with(node);
            self.inject(Fault::Restart { node: node.0 });
            self.wait_below(millis);
        }
    }

    /// Starts these nodes at once, or soon after each other.
    pub(super) fn start(&mut self, nodes: PeerSet) {
        let millis = [1, 50, 300][self.below(3)];
        self.start_within(millis, nodes);
    }

    /// Kills these nodes, or cuts their power, at one instant.
    pub(super) fn stop(&mut self, nodes: PeerSet) {
        for node in nodes.and(self.running()).iter() {
            let loss = if self.flip() { Loss::Process } else { Loss::Power };
            self.inject(Fault::Crash {
                target: Target::Node(node.0),
                loss,
                cut: Cut::Now,
                restart_after: None,
            });
        }
    }

    pub(super) fn restart(&mut self, nodes: PeerSet) {
        self.stop(nodes);
        self.wait_below(300);
        self.start(nodes);
    }

    /// Has up to two ordinary faults pass: restarts of running nodes, partitions and clogged links.
    pub(super) fn shake(&mut self) {
        for _ in 0..self.below(3) {
            let count = 1 + self.below(self.all.len());
            let some = self.choose(count, self.all);
            let millis = 1 + self.random.below(1000);
            let lasts = millis * MILLI;
            // The client is the endpoint after the nodes.
            let ids = |nodes: PeerSet| nodes.iter().map(|node| node.0).collect();
            let others = PeerSet::first(self.all.len() + 1).and_not(some);
            let link = self.shuffled(self.all);
            match self.below(3) {
                0 => self.restart(some.and(self.running())),
                1 => {
                    self.inject(Fault::Partition { groups: vec![ids(some), ids(others)], lasts: Some(lasts) })
                }
                _ => self.inject(Fault::Clog { from: link[0].0, to: link[1].0, lasts }),
            }
            self.wait(millis);
        }
    }

    pub(super) fn copy(&mut self, node: NodeId) -> VolumeCopy {
        self.log(format_args!("copy the volume of {node}"));
        let contents = self.world.devices(node).contents(DeviceId(0));
        let journal = vec![(Geometry::disk(DEVICE_BYTES), vec![(0, contents)])];
        VolumeCopy { journal, files: self.host(node).files.borrow().clone() }
    }

    /// Stops a node, and gives it this volume.
    pub(super) fn put_back(&mut self, node: NodeId, volume: &VolumeCopy) {
        self.scene.replacement = volume.journal.clone();
        self.inject(Fault::LoseDevices { target: Target::Node(node.0), restart_after: None });
        self.host(node).files.replace(volume.files.clone());
    }

    /// Stops a node, and formats it again, with `--absent` for these founders.
    pub(super) fn format(&mut self, node: NodeId, absent: PeerSet) {
        let files = SmallFiles::new(node, self.all, self.random.next(), absent);
        let volume = VolumeCopy { journal: self.scene.devices(node), files };
        self.put_back(node, &volume);
    }

    /// Stops these excluded nodes, and runs `readmit --accept-loss` on each.
    pub(super) fn readmit(&mut self, nodes: PeerSet) {
        self.stop(nodes);
        for node in nodes.iter() {
            self.log(format_args!("readmit {node}"));
            self.host(node).files.borrow_mut().record.accept_loss();
        }
    }
}
