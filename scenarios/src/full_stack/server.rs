//! A node: a process that a runtime drives, and a task for each client stream, in the native protocol or in RESP.
//!
//! The code is generic over the runtime and does not depend on the simulation.

use super::limits::ServerLimits;
use crate::paxos_scene::GROUP;
use seedfast_core::runtime::clients::{Clients, Connection};
use seedfast_core::runtime::drive::{self, DriveEnd, Ports, Stop, Tap, drive};
use seedfast_core::runtime::{Listener, Membership, Runtime, accept};
use seedfast_core::transport::Mesh;
use seedfast_core::{Input, NodeId, Now, ObservationKind, Output, Process, Start};
use seedfast_kv::native::{self, Connections};
use seedfast_kv::server::{self, Limits, Member, RespService, Settings};
use seedfast_kv::slot_map::SlotMap;
use std::cell::OnceCell;
use std::rc::Rc;

/// Returns the address on which `node` listens for clients of the native protocol.
pub fn address(node: NodeId) -> String {
    format!("{node}:7000")
}

/// The address at which a node listens for its peers.
pub fn peer_address(node: NodeId) -> String {
    format!("{node}:{PEERS}")
}

pub(crate) const RESP: u16 = 7001;

/// Returns the address on which `node` listens for RESP clients.
pub fn resp_address(node: NodeId) -> String {
    format!("{node}:{RESP}")
}

/// The port on which a node listens for its peers.
pub const PEERS: u16 = 7002;

fn settings(start: &Start, nodes: u8, limits: Limits) -> Settings {
    let member = |node| Member { node, host: node.to_string(), port: RESP, peer_port: PEERS };
    Settings {
        cluster: start.cluster,
        node: start.node,
        groups: SlotMap::single(GROUP),
        members: (0..nodes).map(NodeId).map(member).collect(),
        // Replies can contain it, and a trace must not change with the version of the package.
        version: "0.1.0",
        limits,
    }
}

/// Creates the observer of an incarnation from the input that starts it.
pub type TapFactory = dyn Fn(&Start) -> Box<dyn Tap>;

/// Runs `process` as one of `nodes`, on the device `disk0`, until it halts. Returns the reason. `operator` receives
/// the connection for an operator's commands.
pub async fn serve<R: Runtime<Endpoint = Mesh<R>>>(
    runtime: R,
    mut process: Box<dyn Process>,
    start: Start,
    nodes: u8,
    limits: ServerLimits,
    watch: Rc<TapFactory>,
    operator: Rc<OnceCell<Connection>>,
) -> String {
    let limits = limits.of_incarnation(start.frame_limit, |count| runtime.choose(count));
    let members = (0..nodes).map(|node| (NodeId(node), peer_address(NodeId(node)))).collect();
    let membership = Membership { cluster: start.cluster, me: start.node, members };
    let ports = async {
        let endpoint = Mesh::open(&runtime, membership, limits.peers).await?;
        let device = runtime.device("disk0").await?;
        let listener = runtime.listen(&address(start.node)).await?;
        let resp = runtime.listen(&resp_address(start.node)).await?;
        Ok::<_, seedfast_core::runtime::Error>((endpoint, device, listener, resp))
    };
    let (endpoint, device, listener, resp) = match ports.await {
        Ok(opened) => opened,
        Err(error) => return format!("{} cannot start: {error}", start.node),
    };
    let clients = Clients::with_limits(limits.clients);
    operator.get_or_init(|| clients.connect());
    let (host, shared) = (runtime.clone(), clients.clone());
    runtime.spawn(accept_all(listener, move |stream| {
        host.spawn(native::serve(host.clone(), stream, shared.connect(), GROUP, Connections::default()));
    }));
    let clock = runtime.clone();
    let service = RespService::new(settings(&start, nodes, limits.resp), move || clock.now());
    runtime.spawn(server::watch(runtime.alarm(), clients.clone(), service.clone(), server::watch::PERIOD));
    let (host, shared) = (runtime.clone(), clients.clone());
    runtime.spawn(accept_all(resp, move |stream| {
        host.spawn(server::serve(service.clone(), stream, shared.connect()));
    }));
    let devices = vec![device];
    let start = drive::start(&runtime, start.cluster, start.node, &endpoint, &devices);
    let mut ports = Ports { endpoint, devices, clients, stop: Stop::default() };
    let mut tap = Lengths { runtime: runtime.clone(), limit: start.frame_limit, tap: watch(&start) };
    match drive(&runtime, &mut *process, start, &mut ports, &mut tap).await {
        DriveEnd::Halted(why) => why,
        DriveEnd::Stopped => "stopped".into(),
    }
}

/// Reports frames that exceed the process's frame limit: the mesh would only drop and count them, so that no oracle
/// would notice.
struct Lengths<R> {
    runtime: R,
    limit: u32,
    tap: Box<dyn Tap>,
}

impl<R: Runtime> Tap for Lengths<R> {
    fn input(&mut self, now: Now, input: &Input) {
        self.tap.input(now, input);
    }

    fn outputs(&mut self, outputs: &[Output]) {
        for output in outputs {
            if let Output::Send { frame, kind, .. } = output
                && frame.len() > self.limit as usize
            {
                let (kind, length, limit) = (kind.0, frame.len(), self.limit);
                let what =
                    format!("boundary: a frame of kind {kind} has {length} bytes; the limit is {limit}");
                self.runtime.observe(ObservationKind::CONTRACT, what.as_bytes());
            }
        }
        self.tap.outputs(outputs);
    }

    fn burst(&mut self) {
        self.tap.burst();
    }
}

/// Accepts streams and passes each to `handle`.
async fn accept_all<L: Listener>(mut listener: L, handle: impl Fn(L::Stream)) {
    while let Ok(stream) = accept(&mut listener).await {
        handle(stream);
    }
}
