//! Peers whose journals a node has to record before it accepts their frames.

use seedfast_core::journal::DeviceOrigin;
use seedfast_core::runtime::{Endpoint, Membership, Runtime};
use seedfast_core::transport::{Identification, JournalId, Limits, Mesh, REGISTRY};
use seedfast_core::{Buffer, ClusterId, Duration, Geometry, GroupId, Input, Kind, NodeId, PeerSet, Process};
use seedfast_runtime_sim::{AsyncNode, SimRuntime};
use seedfast_sim::{
    Cut, Disk, Fault, Formatted, Loss, Network, NoTrace, Scene, Schedule, Target, Timed, World,
};
use std::cell::Cell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

const MILLIS: u64 = 1_000_000;

/// Two nodes that send frames to each other, with the number of frames that each has received.
#[derive(Default)]
struct Pair([Rc<Cell<usize>>; 2]);

/// The members of a cluster of `nodes`, as `me` knows them.
fn membership(cluster: ClusterId, me: NodeId, nodes: u8) -> Membership {
    let members = (0..nodes).map(|node| (NodeId(node), format!("n{node}:7002"))).collect();
    Membership { cluster, me, members }
}

fn founder(serial: u64, registry: &str) -> Identification {
    Identification {
        journal: JournalId { serial, origin: DeviceOrigin::Founding },
        registry: registry.into(),
    }
}

async fn exchange(runtime: SimRuntime, cluster: ClusterId, me: NodeId, received: Rc<Cell<usize>>) -> String {
    let identification = founder(1 + u64::from(me.0), "disk0");
    let mesh =
        Mesh::open_identified(&runtime, membership(cluster, me, 2), Limits::DEFAULT, identification).await;
    let mut mesh = mesh.expect("the device is blank");
    loop {
        mesh.send(PeerSet::first(2).without(me), Kind(1), GroupId(0), Buffer::copy_from(b"frame"));
        runtime.sleep(runtime.now().monotonic + Duration::from_millis(100)).await;
        let mut inputs = Vec::new();
        let _ = poll_fn(|cx| Poll::Ready(mesh.poll_receive(cx, &mut inputs, 100))).await;
        let frames = inputs.iter().filter(|input| matches!(input, Input::Receive { .. }));
        received.set(received.get() + frames.count());
    }
}

impl Scene for Pair {
    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        let received = self.0[usize::from(node.0)].clone();
        Box::new(AsyncNode::new(move |runtime, start| exchange(runtime, start.cluster, node, received)))
    }

    fn devices(&mut self, _: NodeId) -> Formatted {
        vec![(Geometry::disk(REGISTRY), Vec::new())]
    }
}

#[test]
fn a_node_that_failed_to_record_a_peer_opens_the_device_again_and_connects() {
    // By then the node has opened its device, and the first bytes of the peer are still on their way.
    let at = 20 * MILLIS;
    let schedule = Schedule {
        nodes: 2,
        clients: 0,
        end: 10_000 * MILLIS,
        network: Network::between(50 * MILLIS, 50 * MILLIS),
        disk: Disk::nvme(),
        faults: vec![Timed { at, fault: Fault::FailSync { target: Target::Node(0), device: 0 } }],
        ..Schedule::default()
    };
    let mut pair = Pair::default();
    let outcome = World::new().run(1, &schedule, &mut pair, &mut NoTrace);
    assert_eq!(outcome.broken, None);
    assert_eq!(outcome.effects.get("failed-sync"), Some(&1));
    let [first, second] = pair.0.map(|received| received.get());
    assert!(first > 0 && second > 0, "the nodes received {first} and {second} frames");
}

/// Node 0 restarts with another journal. Node 1 has never met it, and sends frames that it does not take. Then node 2,
/// which has recorded the first journal, returns and objects.
#[derive(Default)]
struct Reformatted {
    has_started: bool,
    /// The frames that node 0 has read, and those that its process got, once it has retired.
    frames: Rc<Cell<Option<(u64, usize)>>>,
}

async fn flood(runtime: SimRuntime, cluster: ClusterId, me: NodeId) -> String {
    if me == NodeId(1) {
        runtime.sleep(runtime.now().monotonic + Duration::from_millis(2_000)).await;
    }
    let identification = founder(1 + u64::from(me.0), "disk0");
    let mesh =
        Mesh::open_identified(&runtime, membership(cluster, me, 3), Limits::DEFAULT, identification).await;
    let mut mesh = mesh.expect("the device is its own");
    loop {
        mesh.send(PeerSet::first(3).without(me), Kind(1), GroupId(0), Buffer::copy_from(&[7; 100]));
        runtime.sleep(runtime.now().monotonic + Duration::from_millis(100)).await;
    }
}

impl Scene for Reformatted {
    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        if node != NodeId(0) || !std::mem::replace(&mut self.has_started, true) {
            return Box::new(AsyncNode::new(move |runtime, start| flood(runtime, start.cluster, node)));
        }
        let frames = self.frames.clone();
        Box::new(AsyncNode::new(move |runtime: SimRuntime, start| {
            let (members, frames) = (membership(start.cluster, node, 3), frames.clone());
            async move {
                let limits = Limits { incoming: 64, ..Limits::DEFAULT };
                let mesh = Mesh::open_identified(&runtime, members, limits, founder(9, "disk1")).await;
                let mut mesh = mesh.expect("the device is blank");
                while mesh.watch().reformatted().is_none() {
                    runtime.sleep(runtime.now().monotonic + Duration::from_millis(100)).await;
                }
                let mut inputs = Vec::new();
                let _ = poll_fn(|cx| Poll::Ready(mesh.poll_receive(cx, &mut inputs, 100))).await;
                frames.set(Some((mesh.counts().received, inputs.len())));
                std::future::pending().await
            }
        }))
    }

    fn devices(&mut self, _: NodeId) -> Formatted {
        vec![(Geometry::disk(REGISTRY), Vec::new()); 2]
    }
}

/// The contract I18 fails if the discarded frames still count as unread, which would keep their reader paused.
#[test]
fn a_node_that_retires_forgets_the_frames_that_paused_a_reader() {
    let crash = |node, down: u64| {
        let (target, restart_after) = (Target::Node(node), Some(down * MILLIS));
        Timed {
            at: 1_000 * MILLIS,
            fault: Fault::Crash { target, loss: Loss::Power, cut: Cut::Now, restart_after },
        }
    };
    let schedule = Schedule {
        nodes: 3,
        clients: 0,
        end: 15_000 * MILLIS,
        network: Network::between(MILLIS, MILLIS),
        disk: Disk::nvme(),
        faults: vec![crash(0, 100), crash(2, 5_000)],
        ..Schedule::default()
    };
    let mut scene = Reformatted::default();
    let outcome = World::new().run(1, &schedule, &mut scene, &mut NoTrace);
    assert_eq!(outcome.broken, None);
    let (read, delivered) = scene.frames.get().expect("node 0 retires");
    assert!((1..10).contains(&read), "the reader pauses, but it read {read} frames");
    assert_eq!(delivered, 0);
}
