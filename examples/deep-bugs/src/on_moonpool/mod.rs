//! A baseline: the same nodes on moonpool, with the clients and the judges of the baseline on turmoil.
//! It has moonpool's swarms of faults, a `buggify!` that loses frames, and the fault injector of that baseline.
//!
//! In moonpool 0.8.0 a partition reaches no connection, a crashed process runs until its restart, a crash keeps unsynced
//! writes, and the faults of the network and the disks outlast the chaos phase. This adapter makes up for all four.

mod links;

use crate::naive::{CAPACITY, execute, start_input};
use crate::subjects::{SubjectNodes, panic_message};
use crate::turmoil_clients::{FAULTS_END, SETTLE, StoreScene};
use async_trait::async_trait;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use futures::{AsyncSeekExt, AsyncWriteExt, FutureExt, StreamExt};
use links::{HostInbox, race};
use moonpool_core::{OpenOptions, StorageFile, StorageProvider};
use moonpool_sim::{
    Attrition, AttritionScope, Chaos, ChaosMode, FaultContext, FaultInjector, RebootKind, SimContext,
    SimulationBuilder, SimulationError, SimulationResult, TimeProvider, buggify_with_prob, sim_random,
    sim_random_range,
};
use seedfast_boundary::random::Random;
use seedfast_boundary::{
    Buffer, BufferMut, ConnectionId, GroupId, Input, Instant, Kind, NodeId, Now, ObservationKind, Outbox,
    Output, SessionId, Step, TimerId, WallTime,
};
use seedfast_sim::{ClientId, ClientInput, ClientOutbox, ClientOutput};
use send_wrapper::SendWrapper;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::{self, SeekFrom};
use std::panic::AssertUnwindSafe;
use std::rc::Rc;
use std::time::Duration;

/// The host of all clients. No cut separates it from a node.
const CLIENTS: u8 = 3;

enum HostEvent {
    /// The sender, the receiver, a sequence number and the payload.
    Frame(Vec<u8>),
    Completed(Input),
    Crash,
}

/// What outlasts the crash of a process.
struct MoonpoolRun {
    scene: StoreScene,
    /// What each node has synced. Reads return this, because the log of the nodes does not survive damage.
    disks: [Vec<u8>; 3],
    inboxes: [Option<UnboundedSender<HostEvent>>; 4],
    links: BTreeMap<(u8, u8), UnboundedSender<Vec<u8>>>,
    /// The pairs that are cut, or whose frames are held.
    cuts: BTreeMap<(u8, u8), Option<Vec<Vec<u8>>>>,
    is_healed: bool,
    violation: Option<String>,
}

type SharedRun = Rc<RefCell<MoonpoolRun>>;

impl MoonpoolRun {
    fn send(&mut self, from: u8, to: u8, sequence: u64, payload: &[u8]) {
        let may_lose = !self.is_healed && from.max(to) < CLIENTS;
        if !(may_lose && buggify_with_prob!(0.05)) {
            self.route([&[from, to], &sequence.to_le_bytes()[..], payload].concat());
        }
    }

    fn route(&mut self, frame: Vec<u8>) {
        let (from, to) = (frame[0].min(CLIENTS), frame[1].min(CLIENTS));
        if self.is_healed {
            self.post(to, HostEvent::Frame(frame));
        } else if let Some(cut) = self.cuts.get_mut(&(from.min(to), from.max(to))) {
            cut.iter_mut().for_each(|held| held.push(frame.clone()));
        } else if let Some(link) = self.links.get(&(from, to)) {
            _ = link.unbounded_send(frame);
        }
    }

    fn post(&self, host: u8, event: HostEvent) {
        _ = self.inboxes[usize::from(host)].as_ref().map(|inbox| inbox.unbounded_send(event));
    }
}

fn address(host: u8) -> String {
    format!("10.0.1.{}", host + 1)
}

fn now(ctx: &SimContext) -> Instant {
    Instant::from_nanos(ctx.time().now().as_nanos() as u64)
}

