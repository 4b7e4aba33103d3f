//! The trace: the canonical encoding of all events of a run, and a reader for it.
//!
//! Every record is documented below. The hash of a run is XXH3-128 of exactly these bytes, so
//! `xxh128sum` of a trace file prints what the run printed.
//!
//! All integers are little-endian and have the stated width. There is no padding, no `usize`, no float, no address. A
//! *block* is a length in four bytes followed by that number of bytes. `sim/src/trace/decode.rs` reads all of it
//! (`trace::TraceReader`), and an event's `Display` is the line that people see.
//!
//! # Head
//!
//! | bytes | what |
//! |---|---|
//! | 8 | `SEEDTRC` and the format's version, 1 |
//! | 8 | the seed |
//! | 1 | nodes |
//! | 1 | clients |
//! | 8 | the schedule's end, in nanoseconds |
//!
//! Records follow without gaps; the first byte of each is its tag. Records are counted from 1: `event` in a violation's
//! report is that number. Times are nanoseconds of true time unless called local.
//!
//! # Turns (0x10 to 0x1a)
//!
//! All begin with: tag (1), time (8), node (1), incarnation (4), and all but 0x1a go on with: local monotonic time (8),
//! local wall time (8, signed), then:
//!
//! | tag | reason | content |
//! |---|---|---|
//! | 10 | start | entropy (32), queue depth (4), frame limit (4), number of devices (1), of each: media (1: 0 disk, 1 NVM, 2 memory), atomic size (4), alignment (4), capacity (8) |
//! | 11 | receive | message (8), sender (1), kind (1), changed (1); if changed is 1, a block: the bytes as received. Otherwise they are those of the send |
//! | 12 | timer | id (2) |
//! | 13 | end of burst | |
//! | 14 | completed | operation: incarnation (4), number (4); how (1): 0 done, 1 data followed by length (4) and XXH3-64 of the bytes (8), 2 failed followed by why (1: 0 device, 1 no space, 2 medium), 3 unknown, 4 volatile |
//! | 15 | request | message (8), connection (8), session (8), sequence (8); the bytes stand in record 48 of the same message |
//! | 16 | closed | connection (8) |
//! | 17 | control | connection (8), block: the command |
//! | 18 | writable | peer (1) |
//! | 19 | landed | peer (1), region (4), offset (8), length (8) |
//! | 1a | a slow turn's outputs leave | the outputs follow |
//!
//! # Outputs (0x20 to 0x29)
//!
//! They belong to the last turn (or slow turn's end) above them.
//!
//! | tag | output | content |
//! |---|---|---|
//! | 20 | send | kind (1), group (4), receivers as a bit set (8), name of the first message (8), block: the frame; then one *fate* per receiver in ascending order, whose messages are named consecutively |
//! | 21 | set timer | id (2), local time (8), all ones to cancel |
//! | 22 | submit | operation (4, 4), device (1), durable (1), number of steps (2); of each step a kind (1): 0 write: offset (8), block; 1 barrier; 2 drain; 3 persist: offset (8), length (8) |
//! | 23 | read | operation (4, 4), device (1), offset (8), length (8) |
//! | 24 | respond | connection (8), message (8), block: the bytes, *fate* |
//! | 25 | observe | kind (1), block; kind 255 is a probe, 254 a broken contract, 253 a logged line |
//! | 27 | peer | node (1), known (1), block: the address |
//! | 28 | halt | block: why |
//! | 29 | one-sided | operation (4, 4), kind (1): 0 grant, 1 revoke, 2 write, 3 write and flush; peer (1), region (4), offset (8), length (8), block: the bytes of a write |
//!
//! A *fate* is one byte; its low four bits: 0 on its way, 1 lost, 2 cut, 3 starved, 4 no receiver. Bit 4: damaged; bit
//! 5: a second copy; bit 6: the copy is damaged; bit 7: held back. If the low bits are 0 the time of delivery follows
//! (8), and with bit 5 that of the second copy (8).
//!
//! # The world (0x30 to 0x38, 0x7f)
//!
//! All begin with: tag (1), time (8).
//!
//! | tag | what | content |
//! |---|---|---|
//! | 30 | stopped | message (8, 0 for the news of a broken connection), why (1): 0 cut, 1 the node is down, 2 clogged (held, not lost), 3 the connection is gone |
//! | 31 | a fault begins | its place in the schedule from 0, injected ones counting on (4), its node or 255 (1), block: the fault in words |
//! | 32 | a fault ends | its place (4) |
//! | 33 | a node goes down | node (1), incarnation (4), power lost too (1), outputs of its last turn that never existed (4) |
//! | 34 | crash image | node (1), device (1), number of writes (4); of each, in the order of landing: operation (4, 4), step (2), offset (8), units (4), and a bit per unit, lowest bit first, rounded up to bytes: 1 if the unit holds this write's value. A unit is the device's atomic size: a sector, on NVM a word |
//! | 35 | a write became visible, on NVM all of its words; single stores are not traced | node (1), device (1), operation (4, 4), step (2) |
//! | 36 | a barrier or persist took effect | the same; the implicit barrier at the end has the number of steps as its step. On NVM: a fence; it stands for the last barrier before it, and for those that share it |
//! | 37 | a write in flight vanished with its process | the same |
//! | 38 | a one-sided write took effect | node (1), incarnation (4), writer (1), its operation (4, 4), how (1): 0 in part, 1 whole, 2 durably |
//! | 7f | verdict | block: the invariant, block: what was seen; both empty if all held |
//!
//! # Clients (0x40 to 0x4a)
//!
//! All begin with: tag (1), time (8), client (1).
//!
//! | tag | what | content |
//! |---|---|---|
//! | 40 | started | entropy (32) |
//! | 41 | received a response | connection (8), message (8); the bytes stand in record 24 of the same message |
//! | 42 | detected that a connection broke | connection (8) |
//! | 43 | a timer was due | id (2) |
//! | 48 | sends a request | node (1), connection (8, 0 if there is no such node), session (8), sequence (8), message (8), block: the bytes, *fate* |
//! | 49 | drops a connection | node (1), connection (8), message (8), *fate* |
//! | 4a | sets a timer | id (2), true time (8), all ones to cancel |

