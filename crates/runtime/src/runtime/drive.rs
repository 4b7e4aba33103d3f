//! The loop that drives a process from a runtime. The simulated world and real machines run the same loop.
//!
//! Each round is one burst. The available inputs are collected (completions first, because they free resources that
//! other inputs wait for), then the clocks are sampled, and each input gets a turn. Requests of clients follow, as far as
//! these turns have left room, and [`Input::EndOfBurst`] gets the last turn.
//!
//! Only then do the outputs of all these turns take effect, in order. So a burst costs the runtime one submission, and a
//! crash loses a suffix of the outputs, as `crates/boundary/src/lib.rs` allows.

use super::clients::Clients;
use super::responses::BurstResponses;
use super::timers::ProcessTimers;
use super::{Alarm, Device, Endpoint, Runtime, remember};
use crate::id::{ClusterId, Incarnation, NodeId};
use crate::input::{Input, Start};
use crate::outbox::Outbox;
use crate::output::Output;
use crate::process::Process;
use crate::storage::{Completion, Failure};
use crate::time::{Instant, Now};
use alloc::boxed::Box;
use alloc::rc::Rc;
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::RefCell;
use core::future::poll_fn;
use core::pin::Pin;
use core::task::{Context, Poll, Waker};

/// Maximum number of inputs from one source in a burst, so that an open batch never waits long.
const MAX_INPUTS: usize = 1024;
/// Maximum number of bursts without a wait before the other tasks of the thread run. A process whose next input is
/// always available at once (from memory, from a timer that is already due, from an operation that is not supported)
/// would otherwise starve them.
const MAX_BURSTS: u32 = 4;

/// The connections of a driven process to the outside world.
pub struct Ports<R: Runtime, D = <R as Runtime>::Device> {
    /// The endpoint to its peers.
    pub endpoint: R::Endpoint,
    /// The devices, in the order of [`Start::devices`].
    pub devices: Vec<D>,
    /// The connections of its clients.
    pub clients: Clients,
    /// The signal that ends the drive.
    pub stop: Stop,
}

/// Creates the first input of a process that is driven over this endpoint and these devices.
pub fn start<R: Runtime>(
    runtime: &R,
    cluster: ClusterId,
    node: NodeId,
    endpoint: &R::Endpoint,
    devices: &[R::Device],
) -> Start {
    Start {
        // A runtime keeps no record of earlier incarnations; no safety property depends on this number.
        incarnation: Incarnation(1),
        entropy: runtime.entropy(),
        cluster,
        node,
        devices: devices.iter().map(Device::geometry).collect(),
        queue_depth: devices.iter().map(Device::queue_depth).sum(),
        frame_limit: endpoint.frame_limit(),
    }
}

/// Ends a [`drive`] from another task, between two bursts.
#[derive(Clone, Default)]
pub struct Stop(Rc<RefCell<StopState>>);

#[derive(Default)]
struct StopState {
    asked: bool,
    driver: Option<Waker>,
    /// What has to complete before the outputs of the current burst take effect.
    prerequisites: Vec<Pin<Box<dyn Future<Output = ()>>>>,
}

impl Stop {
    /// Requests the end.
    pub fn ask(&self) {
        let mut state = self.0.borrow_mut();
        state.asked = true;
        if let Some(driver) = state.driver.take() {
            driver.wake();
        }
    }

    pub(crate) fn is_requested(&self, cx: &Context<'_>) -> bool {
        let mut state = self.0.borrow_mut();
        if !state.asked {
            remember(&mut state.driver, cx);
        }
        state.asked
    }

    pub(crate) fn add_prerequisite(&self, prerequisite: Pin<Box<dyn Future<Output = ()>>>) {
        self.0.borrow_mut().prerequisites.push(prerequisite);
    }

    /// Ready with true once no prerequisite is left, or with false if the end is requested before that.
    fn poll_prerequisites(&self, cx: &mut Context<'_>) -> Poll<bool> {
        let mut pending = core::mem::take(&mut self.0.borrow_mut().prerequisites);
        pending.retain_mut(|prerequisite| prerequisite.as_mut().poll(cx).is_pending());
        if pending.is_empty() {
            return Poll::Ready(true);
        }
        self.0.borrow_mut().prerequisites.append(&mut pending);
        if self.is_requested(cx) { Poll::Ready(false) } else { Poll::Pending }
    }
}

/// An observer of every turn, such as the flight recorder.
pub trait Tap {
    /// Called before a turn with this input.
    fn input(&mut self, now: Now, input: &Input);

    /// Called after that turn with its outputs, before they take effect.
    fn outputs(&mut self, outputs: &[Output]);

    /// Called at the end of a burst, right before its outputs take effect.
    fn burst(&mut self);
}

/// Observes nothing.
impl Tap for () {
    fn input(&mut self, _: Now, _: &Input) {}
    fn outputs(&mut self, _: &[Output]) {}
    fn burst(&mut self) {}
}

/// Why a drive ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DriveEnd {
    /// The process halted. The reason is one sentence.
    Halted(String),
    /// [`Stop::ask`] was called.
    Stopped,
}

