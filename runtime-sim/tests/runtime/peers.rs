//! Peers whose journals a node has to record before it accepts their frames.

use seedfast_core::journal::DeviceOrigin;
use seedfast_core::runtime::{Endpoint, Membership, Runtime};
use seedfast_core::transport::{Identification, JournalId, Limits, Mesh, REGISTRY};
use seedfast_core::{Buffer, ClusterId, Duration, Geometry, GroupId, Input, Kind, NodeId, PeerSet, Process};
use seedfast_runtime_sim::{AsyncNode, SimRuntime};
use seedfast_sim::{Disk, Fault, Formatted, Network, NoTrace, Scene, Schedule, Target, Timed, World};
use std::cell::Cell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

const MILLIS: u64 = 1_000_000;

/// Two nodes that send frames to each other, with the number of frames that each has received.
#[derive(Default)]
struct Pair([Rc<Cell<usize>>; 2]);

async fn exchange(runtime: SimRuntime, cluster: ClusterId, me: NodeId, received: Rc<Cell<usize>>) -> String {
    let members = (0..2).map(|node| (NodeId(node), format!("n{node}:7002"))).collect();
    let membership = Membership { cluster, me, members };
    let journal = JournalId { serial: 1 + u64::from(me.0), origin: DeviceOrigin::Founding };
    let identification = Identification { journal, registry: "disk0".into() };
    let mesh = Mesh::open_identified(&runtime, membership, Limits::DEFAULT, identification).await;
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
