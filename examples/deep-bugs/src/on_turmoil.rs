//! A baseline: the same nodes on turmoil, with clients, judges and a fault injector such as its users write.

use crate::naive::{CAPACITY, execute, start_input};
use crate::subjects::SubjectNodes;
use crate::turmoil_clients::{FAULTS_END, SETTLE, StoreScene};
use seedfast_boundary::random::Random;
use seedfast_boundary::{
    Buffer, BufferMut, ConnectionId, GroupId, Input, Instant, Kind, NodeId, Now, ObservationKind, Outbox,
    Output, SessionId, WallTime,
};
use seedfast_sim::{ClientId, ClientInput, ClientOutbox, ClientOutput};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use std::time::Duration;
use turmoil::net::UdpSocket;
use turmoil::{Builder, Sim};

/// The host of all clients. No fault separates it from a node.
const CLIENTS: u8 = 3;
const PORT: u16 = 7000;
/// Five times the default, because turmoil polls every host in every tick.
const TICK: Duration = Duration::from_millis(5);

/// What outlasts the crash of a host.
struct TurmoilRun {
    scene: StoreScene,
    random: Random,
    disks: [Vec<u8>; 3],
    max_disk_millis: u64,
    loss_percent: u64,
}

/// A simulated socket. A datagram has its sender, its receiver, a sequence number and the payload.
struct TurmoilSocket(UdpSocket);

impl TurmoilSocket {
    async fn bind() -> turmoil::Result<Self> {
        Ok(TurmoilSocket(UdpSocket::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?))
    }

    fn send(&self, from: u8, to: u8, sequence: u64, payload: &[u8]) {
        let datagram = [&[from, to], &sequence.to_le_bytes()[..], payload].concat();
        _ = self.0.try_send_to(&datagram, (address(to.min(CLIENTS)), PORT));
    }

    /// Returns the arguments of a `send`, or `None` at the deadline.
    async fn receive(&self, deadline: Instant) -> Option<(u8, u8, u64, Buffer)> {
        let wait = Duration::from_nanos(deadline.as_nanos().saturating_sub(now().as_nanos()));
        let mut bytes = [0; 512];
        let received = tokio::time::timeout(wait, self.0.recv_from(&mut bytes)).await.ok()?;
        let (length, _) = received.expect("the socket is open");
        let (sequence, payload) = bytes[2..length].split_first_chunk().expect("it has a header");
        Some((bytes[0], bytes[1], u64::from_le_bytes(*sequence), Buffer::copy_from(payload)))
    }
}

fn address(host: u8) -> IpAddr {
    Ipv4Addr::new(192, 0, 2, host + 1).into()
}

fn now() -> Instant {
    let elapsed = turmoil::sim_elapsed().expect("a host calls it");
    Instant::from_nanos(elapsed.as_nanos() as u64)
}

async fn node(id: u8, run: Rc<RefCell<TurmoilRun>>) -> turmoil::Result {
    let socket = TurmoilSocket::bind().await?;
    let mut process = run.borrow().scene.process();
    let mut input = start_input(NodeId(id), &mut run.borrow_mut().random);
    // Timers and storage operations with their due times. A crash loses the writes among them.
    let mut pending: Vec<(Instant, Output)> = Vec::new();
    let mut out = Outbox::new(true);
    loop {
        let now = Now { monotonic: now(), wall: WallTime(0) };
        process.turn(now, input, &mut out);
        process.turn(now, Input::EndOfBurst, &mut out);
        for output in out.outputs_mut().drain(..) {
            let run = &mut *run.borrow_mut();
            match output {
                Output::Send { to, frame, .. } => {
                    for to in to.iter().filter(|_| run.random.below(100) >= run.loss_percent) {
                        socket.send(id, to.0, 0, &frame);
                    }
                }
                Output::Respond { connection, bytes, .. } => socket.send(id, connection.0 as u8, 0, &bytes),
                Output::Timer { id, at } => {
                    pending
                        .retain(|(_, other)| !matches!(other, Output::Timer { id: old, .. } if *old == id));
                    pending.extend(at.map(|at| (at, output)));
                }
                Output::Submit { .. } | Output::Read { .. } => {
                    let millis = run.random.below(run.max_disk_millis + 1);
                    pending.push((now.monotonic + seedfast_boundary::Duration::from_millis(millis), output));
                }
                Output::Observe { kind: ObservationKind::LOG, bytes } => {
                    run.scene.judge_line(NodeId(id), &bytes).map_err(|violation| violation.what)?
                }
                _ => {}
            }
        }
        let next = (0..pending.len()).min_by_key(|index| pending[*index].0).ok_or("the node has halted")?;
        let group = GroupId(0);
        input = match socket.receive(pending[next].0).await {
            Some((from @ ..CLIENTS, _, _, frame)) => {
                Input::Receive { from: NodeId(from), kind: Kind(frame[0]), group, frame }
            }
            Some((from, _, sequence, bytes)) => Input::Request {
                group,
                connection: ConnectionId(from.into()),
                session: SessionId::NONE,
                sequence,
                bytes,
            },
            None => match pending.remove(next).1 {
                Output::Timer { id, .. } => Input::Timer { id },
                operation => execute(operation, &mut run.borrow_mut().disks[usize::from(id)]),
            },
        };
    }
}

