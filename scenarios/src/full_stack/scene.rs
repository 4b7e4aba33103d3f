//! The scene of the full stack: that of the replicated store, with nodes and clients that run as async code.

use super::bridge::{self, Dialect};
use super::limits::ServerLimits;
use super::{full_store, oversized, patient, pipelines, scripts, server, shipped, unruly};
use crate::paxos_scene::{PaxosScene, heal_time};
use crate::traffic::ReplicaTraffic;
use seedfast_core::paxos::Config;
use seedfast_core::runtime::Runtime;
use seedfast_core::runtime::drive::Tap;
use seedfast_core::transport::{self, HEADER, HELLO, Hello};
use seedfast_core::{Geometry, Incarnation, Instant, NodeId, ObservationKind, Process, Start, paxos};
use seedfast_runtime_sim::{AsyncClient, AsyncNode};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::otlp::ExportDecoder;
use seedfast_sim::{
    ClientId, ClientInput, ClientOutbox, Damage, FailureRecord, Formatted, NodeKernels, NodeStarts,
    NodeTraffic, Plan, Progress, RejectedRequest, Scene, SceneOptions, SceneReport, ScheduleSteering, Seen,
    Violation, forward_hooks,
};
use std::cell::{OnceCell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

/// The nodes, the clients and the judge of one run. Streams connect the clients of the inner scene to the nodes, and
/// the inner scene judges the run as usual.
pub struct FullStack {
    inner: Rc<RefCell<PaxosScene>>,
    nodes: u8,
    limits: ServerLimits,
    clients: Vec<AsyncClient>,
    watch: Rc<server::TapFactory>,
}

impl FullStack {
    /// Creates the scene of a plan.
    ///
    /// # Errors
    /// What is wrong with the plan, in one sentence.
    pub fn new(plan: &Plan, seed: u64) -> Result<Self, String> {
        let inner = PaxosScene::new(plan, seed)?;
        let (limits, fills_store) =
            (ServerLimits::of_run(inner.workload(), seed), inner.workload().smallest == 1);
        Self::around(inner, plan, limits, fills_store)
    }

    /// Creates the scene for nodes that run the server's own `main`.
    pub(super) fn of_shipped_servers(plan: &Plan, seed: u64) -> Result<Self, String> {
        Self::around(
            PaxosScene::new(plan, seed)?.with_shipped_servers(plan),
            plan,
            ServerLimits::SHIPPED,
            false,
        )
    }

    fn around(
        inner: PaxosScene,
        plan: &Plan,
        limits: ServerLimits,
        fills_store: bool,
    ) -> Result<Self, String> {
        let inner = Rc::new(RefCell::new(inner.behind_streams()));
        let nodes = plan.schedule.nodes;
        let resp = plan.workload.get(&"resp".into()).copied().unwrap_or(0);
        if resp >= u64::from(plan.schedule.clients) {
            return Err(format!(
                "{resp} of {} clients use RESP, but the last client needs a session: lower `resp`",
                plan.schedule.clients
            ));
        }
        // Clients whose commands the oracles do not count stop when faults end, because the oracles count executed
        // commands from then on.
        let until = Instant::from_nanos(heal_time(&plan.schedule).unwrap_or(plan.schedule.end));
        let with_scripts = inner.borrow().workload().scripts;
        let with_patient = inner.borrow().workload().patient;
        let late = scripts::late(inner.borrow().workload());
        let scans = inner.borrow().workload().scans_of_hundred();
        let clients = (0..plan.schedule.clients).map(|number| {
            let scene = inner.clone();
            let client = ClientId(number);
            let dialect = if u64::from(number) < resp { Dialect::Resp } else { Dialect::Native };
            let is_worker = number + 1 < plan.schedule.clients;
            AsyncClient::new(client, move |runtime| {
                if is_worker && dialect == Dialect::Native && number % 2 == 1 {
                    let addresses =
                        (0..nodes).map(|node| (NodeId(node), server::address(NodeId(node)))).collect();
                    let work = shipped::work(
                        runtime.clone(),
                        scene.clone(),
                        client,
                        addresses,
                        until,
                        late.is_some(),
                    );
                    runtime.spawn(work);
                }
                if number == 0 {
                    let connections = unruly::run(runtime.clone(), nodes, until);
                    runtime.spawn(judged(runtime.clone(), scene.clone(), client, connections));
                }
                if number == 0 && limits.has_little_memory() {
                    runtime.spawn(unruly::crowd(runtime.clone(), nodes, limits.clients.total));
                }
                if number == 0 && limits.has_small_requests() {
                    let requests = oversized::run(runtime.clone(), nodes, until, limits.resp);
                    runtime.spawn(judged(runtime.clone(), scene.clone(), client, requests));
                }
                if number == 0 && fills_store {
                    let filling = full_store::run(runtime.clone(), NodeId(0));
                    runtime.spawn(judged(runtime.clone(), scene.clone(), client, filling));
                }
                if u64::from(number) < with_scripts {
                    let script =
                        scripts::run_with_scans(runtime.clone(), number.into(), nodes, until, late, scans);
                    runtime.spawn(judged(runtime.clone(), scene.clone(), client, script));
                    let pipeline = pipelines::run(runtime.clone(), number.into(), nodes, until, late);
                    runtime.spawn(judged(runtime.clone(), scene.clone(), client, pipeline));
                }
                if u64::from(number) < with_patient {
                    let patient = patient::run(runtime.clone(), number.into(), NodeId(0), until);
                    runtime.spawn(judged(runtime.clone(), scene.clone(), client, patient));
                }
                // In a run without faults the time of each response is judged.
                bridge::play(runtime, nodes, dialect, late.is_none(), move |now, input, out| {
                    scene.borrow_mut().client(client, now, input, out);
                })
            })
        });
        let clients = clients.collect();
        Ok(FullStack { inner, nodes, limits, clients, watch: Rc::new(|_| Box::new(())) })
    }

    /// Attaches an observer to each incarnation of a replica. Observers do not affect the run.
    #[must_use]
    pub fn watched(mut self, watch: impl Fn(&Config, &Start) -> Box<dyn Tap> + 'static) -> Self {
        let config = self.inner.borrow().config().clone();
        self.watch = Rc::new(move |start| watch(&config, start));
        self
    }
}

/// Runs a connection that checks the replies itself, and reports what it finds.
async fn judged<R: Runtime>(
    runtime: R,
    scene: Rc<RefCell<PaxosScene>>,
    client: ClientId,
    connection: impl Future<Output = Result<(), String>>,
) {
    let Err(what) = connection.await else { return };
    let violation = Violation { invariant: "reply".into(), what };
    let now = runtime.now().monotonic;
    scene.borrow_mut().note(client, now, |ledger| ledger.problem = Some(violation));
}

/// Describes the frames in a chunk between peers. Returns `None` if the chunk begins within a frame.
fn describe(port: u16, mut bytes: &[u8]) -> Option<String> {
    if port != server::PEERS {
        return None;
    }
    if bytes.get(..HELLO).is_some_and(|bytes| Hello::decode(bytes).is_ok()) {
        return Some("hello".into());
    }
    let mut frames = Vec::new();
    while let Some((kind, _, frame, missing)) = transport::peek(bytes) {
        frames.push(match missing {
            0 => paxos::wire::describe(kind, frame)?,
            missing => format!("kind {}, {missing} of its {} bytes follow", kind.0, frame.len() + missing),
        });
        bytes = &bytes[HEADER + frame.len()..];
    }
    (!frames.is_empty()).then(|| frames.join("; "))
}

#[deny(clippy::missing_trait_methods, reason = "a wrapper has to route every hook")]
impl Scene for FullStack {
    forward_hooks!(self => self.inner.borrow_mut(); devices, replacement_devices, observe, before_turn, after_turn);
    forward_hooks!(self => self.inner.borrow_mut(); lifecycle, power_lost, healed, impaired, finish);
    forward_hooks!(self => self.inner.borrow(); options, reuses_operation_numbers, may_damage, focus, progress);
    forward_hooks!(self => self.inner.borrow(); effects, evidence, history);
    // A reference cannot outlast the borrow of the cell.
    forward_hooks!(self => none in self.inner.borrow_mut(); steering, kernels, starts);

    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        let (process, watch) = (self.inner.borrow_mut().process(node), self.watch.clone());
        let (nodes, limits) = (self.nodes, self.limits);
        let operator = Rc::new(OnceCell::new());
        let connection = operator.clone();
        let node = AsyncNode::new(move |runtime, start| {
            server::serve(runtime, process, start, nodes, limits, watch, connection)
        });
        let node = node.described_by(describe).controlled_by(move |command| {
            if let Some(connection) = operator.get() {
                connection.control(command);
            }
        });
        // Near a low limit requests wait until other clients hold less, or until the next response at the latest: their
        // tasks are not woken earlier.
        Box::new(if limits.clients.total < ServerLimits::SHIPPED.clients.total {
            node
        } else {
            node.detecting_missed_wakes()
        })
    }

    fn client(&mut self, client: ClientId, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox) {
        self.clients[usize::from(client.0)].turn(now, input, out);
    }

    fn report(&mut self) -> Option<&mut dyn SceneReport> {
        Some(self)
    }
}