async fn sleep(time: &impl TimeProvider, millis: u64) {
    _ = time.sleep(Duration::from_millis(millis)).await;
}

fn one_of<T: Copy>(values: &[T]) -> T {
    values[sim_random_range(0..values.len())]
}

fn parts(frame: &[u8]) -> (u8, u8, u64, Buffer) {
    let (sequence, payload) = frame[2..].split_first_chunk().expect("it has a header");
    (frame[0], frame[1], u64::from_le_bytes(*sequence), Buffer::copy_from(payload))
}

/// Executes the storage operations of a node on a simulated file, which decides their times and their errors.
/// It returns `true` after a failed sync, and an error after a crash.
async fn disk(
    ctx: &SimContext,
    run: &SharedRun,
    id: u8,
    mut queue: UnboundedReceiver<Output>,
) -> io::Result<bool> {
    let options = OpenOptions::new().read(true).write(true).create(true);
    let mut file = ctx.storage().open(&format!("log-{id}"), options).await?;
    while let Some(operation) = queue.next().await {
        if let Output::Submit { chain, .. } = &operation
            && !run.borrow().is_healed
        {
            for step in chain {
                if let Step::Write { at, buffer } = step {
                    file.seek(SeekFrom::Start(*at)).await?;
                    file.write_all(buffer).await?;
                }
            }
            if file.sync_data().await.is_err() {
                return Ok(true);
            }
        }
        let completion = execute(operation, &mut run.borrow_mut().disks[usize::from(id)]);
        run.borrow().post(id, HostEvent::Completed(completion));
    }
    Ok(false)
}

/// Runs an incarnation of a node, and returns whether the next one starts without a reboot.
async fn node(ctx: &SimContext, run: &SharedRun, id: u8) -> bool {
    let (mut inbox, mut futures) = HostInbox::open(ctx, run, id);
    let (operations, queue) = unbounded();
    futures.push(disk(ctx, run, id, queue).map(|restarts| restarts.unwrap_or(false)).boxed_local());
    futures.push(ctx.shutdown().cancelled().map(|()| false).boxed_local());
    let turns = async move {
        let mut process = run.borrow().scene.process();
        let mut input = start_input(NodeId(id), &mut Random::from_seed(sim_random()));
        let mut timers: Vec<(Instant, TimerId)> = Vec::new();
        let mut out = Outbox::new(true);
        loop {
            let now = Now { monotonic: now(ctx), wall: WallTime(0) };
            process.turn(now, input, &mut out);
            process.turn(now, Input::EndOfBurst, &mut out);
            for output in out.outputs_mut().drain(..) {
                let run = &mut *run.borrow_mut();
                match output {
                    Output::Send { to, frame, .. } => to.iter().for_each(|to| run.send(id, to.0, 0, &frame)),
                    Output::Respond { connection, bytes, .. } => run.send(id, connection.0 as u8, 0, &bytes),
                    Output::Timer { id, at } => {
                        timers.retain(|timer| timer.1 != id);
                        timers.extend(at.map(|at| (at, id)));
                    }
                    Output::Submit { .. } | Output::Read { .. } => _ = operations.unbounded_send(output),
                    Output::Observe { kind: ObservationKind::LOG, bytes } => {
                        run.scene
                            .judge_line(NodeId(id), &bytes)
                            .unwrap_or_else(|error| panic!("{}", error.what));
                    }
                    Output::Halt { why } => panic!("{}", String::from_utf8_lossy(&why)),
                    _ => {}
                }
            }
            let next = (0..timers.len()).min_by_key(|index| timers[*index].0);
            let group = GroupId(0);
            input = match inbox.receive(next.map(|next| timers[next].0)).await {
                None => Input::Timer { id: timers.remove(next.expect("a timer is due")).1 },
                Some(HostEvent::Completed(input)) => input,
                Some(HostEvent::Crash) => return false,
                Some(HostEvent::Frame(frame)) => match parts(&frame) {
                    (from @ ..CLIENTS, _, _, frame) => {
                        Input::Receive { from: NodeId(from), kind: Kind(frame[0]), group, frame }
                    }
                    (from, _, sequence, bytes) => {
                        let connection = ConnectionId(from.into());
                        Input::Request { group, connection, session: SessionId::NONE, sequence, bytes }
                    }
                },
            };
        }
    };
    futures.push(turns.boxed_local());
    race(futures).await
}

