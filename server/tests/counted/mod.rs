//! Counts the allocations of three replicas, each with its own thread and `io_uring`, while clients send commands to
//! the leader over TCP. All threads are counted, but the clients do not allocate.
//!
//! Every command replaces a value by one of the same length, so that the stored data does not grow, and snapshots allow
//! the log to be truncated. A snapshot allocates a few times, and so does a buffer (a queue, the log, a batch) that
//! becomes larger than ever before. Neither is proportional to the number of commands.

use seedfast_core::client::{Request, Response, Status, Verb};
use seedfast_core::journal::{self, DeviceOrigin, Identity};
use seedfast_core::paxos::{Config, Replica};
use seedfast_core::runtime::clients::Clients;
use seedfast_core::runtime::drive::{DriveEnd, Ports, Stop, drive, start};
use seedfast_core::runtime::{Device, Membership, Runtime, accept};
use seedfast_core::{
    Buffer, ClusterId, Durability, Duration, GroupId, Incarnation, Input, NodeId, OperationId, PeerSet,
    SessionId, Step,
};
use seedfast_kv::native::{self, frame::put_request};
use seedfast_kv::server::{self, Limits, Member, RespService, Settings};
use seedfast_kv::slot_map::SlotMap;
use seedfast_kv::{Command, Store, resp};
use seedfast_runtime_real::device::create;
use seedfast_runtime_real::{Options, RealDevice, RealRuntime};
use seedfast_server::launcher::PortPool;
use stats_alloc::{INSTRUMENTED_SYSTEM, Region};
use std::future::poll_fn;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

const NODES: u8 = 3;
const GROUP: GroupId = GroupId(1);
const CLUSTER: ClusterId = ClusterId(9);
/// Size of each device in bytes.
const SIZE: u64 = 8 << 20;
/// Format of each journal. Its log wraps around many times.
const LOG: journal::Options = journal::Options { copy: 4096, area: 1 << 20, segment: 256 << 10, segments: 4 };
/// Maximum size of a batch in bytes, which fits into a segment.
const BATCH: u32 = 64 << 10;

/// The configuration of one replica.
#[derive(Clone)]
struct Plan {
    node: NodeId,
    peers: Vec<u16>,
    clients: Vec<u16>,
    natives: Vec<u16>,
    device: String,
    ends: Arc<AtomicBool>,
}

async fn format(device: &mut RealDevice, node: NodeId) {
    let owner = Identity {
        cluster: CLUSTER,
        group: GROUP,
        node,
        serial: u64::from(node.0),
        origin: DeviceOrigin::Founding,
    };
    let contents = journal::format(&owner, &device.geometry(), &LOG).expect("it fits");
    let steps = contents.into_iter().map(|(at, bytes)| Step::Write { at, buffer: Buffer::from(bytes) });
    let op = OperationId { incarnation: Incarnation(1), number: 1 };
    device.submit(op, steps.collect(), Durability::Durable);
    poll_fn(|cx| device.poll_completed(cx, &mut Vec::<Input>::new(), 1)).await;
}

/// Runs a replica with the same parts as the binary until `ends` is set.
async fn replica(runtime: RealRuntime, plan: Plan) {
    let Plan { node, peers, clients: client_ports, natives, device, ends } = plan;
    let me = usize::from(node.0);
    let address = |port: &u16| format!("127.0.0.1:{port}");
    let mut device = runtime.device(&device).await.expect("it was made");
    format(&mut device, node).await;
    let members = (0..NODES).map(|index| (NodeId(index), address(&peers[usize::from(index)]))).collect();
    let endpoint = runtime.endpoint(Membership { cluster: CLUSTER, me: node, members }).await;
    let endpoint = endpoint.expect("a free address");
    let mut config = Config::new(GROUP, PeerSet::first(NODES.into()));
    (config.batch_bytes, config.tail_slots) = (BATCH, 64);
    let mut replica = Replica::new(config, Store::new()).expect("it makes sense");

    let clients = Clients::new(1024);
    let clock = runtime.clone();
    let member = |index: u8| Member {
        node: NodeId(index),
        host: "127.0.0.1".into(),
        port: client_ports[usize::from(index)],
        peer_port: peers[usize::from(index)],
    };
    let members = (0..NODES).map(member).collect();
    let settings = Settings {
        cluster: CLUSTER,
        node,
        groups: SlotMap::single(GROUP),
        members,
        version: "0",
        limits: Limits::DEFAULT,
    };
    let service = RespService::new(settings, move || clock.now());
    let mut listener = runtime.listen(&address(&client_ports[me])).await.expect("a free address");
    let (host, shared) = (runtime.clone(), (service.clone(), clients.clone()));
    runtime.spawn(async move {
        while let Ok(stream) = accept(&mut listener).await {
            let (service, clients) = &shared;
            host.spawn(server::serve(service.clone(), stream, clients.connect()));
        }
    });
    let mut listener = runtime.listen(&address(&natives[me])).await.expect("a free address");
    let (host, shared) = (runtime.clone(), clients.clone());
    runtime.spawn(async move {
        while let Ok(stream) = accept(&mut listener).await {
            host.spawn(native::serve(
                host.clone(),
                stream,
                shared.connect(),
                GROUP,
                native::Connections::default(),
            ));
        }
    });
    runtime.spawn(server::watch(runtime.alarm(), clients.clone(), service, server::watch::PERIOD));
    let stop = Stop::default();
    let (host, asked) = (runtime.clone(), stop.clone());
    runtime.spawn(async move {
        while !ends.load(Ordering::Relaxed) {
            host.sleep(host.now().monotonic + Duration::from_millis(20)).await;
        }
        asked.ask();
    });
    let devices = vec![device];
    let start = start(&runtime, CLUSTER, node, &endpoint, &devices);
    let mut ports = Ports { endpoint, devices, clients, stop };
    assert_eq!(drive(&runtime, &mut replica, start, &mut ports, &mut ()).await, DriveEnd::Stopped);
}

