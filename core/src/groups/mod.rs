//! Several replicated groups in one process, on one transport, one device and one table of timers
//! (`crates/boundary/src/lib.rs`, "Several groups in one process").
//!
//! Each group is an unchanged [`Process`]. [`Groups`] passes each input to the one that it concerns, and translates the
//! timers, operations and offsets in its outputs.

mod device;
#[cfg(test)]
mod tests;

pub use device::share;

use crate::id::{DeviceId, GroupId, Kind, MAX_NODES, ObservationKind, TimerId};
use crate::input::{ControlCommand, Input, Start};
use crate::outbox::Outbox;
use crate::output::Output;
use crate::process::{Process, Room};
use crate::random::mix;
use crate::time::Now;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Display;
use device::SharedDevice;

/// Maximum number of groups in one process.
pub const MAX_GROUPS: usize = 32;
/// Number of timer ids that each group may use.
const TIMERS: u16 = 256;

/// Returns the text of an operator's command for one of several groups. Other commands go to the first one.
pub fn addressed(group: GroupId, command: impl Display) -> String {
    format!("group {} {command}", group.0)
}

/// The processes of groups with consecutive ids. All of them stop if one does.
///
/// If there are several, each observation begins with the index of its group in one byte, except for probes and
/// contracts. They may use only the first device, and no one-sided operations.
pub struct Groups<P> {
    first: GroupId,
    processes: Vec<P>,
    device: SharedDevice,
    /// The groups that had an input in this burst, as a bit set. Idle groups cost a burst nothing.
    active: u32,
    /// For each node, the groups that have removed it, as a bit set.
    removed: [u32; MAX_NODES],
    is_halted: bool,
    /// Reused for the outputs of one turn.
    outputs: Vec<Output>,
}

impl<P: Process> Groups<P> {
    /// Combines the processes of the groups from `first` on.
    ///
    /// # Panics
    /// If there is no process, or there are more than [`MAX_GROUPS`].
    pub fn new(first: GroupId, processes: Vec<P>) -> Self {
        assert!((1..=MAX_GROUPS).contains(&processes.len()), "a process has 1 to {MAX_GROUPS} groups");
        let (device, removed) = (SharedDevice::default(), [0; MAX_NODES]);
        Groups { first, processes, device, active: 0, removed, is_halted: false, outputs: Vec::new() }
    }

    /// Returns the processes.
    pub fn into_inner(self) -> Vec<P> {
        self.processes
    }

    fn find(&self, group: GroupId) -> Option<usize> {
        Some(group.0.checked_sub(self.first.0)? as usize).filter(|index| *index < self.processes.len())
    }

    /// The index of the process for frames and requests of `group`. Those of an unknown group go to the first one,
    /// which refuses and counts them like any that are not its own (I17).
    fn index(&self, group: GroupId) -> usize {
        self.find(group).unwrap_or(0)
    }

    fn start(&mut self, now: Now, start: &Start, out: &mut Outbox) {
        let count = self.processes.len();
        let geometry = share(&start.devices[0], count);
        self.device = SharedDevice::new(start.incarnation, &geometry);
        for index in 0..count {
            // With equal election timeouts, the same node would win in all groups.
            let salt = mix(index as u64).to_le_bytes();
            let entropy = core::array::from_fn(|at| start.entropy[at] ^ salt[at % 8]);
            let (devices, queue_depth) = (Vec::from([geometry]), (start.queue_depth / count as u32).max(1));
            self.run(index, now, Input::Start(Start { entropy, devices, queue_depth, ..*start }), out);
        }
    }

    /// Returns the index of the group that a command is [`addressed`] to, and the command without the address.
    fn addressee(&self, command: &ControlCommand) -> Option<(usize, ControlCommand)> {
        let ControlCommand { connection, bytes } = command;
        let (group, rest) = core::str::from_utf8(bytes).ok()?.strip_prefix("group ")?.split_once(' ')?;
        let bytes = bytes.slice(bytes.len() - rest.len(), bytes.len());
        Some((self.find(GroupId(group.parse().ok()?))?, ControlCommand { connection: *connection, bytes }))
    }

