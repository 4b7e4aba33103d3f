//! A founder that takes the steps of `serve`, for a test that has a scene of its own and copies the nodes' directories.
//!
//! Such a test loses writes on purpose, so the judges of a `Protocol` do not fit it. The functions are generic over the
//! protocol, so only that test compiles them.

use super::super::{CLIENT_PORT, addresses};
use super::{GuardInputs, slow_store};
use crate::NodeOrigin;
use crate::definition::{InspectableProcess, NodeConfig, ProtocolDefinition};
use crate::stack::book::ClusterBook;
use crate::stack::readiness::{HostedCondition, ReportedProgress};
use crate::stack::{self, ClientFrontEnd, ClientPermissions, NodeRoster, NodeScreen, ScreenedNode};
use seedfast_boundary::random::Random;
use seedfast_boundary::{
    Duration, Geometry, Input, NodeId, Now, Outbox, PeerSet, Process, Range, Start, with_notes,
};
use seedfast_runtime::identity::{ClusterLineage, IdentityRecord};
use seedfast_runtime::journal::DeviceOrigin;
use seedfast_runtime::runtime::drive::{self, Ports, Stop, drive};
use seedfast_runtime::runtime::race::race;
use seedfast_runtime::runtime::{Device, Error, Membership, Runtime, accept, clients};
use seedfast_runtime::transport::{JournalId, Limits};
use seedfast_runtime::{open_without_registry, report_queues, send_heartbeats, stored_position};
use seedfast_runtime_sim::{AsyncNode, SimRuntime, keep_chunks_whole};
use seedfast_sim::{CLUSTER, Formatted};
use std::cell::{Cell, RefCell};
use std::rc::Rc;

/// The interval at which the host passes on the members and sends heartbeats, as that of `serve` does.
const WATCH_INTERVAL: Duration = Duration::from_millis(400);

/// What a data directory has beside its journal.
#[derive(Clone)]
pub struct SmallFiles {
    /// The contents of the file `history`.
    pub record: IdentityRecord,
    journal: JournalId,
    book: ClusterBook,
}

/// The machine of one founder. Clones refer to the same one.
pub struct GuardedHost<P> {
    protocol: Rc<P>,
    node: NodeId,
    founders: PeerSet,
    /// The stored files, which a test may replace while the node is down.
    pub files: Rc<RefCell<SmallFiles>>,
    /// Whether the latest incarnation was ready after its last turn.
    is_ready: Rc<Cell<bool>>,
}

/// The protocol within the loop.
struct GuardedProcess<P> {
    host: GuardedHost<P>,
    process: Box<dyn InspectableProcess>,
    progress: ReportedProgress,
    roster: NodeRoster<SimRuntime>,
    inputs: GuardInputs,
}

impl<P> Clone for GuardedHost<P> {
    fn clone(&self) -> Self {
        GuardedHost {
            protocol: self.protocol.clone(),
            files: self.files.clone(),
            is_ready: self.is_ready.clone(),
            ..*self
        }
    }
}

impl SmallFiles {
    /// Returns those that `format` writes.
    #[inline]
    pub fn new(node: NodeId, founders: PeerSet, serial: u64, absent: PeerSet) -> Self {
        let journal = JournalId { serial, origin: DeviceOrigin::Founding };
        let mut book = ClusterBook::of_founders(founders.iter().map(|node| (node, addresses::address(node))));
        book.entries.entry(node).or_default().journal = Some(journal);
        let mut record = IdentityRecord::new(ClusterLineage::of(None), absent);
        record.assign(serial);
        SmallFiles { record, journal, book }
    }
}

