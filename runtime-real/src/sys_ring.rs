//! A safe interface to asynchronous I/O: requests that own all memory that the kernel reads or writes, and their
//! completions.
//!
//! A request is stored in a slot from its submission to its last completion, with all memory and descriptors that the
//! kernel may access; no other code can access it there. If requests are in flight when the ring is dropped, their
//! memory is leaked rather than freed while the kernel may write to it.
//!
//! A [`RingDriver`] executes the requests: `uring` hands them to an `io_uring`, and `portable` produces the same
//! completions from readiness and worker threads.
#![expect(unsafe_code, reason = "the only files of this crate where it belongs")]

mod driver;
mod portable;
mod request;
#[cfg(test)]
mod tests;
#[cfg(target_os = "linux")]
mod uring;
mod workers;

pub(crate) use request::{RingCompletion, RingRequest, Synced, Token, Wait};

pub use request::{Abilities, RingCounters};

use crate::options::{IoBackend, Options};
use crate::sys_memory::BlockPool;
use driver::{RawCompletion, RingDriver};
use portable::PortableDriver;
pub(crate) use request::Lease;
use seedfast_runtime::runtime::Error;
use std::mem::ManuallyDrop;
use std::os::fd::{FromRawFd, OwnedFd};

struct RequestSlot<S> {
    generation: u32,
    entry: Option<SubmittedRequest<S>>,
}

struct SubmittedRequest<S> {
    request: RingRequest,
    owner: S,
    tag: u64,
}

/// The ring. `S` identifies the owner of each request.
pub(crate) struct Ring<S> {
    pub(crate) driver: ManuallyDrop<Box<dyn RingDriver>>,
    /// Why `io_uring` could not be used, if the portable driver took its place.
    pub(crate) refusal: Option<Error>,
    slots: Vec<RequestSlot<S>>,
    free: Vec<u32>,
    pub(crate) blocks: ManuallyDrop<BlockPool>,
    abilities: Abilities,
    /// Reused by each harvest.
    completions: Vec<RawCompletion>,
    /// Number of completions in the last harvest other than those of sends made at once.
    arrived: usize,
}

/// The lowest bit of an identifier distinguishes a linked sync from its write.
const SYNC: u64 = 1;

impl<S: Clone> Ring<S> {
    /// Creates a ring for the current thread.
    ///
    /// # Errors
    /// The back end that was asked for is not available; the message names the cause and the remedy.
    pub(crate) fn new(options: &Options) -> Result<Self, Error> {
        let blocks = BlockPool::new(options.blocks);
        let (driver, refusal): (Box<dyn RingDriver>, _) = match options.required_backend()? {
            Some(IoBackend::IoUring) => (uring_driver(options, &blocks)?, None),
            Some(IoBackend::Portable) => (Box::new(PortableDriver::new()?), None),
            None => match uring_driver(options, &blocks) {
                Ok(driver) => (driver, None),
                Err(refusal) => (Box::new(PortableDriver::new()?), Some(refusal)),
            },
        };
        Ok(Ring {
            abilities: driver.abilities(),
            driver: ManuallyDrop::new(driver),
            refusal,
            slots: Vec::new(),
            free: Vec::new(),
            blocks: ManuallyDrop::new(blocks),
            completions: Vec::new(),
            arrived: 0,
        })
    }

    pub(crate) fn abilities(&self) -> Abilities {
        self.abilities
    }

    /// Stops the use of multishot requests after the kernel refused one: from now on each request completes once.
    pub(crate) fn disable_multishot(&mut self) {
        self.abilities.multishot = false;
    }

