//! The devices given in [`Start`], named `disk0`, `disk1` and so on.
//!
//! A device is opened by one handle at a time. Operations are submitted to the world under identifiers that are
//! unique in this incarnation, so that several users need no coordination; a completion carries the identifier that
//! its user gave. After a failed sync, a handle reports every later one as failed, too, as on a real machine.

use crate::alarms::wake;
use crate::runtime::{SimRuntime, wait};
use seedfast_boundary::storage::Chain;
use seedfast_boundary::{
    Completion, DeviceId, Durability, Failure, Geometry, Incarnation, Input, OperationId, Outbox, Range,
    Start,
};
use seedfast_runtime::runtime::{Device, Error};
use seedfast_sim::BTreeMap;
use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};

#[derive(Default)]
struct DeviceState {
    open: bool,
    /// Whether a sync has failed since the device was opened.
    failed: bool,
    /// Number of operations in flight, including those of a dropped handle.
    in_flight: usize,
    completed: VecDeque<Input>,
    waker: Option<Waker>,
    /// Tasks that wait until the device is idle to open it.
    openers: Vec<Waker>,
}

struct DeviceOperation {
    device: usize,
    name: OperationId,
    /// Whether the operation ends with a sync.
    syncs: bool,
    /// Whether the operation's handle was dropped.
    forgotten: bool,
}

/// The devices of one incarnation.
#[derive(Default)]
pub(crate) struct DeviceTable {
    incarnation: Incarnation,
    geometries: Vec<Geometry>,
    queue_depth: u32,
    ports: Vec<DeviceState>,
    next: u32,
    operations: BTreeMap<u32, DeviceOperation>,
}

impl DeviceTable {
    pub(crate) fn start(&mut self, start: &Start) {
        self.incarnation = start.incarnation;
        self.geometries.clone_from(&start.devices);
        self.queue_depth = start.queue_depth;
        self.ports.resize_with(start.devices.len(), DeviceState::default);
    }

    pub(crate) fn find(&self, name: &str) -> Result<usize, Error> {
        let number = name.strip_prefix("disk").and_then(|number| number.parse::<usize>().ok());
        number.filter(|number| *number < self.ports.len()).ok_or_else(|| Error::NotFound(name.into()))
    }

    /// Ready once no operation of a dropped handle is in flight, or if the device is open.
    pub(crate) fn poll_idle(&mut self, device: usize, cx: &mut Context<'_>) -> Poll<()> {
        let port = &mut self.ports[device];
        if port.open || port.in_flight == 0 {
            return Poll::Ready(());
        }
        port.openers.push(cx.waker().clone());
        Poll::Pending
    }

    fn admit(&mut self, device: usize, name: OperationId, syncs: bool) -> OperationId {
        self.next = self.next.wrapping_add(1);
        self.ports[device].in_flight += 1;
        self.operations.insert(self.next, DeviceOperation { device, name, syncs, forgotten: false });
        OperationId { incarnation: self.incarnation, number: self.next }
    }

    /// Handles a completion. Those of operations that a former incarnation submitted are ignored.
    pub(crate) fn completed(&mut self, op: OperationId, result: Completion) {
        if op.incarnation != self.incarnation {
            return;
        }
        let Some(operation) = self.operations.remove(&op.number) else { return };
        let port = &mut self.ports[operation.device];
        port.in_flight -= 1;
        if !operation.forgotten {
            port.failed |= result == Completion::Failed(Failure::Device);
            let result = match result {
                Completion::Done if port.failed && operation.syncs => Completion::Failed(Failure::Device),
                result => result,
            };
            port.completed.push_back(Input::Completed { op: operation.name, result });
            wake(&mut port.waker);
        } else if port.in_flight == 0 {
            port.openers.drain(..).for_each(Waker::wake);
        }
    }
}

/// An open device.
pub struct SimDevice {
    runtime: SimRuntime,
    device: usize,
}

impl SimDevice {
    pub(crate) fn open(runtime: SimRuntime, device: usize, name: &str) -> Result<Self, Error> {
        let mut devices = runtime.0.devices.borrow_mut();
        if core::mem::replace(&mut devices.ports[device].open, true) {
            return Err(Error::InUse(name.into()));
        }
        devices.ports[device].failed = false;
        drop(devices);
        Ok(SimDevice { runtime, device })
    }

    fn name(&self, op: OperationId, syncs: bool) -> (OperationId, DeviceId) {
        (self.runtime.0.devices.borrow_mut().admit(self.device, op, syncs), DeviceId(self.device as u8))
    }
}

impl Device for SimDevice {
    fn geometry(&self) -> Geometry {
        self.runtime.0.devices.borrow().geometries[self.device]
    }

    fn queue_depth(&self) -> u32 {
        let devices = self.runtime.0.devices.borrow();
        // The world's limit applies to all devices of a node together.
        (devices.queue_depth / devices.ports.len() as u32).max(1)
    }

    fn submit(&mut self, op: OperationId, chain: Chain, durability: Durability) {
        let (op, device) = self.name(op, durability == Durability::Durable);
        self.runtime.0.out.borrow_mut().submit(op, device, chain, durability);
    }

    fn read(&mut self, op: OperationId, range: Range) {
        let (op, device) = self.name(op, false);
        self.runtime.0.out.borrow_mut().read(op, device, range);
    }

    fn poll_completed(&mut self, cx: &mut Context<'_>, into: &mut Vec<Input>, most: usize) -> Poll<()> {
        let port = &mut self.runtime.0.devices.borrow_mut().ports[self.device];
        let count = port.completed.len().min(most);
        into.extend(port.completed.drain(..count));
        wait(count > 0, &mut port.waker, cx)
    }

    fn reclaim(&mut self, _: &mut Outbox) {}
}

impl Drop for SimDevice {
    fn drop(&mut self) {
        let devices = &mut *self.runtime.0.devices.borrow_mut();
        let mine = devices.operations.values_mut().filter(|operation| operation.device == self.device);
        mine.for_each(|operation| operation.forgotten = true);
        let port = &mut devices.ports[self.device];
        port.open = false;
        port.completed.clear();
        port.waker = None;
    }
}
