//! The side of a call that belongs to its caller: the process, its memory, its clock, and the call's progress.

use super::processes::NodeProcess;
use super::{Awaited, CallResult, CallState, CallStop};
use crate::kernel::base::ObjectId;
use crate::platform::{AddressSpace, ClockPage, PlainData, Unpadded, sys_plain};

/// The process whose call is being attempted. A handler gets this, and the subsystems that it needs.
pub(super) struct Caller {
    pub(super) process: Box<NodeProcess>,
    pub(super) call: CallState,
    /// The number of the kernel's turn in which the attempt is made.
    pub(super) turn: u64,
    /// The monotonic clock at the beginning of that turn.
    pub(super) turn_began: u64,
    /// The world's reading of that clock, which the node's own may be ahead of.
    pub(super) world_time: u64,
    /// Whether a fault may still set the wall clock.
    pub(super) may_clock_step: bool,
    /// The latest deadline of any call that has waited for the wall clock.
    pub(super) last_wall_deadline: u64,
    /// The bytes that the call transfers.
    pub(super) scratch: Vec<u8>,
    /// The bytes on their way from one object to another, as in `splice`.
    pub(super) staged: Vec<u8>,
    /// The objects that [`Awaited::Polled`] stands for.
    pub(super) polled: Vec<ObjectId>,
}

impl Caller {
    pub(super) fn new(space: AddressSpace) -> Self {
        Caller {
            process: NodeProcess::first(space),
            call: CallState::default(),
            turn: 0,
            turn_began: 0,
            world_time: 0,
            may_clock_step: false,
            last_wall_deadline: 0,
            scratch: Vec::new(),
            staged: Vec::new(),
            polled: Vec::new(),
        }
    }

    #[inline]
    pub(super) fn clock(&mut self) -> &mut ClockPage {
        self.process.space.clock()
    }

    /// The reading of the monotonic clock.
    #[inline]
    pub(super) fn now(&self) -> u64 {
        self.process.space.monotonic()
    }

    /// Waits for an event until `timeout` nanoseconds after the first attempt, or forever. Returns when they are over.
    #[inline]
    pub(super) fn wait_at_most(&mut self, awaited: Awaited, timeout: Option<u64>) -> CallResult<()> {
        let now = self.now();
        match timeout.map(|timeout| *self.call.deadline.get_or_insert(now.saturating_add(timeout))) {
            Some(deadline) if deadline <= now => Ok(()),
            _ => Err(CallStop::Wait(awaited)),
        }
    }

    /// Continues the call in a later turn, at least `nanos` from now.
    pub(super) fn pause(&mut self, nanos: u64) -> CallStop {
        self.call.paused = Some((self.turn, self.now() + nanos));
        CallStop::Wait(Awaited::Time)
    }

    /// Makes a call take simulated time. A loop that starts processes would otherwise cost minutes for a simulated second.
    pub(super) fn take_time(&mut self, nanos: u64) -> CallResult<()> {
        if self.call.begin() { Err(self.pause(nanos)) } else { Ok(()) }
    }

    /// Lends memory of the program for reading.
    #[inline(always)]
    pub(super) fn bytes(&mut self, address: usize, length: usize) -> CallResult<&[u8]> {
        Ok(self.process.space.bytes(address, length)?)
    }

    /// Lends memory of the program for writing.
    #[inline(always)]
    pub(super) fn writable(&mut self, address: usize, length: usize) -> CallResult<&mut [u8]> {
        Ok(self.process.space.writable(address, length)?)
    }

    /// Reads a string, without its terminator.
    pub(super) fn string(&mut self, address: usize) -> CallResult<Vec<u8>> {
        Ok(self.process.space.string(address)?)
    }

    /// Reads a number, an array or a whole structure.
    #[inline]
    pub(super) fn get<T: PlainData>(&mut self, address: usize) -> CallResult<T> {
        self.bytes(address, size_of::<T>()).map(sys_plain::decode)
    }

    #[inline]
    pub(super) fn get_u32(&mut self, address: usize) -> CallResult<u32> {
        self.get(address)
    }

    #[inline]
    pub(super) fn get_word(&mut self, address: usize) -> CallResult<usize> {
        self.get(address)
    }

    /// Writes bytes.
    #[inline]
    pub(super) fn put(&mut self, address: usize, bytes: &[u8]) -> CallResult<()> {
        self.writable(address, bytes.len())?.copy_from_slice(bytes);
        Ok(())
    }

    /// Writes a number, an array or a structure without padding.
    #[inline]
    pub(super) fn put_value<T: Unpadded>(&mut self, address: usize, value: T) -> CallResult<()> {
        self.put(address, sys_plain::bytes_of(&value))
    }

    /// Writes a structure that consists of zeros and of the fields that `fill` sets.
    #[inline]
    pub(super) fn put_struct<T: PlainData>(
        &mut self,
        address: usize,
        fill: impl FnOnce(&mut T),
    ) -> CallResult<()> {
        sys_plain::encode(self.writable(address, size_of::<T>())?, fill);
        Ok(())
    }
}
