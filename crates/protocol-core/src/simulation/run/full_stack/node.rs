//! A node with its loop, its transport and its front end, as one process of the world.

use super::backups::{self, SimulatedStorage, WriteLog};
use super::intruders::GuardInputs;
use super::{CLIENT_PORT, STRANGER_PORT, addresses, chunks, introductions};
use crate::definition::{NodeConfig, ProtocolDefinition};
use crate::simulation::run::watched::WatchedProcess;
use crate::stack::backup::{BackupSource, SnapshotControl, SnapshotDevice};
use crate::stack::introduction::NodeIntroduction;
use crate::stack::{self, ClientFrontEnd, ClientPermissions, NodeRoster, greeting};
use seedfast_boundary::random::Random;
use seedfast_boundary::{
    Input, Instant, Kind, Now, Outbox, Output, Process, QueueRelease, Start, described_writes, is_describing,
};
use seedfast_harness::assumptions::MAX_USUAL_UPTIME;
use seedfast_runtime::runtime::drive::{self, DriveEnd, Ports, Stop, Tap, drive_wrapped};
use seedfast_runtime::runtime::{Error, Membership, Runtime, Stream, accept, clients};
use seedfast_runtime::transport::{Limits, MeshView};
use seedfast_runtime::{open_without_registry, queue_overflows};
use seedfast_runtime_sim::{AsyncNode, SimListener, SimRuntime, keep_chunks_whole};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

/// The descriptions of the submissions that the loop has not passed on yet; `None` outside of a replay.
type PendingDescriptions = Rc<RefCell<Option<VecDeque<Option<String>>>>>;

pub(crate) struct StackNode {
    stack: AsyncNode,
    protocol: WatchedProcess,
    descriptions: PendingDescriptions,
    /// The monotonic clock of the world at the start, and that of this incarnation, in nanoseconds.
    origins: (u64, u64),
}

/// The protocol within the loop. One turn of the world has many of its turns, so it calls the judges itself.
struct JudgedProcess {
    protocol: WatchedProcess,
    descriptions: PendingDescriptions,
    mesh: MeshView<SimRuntime>,
    roster: NodeRoster<SimRuntime>,
    guard: Option<GuardInputs>,
}

impl StackNode {
    pub(in crate::simulation) fn new(
        protocol: WatchedProcess,
        definition: &ProtocolDefinition,
        config: NodeConfig,
    ) -> Self {
        let definition = definition.clone();
        let descriptions = PendingDescriptions::default();
        let (inner, pending) = (protocol.clone(), descriptions.clone());
        let stack = AsyncNode::new(move |runtime, start| async move {
            match serve(runtime, start, inner, pending, &definition, &config).await {
                Ok(DriveEnd::Halted(why)) => why,
                Ok(DriveEnd::Stopped) => unreachable!("the world only crashes a node"),
                Err(error) => error.to_string(),
            }
        });
        StackNode { stack, protocol, descriptions, origins: (0, 0) }
    }
}

