//! A recording of one run of a process: all its inputs, and a hash of all its outputs.
//!
//! The state of a process follows from its construction, [`Start`](seedfast_boundary::Start) and the inputs (`crates/boundary/src/lib.rs`,
//! "Determinism"). So a recorder, which observes a [`drive`](crate::runtime::drive::drive), stores the construction in
//! a header and then each input with the clocks of its turn. A reader reads them back, and a
//! [`Replay`] passes them to a new process and compares the hash of its outputs turn by turn.
//!
//! A recording is a sequence of checksummed blocks, each of whole bursts
//! unless a burst is very long. If the process is killed while it writes, at most the last block is torn, and
//! everything before it can be replayed.
//!
//! # The format
//!
//! Integers are little-endian. A *string* is its length (4), then the bytes. The file begins with `SEEDREC` and the
//! version, 1. Blocks follow without gaps. Each has the length of its content (4), its number from 0 (4), the XXH3-64
//! of the content seeded with that number (8), the XXH3-64 of these sixteen bytes (8), and the content.
//!
//! A head that is cut off, a content that is cut off, and nothing but zeros to the end are a *torn* tail: the recording
//! ends before them. Everything else that does not fit its checksums is *damage*. A block that fits them and cannot be
//! decoded has an *unknown format*.
//!
//! The content of block 0 is the header:
//!
//! | bytes | what |
//! |---|---|
//! | string | the build |
//! | 8 | wall time in nanoseconds since 1970, signed |
//! | 16, 1, 4 | cluster, node, incarnation |
//! | 4, 8 | group, and the voters as a bit set |
//! | 8 each | `heartbeat`, `election_min`, `election_max`, `retransmit`, `gather`, `rest`, in nanoseconds |
//! | 4 each | `window`, `eager`, `batch_commands`, `batch_bytes`, `piece_bytes`, `waiting`, `sessions`, `session_window`, `session_bytes` |
//! | 8 each | `log_bytes`, `snapshot_slots`, `snapshot_bytes`, `tail_slots` |
//! | string | the name of the state machine |
//! | string | its settings. Those of `kv` and `legacy kv` are the limits of a key, a value, a list, a reply and the total (8 each) |
//! | 4, 1, 1 | `clock_drift`, `least_version`, `newest_version` |
//!
//! The header of release 0.1.0 lacks `session_bytes` and the last row, which only the block's length shows.
//!
//! A protocol's recording (`docs/operating/recording.md`) has this header instead:
//!
//! | bytes | what |
//! |---|---|
//! | 4, 1 | `ff ff ff ff`, and the version of the header: 1 for a founder, and otherwise 2 |
//! | string, string | the name of the protocol, and the release of Seedfast |
//! | 16, 1, 4 | cluster, node, and incarnation: the number in the file's name |
//! | 8 | the founders, as a bit set |
//! | 1 | only in version 2: 0 for a spare, and 1 after lost data |
//! | string, 8 | the name and the value of each setting, to the end |
//!
//! The other blocks hold records of whole bursts (a burst above 64 MiB is cut between two turns). A block that is
//! written during a turn ends with its input and a record of the clocks. The first byte of a record is a tag:
//!
//! | tag | record | content |
//! |---|---|---|
//! | 01 | clocks of the turns after it in this block | monotonic (8), wall (8, signed) |
//! | 02 | outputs of the turn before; absent if there were none, unless a block ended in that turn | number of outputs (4), hash (8) |
//! | 03 | the end | why (1: 0 stopped, 1 halted, 2 full, 3 too slow, 4 failed), turns (8), hash (8), both up to the end |
//! | 10 | start | incarnation (4), entropy (32), cluster (16), node (1), queue depth (4), frame limit (4), number of devices (1), of each: media (1: 0 disk, 1 NVM, 2 memory), atomic size (4), alignment (4), capacity (8) |
//! | 11 | receive | sender (1), kind (1), group (4), frame (string) |
//! | 12, 13, 16 to 19 | other inputs | as in the column "content" of the trace's turns (`sim/src/trace/mod.rs`) |
//! | 14 | completed | operation: incarnation (4), number (4); how (1): 0 done, 1 data, 2 failed followed by why (1: 0 device, 1 no space, 2 medium), 3 unknown, 4 volatile. Data: number of zeros at the end (4), what stands before them (string) |
//! | 15 | request | group (4), connection (8), session (8), sequence (8), request (string) |
//!
//! The hash after a turn is XXH3-64 of its outputs' encoding, seeded with the hash before it; the first seed is the
//! eight bytes at the beginning of the file, read as an integer. `crates/runtime/src/recording/output.rs` is that encoding;
//! observations are left out, because they are disabled in production.
//!
//! In a redacted recording, the state machine is called `redacted kv`. Its settings are: number of digests (8; the
//! highest bit marks a legacy store), of each: the number of calls before it (8), digest (8); then one number for each
//! call, seven bits a byte, the lowest first, the highest bit set in all but its last byte. The lower two bits are the
//! kind: 0 a response, 1 a part of a snapshot, 2 its last part, 3 bytes of a snapshot that were installed or checked;
//! the other bits are the length in bytes, or for kind 3 whether the call succeeded.

mod block;
mod input;
mod output;
mod protocol;
mod reading;
mod record;
mod recorder;
mod replay;

pub use block::seal;
pub use input::{put as put_input, take as take_input};
pub use protocol::{ProtocolHeader, text};
pub use reading::{RecordingSource, TurnReader, Unreadable};
pub use record::{RecordingEnd, RecordingEntry};
pub use recorder::{Sink, TurnRecorder};
pub use replay::{Replay, ReplayDifference, ReplayedTurn};

/// The first bytes of every recording; the last of them is the version of the format.
pub const MAGIC: [u8; 8] = *b"SEEDREC\x01";