struct TurmoilClient<'a> {
    id: u8,
    socket: &'a TurmoilSocket,
    timer: Instant,
}

impl ClientOutbox for TurmoilClient<'_> {
    fn buffer(&mut self) -> BufferMut {
        BufferMut::new()
    }

    fn push(&mut self, output: ClientOutput) {
        match output {
            ClientOutput::Request { to, sequence, bytes, .. } => {
                self.socket.send(self.id, to.0, sequence, &bytes)
            }
            ClientOutput::Timer { at: Some(at), .. } => self.timer = at,
            _ => {}
        }
    }
}

async fn clients(run: Rc<RefCell<TurmoilRun>>) -> turmoil::Result {
    let socket = &TurmoilSocket::bind().await?;
    let turn = |client: &mut TurmoilClient, input| {
        run.borrow_mut().scene.client(ClientId(client.id), now(), input, client)
    };
    let mut clients =
        [0, 1, 2].map(|index| TurmoilClient { id: CLIENTS + index, socket, timer: Instant::ZERO });
    for client in &mut clients {
        let entropy = std::array::from_fn(|_| run.borrow_mut().random.next() as u8);
        turn(client, ClientInput::Start { entropy });
    }
    loop {
        let next = clients.iter_mut().min_by_key(|client| client.timer).expect("there are three");
        match socket.receive(next.timer).await {
            None => turn(next, ClientInput::Timer { id: 0 }),
            Some((from, to, _, bytes)) => {
                let response =
                    ClientInput::Response { connection: ConnectionId(0), node: NodeId(from), bytes };
                turn(&mut clients[usize::from(to - CLIENTS)], response);
            }
        }
    }
}

/// What ends a fault.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum TurmoilRepair {
    Restart(u8),
    Link(u8, u8),
}

/// Crashes a node, or cuts or holds one or both of its links. Half of the faults are aimed at the leader.
fn inject(sim: &mut Sim, leader: Option<NodeId>, random: &mut Random) -> Vec<TurmoilRepair> {
    let node = leader.filter(|_| random.below(2) == 0).map_or(random.below(3) as u8, |leader| leader.0);
    let kind = random.below(3);
    if kind == 0 {
        sim.crash(address(node));
        return vec![TurmoilRepair::Restart(node)];
    }
    let mut repairs = Vec::new();
    for distance in one_of(&[&[1][..], &[2], &[1, 2], &[1, 2]], random) {
        let peer = (node + distance) % 3;
        if kind == 1 {
            sim.partition(address(node), address(peer))
        } else {
            sim.hold(address(node), address(peer))
        }
        repairs.push(TurmoilRepair::Link(node.min(peer), node.max(peer)));
    }
    repairs
}

fn one_of<T: Copy>(values: &[T], random: &mut Random) -> T {
    values[random.below(values.len() as u64) as usize]
}

/// Runs one seed, and panics at a violation.
pub fn run(seed: u64, factory: SubjectNodes) {
    let random = &mut Random::from_seed(seed);
    let heal = Duration::from_nanos(FAULTS_END);
    let end = Duration::from_nanos(FAULTS_END + SETTLE);
    let run = Rc::new(RefCell::new(TurmoilRun {
        scene: StoreScene::new(factory, 1 + random.below(8) as usize),
        random: Random::from_seed(random.next()),
        disks: std::array::from_fn(|_| vec![0; CAPACITY as usize]),
        max_disk_millis: one_of(&[1, 10, 100], random),
        loss_percent: one_of(&[0, 1, 10], random),
    }));
    let latency = Duration::from_millis(one_of(&[10, 100], random));
    let mut sim = Builder::new()
        .rng_seed(seed)
        .tick_duration(TICK)
        .max_message_latency(latency)
        .simulation_duration(end)
        .udp_capacity(4096)
        .enable_random_order()
        .build();
    for id in 0..3 {
        let run = run.clone();
        sim.host(address(id), move || node(id, run.clone()));
    }
    sim.host(address(CLIENTS), || clients(run.clone()));

    let ticks_per_fault = one_of(&[20, 60, 200], random);
    let mut repairs = BTreeMap::new();
    while sim.elapsed() < end && !run.borrow().scene.has_recovered {
        let now = sim.elapsed();
        if now < heal && random.below(ticks_per_fault) == 0 {
            let max_millis = one_of(&[100, 1000], random);
            let until = heal.min(now + Duration::from_millis(random.below(max_millis)));
            let leader = run.borrow().scene.leader;
            repairs.extend(inject(&mut sim, leader, random).into_iter().map(|repair| (repair, until)));
        }
        for (repair, _) in repairs.extract_if(.., |_, until| *until <= now) {
            match repair {
                TurmoilRepair::Restart(node) => sim.bounce(address(node)),
                // This also ends a partition.
                TurmoilRepair::Link(a, b) => sim.release(address(a), address(b)),
            }
        }
        if now == heal {
            let mut run = run.borrow_mut();
            run.loss_percent = 0;
            run.max_disk_millis = 1;
            run.scene.heal();
        }
        sim.step().unwrap_or_else(|error| panic!("{error}"));
    }
    run.borrow().scene.finish().unwrap_or_else(|violation| panic!("{}", violation.what));
}