    /// Queues a request, which begins with the next [`enter`](RingDriver::enter) at the latest.
    pub(crate) fn submit(&mut self, request: RingRequest, owner: S, tag: u64) -> Token {
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(RequestSlot { generation: 0, entry: None });
            self.slots.len() as u32 - 1
        });
        let slot = &mut self.slots[index as usize];
        slot.generation = slot.generation.wrapping_add(1) & 0x3fff_ffff;
        let name = u64::from(slot.generation) << 33 | u64::from(index) << 1;
        let entry = slot.entry.insert(SubmittedRequest { request, owner, tag });
        // SAFETY: the slot keeps the request until its last completion, and is leaked with the blocks if none comes.
        unsafe { self.driver.submit(name, &mut entry.request, &self.blocks) };
        Token(name)
    }

    /// Requests cancellation. The request still completes, possibly as if it had not been cancelled.
    pub(crate) fn cancel(&mut self, token: Token) {
        let (index, generation) = place(token.0);
        let slot = self.slots.get(index).filter(|slot| slot.generation == generation);
        if let Some(entry) = slot.and_then(|slot| slot.entry.as_ref()) {
            self.driver.cancel(token.0, &entry.request);
        }
    }

    /// Appends all available completions, each with its owner.
    pub(crate) fn harvest(&mut self, into: &mut Vec<(S, RingCompletion)>) {
        let Ring { driver, completions, slots, free, arrived, .. } = self;
        *arrived = 0;
        driver.harvest(completions);
        for RawCompletion { name, result, more, lease } in completions.drain(..) {
            let (index, generation) = place(name & !SYNC);
            let slot = match slots.get_mut(index) {
                Some(slot) if slot.generation == generation => slot,
                _ => continue,
            };
            let Some(entry) = &mut slot.entry else { continue };
            *arrived += usize::from(!matches!(entry.request, RingRequest::Send { at_once: true, .. }));
            let (owner, tag) = (entry.owner.clone(), entry.tag);
            let accepting = matches!(entry.request, RingRequest::Accept { .. });
            let accepted = (accepting && result >= 0).then(|| {
                // SAFETY: the kernel has just created this descriptor for this request, and nothing else owns it.
                unsafe { OwnedFd::from_raw_fd(result) }
            });
            let through = matches!(entry.request, RingRequest::Write { sync: Synced::Through, from, to, .. }
                if usize::try_from(result).is_ok_and(|count| count == to - from));
            let request = if more {
                None
            } else {
                free.push(index as u32);
                slot.entry.take().map(|entry| filled(entry.request, result))
            };
            let synced = name & SYNC != 0 || through;
            into.push((owner, RingCompletion { tag, result, synced, more, lease, accepted, request }));
        }
    }

    /// Number of completions in the last harvest other than those of sends made at once.
    pub(crate) fn arrived(&self) -> usize {
        self.arrived
    }

    /// The requests that have not completed.
    pub(crate) fn in_flight(&self) -> Vec<Token> {
        let busy = self.slots.iter().enumerate().filter(|(_, slot)| slot.entry.is_some());
        busy.map(|(index, slot)| Token(u64::from(slot.generation) << 33 | (index as u64) << 1)).collect()
    }
}

impl<S> Drop for Ring<S> {
    fn drop(&mut self) {
        let in_flight = self.slots.iter().any(|slot| slot.entry.is_some());
        if in_flight {
            // The kernel may still write to this memory. Leaking it is better than letting it be allocated again.
            std::mem::forget(std::mem::take(&mut self.slots));
            return;
        }
        // SAFETY: nothing is in flight, so the kernel accesses neither; each is dropped once, the driver before the
        // memory that is registered with it.
        unsafe {
            ManuallyDrop::drop(&mut self.driver);
            ManuallyDrop::drop(&mut self.blocks);
        }
    }
}

/// Sets the length of the request's vector to include the bytes that the kernel wrote.
fn filled(mut request: RingRequest, result: i32) -> RingRequest {
    if let RingRequest::Receive { into, .. }
    | RingRequest::Listen { into, .. }
    | RingRequest::Read { into, .. } = &mut request
    {
        let count = usize::try_from(result).unwrap_or(0);
        assert!(count <= into.capacity() - into.len(), "the kernel wrote more than there was room for");
        // SAFETY: the kernel has written `count` bytes to the spare capacity, which is at least that long.
        unsafe { into.set_len(into.len() + count) };
    }
    request
}

/// Splits a request identifier into the index of its slot and the generation that the slot must have.
fn place(name: u64) -> (usize, u32) {
    ((name as u32 >> 1) as usize, (name >> 33) as u32)
}

#[cfg(target_os = "linux")]
fn uring_driver(options: &Options, blocks: &BlockPool) -> Result<Box<dyn RingDriver>, Error> {
    Ok(Box::new(uring::UringDriver::new(options, blocks)?))
}

#[cfg(not(target_os = "linux"))]
fn uring_driver(_: &Options, _: &BlockPool) -> Result<Box<dyn RingDriver>, Error> {
    Err(Error::Unsupported("io_uring needs Linux".into()))
}
