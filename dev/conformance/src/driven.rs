//! Conformance of a driven process: it receives the inputs that the boundary guarantees, in the guaranteed order.

mod auditor;

use super::kit::{pause, until, yield_now};
use super::messages::join;
use super::{Case, CaseResult, Site, case, claim, machine};
use auditor::Auditor;
use seedfast_core::buffer::Buffer;
use seedfast_core::id::{GroupId, Incarnation, Kind, NodeId, OperationId, PeerSet, SessionId, TimerId};
use seedfast_core::input::{Input, Start};
use seedfast_core::outbox::Outbox;
use seedfast_core::output::Output;
use seedfast_core::process::Process;
use seedfast_core::runtime::clients::Clients;
use seedfast_core::runtime::drive::{DriveEnd, Ports, Stop, Tap, drive};
use seedfast_core::runtime::{Device, Endpoint, Runtime};
use seedfast_core::time::Now;
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;

pub(super) fn cases<R: Runtime>() -> Vec<Case<R>> {
    vec![
        case!(a_process_receives_the_guaranteed_inputs).on_machines(2),
        case!(a_drive_ends_when_it_is_stopped),
        case!(a_timer_that_is_always_due_does_not_starve_requests),
        case!(a_process_that_is_never_idle_lets_other_tasks_run),
        case!(a_dropped_connection_is_closed_and_frees_its_requests),
    ]
}

const GROUP: GroupId = GroupId(3);
const KIND: Kind = Kind(9);
/// The auditor is done after this many timers, frames, completions and requests, each.
const ENOUGH: u32 = 40;

/// A process that is never idle: it requests an operation that is not supported, or sets a timer that is already due.
/// Either way the next input is available at once, and it repeats the request.
struct Busy {
    timer: bool,
    /// Number of requests that remain.
    left: u32,
}

impl Process for Busy {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if !matches!(input, Input::EndOfBurst) {
            return;
        }
        match self.left.checked_sub(1) {
            None => out.halt("no other task ran"),
            Some(left) if self.timer => {
                self.left = left;
                out.timer(TimerId(0), Some(now.monotonic));
            }
            Some(left) => {
                self.left = left;
                let op = OperationId { incarnation: Incarnation(5), number: left };
                out.push(Output::Revoke { op, region: 1 });
            }
        }
    }
}

/// Checks from outside that every burst ends with [`Input::EndOfBurst`] before its outputs take effect.
#[derive(Default)]
struct BurstChecker {
    last_was_end: bool,
    bursts: u32,
    broken: Option<String>,
}

impl Tap for BurstChecker {
    fn input(&mut self, _: Now, input: &Input) {
        self.last_was_end = matches!(input, Input::EndOfBurst);
    }

    fn outputs(&mut self, _: &[Output]) {}

    fn burst(&mut self) {
        self.bursts += 1;
        if !self.last_was_end {
            self.broken.get_or_insert("a burst ended without `EndOfBurst`".into());
        }
    }
}

fn start<R: Runtime>(runtime: &R, site: &Site, ports: &Ports<R>) -> Start {
    Start {
        incarnation: Incarnation(5),
        entropy: runtime.entropy(),
        cluster: site.cluster,
        node: site.me,
        devices: ports.devices.iter().map(Device::geometry).collect(),
        queue_depth: ports.devices.iter().map(Device::queue_depth).min().unwrap_or(0),
        frame_limit: ports.endpoint.frame_limit(),
    }
}

async fn ports<R: Runtime>(runtime: &R, site: &Site) -> Result<Ports<R>, String> {
    let endpoint = join(runtime, site).await?;
    let mut devices = Vec::new();
    for name in &site.devices {
        devices.push(runtime.device(name).await.map_err(|error| format!("opening {name}: {error}"))?);
    }
    Ok(Ports { endpoint, devices, clients: Clients::new(4), stop: Stop::default() })
}

/// Sends requests to the process, one after the other, and checks the responses.
fn keep_asking<R: Runtime>(runtime: &R, clients: &Clients, broken: &Rc<RefCell<Option<String>>>) {
    let (clients, broken, inner) = (clients.clone(), broken.clone(), runtime.clone());
    runtime.spawn(async move {
        let connection = clients.connect();
        for sequence in 1..=u64::MAX {
            let bytes = Buffer::from(vec![sequence as u8; sequence as usize % 50]);
            connection.request(GROUP, SessionId(4), sequence, bytes.clone());
            let mut answers = Vec::new();
            poll_fn(|cx| connection.poll_answers(cx, &mut answers)).await;
            let right =
                answers.len() == 1 && answers[0][..8] == sequence.to_le_bytes() && answers[0][8..] == *bytes;
            if !right {
                broken
                    .borrow_mut()
                    .get_or_insert(format!("the responses to request {sequence} are {answers:?}"));
            }
            if sequence % 8 == 0 {
                pause(&inner, 1).await;
            }
        }
    });
}

/// Returns the first error that the tap, the process or the client found, if any.
fn found(watch: BurstChecker, auditor: Auditor, others: &RefCell<Option<String>>) -> CaseResult {
    match watch.broken.or(auditor.broken).or(others.take()) {
        Some(broken) => Err(broken),
        None => Ok(()),
    }
}