async fn serve(
    runtime: SimRuntime,
    given: Start,
    protocol: WatchedProcess,
    descriptions: PendingDescriptions,
    definition: &ProtocolDefinition,
    config: &NodeConfig,
) -> Result<DriveEnd, Error> {
    let Start { cluster, node, incarnation, .. } = given;
    keep_chunks_whole(&runtime);
    let mut devices = vec![runtime.device("disk0").await?];
    let initial =
        if definition.backups.is_some() { backups::read_device(&mut devices[0]).await } else { None };
    let listener = runtime.listen(&format!("{node}:{CLIENT_PORT}")).await?;
    let (journal, book) = addresses::load(&protocol.nodes, config);
    let members = book.entries.iter().map(|(node, entry)| (*node, entry.address.clone())).collect();
    let frame = protocol.nodes.message_limit.unwrap_or(Limits::DEFAULT.frame);
    let queue = QueueRelease::FRAMES * frame as usize;
    let limits = Limits { frame, outgoing: queue, incoming: queue, ..Limits::DEFAULT };
    let intruders = definition.intruders.as_ref();
    let mut screened = None;
    if let Some(plan) = intruders {
        screened = Some(
            plan.begin_start(&runtime, &protocol.nodes, config, cluster, (journal, &book), &mut devices[0])
                .await,
        );
    }
    let transport_id = screened.as_ref().map_or(cluster, |own| own.record.lineage.transport_id(cluster));
    let membership = Membership { cluster: transport_id, me: node, members };
    let endpoint = open_without_registry(&runtime, membership, limits, journal).await?;
    let greeting = greeting::encode(definition.name, node, false);
    let mut front_end = ClientFrontEnd::new(clients::Limits::SHIPPED.patience);
    front_end.needs_subscription = !definition.has_address_book();
    let has_real_client = protocol.nodes.inner.borrow().has_real_client;
    let is_introduced = has_real_client || definition.backups.is_some();
    let introduction = is_introduced.then(|| introductions::of_node(definition, config, cluster));
    if let Some(own) = &introduction {
        front_end.introduce(&own.encode());
        let stranger = ClientFrontEnd::new(clients::Limits::SHIPPED.patience);
        stranger.introduce(&introductions::of_stranger(own.clone(), config).encode());
        let listener = runtime.listen(&format!("{node}:{STRANGER_PORT}")).await?;
        let fail = |_: &[u8]| panic!("the real client has sent a request to another cluster");
        runtime.spawn(accept_clients(runtime.clone(), listener, greeting.clone(), stranger, fail, None));
    }
    let nodes = protocol.nodes.clone();
    let subscribers = front_end.clone();
    let roster = NodeRoster::new(&runtime, &endpoint, node, book, move |book| {
        nodes.slot(node).record.borrow_mut().book = Some(book.clone());
        if let Some(own) = introduction.clone() {
            subscribers.introduce(&NodeIntroduction { book: Some(book.clone()), ..own }.encode());
        }
    });
    if definition.has_address_book() {
        roster.share();
    }
    let guard = intruders
        .zip(screened)
        .map(|(plan, own)| plan.attach(&runtime, &endpoint, &roster, protocol.nodes.clone(), own));
    seedfast_runtime::report_queues(&endpoint);
    stack::await_peers(&runtime, &endpoint.watch(), roster.members().without(node)).await;

    let start = Start { incarnation, ..drive::start(&runtime, cluster, node, &endpoint, &devices) };
    let stop = Stop::default();
    let capacity = start.devices[0].capacity;
    let device = SnapshotControl::new(capacity, backups::limits(capacity));
    let devices = devices.into_iter().map(|own| SnapshotDevice::new(own, device.clone())).collect();
    let source = definition.backups.clone().zip(guard.clone()).map(|(counts, guard)| {
        let writes = WriteLog::new(device.clone(), &protocol.nodes, initial);
        let storage = SimulatedStorage {
            runtime: runtime.clone(),
            nodes: protocol.nodes.clone(),
            node,
            writes,
            counts,
        };
        let own = introductions::of_node(definition, config, cluster);
        runtime.spawn(backups::run_commands(storage.clone(), definition.name, own, roster.clone()));
        Rc::new(BackupSource {
            runtime: runtime.clone(),
            stop: stop.clone(),
            device,
            guard,
            roster: roster.clone(),
            crash_limit: definition.crash_limit,
            storage,
        })
    });
    let mut tap: Box<dyn Tap> = match &source {
        Some(source) => Box::new(source.storage.writes.clone()),
        None => Box::new(()),
    };
    let guard = guard.map(|guard| GuardInputs::new(guard, definition, &front_end, &stop));
    let mut process = JudgedProcess { protocol, descriptions, mesh: endpoint.watch(), roster, guard };
    let mut ports = Ports { endpoint, devices, clients: front_end.clients.clone(), stop };
    runtime.spawn(accept_clients(runtime.clone(), listener, greeting, front_end, |_| false, source));
    Ok(drive_wrapped(&runtime, &mut process, start, &mut ports, &mut *tap).await)
}