/// The protocol of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Resp,
    Native,
}

/// A client that sends the same command repeatedly, one at a time.
struct Client {
    protocol: Protocol,
    stream: TcpStream,
    request: Vec<u8>,
}

impl Client {
    fn new(protocol: Protocol, port: u16, number: usize) -> Client {
        let stream = TcpStream::connect(("127.0.0.1", port)).expect("a replica listens");
        stream.set_nodelay(true).expect("it can be set");
        let (key, value) = (format!("key:{number:05}"), [number as u8; 64]);
        let (key, value) = (key.as_bytes(), &value[..]);
        let command = Command::set(key, value);
        let mut request = Vec::new();
        match protocol {
            Protocol::Resp => resp::ask::request(&command, &mut request),
            Protocol::Native => {
                let (mut payload, mut frame) = (Vec::new(), Vec::new());
                command.encode(&mut payload);
                Request { verb: Verb::Once, acknowledged_below: 0, payload: &payload }.encode(&mut frame);
                put_request(&mut request, SessionId::NONE, 1, &frame);
            }
        }
        Client { protocol, stream, request }
    }

    fn ask(&mut self) {
        self.stream.write_all(&self.request).expect("the replica runs");
    }

    /// Waits for the response and returns whether the command was executed.
    fn is_done(&mut self) -> bool {
        let mut answer = [0; 256];
        let count = self.stream.read(&mut answer).expect("the replica runs");
        assert!(count > 0, "the connection was closed");
        match self.protocol {
            Protocol::Resp => &answer[..count] == b"+OK\r\n",
            Protocol::Native => {
                Response::decode(&answer[4..count]).expect("a response").status == Status::Done
            }
        }
    }
}

/// Waits until there is a leader and returns its port.
fn leader(protocol: Protocol, client_ports: &[u16]) -> u16 {
    loop {
        // The interval is long because each attempt opens connections to the replicas.
        thread::sleep(std::time::Duration::from_secs(1));
        for port in client_ports {
            let mut client = Client::new(protocol, *port, 0);
            client.ask();
            if client.is_done() {
                return *port;
            }
        }
    }
}

/// Returns the number of allocations of all threads while every client sends `rounds` commands, after a warm-up of the
/// same length. The program's allocator must be [`INSTRUMENTED_SYSTEM`].
pub(crate) fn cost(protocol: Protocol, clients: usize, rounds: usize) -> usize {
    let ports = PortPool::TESTS.free_ports(3 * usize::from(NODES)).expect("free ports");
    let directory = tempfile::tempdir().expect("a temporary directory");
    let ports: Vec<&[u16]> = ports.chunks(NODES.into()).collect();
    let (peers, client_ports, natives) = (ports[0], ports[1], ports[2]);
    let ends = Arc::new(AtomicBool::new(false));
    let nodes: Vec<_> = (0..NODES)
        .map(|index| {
            let file = directory.path().join(index.to_string());
            create(&file, SIZE).expect("room for a device");
            let plan = Plan {
                node: NodeId(index),
                peers: peers.to_vec(),
                clients: client_ports.to_vec(),
                natives: natives.to_vec(),
                device: file.display().to_string(),
                ends: ends.clone(),
            };
            thread::spawn(move || {
                let run = seedfast_runtime_real::run(Options::new(), move |runtime| replica(runtime, plan));
                run.expect("io_uring");
            })
        })
        .collect();
    let client_ports = if protocol == Protocol::Resp { client_ports } else { natives };
    let leader = leader(protocol, client_ports);
    let mut asking: Vec<Client> = (0..clients).map(|number| Client::new(protocol, leader, number)).collect();
    let mut ask = || {
        for _ in 0..rounds {
            asking.iter_mut().for_each(Client::ask);
            assert!(asking.iter_mut().all(Client::is_done), "the leader has changed");
        }
    };
    ask();
    let region = Region::new(&INSTRUMENTED_SYSTEM);
    ask();
    let counted = region.change();
    ends.store(true, Ordering::Relaxed);
    nodes.into_iter().for_each(|node| node.join().expect("no panic"));
    counted.allocations + counted.reallocations
}