/// Bursts that end, timers that are set and due, completions once each, requests, frames, both clocks.
async fn a_process_receives_the_guaranteed_inputs<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    let mut ports = ports(&runtime, &site).await?;
    let (broken, mut watch, mut auditor) = (Rc::default(), BurstChecker::default(), Auditor::new(false));
    auditor.me = site.me;
    auditor.peers = site.members.iter().map(|(node, _)| *node).collect();
    keep_asking(&runtime, &ports.clients, &broken);
    let start = start(&runtime, &site, &ports);
    let ended = drive(&runtime, &mut auditor, start, &mut ports, &mut watch).await;
    claim!(ended == DriveEnd::Halted("enough".into()), "the drive ended with {ended:?}");
    // The peer may still wait for the report that this node is done.
    let (inner, me, peers, mut endpoint) = (runtime.clone(), site.me, auditor.peers, ports.endpoint);
    runtime.spawn(async move {
        loop {
            endpoint.send(peers, KIND, GROUP, Buffer::from(vec![me.0, 1]));
            pause(&inner, 5).await;
        }
    });
    found(watch, auditor, &broken)
}

/// `Stop` ends an idle drive and a busy one.
async fn a_drive_ends_when_it_is_stopped<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    for busy in [false, true] {
        let mut ports = ports(&runtime, &site).await?;
        let (broken, mut watch, mut auditor) = (Rc::default(), BurstChecker::default(), Auditor::new(busy));
        let (stop, inner) = (ports.stop.clone(), runtime.clone());
        runtime.spawn(async move {
            pause(&inner, 5).await;
            stop.ask();
        });
        let start = start(&runtime, &site, &ports);
        let ended = drive(&runtime, &mut auditor, start, &mut ports, &mut watch).await;
        claim!(ended == DriveEnd::Stopped, "the drive ended with {ended:?}");
        claim!(watch.bursts > 0, "the drive ended before it began");
        found(watch, auditor, &broken)?;
    }
    Ok(())
}

/// A timer that is always due does not starve requests.
async fn a_timer_that_is_always_due_does_not_starve_requests<R: Runtime>(
    runtime: R,
    site: Site,
) -> CaseResult {
    let mut ports = ports(&runtime, &site).await?;
    let (broken, mut watch, mut auditor) = (Rc::default(), BurstChecker::default(), Auditor::new(true));
    let (stop, clients, inner) = (ports.stop.clone(), ports.clients.clone(), runtime.clone());
    let answered = Rc::new(Cell::new(0));
    let count = answered.clone();
    runtime.spawn(async move {
        let connection = clients.connect();
        for sequence in 0..20 {
            connection.request(GROUP, SessionId(4), sequence, Buffer::new());
            let mut answers = Vec::new();
            poll_fn(|cx| connection.poll_answers(cx, &mut answers)).await;
            count.set(count.get() + answers.len());
            pause(&inner, 1).await;
        }
        stop.ask();
    });
    let start = start(&runtime, &site, &ports);
    let ended = drive(&runtime, &mut auditor, start, &mut ports, &mut watch).await;
    claim!(ended == DriveEnd::Stopped, "the drive ended with {ended:?}");
    claim!(answered.get() == 20, "{} of 20 requests were answered", answered.get());
    claim!(auditor.fired > 1, "the timer fired only once");
    found(watch, auditor, &broken)
}

/// A process that always has an input does not starve other tasks of its thread.
async fn a_process_that_is_never_idle_lets_other_tasks_run<R: Runtime>(runtime: R, site: Site) -> CaseResult {
    for timer in [false, true] {
        let mut ports = ports(&runtime, &site).await?;
        let stop = ports.stop.clone();
        runtime.spawn(async move {
            for _ in 0..10 {
                yield_now().await;
            }
            stop.ask();
        });
        let start = start(&runtime, &site, &ports);
        let mut busy = Busy { timer, left: 100_000 };
        let ended = drive(&runtime, &mut busy, start, &mut ports, &mut ()).await;
        claim!(ended == DriveEnd::Stopped, "by timers: {timer}; the drive ended with {ended:?}");
    }
    Ok(())
}

/// `Closed` follows the end of a connection, and the number of its requests is bounded.
async fn a_dropped_connection_is_closed_and_frees_its_requests<R: Runtime>(
    runtime: R,
    site: Site,
) -> CaseResult {
    let mut ports = ports(&runtime, &site).await?;
    let (broken, mut watch, mut auditor) = (Rc::default(), BurstChecker::default(), Auditor::new(false));
    // The process never halts by itself, because no peer reports that it is done.
    auditor.me = site.me;
    auditor.peers = PeerSet::one(NodeId(60));
    let (stop, clients, inner) = (ports.stop.clone(), ports.clients.clone(), runtime.clone());
    let others: Rc<RefCell<Option<String>>> = Rc::clone(&broken);
    let closed = auditor.closed.clone();
    runtime.spawn(async move {
        for round in 0..10 {
            let connection = clients.connect();
            let mut asked = 0;
            while connection.has_room() {
                asked += 1;
                connection.request(GROUP, SessionId(4), asked, Buffer::new());
            }
            if asked != 4 || clients.in_flight() != 4 {
                others.borrow_mut().get_or_insert(format!("{asked} requests are in flight, not 4"));
            }
            if round % 2 == 0 {
                let mut answers = Vec::new();
                while answers.len() < 4 {
                    poll_fn(|cx| connection.poll_answers(cx, &mut answers)).await;
                }
            }
            drop(connection);
            if clients.in_flight() != 0 {
                others
                    .borrow_mut()
                    .get_or_insert("the requests of a dropped connection are still counted".into());
            }
        }
        until(&inner, || closed.get() >= 10).await;
        stop.ask();
    });
    let start = start(&runtime, &site, &ports);
    let ended = drive(&runtime, &mut auditor, start, &mut ports, &mut watch).await;
    claim!(ended == DriveEnd::Stopped, "the drive ended with {ended:?}");
    claim!(auditor.closed.get() == 10, "{} of 10 connections were closed", auditor.closed.get());
    found(watch, auditor, &broken)
}
