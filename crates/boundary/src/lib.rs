//! The boundary between a deterministic process and its environment.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! A [`Process`] takes one [`Input`] and the local clock's reading, and pushes [`Output`]s into an [`Outbox`]; a
//! simulator or a real runtime does the rest. Nothing in this crate reads a clock, uses randomness that was not passed
//! in, blocks, or names a thread or a socket.
//!
//! - [`process`], [`input`], [`output`], [`outbox`], [`storage`], [`time`], [`id`]: the boundary
//! - [`buffer`]: pooled, shared bytes; [`codec`]: bounds-checked little-endian fields; [`checksum`]; [`random`]
//! - [`wal`]: a small write-ahead log for any protocol
//!
//! The code that runs a process is its **host**: the simulated world, `drive` on a real machine, or the replay of a
//! recording. These rules hold under every host.
//!
//! # Turns
//!
//! Outputs take effect in order, after the turn. **An incarnation can end after any prefix of them**, so no two effects
//! may be correct only together. For example, a leader that sends a proposal and then writes it may restart without a
//! record of it, and so must not reuse its ballot. A crash can also fall between a write and its completion, so
//! recovery may find a vote that was never sent.
//!
//! An observation directly precedes the effect that it announces, and is kept or lost with it. In the other order, a
//! crash could leave a message that no judge has seen.
//!
//! Before a process is left idle, it receives `EndOfBurst`, where it submits what it has collected with one write and
//! one sync. The simulator draws where bursts end, so safety must never depend on one. A long turn blocks everything,
//! so a large state is written in chunks.
//!
//! # Determinism
//!
//! The state follows from the construction, `Start` and the inputs. Nothing else may reach it: not `Outbox::observing`,
//! a buffer's address or capacity, the environment, or a lazily seeded hasher. The second run of a seed finds these.
//!
//! # Clocks
//!
//! `now` is sampled after the input has arrived, perhaps once for a whole burst. That makes the sample the point of
//! linearization of a read under a lease (`docs/internals/paxos.md`): a pause after it delays only the response.
//!
//! A real monotonic clock restarts with its process, so readings of two incarnations or nodes cannot be compared. A
//! lease must not use `now.wall`. A process cannot detect by itself that its clock froze, so agreement and durability
//! must depend on no clock.
//!
//! # Peers and clients
//!
//! A frame may be lost, delayed, duplicated, reordered or damaged, and only its own checksum protects it. It must not
//! exceed `Start.frame_limit`. `Writable` only saves a timeout, so liveness has to rest on the protocol's own timers.
//!
//! Every `Request` gets a `Respond`, unless its connection closes. A `ConnectionId` is never reused within an
//! incarnation. The host bounds the requests in flight by not reading, and closes a connection whose responses pile up.
//!
//! # Storage
//!
//! Each `Submit` and each `Read` gets one `Completed`, unless the incarnation ends first. A barrier makes durable only
//! the writes before it in its chain, and those that had completed in an earlier turn (`crates/boundary/src/storage.rs`).
//!
//! - Operations in flight have different numbers, are aligned, and stay within `queue_depth`. Two writes must not
//!   overlap, as two versions of a log's last sector would.
//! - Operations complete in any order. If one write must never exist without another, put a barrier between them in one
//!   chain, or wait.
//! - No reply may depend on a write that has not completed.
//! - After a failed sync, all writes that were not durable may be lost permanently. The process must stop, and must not
//!   retry.
//!
//! On NVM, `crates/boundary/src/nvm.rs` turns the same chains into stores, flushes and fences. Only 8 bytes are atomic, and
//! stores have no order. A record with a checksum takes one fence, and a body with a commit word takes two.
//! A poisoned page fails reads and `Persist`, and accepts only a write that covers all of it.
//!
//! A one-sided write over RDMA is durable only if it completes as `Done`. After `Failed` or `Unknown`, any part of it
//! may have been applied, and later writes under that grant fail too. Its bytes arrive in any order, so only a checksum
//! shows that a record is whole.
//!
//! # Recovery
//!
//! A process begins with `Submit([Drain, Persist(all)], Durable)`, then reads, checks the device's identity, repairs,
//! and only then sends messages. Without `Drain`, a write of an earlier incarnation could land after the scan. Without
//! `Persist`, what it has read could still be lost to a power failure. A crash inside recovery must leave a device that
//! recovers to the same promises.
//!
//! A lost device reads as blank, so a blank one must not be taken for a new replica. Safety must not rest on the
//! incarnation number, which the host may lose with the machine.
//!
//! # Several groups in one process
//!
//! `seedfast_core::groups::Groups` is a `Process` that holds one inner process for each group. Each has its own range
//! of the device, and they share syncs.
//!
//! # Limits
//!
//! - A transport has at most 64 nodes so that a set of them fits one word, and reports no connection events, so that no
//!   protocol relies on them.
//! - A process cannot cancel a storage operation, discard or resize storage, close a client's connection, or read
//!   remote memory. Devices do not guarantee cancellation, the host owns the connections, and no protocol here needs
//!   the rest.
//! - A slice of a buffer pins all of it, so a process that keeps one has to count the whole.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(feature = "std")]
extern crate std;

pub mod buffer;
pub mod checksum;
pub mod codec;
mod contract;
mod hosting;
pub mod id;
pub mod input;
pub mod nvm;
mod one_line;
pub mod outbox;
pub mod output;
pub mod process;
mod prometheus;
pub mod random;
#[cfg(feature = "serde")]
mod serde;
mod size;
pub mod storage;
pub mod time;
pub mod wal;

pub use buffer::{Buffer, BufferMut, Pool};
#[cfg(feature = "std")]
pub use contract::broken_contract;
pub use contract::{CONTRACTS, break_contract};
pub use hosting::{
    HostNote, IDLE_MARK, LIBRARY_LINE, LINK_CONTROL, MAX_TURN_RESPONSES, OWN_MESSAGES, described_writes,
    is_describing, note, with_bounded_responses, with_notes,
};
pub use id::{
    ClusterId, ConnectionId, DeviceId, GroupId, Incarnation, Kind, NodeId, ObservationKind, OperationId,
    PeerSet, SessionId, TimerId,
};
pub use input::{ControlCommand, Input, QueueRelease, Start};
pub use one_line::{breaks_line, one_line};
pub use outbox::Outbox;
pub use output::Output;
pub use process::Process;
pub use prometheus::{MetricWriter, series_name};
pub use size::parse_size;
pub use storage::{Completion, Durability, Failure, Geometry, Media, Range, Step};
pub use time::{Duration, Instant, Now, WallTime};
