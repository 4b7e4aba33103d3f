//! Reads from an executable's memory which threads wait for which. Unlike other locks, a mutex of glibc stores its owner.

use super::locks::{CONTENDED, WaitEdge, is_endless_wait};
use crate::kernel::progress::LockAddress;
use crate::kernel::threads::ThreadState;
use crate::kernel::{Kernel, SystemCall};
use crate::platform::go_home;
use libc::{FUTEX_PRIVATE_FLAG, FUTEX_WAIT};

/// The length of a `pthread_mutex_t` in words of 32 bits.
const MUTEX_WORDS: usize = 10;
/// The kinds of mutexes that are private to a process, not robust, and without a priority protocol.
const NORMAL: u32 = 0;
const RECURSIVE: u32 = 1;
const ERROR_CHECKING: u32 = 2;
const ADAPTIVE: u32 = 3;
/// The bit that `pthread_mutexattr_settype` adds to the normal kind.
const NO_ELISION: u32 = 512;

/// Returns the id of the owner, if every field is that of a contended mutex.
fn owner(fields: [u32; MUTEX_WORDS]) -> Option<i32> {
    let [CONTENDED, depth, owner, _users @ (1..), kind, _spins, 0, 0, 0, 0] = fields else { return None };
    matches!((kind & !NO_ELISION, depth), (NORMAL | ERROR_CHECKING | ADAPTIVE, 0) | (RECURSIVE, 1..))
        .then_some(owner as i32)
}

impl Kernel {
    /// Returns the wait-for graph of the current process, which runs an executable.
    pub(super) fn image_wait_edges(&mut self) -> Vec<WaitEdge> {
        if !self.supervisor.is_running {
            return Vec::new();
        }
        let running = self.caller.process.threads.records().filter(|(_, record)| record.is_running());
        let threads = Vec::from_iter(running.map(|(thread, _)| thread));
        let mut edges = Vec::from_iter(threads.iter().filter_map(|thread| self.image_wait_edge(*thread)));
        go_home();
        // Some programs use a mutex as a semaphore: its owner locks it again, and another thread unlocks it.
        if edges.len() < threads.len() {
            edges.retain(|edge| edge.waiter != edge.holder);
        }
        edges
    }

    fn image_wait_edge(&mut self, waiter: usize) -> Option<WaitEdge> {
        let record = self.caller.process.threads.get(waiter);
        let (ThreadState::Waiting(call, _), Some(wait)) = (record.state, record.futex) else { return None };
        let [word, ..] = call.arguments;
        if !is_endless_wait(&call) || wait.key.address != word {
            return None;
        }
        // A join waits for the word that the kernel clears when the thread ends. Its value is glibc's own: the thread's
        // id, or in 2.43 a state. All threads of musl have the same word.
        let records = self.caller.process.threads.records();
        let owners = records.filter(|(_, record)| record.is_running() && record.image.id_word == word);
        let (holder, lock) = match Vec::from_iter(owners.map(|(thread, _)| thread))[..] {
            [joined] => (joined, None),
            _ => (self.mutex_holder(waiter, &call)?, Some(LockAddress::of_mutex(word))),
        };
        Some(WaitEdge { waiter, holder, lock, held_at: None })
    }

    fn mutex_holder(&mut self, waiter: usize, call: &SystemCall) -> Option<usize> {
        let [word, operation, value, ..] = call.arguments;
        if (operation as i32, value as u32) != (FUTEX_WAIT | FUTEX_PRIVATE_FLAG, CONTENDED) {
            return None;
        }
        let id = owner(self.caller.get(word).ok()?)?;
        let holder = self.caller.process.threads.by_id(id).ok()?;
        // The locks of other libraries, whose neighbours in memory may look like anything, wait through this function.
        (!self.code_places(waiter).first()?.is_in_function("syscall")).then_some(holder)
    }
}
