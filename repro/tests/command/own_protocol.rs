//! The reports and the shrinking of a protocol with clients, whose nodes have different types.

use crate::fakes::{Ran, Scratch, seedfast_over};
use seedfast::prelude::*;
use seedfast_core::{Geometry, Instant, OperationId, SessionId};
use seedfast_sim::{
    ClientId, ClientInput, ClientOutbox, Cut, FailureName, FailureRecord, Fault, Formatted, Loss,
    NamedOperation, Network, Plan, Scene, SceneReport, Target, Timed, Violation,
};

const MILLI: u64 = 1_000_000;
const SERVER: NodeId = NodeId(1);

struct Idle;

impl Process for Idle {
    fn turn(&mut self, _: Now, _: Input, _: &mut Outbox) {}
}

/// Echoes each request once it is durable. It describes only the writes of even numbers.
#[derive(Default)]
struct Server {
    stalls_after_restart: bool,
    is_stalled: bool,
    log: TypedWal<(u64, u8)>,
    op: Option<OperationId>,
    latest: u8,
}

impl Process for Server {
    fn turn(&mut self, _: Now, input: Input, out: &mut Outbox) {
        match &input {
            Input::Start(start) => {
                self.is_stalled |= self.stalls_after_restart && start.incarnation.0 > 1;
                self.op = Some(OperationId { incarnation: start.incarnation, number: u32::MAX });
                self.log.open(start, DeviceId(0), out);
            }
            Input::Request { connection, .. } if !self.is_stalled => {
                self.latest = input.bytes()[0];
                self.log.append((connection.0, self.latest));
            }
            Input::EndOfBurst if self.latest.is_multiple_of(2) => {
                out.describe_write(self.op.expect("it has started"), || format!("Entry({})", self.latest));
            }
            _ => {}
        }
        let durable = self.log.input(&input, out).filter(|event| !event.is_recovery);
        for (connection, number) in durable.into_iter().flat_map(|event| event.records) {
            out.respond(seedfast_core::ConnectionId(connection), Buffer::copy_from(&[number]));
        }
    }

    fn describe_request(&self, request: &[u8]) -> Option<String> {
        Some(if request[0] == 50 { "long ".repeat(1000) } else { format!("Put({})", request[0]) })
    }

    fn describe_response(&self, response: &[u8]) -> Option<String> {
        Some(format!("Done({})", response[0]))
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    StallsAfterRestart,
    AlwaysStalls,
    /// The operations 4 and 7 conflict.
    Anomaly,
}

impl Scenario for Bug {
    fn name(&self) -> &'static str {
        "echo"
    }

    fn about(&self) -> &'static str {
        "a server that needs three nodes, a window and a client"
    }

    fn plan(&self, _: u64) -> Plan {
        let target = Target::Node(SERVER.0);
        let crash = Fault::Crash { target, loss: Loss::Process, cut: Cut::Now, restart_after: Some(MILLI) };
        let faults =
            vec![Timed { at: 300 * MILLI, fault: crash }, Timed { at: 400 * MILLI, fault: Fault::Heal }];
        let network = Network::between(MILLI, MILLI);
        let schedule =
            Schedule { nodes: 3, clients: 2, end: 1000 * MILLI, network, faults, ..Schedule::default() };
        Plan { workload: [("window".into(), 4)].into(), schedule }
    }

    fn scene(&self, plan: &Plan, _: u64) -> Result<Box<dyn Scene>, String> {
        Ok(Box::new(EchoScene {
            bug: *self,
            plan: plan.clone(),
            operations: Vec::new(),
            failures: Vec::new(),
        }))
    }
}

struct EchoScene {
    bug: Bug,
    plan: Plan,
    operations: Vec<NamedOperation>,
    failures: Vec<FailureRecord>,
}

impl Scene for EchoScene {
    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        if node != SERVER {
            return Box::new(Idle);
        }
        let is_too_small = self.plan.schedule.nodes < 3 || self.plan.workload[&"window".into()] == 0;
        Box::new(Server {
            stalls_after_restart: self.bug == Bug::StallsAfterRestart,
            is_stalled: is_too_small || self.bug == Bug::AlwaysStalls,
            ..Server::default()
        })
    }

    fn devices(&mut self, _: NodeId) -> Formatted {
        vec![(Geometry::disk(1 << 20), Vec::new())]
    }

    fn client(&mut self, client: ClientId, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox) {
        match input {
            ClientInput::Start { .. } | ClientInput::Timer { .. } if client == ClientId(0) => {
                let number = self.operations.len() as u8;
                let node = self.plan.schedule.nodes;
                self.operations.push(NamedOperation { node, invoked: now.as_nanos(), completed: None });
                out.request(SERVER, SessionId::NONE, number.into(), Buffer::copy_from(&[number]));
                out.timer(0, Some(now + Duration::from_millis(10)));
            }
            ClientInput::Response { bytes, .. } => {
                self.operations[usize::from(bytes[0])].completed = Some(now.as_nanos());
            }
            _ => {}
        }
    }

    fn finish(&mut self, _: Instant) -> Result<(), Violation> {
        if self.bug == Bug::Anomaly {
            let operations = vec![self.operations[4].clone(), self.operations[7].clone()];
            self.failures.push(FailureRecord {
                operations,
                ..FailureRecord::new(FailureName::user("legal"), "they conflict")
            });
        } else if self.operations.iter().filter(|operation| operation.completed.is_some()).count() < 50 {
            self.failures
                .push(FailureRecord::new(FailureName::user("serves"), "too few requests were served"));
        }
        FailureRecord::verdict(&self.failures)
    }

    fn report(&mut self) -> Option<&mut dyn SceneReport> {
        Some(self)
    }
}