pub(crate) mod codec;
mod decode;
pub(crate) mod encode;
mod event;
mod show;
mod sink;

pub use decode::TraceReader;
pub use event::{
    Actor, Event, EventKind, ImageWrite, Placement, RemoteAction, SendOutcome, TracedStep, TurnCause,
};
#[doc(hidden)]
pub use show::{UNNUMBERED, shown_bytes};
pub use sink::{Compare, Memory, NoTrace, TraceSink};

/// The first eight bytes of every trace; the last one is the version of the format.
pub const MAGIC: [u8; 8] = *b"SEEDTRC\x01";

/// The first byte of every record.
pub(crate) mod tag {
    pub(crate) const START: u8 = 0x10;
    pub(crate) const RECEIVE: u8 = 0x11;
    pub(crate) const TIMER: u8 = 0x12;
    pub(crate) const END_OF_BURST: u8 = 0x13;
    pub(crate) const COMPLETED: u8 = 0x14;
    pub(crate) const REQUEST: u8 = 0x15;
    pub(crate) const CLOSED: u8 = 0x16;
    pub(crate) const CONTROL: u8 = 0x17;
    pub(crate) const WRITABLE: u8 = 0x18;
    pub(crate) const LANDED_REMOTE: u8 = 0x19;
    pub(crate) const SLOW_TURN_ENDED: u8 = 0x1a;
    pub(crate) const SEND: u8 = 0x20;
    pub(crate) const SET_TIMER: u8 = 0x21;
    pub(crate) const SUBMIT: u8 = 0x22;
    pub(crate) const READ: u8 = 0x23;
    pub(crate) const RESPOND: u8 = 0x24;
    pub(crate) const OBSERVE: u8 = 0x25;
    pub(crate) const PEER: u8 = 0x27;
    pub(crate) const HALT: u8 = 0x28;
    pub(crate) const REMOTE: u8 = 0x29;
    pub(crate) const STOPPED: u8 = 0x30;
    pub(crate) const FAULT: u8 = 0x31;
    pub(crate) const FAULT_ENDED: u8 = 0x32;
    pub(crate) const DOWN: u8 = 0x33;
    pub(crate) const IMAGE: u8 = 0x34;
    pub(crate) const WRITE_LANDED: u8 = 0x35;
    pub(crate) const DURABLE: u8 = 0x36;
    pub(crate) const VANISHED: u8 = 0x37;
    pub(crate) const PLACED: u8 = 0x38;
    pub(crate) const CLIENT_START: u8 = 0x40;
    pub(crate) const CLIENT_RESPONSE: u8 = 0x41;
    pub(crate) const CLIENT_CLOSED: u8 = 0x42;
    pub(crate) const CLIENT_TIMER: u8 = 0x43;
    pub(crate) const CLIENT_REQUEST: u8 = 0x48;
    pub(crate) const CLIENT_CLOSE: u8 = 0x49;
    pub(crate) const CLIENT_SET_TIMER: u8 = 0x4a;
    pub(crate) const VERDICT: u8 = 0x7f;
}

/// Initial fates of a message: the low four bits of a fate byte; the flags above them can be added.
pub(crate) mod fate {
    pub(crate) const IN_TRANSIT: u8 = 0;
    pub(crate) const LOST: u8 = 1;
    pub(crate) const CUT: u8 = 2;
    pub(crate) const STARVED: u8 = 3;
    pub(crate) const NO_RECEIVER: u8 = 4;
    pub(crate) const CORRUPT: u8 = 0x10;
    pub(crate) const DUPLICATED: u8 = 0x20;
    pub(crate) const COPY_CORRUPT: u8 = 0x40;
    pub(crate) const HELD_BACK: u8 = 0x80;
}

/// Reasons why a message in transit did not arrive.
pub(crate) mod stop {
    pub(crate) const CUT: u8 = 0;
    pub(crate) const NODE_DOWN: u8 = 1;
    pub(crate) const CLOGGED: u8 = 2;
    pub(crate) const CONNECTION_GONE: u8 = 3;
}