struct MoonpoolClient {
    id: u8,
    requests: Vec<(NodeId, u64, Buffer)>,
    timer: Instant,
}

impl ClientOutbox for MoonpoolClient {
    fn buffer(&mut self) -> BufferMut {
        BufferMut::new()
    }

    fn push(&mut self, output: ClientOutput) {
        match output {
            ClientOutput::Request { to, sequence, bytes, .. } => self.requests.push((to, sequence, bytes)),
            ClientOutput::Timer { at: Some(at), .. } => self.timer = at,
            _ => {}
        }
    }
}

/// Runs the clients until a write succeeds after the heal, a node has failed, or the time is up.
async fn clients(ctx: &SimContext, run: &SharedRun) {
    let (mut inbox, mut futures) = HostInbox::open(ctx, run, CLIENTS);
    let turn = |client: &mut MoonpoolClient, input| {
        let run = &mut *run.borrow_mut();
        run.scene.client(ClientId(client.id), now(ctx), input, client);
        client
            .requests
            .drain(..)
            .for_each(|(to, sequence, bytes)| run.send(client.id, to.0, sequence, &bytes));
    };
    let turns = async move {
        let mut clients = [0, 1, 2].map(|index| MoonpoolClient {
            id: CLIENTS + index,
            requests: Vec::new(),
            timer: Instant::ZERO,
        });
        for client in &mut clients {
            turn(client, ClientInput::Start { entropy: std::array::from_fn(|_| sim_random()) });
        }
        while now(ctx).as_nanos() < FAULTS_END + SETTLE
            && !run.borrow().scene.has_recovered
            && run.borrow().violation.is_none()
        {
            if now(ctx).as_nanos() >= FAULTS_END && !std::mem::replace(&mut run.borrow_mut().is_healed, true)
            {
                run.borrow_mut().scene.heal();
            }
            let next = clients.iter_mut().min_by_key(|client| client.timer).expect("there are three");
            match inbox.receive(Some(next.timer)).await {
                Some(HostEvent::Frame(frame)) => {
                    let (from, to, _, bytes) = parts(&frame);
                    let response =
                        ClientInput::Response { connection: ConnectionId(0), node: NodeId(from), bytes };
                    turn(&mut clients[usize::from(to - CLIENTS)], response);
                }
                _ => turn(next, ClientInput::Timer { id: 0 }),
            }
        }
        false
    };
    futures.push(turns.boxed_local());
    race(futures).await;
}

/// Crashes a node, or cuts or holds one or both of its links. Half of the faults are aimed at the leader.
async fn inject(ctx: &FaultContext, run: &SharedRun) -> SimulationResult<()> {
    let mean_millis = one_of(&[100, 300, 1000]);
    let mut repairs = BTreeMap::new();
    let millis = || ctx.time().now().as_millis() as u64;
    let mut next_fault = sim_random_range(0..2 * mean_millis);
    loop {
        let next = repairs.values().copied().fold(next_fault, u64::min).min(FAULTS_END / 1_000_000);
        sleep(ctx.time(), next.saturating_sub(millis())).await;
        let run = &mut *run.borrow_mut();
        let is_over = millis() >= FAULTS_END / 1_000_000;
        for (pair, _) in repairs.extract_if(.., |_, until| is_over || *until <= millis()) {
            run.cuts.remove(&pair).flatten().into_iter().flatten().for_each(|frame| run.route(frame));
        }
        if is_over {
            return Ok(());
        } else if millis() < next_fault {
            continue;
        }
        next_fault = millis() + sim_random_range(0..2 * mean_millis);
        let node =
            run.scene.leader.filter(|_| sim_random()).map_or(sim_random_range(0..3), |leader| leader.0);
        let (kind, max_millis) = (sim_random_range(0..3), one_of(&[100, 1000]));
        if kind == 0 {
            run.post(node, HostEvent::Crash);
            ctx.reboot_with_delays(&address(node), RebootKind::Crash, &(1..max_millis as usize), &(0..1))?;
            continue;
        }
        let until = millis() + sim_random_range(0..max_millis);
        for distance in one_of(&[&[1][..], &[2], &[1, 2], &[1, 2]]) {
            let peer = (node + distance) % 3;
            run.cuts.entry((node.min(peer), node.max(peer))).or_insert((kind == 2).then(Vec::new));
            repairs.insert((node.min(peer), node.max(peer)), until);
        }
    }
}