#[deny(clippy::missing_trait_methods, reason = "a wrapper has to route every hook")]
impl SceneReport for FullStack {
    forward_hooks!(self => self.inner.borrow_mut(); traffic_counted, take_failures, collect_events);
    forward_hooks!(self => self.inner.borrow(); rejected_request, failure_context, refusal, describe_step, events);

    fn export_decoder(&self) -> Option<Rc<dyn ExportDecoder>> {
        Some(Rc::new(ReplicaTraffic { has_streams: true, ..ReplicaTraffic::default() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::paxos::wire::{Address, Message, Prepare};
    use seedfast_core::paxos::{Ballot, Slot};
    use seedfast_core::transport::Seal;
    use seedfast_core::{ClusterId, GroupId, Outbox};

    #[test]
    fn the_frames_in_a_chunk_are_described_and_an_incomplete_one_is_marked() {
        let (cluster, group) = (ClusterId(1), GroupId(0));
        let (mut out, seal) = (Outbox::new(false), Seal::new(cluster, NodeId(0)));
        let mut bytes = Vec::new();
        for round in 1..=2 {
            let message = Message::Prepare(Prepare { ballot: Ballot::new(round, NodeId(0)), from: Slot(9) });
            let frame = message.encode(&Address { cluster, group, epoch: 0 }, NodeId(0), &mut out);
            seal.encode(message.kind(), group, &frame, &mut bytes);
        }
        let whole = describe(server::PEERS, &bytes).expect("it begins with a frame");
        assert_eq!(whole.matches("prepare").count(), 2, "{whole}");
        let cut = describe(server::PEERS, &bytes[..bytes.len() - 3]).expect("it begins with a frame");
        assert!(cut.ends_with("bytes follow") && cut.contains(" 3 of its "), "{cut}");
        assert_eq!(describe(server::PEERS, &bytes[1..]), None);
        assert_eq!(describe(7_000, &bytes), None, "another port has other messages");
    }
}
