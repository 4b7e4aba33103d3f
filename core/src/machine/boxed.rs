//! A machine behind a pointer, so that scenes and servers are compiled once and not for each machine.

use super::{Chunk, ChunkedMachine, CommandSupport, TimeStep};
use crate::codec::Malformed;
use crate::time::{Duration, WallTime};
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::any::Any;

trait AnyMachine: ChunkedMachine + Any {}

impl<M: ChunkedMachine + Any> AnyMachine for M {}

/// A machine of any type.
pub struct BoxedMachine(Box<dyn AnyMachine>);

impl BoxedMachine {
    /// Boxes a machine.
    pub fn new(machine: impl ChunkedMachine + 'static) -> Self {
        BoxedMachine(Box::new(machine))
    }

    /// Returns the machine if it has type `M`.
    pub fn downcast<M: 'static>(&self) -> Option<&M> {
        (&*self.0 as &dyn Any).downcast_ref()
    }
}

// A method that is not forwarded would silently get the trait's default.
#[deny(clippy::missing_trait_methods)]
impl ChunkedMachine for BoxedMachine {
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        self.0.apply(time, command, reply);
    }

    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        self.0.query(query, reply);
    }

    fn advance(&mut self, time: WallTime) {
        self.0.advance(time);
    }

    fn is_outdated(&self, now: WallTime, query: Option<&[u8]>) -> bool {
        self.0.is_outdated(now, query)
    }

    fn counts_elapsed_time(&self) -> bool {
        self.0.counts_elapsed_time()
    }

    fn advance_by(&mut self, time: WallTime, step: TimeStep) {
        self.0.advance_by(time, step);
    }

    fn is_outdated_after(&self, step: TimeStep, query: Option<&[u8]>) -> bool {
        self.0.is_outdated_after(step, query)
    }

    fn needs_agreed_time(&self, command: &[u8]) -> bool {
        self.0.needs_agreed_time(command)
    }

    fn is_too_costly(&self, command: &[u8], pending: usize) -> bool {
        self.0.is_too_costly(command, pending)
    }

    fn reply_size(&self, command: &[u8]) -> usize {
        self.0.reply_size(command)
    }

    fn snapshot_len(&self) -> Option<u64> {
        self.0.snapshot_len()
    }

    fn max_snapshot_len(&self) -> Option<u64> {
        self.0.max_snapshot_len()
    }

    fn growth(&self, command: &[u8]) -> Option<u64> {
        self.0.growth(command)
    }

    fn lengths_on_copy(&self, time: WallTime, command: &[u8]) -> Option<(u64, u64)> {
        self.0.lengths_on_copy(time, command)
    }

    fn growth_on_copy(&self, time: WallTime, command: &[u8]) -> Option<u64> {
        self.0.growth_on_copy(time, command)
    }

    fn settings(&self) -> Vec<u8> {
        self.0.settings()
    }

    fn configure(&mut self, settings: &[u8]) {
        self.0.configure(settings);
    }

    fn version_of(&self, command: &[u8]) -> u8 {
        self.0.version_of(command)
    }

    fn can_decode(&self, command: &[u8]) -> bool {
        self.0.can_decode(command)
    }

    fn support_of(&self, command: &[u8]) -> CommandSupport {
        self.0.support_of(command)
    }

    fn refusal(&self, reply: &mut Vec<u8>) {
        self.0.refusal(reply);
    }

    fn is_legacy(&self) -> bool {
        self.0.is_legacy()
    }

    fn migrate(&mut self) {
        self.0.migrate();
    }

    fn set_version(&mut self, version: u8) {
        self.0.set_version(version);
    }

    fn rewind(&mut self, by: Duration) -> bool {
        self.0.rewind(by)
    }

    fn digest(&self) -> u64 {
        self.0.digest()
    }

    fn freeze(&mut self) {
        self.0.freeze();
    }

    fn chunk(&mut self, most: usize, bytes: &mut Vec<u8>) -> Chunk {
        self.0.chunk(most, bytes)
    }

    fn found_damage(&self) -> bool {
        self.0.found_damage()
    }

    fn check_memory(&self) -> Option<bool> {
        self.0.check_memory()
    }

    fn thaw(&mut self) {
        self.0.thaw();
    }

    fn restore_begin(&mut self) {
        self.0.restore_begin();
    }

    fn restore_chunk(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.0.restore_chunk(bytes)
    }

    fn restore_check(&self) -> Result<(), Malformed> {
        self.0.restore_check()
    }

    fn restore_end(&mut self) -> Result<(), Malformed> {
        self.0.restore_end()
    }

    fn snapshot(&mut self, bytes: &mut Vec<u8>) {
        self.0.snapshot(bytes);
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.0.restore(bytes)
    }
}