/// Drives `process` from `runtime` until the process halts or [`Stop::ask`] is called. `start` is its first input.
pub async fn drive<R: Runtime, P: Process + ?Sized>(
    runtime: &R,
    process: &mut P,
    start: Start,
    ports: &mut Ports<R>,
    tap: &mut (impl Tap + ?Sized),
) -> DriveEnd {
    drive_wrapped(runtime, process, start, ports, tap).await
}

/// Like [`drive`], for a host that has wrapped the devices of its runtime.
#[doc(hidden)]
pub async fn drive_wrapped<R: Runtime, P: Process + ?Sized>(
    runtime: &R,
    process: &mut P,
    start: Start,
    ports: &mut Ports<R, impl Device>,
    tap: &mut (impl Tap + ?Sized),
) -> DriveEnd {
    let mut drive = Drive {
        runtime,
        out: Outbox::new(runtime.observing()),
        spare: Vec::new(),
        inputs: Vec::new(),
        now: None,
        timers: ProcessTimers::default(),
        alarm: runtime.alarm(),
        halted: None,
        is_halting: false,
        responses: BurstResponses::of(&ports.clients),
        bursts: 0,
        shut: None,
    };
    drive.inputs.push(Input::Start(start));
    loop {
        drive.finish_burst(process, tap);
        if !poll_fn(|cx| ports.stop.poll_prerequisites(cx)).await {
            // The outputs are lost, as in a crash.
            tap.burst();
            return DriveEnd::Stopped;
        }
        drive.execute_outputs(ports, tap);
        if let Some(why) = drive.halted.take() {
            return DriveEnd::Halted(why);
        }
        if poll_fn(|cx| drive.poll_burst(cx, process, ports, tap)).await == PollOutcome::Stop {
            return DriveEnd::Stopped;
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum PollOutcome {
    Inputs,
    Stop,
}

struct Drive<'a, R: Runtime> {
    runtime: &'a R,
    out: Outbox,
    spare: Vec<Output>,
    inputs: Vec<Input>,
    /// The clock readings of the current burst, from its first input on.
    now: Option<Now>,
    timers: ProcessTimers,
    alarm: R::Alarm,
    halted: Option<String>,
    /// Whether a turn of this burst has output a halt. No turn follows it.
    is_halting: bool,
    responses: Option<BurstResponses>,
    /// Number of bursts since other tasks last ran.
    bursts: u32,
    /// When requests stop waiting for room in the process.
    shut: Option<Instant>,
}

impl<R: Runtime> Drive<'_, R> {
    /// Begins a burst with the inputs from devices and peers, and collects requests for it. The completions of operations
    /// that are not supported are already there and come first. Ready if there is any input, or a timer is due.
    fn poll_burst(
        &mut self,
        cx: &mut Context<'_>,
        process: &mut (impl Process + ?Sized),
        ports: &mut Ports<R, impl Device>,
        tap: &mut (impl Tap + ?Sized),
    ) -> Poll<PollOutcome> {
        if ports.stop.is_requested(cx) {
            return Poll::Ready(PollOutcome::Stop);
        }
        if self.bursts == MAX_BURSTS {
            self.bursts = 0;
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        for device in &mut ports.devices {
            let _ = device.poll_completed(cx, &mut self.inputs, MAX_INPUTS);
        }
        let _ = ports.endpoint.poll_receive(cx, &mut self.inputs, MAX_INPUTS);
        // These inputs may change the room: a late reply to a heartbeat makes a leader shrink its batches. No other task
        // runs meanwhile, so the requests have still arrived before the clocks are sampled (leases rely on that).
        self.run_inputs(process, tap);
        self.poll_clients(cx, process, &ports.clients);
        let due = self.alarm.poll_due(cx).is_ready();
        if due || self.now.is_some() || !self.inputs.is_empty() {
            self.bursts += 1;
            return Poll::Ready(PollOutcome::Inputs);
        }
        self.bursts = 0;
        Poll::Pending
    }

    /// Collects client requests as far as the process has room. Room becomes available only through an input, after
    /// which this is called again. Requests that find no room for too long are passed on, to be refused.
    fn poll_clients(&mut self, cx: &mut Context<'_>, process: &(impl Process + ?Sized), clients: &Clients) {
        // A forecast of responses needs the time at which each request is passed on.
        if self.shut.is_some() || self.responses.is_some() {
            clients.stop_waiting(self.runtime.now().monotonic);
        }
        let response_size = |group, request: &[u8]| process.response_size(group, request);
        let _ =
            clients.poll_within(cx, &mut self.inputs, MAX_INPUTS, |group| process.room(group), response_size);
        let shut = clients.update_waits(|| self.runtime.now().monotonic);
        if core::mem::replace(&mut self.shut, shut) != shut {
            self.alarm.set(self.timers.earliest().into_iter().chain(self.shut).min());
        }
    }

    /// Runs one turn for each input that was collected.
    fn run_inputs(&mut self, process: &mut (impl Process + ?Sized), tap: &mut (impl Tap + ?Sized)) {
        let mut inputs = core::mem::take(&mut self.inputs);
        let mut remaining = inputs.drain(..);
        while let Some(input) = remaining.next() {
            if let Some(responses) = &self.responses
                && responses.is_full()
                && matches!(input, Input::Request { .. })
            {
                // Requests are the last of the inputs.
                remaining
                    .by_ref()
                    .rev()
                    .chain([input])
                    .for_each(|request| responses.clients.take_back(request));
                break;
            }
            let now = *self.now.get_or_insert_with(|| self.runtime.now());
            self.turn(now, input, process, tap);
        }
        drop(remaining);
        self.inputs = inputs;
    }

    /// Runs one turn for each remaining input, one for each due timer, and one for the end of the burst.
    fn finish_burst(&mut self, process: &mut (impl Process + ?Sized), tap: &mut (impl Tap + ?Sized)) {
        self.run_inputs(process, tap);
        let mut any = self.now.is_some();
        let now = self.now.take().unwrap_or_else(|| self.runtime.now());
        // Timers come last, because an input of this burst may have changed or cancelled them. Their number is bounded,
        // because a timer may set itself to an instant that has passed; the alarm triggers the others.
        for _ in 0..MAX_INPUTS {
            let Some(id) = self.timers.take_due(now.monotonic) else { break };
            any = true;
            self.turn(now, Input::Timer { id }, process, tap);
            if self.responses.as_ref().is_some_and(BurstResponses::is_full) {
                break;
            }
        }
        if any {
            self.turn(now, Input::EndOfBurst, process, tap);
        }
    }

    fn turn(
        &mut self,
        now: Now,
        input: Input,
        process: &mut (impl Process + ?Sized),
        tap: &mut (impl Tap + ?Sized),
    ) {
        if self.is_halting {
            return;
        }
        let before = self.out.outputs().len();
        tap.input(now, &input);
        let bytes = input.bytes();
        match &self.responses {
            Some(responses) => responses.bound(&mut self.out, |out| process.turn(now, input, out)),
            None => process.turn(now, input, &mut self.out),
        }
        self.out.pool().recycle(bytes);
        let outputs = &self.out.outputs()[before..];
        tap.outputs(outputs);
        // Timers are set at once: a later turn of this burst must not get one that this turn cancelled.
        for output in outputs {
            match output {
                Output::Timer { id, at } => self.timers.set(*id, *at),
                Output::Halt { .. } => self.is_halting = true,
                _ => {}
            }
        }
        if let Some(responses) = &mut self.responses {
            responses.count(&mut self.out.outputs_mut()[before..]);
        }
    }

    /// Carries out the outputs of the burst.
    fn execute_outputs(&mut self, ports: &mut Ports<R, impl Device>, tap: &mut (impl Tap + ?Sized)) {
        for device in &mut ports.devices {
            device.reclaim(&mut self.out);
        }
        ports.endpoint.reclaim(&mut self.out);
        let mut outputs = core::mem::take(&mut self.spare);
        self.out.swap(&mut outputs);
        tap.burst();
        for output in outputs.drain(..) {
            self.execute_output(output, ports);
            if self.halted.is_some() {
                break;
            }
        }
        outputs.clear();
        self.spare = outputs;
        if let Some(responses) = &mut self.responses {
            if responses.is_full() {
                // The connections send these responses, or release them, before more are produced.
                self.bursts = MAX_BURSTS;
            }
            responses.bytes = 0;
        }
        self.alarm.set(self.timers.earliest().into_iter().chain(self.shut).min());
    }

    fn execute_output(&mut self, output: Output, ports: &mut Ports<R, impl Device>) {
        match output {
            Output::Send { to, kind, group, frame } => ports.endpoint.send(to, kind, group, frame),
            // It was set at the end of the turn.
            Output::Timer { .. } => {}
            Output::Submit { op, device, chain, durability } => {
                match ports.devices.get_mut(usize::from(device.0)) {
                    Some(device) => device.submit(op, chain, durability),
                    None => panic!("the process wrote to {device:?}, which it was never given"),
                }
            }
            Output::Read { op, device, range } => match ports.devices.get_mut(usize::from(device.0)) {
                Some(device) => device.read(op, range),
                None => panic!("the process read from {device:?}, which it was never given"),
            },
            Output::Respond { connection, bytes } => ports.clients.respond(connection, bytes),
            Output::Observe { kind, bytes } => {
                self.runtime.observe(kind, &bytes);
                self.out.pool().recycle(bytes);
            }
            // One-sided operations need a device that supports them. Without one they fail, which the boundary allows.
            Output::RemoteWrite { op, .. } | Output::Grant { op, .. } | Output::Revoke { op, .. } => {
                let address_of = |node| ports.endpoint.address_of(node);
                if !ports.devices.iter_mut().any(|device| device.one_sided(&output, &address_of)) {
                    self.inputs.push(Input::Completed { op, result: Completion::Failed(Failure::Device) });
                }
            }
            Output::Peer { node, address } => ports.endpoint.peer(node, address.as_deref()),
            Output::Halt { why } => self.halted = Some(String::from_utf8_lossy(&why).into_owned()),
        }
    }
}