async fn accept_clients(
    runtime: SimRuntime,
    mut listener: SimListener,
    greeting: Vec<u8>,
    front_end: ClientFrontEnd,
    is_forbidden: fn(&[u8]) -> bool,
    backups: Option<Rc<BackupSource<SimRuntime, SimulatedStorage>>>,
) {
    let permissions = ClientPermissions { is_forbidden, may_back_up: backups.is_some() };
    while let Ok(mut stream) = accept(&mut listener).await {
        stream.write(&mut greeting.clone());
        let served = front_end.clone().serve(runtime.clone(), stream, permissions);
        let backups = backups.clone();
        runtime.spawn(async move {
            if let Some((stream, source)) = served.await.zip(backups) {
                // The command reports the cause.
                let _ = source.serve(stream).await;
            }
        });
    }
}

impl Process for JudgedProcess {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        // The report shows the state that has failed, and an endless chain of timers has to end.
        let (nodes, node) = (self.protocol.nodes.clone(), self.protocol.node);
        if nodes.is_over() || nodes.inner.borrow().is_too_late(node, &input) {
            return;
        }
        if let (1.., peer) = queue_overflows(&self.mesh) {
            nodes.inner.borrow_mut().overflow = Some((node, peer));
        }
        let first = out.outputs().len();
        match &mut *self.descriptions.borrow_mut() {
            None => self.protocol.turn(now, input, out),
            Some(pending) => {
                let described = described_writes(out, |out| self.protocol.turn(now, input, out));
                for output in &out.outputs()[first..] {
                    if let Output::Submit { op, .. } = output {
                        pending.push_back(
                            described.iter().find(|(own, _)| own == op).map(|(_, text)| text.clone()),
                        );
                    }
                }
            }
        }
        let progress = nodes.slot(node).progress.get();
        self.roster.set_members(progress.version, progress.members);
        self.guard.iter().for_each(|guard| guard.after_turn(progress, &out.outputs()[first..]));
        nodes.judge_inner_turn(node, &out.outputs()[first..]);
    }
}

impl Process for StackNode {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if let Input::Start(start) = &input {
            // A real clock begins at zero in each process, and the former process may have run for long.
            let mut random = Random::new(&start.entropy);
            let (of_world, drawn) = (now.monotonic.as_nanos(), random.below(MAX_USUAL_UPTIME));
            let uptime = match random.below(2) {
                _ if of_world > MAX_USUAL_UPTIME => of_world,
                0 => 0,
                _ => drawn,
            };
            self.origins = (of_world, uptime);
            self.protocol.nodes.host.set_origins(start.node, self.origins);
            *self.descriptions.borrow_mut() = is_describing(out).then(VecDeque::new);
        }
        let (outer, inner) = self.origins;
        let shift = |at: Instant, from, to| {
            Instant::from_nanos(at.as_nanos().saturating_sub(from).saturating_add(to))
        };
        self.stack.turn(Now { monotonic: shift(now.monotonic, outer, inner), ..now }, input, out);
        for index in 0..out.outputs().len() {
            match &mut out.outputs_mut()[index] {
                Output::Timer { at: Some(at), .. } => *at = shift(*at, inner, outer),
                // The runtime gives operations other ids, and keeps their order.
                &mut Output::Submit { op, .. } => {
                    if let Some(text) =
                        self.descriptions.borrow_mut().as_mut().and_then(VecDeque::pop_front).flatten()
                    {
                        out.describe_write(op, || text);
                    }
                }
                _ => {}
            }
        }
    }

    fn describe(&self, _: Kind, chunk: &[u8]) -> Option<String> {
        chunks::messages(&self.protocol, chunk)
    }

    fn describe_request(&self, chunk: &[u8]) -> Option<String> {
        chunks::requests(&self.protocol, chunk)
    }

    fn describe_response(&self, chunk: &[u8]) -> Option<String> {
        chunks::responses(&self.protocol, chunk)
    }

    fn describe_state(&self) -> Option<String> {
        self.protocol.describe_state()
    }
}