    /// Runs one turn of one group.
    fn run(&mut self, index: usize, now: Now, input: Input, out: &mut Outbox) {
        if self.is_halted {
            return;
        }
        self.active |= 1 << index;
        let (earlier, mut outputs) = (out.outputs().len(), core::mem::take(&mut self.outputs));
        self.processes[index].turn(now, input, out);
        outputs.extend(out.outputs_mut().drain(earlier..));
        outputs.drain(..).for_each(|output| self.translate(index, output, out));
        self.outputs = outputs;
    }

    fn translate(&mut self, index: usize, output: Output, out: &mut Outbox) {
        match output {
            Output::Timer { id, at } => {
                assert!(id.0 < TIMERS, "a group may use the timers below {TIMERS}");
                out.timer(TimerId(index as u16 * TIMERS + id.0), at);
            }
            Output::Submit { op, device: DeviceId(0), chain, durability } => {
                self.device.submit((index, op), chain, durability, out);
            }
            Output::Read { op, device: DeviceId(0), range } => self.device.read((index, op), range, out),
            // The groups change their members one after another, and the last one still needs the connection.
            Output::Peer { node, address: None } => {
                let removed = &mut self.removed[usize::from(node.0)];
                *removed |= 1 << index;
                if removed.count_ones() as usize == self.processes.len() {
                    out.push(output);
                }
            }
            Output::Halt { why } => {
                self.is_halted = true;
                out.halt(&format!(
                    "group {}: {}",
                    self.first.0 + index as u32,
                    String::from_utf8_lossy(&why)
                ));
            }
            Output::Send { .. }
            | Output::Respond { .. }
            | Output::Peer { .. }
            | Output::Observe { kind: ObservationKind::PROBE | ObservationKind::CONTRACT, .. } => {
                out.push(output)
            }
            Output::Observe { kind, bytes } => {
                out.observe(kind, |wrapped| {
                    wrapped.push(index as u8);
                    wrapped.extend_from_slice(&bytes);
                });
                out.pool().recycle(bytes);
            }
            Output::Submit { .. }
            | Output::Read { .. }
            | Output::RemoteWrite { .. }
            | Output::Grant { .. }
            | Output::Revoke { .. } => panic!("a group used a device that it was not given"),
        }
    }

    fn end_burst(&mut self, now: Now, out: &mut Outbox) {
        while self.active != 0 {
            let index = self.active.trailing_zeros() as usize;
            self.run(index, now, Input::EndOfBurst, out);
            self.active &= !(1 << index);
        }
        if !self.is_halted {
            self.device.start_sync(out);
        }
    }
}

impl<P: Process> Process for Groups<P> {
    #[deny(clippy::wildcard_enum_match_arm)]
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        // A single group shares nothing, so it pays for no translation.
        if let [only] = &mut self.processes[..] {
            return only.turn(now, input, out);
        }
        match input {
            Input::Start(start) => self.start(now, &start, out),
            Input::Receive { group, .. } | Input::Request { group, .. } => {
                self.run(self.index(group), now, input, out)
            }
            Input::Timer { id } => {
                self.run((id.0 / TIMERS).into(), now, Input::Timer { id: TimerId(id.0 % TIMERS) }, out)
            }
            Input::Completed { op, mut result } => {
                while let Some((index, op)) = self.device.next_owner(op) {
                    self.run(index, now, Input::Completed { op, result: result.clone() }, out);
                    result = self.device.result_of_joined(result);
                }
            }
            Input::Control(command) => {
                let (index, command) = self.addressee(&command).unwrap_or((0, command));
                self.run(index, now, Input::Control(command), out);
            }
            Input::Writable { .. } | Input::Closed { .. } | Input::QueueRelease(_) => {
                (0..self.processes.len()).for_each(|index| self.run(index, now, input.clone(), out));
            }
            Input::EndOfBurst => self.end_burst(now, out),
            // No group has granted access to its memory.
            Input::Landed { .. } => {}
            _ => unreachable!("the input `{}` has no group", input.name()),
        }
    }

    fn room(&self, group: GroupId) -> Room {
        self.find(group).map_or(Room::ANY, |index| self.processes[index].room(group))
    }

    fn response_size(&self, group: GroupId, request: &[u8]) -> usize {
        self.find(group).map_or(0, |index| self.processes[index].response_size(group, request))
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        self.processes[0].describe(kind, frame)
    }
}