impl<P: AsRef<ProtocolDefinition> + 'static> GuardedHost<P> {
    /// The port for clients, at which the node sends no greeting.
    pub const CLIENT_PORT: u16 = CLIENT_PORT;

    /// Creates the machine of one of `founders`.
    pub fn new(protocol: P, node: NodeId, founders: PeerSet, files: SmallFiles) -> Self {
        let files = Rc::new(RefCell::new(files));
        GuardedHost { protocol: Rc::new(protocol), node, founders, files, is_ready: Rc::default() }
    }

    /// Returns an empty journal, whose log asks for a checkpoint after `interval` records.
    ///
    /// # Panics
    /// If the device is too small.
    pub fn format(&self, geometry: Geometry, interval: Option<u32>) -> Formatted {
        let writes = self.definition().format_simulated(CLUSTER, self.node, &geometry, interval);
        vec![(geometry, writes.expect("the device can hold a log"))]
    }

    /// Whether the node is ready, if it runs.
    pub fn is_ready(&self) -> bool {
        self.is_ready.get()
    }

    /// Creates the process of an incarnation. It halts if a peer objects to its directory, and panics on any other end.
    pub fn process(&self) -> Box<dyn Process> {
        self.is_ready.set(false);
        let host = self.clone();
        Box::new(AsyncNode::new(async move |runtime, start| {
            host.serve(&runtime, start).await.expect("the device and the ports are free");
            "a peer has recorded another directory".to_owned()
        }))
    }

    fn definition(&self) -> &ProtocolDefinition {
        P::as_ref(&self.protocol)
    }

    async fn serve(self, runtime: &SimRuntime, given: Start) -> Result<(), Error> {
        let Start { cluster, node, incarnation, .. } = given;
        keep_chunks_whole(runtime);
        let mut devices = vec![runtime.device("disk0").await?];
        let mut listener = runtime.listen(&format!("{node}:{CLIENT_PORT}")).await?;
        let bytes = devices[0].geometry().capacity;
        let position = stored_position(&mut devices[0], Range { at: 0, length: bytes }).await;
        let id = Random::new(&runtime.entropy()).next();
        self.files.borrow_mut().record.begin_start(id, bytes, position);

        let SmallFiles { record, journal, book } = self.files.borrow().clone();
        let members = book.entries.iter().map(|(node, entry)| (*node, entry.address.clone())).collect();
        let membership = Membership { cluster: record.lineage.transport_id(cluster), me: node, members };
        let endpoint = open_without_registry(runtime, membership, Limits::DEFAULT, journal).await?;
        let mesh = endpoint.watch();
        let files = self.files.clone();
        let store_book = move |book: &ClusterBook| files.borrow_mut().book = book.clone();
        let roster = NodeRoster::new(runtime, &endpoint, node, book, store_book);
        roster.share();
        let own = ScreenedNode {
            cluster,
            node,
            journal,
            founders: self.founders,
            has_joined: false,
            record,
            has_stored_book: true,
            if_lost: "replace it",
        };
        let files = self.files.clone();
        let store = slow_store(runtime.clone(), move |record| files.borrow_mut().record = record);
        let guard = NodeScreen::attach(runtime, &endpoint, &roster, own, node.to_string(), store);
        report_queues(&endpoint);
        stack::await_peers(runtime, &mesh, roster.members().without(node)).await;

        let front_end = ClientFrontEnd::new(clients::Limits::SHIPPED.patience);
        let watch = async {
            while mesh.reformatted().is_none() {
                guard.set_members(roster.members());
                send_heartbeats(&mesh, WATCH_INTERVAL.times(2), true);
                runtime.sleep(runtime.now().monotonic + WATCH_INTERVAL).await;
            }
        };
        let accept_clients = async {
            while let Ok(stream) = accept(&mut listener).await {
                let permissions = ClientPermissions { is_forbidden: |_| false, may_back_up: false };
                let served = front_end.clone().serve(runtime.clone(), stream, permissions);
                runtime.spawn(async { drop(served.await) });
            }
        };
        let refuse_requests = guard.until(|guard| {
            front_end.is_excluded.set(guard.refuses_requests());
            self.is_ready.update(|is_ready| is_ready && !guard.refuses_requests());
            false
        });
        let run = async {
            guard.until(|guard| guard.is_admitted()).await;
            let start = Start { incarnation, ..drive::start(runtime, cluster, node, &endpoint, &devices) };
            let stop = Stop::default();
            let mut process = GuardedProcess {
                host: self.clone(),
                process: self.definition().with_inner_kinds().process(&self.config(roster.members())),
                progress: ReportedProgress::new(self.founders),
                roster: roster.clone(),
                inputs: GuardInputs::new(guard.clone(), self.definition(), &front_end, &stop),
            };
            let mut ports = Ports { endpoint, devices, clients: front_end.clients.clone(), stop };
            let ended = guard.while_admitted(drive(runtime, &mut process, start, &mut ports, &mut ())).await;
            assert_eq!(ended, None, "the process of {node} has ended");
            // The transport of an excluded node keeps stating the cause.
            std::future::pending::<()>().await;
        };
        race(runtime, race(runtime, watch, run), race(runtime, accept_clients, refuse_requests)).await;
        Ok(())
    }

    fn config(&self, present_members: PeerSet) -> NodeConfig {
        NodeConfig {
            node: self.node,
            nodes: self.founders,
            present_members,
            origin: NodeOrigin::Founder,
            refounding: None,
            settings: self.definition().default_settings(),
            has_transport: true,
        }
    }
}

impl<P> Process for GuardedProcess<P> {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let first = out.outputs().len();
        for note in with_notes(out, |out| self.process.turn(now, input, out)) {
            self.progress = self.progress.with_note(&note);
        }
        let progress = self.progress;
        self.roster.set_members(progress.version, progress.members);
        self.inputs.after_turn(progress, &out.outputs()[first..]);
        let obstacle = self.inputs.guard.refuses_requests().then_some("the guard refuses requests");
        let condition =
            HostedCondition { node: self.host.node, obstacle, progress, members: self.roster.members() };
        self.host.is_ready.set(condition.check(|| self.process.check_readiness(now.monotonic)).is_ok());
    }
}
