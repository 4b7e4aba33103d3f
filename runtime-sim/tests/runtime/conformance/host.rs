//! Runs the cases in the simulated world. Each role is a process or a client of one scene.

use seedfast_conformance::host::LEAST_CAPACITY;
use seedfast_conformance::{Case, CaseResult, Host, RoleKind, Site};
use seedfast_core::{ClusterId, Geometry, Instant, NodeId, Process};
use seedfast_runtime_sim::{AsyncClient, AsyncNode, SimRuntime};
use seedfast_sim::{
    CLUSTER, ClientId, ClientInput, ClientOutbox, Cut, Fault, Formatted, Loss, NoTrace, Progress, Scene,
    Schedule, Target, World,
};
use std::cell::RefCell;
use std::rc::Rc;

/// The results of the parts so far.
#[derive(Default)]
struct Results {
    failed: Option<String>,
    /// Number of roles whose last part has returned.
    ended: usize,
}

/// The scene that runs the roles of one case.
struct CaseScene {
    case: Case<SimRuntime>,
    machines: usize,
    /// The current incarnation of each machine.
    incarnations: Vec<usize>,
    clients: Vec<AsyncClient>,
    results: Rc<RefCell<Results>>,
}

fn site(machines: usize, me: usize, incarnation: usize) -> Site {
    let nodes = || (0..machines).map(|node| NodeId(node as u8));
    Site {
        me: NodeId(me as u8),
        incarnation: incarnation as u32,
        cluster: ClusterId(CLUSTER.0),
        members: nodes().map(|node| (node, format!("{node}:7002"))).collect(),
        services: nodes().map(|node| format!("{node}:7000")).collect(),
        devices: if me < machines { vec!["disk0".into(), "disk1".into()] } else { Vec::new() },
    }
}

fn record(results: &RefCell<Results>, who: &str, verdict: CaseResult, last: bool) {
    let mut results = results.borrow_mut();
    results.ended += usize::from(last);
    if let Err(what) = verdict {
        results.failed.get_or_insert(format!("{who}: {what}"));
    }
}

impl CaseScene {
    fn new(case: &Case<SimRuntime>, outside: bool) -> Self {
        let is_machine = |place| place == RoleKind::Machine || !outside;
        let machines = case.roles.iter().filter(|role| is_machine(role.place)).count();
        assert!(case.roles[..machines].iter().all(|role| is_machine(role.place)), "machines come first");
        let results: Rc<RefCell<Results>> = Rc::default();
        let clients = case.roles[machines..].iter().enumerate().map(|(number, role)| {
            let (part, results) = (role.incarnations[0], results.clone());
            let site = site(machines, machines + number, 1);
            AsyncClient::new(ClientId(number as u8), move |runtime| async move {
                let verdict = part(runtime, site).await;
                record(&results, &format!("c{number}"), verdict, true);
            })
        });
        let clients = clients.collect();
        CaseScene { case: case.clone(), machines, incarnations: vec![0; machines], clients, results }
    }

    fn is_over(&self) -> bool {
        let results = self.results.borrow();
        results.failed.is_some() || results.ended == self.case.roles.len()
    }
}

impl Scene for CaseScene {
    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        let me = usize::from(node.0);
        let parts = &self.case.roles[me].incarnations;
        self.incarnations[me] += 1;
        let incarnation = self.incarnations[me];
        let Some(part) = parts.get(incarnation - 1).copied() else {
            return Box::new(AsyncNode::new(|_, _| std::future::pending()));
        };
        let (last, results) = (incarnation == parts.len(), self.results.clone());
        let site = site(self.machines, me, incarnation);
        Box::new(AsyncNode::new(move |runtime, _| async move {
            let verdict = part(runtime, site).await;
            record(&results, &format!("n{me} in incarnation {incarnation}"), verdict, last);
            if last {
                std::future::pending::<()>().await;
            }
            "this part has returned".into()
        }))
    }

    fn devices(&mut self, _: NodeId) -> Formatted {
        vec![(Geometry::disk(LEAST_CAPACITY), Vec::new()), (Geometry::disk(2 * LEAST_CAPACITY), Vec::new())]
    }

    fn client(&mut self, client: ClientId, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox) {
        self.clients[usize::from(client.0)].turn(now, input, out);
    }

    fn progress(&self) -> Progress {
        if self.is_over() { Progress::Done } else { Progress::Continue }
    }
}

/// A world in which cases run.
pub(crate) struct SimHost {
    /// The seed of every case.
    pub(crate) seed: u64,
    /// The network, disks, clocks and faults. The numbers of nodes and clients are replaced by those of the case.
    pub(crate) schedule: Schedule,
    /// Whether clients are clients of the world. Otherwise they are nodes, whose streams are sent in frames.
    pub(crate) outside: bool,
    /// Whether the power fails at the end of each incarnation: what was not durable by then may be lost.
    pub(crate) power: bool,
}

/// A time that no case reaches.
const HOURS: u64 = 10 * 3_600_000_000_000;

impl SimHost {
    pub(crate) fn new(seed: u64, schedule: Schedule) -> Self {
        SimHost { seed, schedule, outside: true, power: false }
    }
}

impl Host for SimHost {
    type Runtime = SimRuntime;

    fn run(&mut self, case: &Case<SimRuntime>) -> CaseResult {
        let trace = &mut NoTrace;
        let mut scene = CaseScene::new(case, self.outside);
        let (nodes, clients) = (scene.machines as u8, scene.clients.len() as u8);
        let mut schedule = Schedule { nodes, clients, end: HOURS, ..self.schedule.clone() };
        schedule.clocks.truncate(nodes.into());
        schedule.faults.retain(|timed| timed.fault.target().is_none_or(|target| exists(target, nodes)));
        let mut world = World::new();
        world.reset(self.seed, &schedule, &mut scene);
        while !scene.is_over() && world.step(&mut scene, trace) {
            for node in (0..nodes).filter(|node| !world.is_up(NodeId(*node))).collect::<Vec<_>>() {
                if self.power {
                    let target = Target::Node(node);
                    let (loss, cut) = (Loss::Power, Cut::Now);
                    world.inject(Fault::Crash { target, loss, cut, restart_after: None }, &mut scene, trace);
                }
                world.inject(Fault::Restart { node }, &mut scene, trace);
            }
        }
        let broken =
            world.broken().map(|broken| format!("{}: {}", broken.violation.invariant, broken.violation.what));
        let outcome = world.stop(&mut scene, trace);
        let results = scene.results.borrow();
        match (broken, &results.failed) {
            (Some(broken), _) => Err(broken),
            (None, Some(failed)) => Err(failed.clone()),
            (None, None) if scene.is_over() => Ok(()),
            (None, None) => Err(format!(
                "only {} of {} roles have ended, and there are no further events (at {})",
                results.ended,
                case.roles.len(),
                Instant::from_nanos(outcome.sim_nanos),
            )),
        }
    }
}

fn exists(target: Target, nodes: u8) -> bool {
    match target {
        Target::Node(node) => node < nodes,
        Target::Focus => true,
    }
}