/// The process, the workload and the fault injector. moonpool requires `Send`, but uses one thread.
#[derive(Clone)]
struct MoonpoolActor {
    run: SendWrapper<SharedRun>,
}

#[async_trait]
impl moonpool_sim::Process for MoonpoolActor {
    fn name(&self) -> &str {
        "node"
    }

    async fn run(&mut self, ctx: &SimContext) -> SimulationResult<()> {
        let incarnations = async { while node(ctx, &self.run, ctx.client_id() as u8).await {} };
        // moonpool ignores the panic of a process.
        if let Err(panic) = SendWrapper::new(AssertUnwindSafe(incarnations).catch_unwind()).await {
            self.run.borrow_mut().violation.get_or_insert(panic_message(&*panic).to_owned());
        }
        Ok(())
    }
}

#[async_trait]
impl moonpool_sim::Workload for MoonpoolActor {
    fn name(&self) -> &str {
        "clients"
    }

    async fn run(&mut self, ctx: &SimContext) -> SimulationResult<()> {
        SendWrapper::new(clients(ctx, &self.run)).await;
        let run = &mut *self.run.borrow_mut();
        run.violation = run.violation.take().or_else(|| run.scene.finish().err().map(|error| error.what));
        run.violation.clone().map_or(Ok(()), |what| Err(SimulationError::InvalidState(what)))
    }
}

#[async_trait]
impl FaultInjector for MoonpoolActor {
    fn name(&self) -> &str {
        "faults"
    }

    async fn inject(&mut self, ctx: &FaultContext) -> SimulationResult<()> {
        SendWrapper::new(inject(ctx, &self.run)).await
    }
}

/// Runs one seed, and panics at a violation.
pub fn run(seed: u64, factory: SubjectNodes) {
    let run = Rc::new(RefCell::new(MoonpoolRun {
        scene: StoreScene::new(factory, 1 + Random::from_seed(seed).below(8) as usize),
        disks: std::array::from_fn(|_| vec![0; CAPACITY as usize]),
        inboxes: Default::default(),
        links: BTreeMap::new(),
        cuts: BTreeMap::new(),
        is_healed: false,
        violation: None,
    }));
    let actor = MoonpoolActor { run: SendWrapper::new(run.clone()) };
    let config = Attrition {
        // The injector may crash one more, and moonpool fails a seed that counts more deaths than processes.
        max_dead: 2,
        prob_graceful: 0.3,
        prob_crash: 0.7,
        // Raft does not survive the loss of a disk.
        prob_wipe: 0.0,
        recovery_delay_ms: Some(1..1000),
        grace_period_ms: Some(1..100),
        scope: AttritionScope::PerProcess,
    };
    let swarm = ChaosMode::Swarm;
    let report = SimulationBuilder::new()
        .workload(actor.clone())
        .enable_chaos([Chaos::Network(swarm), Chaos::Storage(swarm), Chaos::BuggifyKnobs])
        .enable_chaos([Chaos::Attrition { config, mode: swarm }])
        .chaos_duration(Duration::from_nanos(FAULTS_END))
        .set_debug_seeds(vec![seed])
        .set_iterations(1)
        .fault(actor.clone())
        .processes(3, move || Box::new(actor.clone()))
        .run();
    if let Some(violation) = run.borrow_mut().violation.take() {
        panic!("{violation}");
    }
    assert!(report.failed_runs == 0, "moonpool reports {:?}", report.individual_metrics);
}