impl SceneReport for EchoScene {
    fn take_failures(&mut self) -> Vec<FailureRecord> {
        std::mem::take(&mut self.failures)
    }
}

fn seedfast(bug: Bug, arguments: &[&str]) -> Ran {
    let boxed: Box<dyn Scenario> = Box::new(bug);
    seedfast_over(&[Box::leak(Box::new(boxed))], arguments)
}

#[test]
fn a_shrunk_stall_holds_once_its_bug_is_fixed() {
    let scratch = Scratch::new("own-stall");
    let out = scratch.file("small.repro");
    for (bug, clients) in [(Bug::StallsAfterRestart, 1), (Bug::AlwaysStalls, 2)] {
        let ran = seedfast(bug, &["shrink", "echo", "0", "--for", "10m", "--out", &out]).exits(0);
        ran.prints(&format!("with 3 nodes, {clients} client"));
        assert_eq!(ran.out.contains("cluster      shrunk from 2 clients to 1"), clients == 1, "{}", ran.out);
        seedfast(bug, &["replay", &out]).exits(1);
        seedfast(Bug::None, &["replay", &out]).prints("NOT REPRODUCED");
        let page = scratch.file("small.html");
        seedfast(Bug::None, &["show", &out, "--out", &page]).exits(0).prints("NOT REPRODUCED");
        let traces = scratch.file("small.json");
        seedfast(Bug::None, &["show", &out, "--otlp", &traces]).exits(0).prints("NOT REPRODUCED");
    }
}

#[test]
fn the_timeline_of_an_anomaly_shows_its_operations_as_values() {
    let scratch = Scratch::new("own-anomaly");
    let arguments = ["run", "echo", "--seeds", "0..1", "--no-shrink", "--out", scratch.path()];
    let ran = seedfast(Bug::Anomaly, &arguments).exits(1);
    ran.prints("requests Put(4)").prints("responds Done(4)").prints("responds Done(7)");
    ran.prints("writes Entry(4)").prints("sync done: Entry(4)").prints(" bytes at ");
    assert!(!ran.out.contains("Put(8)") && !ran.out.contains("4294967295"), "{}", ran.out);
}

#[test]
fn a_replay_shows_values_at_both_ends() {
    let ran = seedfast(Bug::None, &["replay", "echo", "0", "--verbose", "--check"]).exits(0);
    for value in ["Put(4)", "Entry(4)", "Done(4)", "long .."] {
        assert_eq!(ran.out.matches(value).count(), 2, "{value}: {}", ran.out);
    }
}

/// Logs a line every 100 ms, so that a judge finds a missed deadline during the run.
struct Ticker(&'static str);

impl TypedProcess for Ticker {
    type Message = ();

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.0 = if start.incarnation.0 > 1 { "stalls" } else { "serves" };
        self.timer(TimerId(0), cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        cx.log(format!("{} {}", cx.node, self.0));
        cx.set_timer(id, Duration::from_millis(100));
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
}

#[test]
fn a_deadline_that_is_missed_during_the_run_keeps_its_nodes() {
    let cluster = ProcessCluster::new("ticks", 3, |setup| Typed::new(Ticker(""), setup.nodes))
        .faults(&[FaultFamily::Crashes])
        .eventually("serves", |log| log.since_heal().iter().any(|line| line.contains("n0 serves")))
        .within(std::time::Duration::from_millis(300));
    let scenarios: [&'static dyn Scenario; 1] = [Box::leak(Box::new(cluster))];
    let scratch = Scratch::new("own-deadline");
    let arguments = ["run", "ticks", "--seeds", "0..50", "--no-shrink", "--json", "--out", scratch.path()];
    let seed = seedfast_over(&scenarios, &arguments).exits(1).json()["failed"][0]["seed"].to_string();
    let arguments = ["shrink", "ticks", &seed, "--out", &scratch.file("small.repro")];
    seedfast_over(&scenarios, &arguments).exits(0).prints("with 3 nodes");
}
