//! The strikes that wait in the kernels, and those that have had an effect.

use seedfast_boundary::PeerSet;
use seedfast_sim::BTreeMap;
use std::cell::{Cell, RefCell};

/// A rule, and the number of syncs that succeed first.
type FailingSync = (String, u32);

/// What the kernels and the scene of a run share about its strikes.
#[derive(Default)]
pub struct StrikeBoard {
    /// Whether a turn ends after each line, so that a strike can fall before the program's next call.
    pub awaits_line: Cell<bool>,
    /// The paths of the files after whose changes a turn ends, with a notice.
    pub awaited_files: RefCell<Vec<String>>,
    /// The rule of each strike that has reached a file or a running program, until the scene counts it.
    pub uncounted: RefCell<Vec<String>>,
    /// The number of programs that strikes have killed, which the world does not see as crashes.
    pub kills: Cell<u64>,
    /// The number of power losses within calls, which the world does not see either.
    pub power_losses: Cell<u64>,
    /// The number of connections that faults have reset.
    pub resets: Cell<u64>,
    /// The nodes that had opened such a connection, until their programs start again.
    pub(in crate::kernel) reset_callers: Cell<PeerSet>,
    /// The nodes that have crashed within a call, and those whose disks have failed an operation.
    pub crashed_in_calls: Cell<PeerSet>,
    pub failed_disks: Cell<PeerSet>,
    /// Whether a quiet stretch has begun, and no fault has followed.
    pub is_quiet: Cell<bool>,
    /// The nodes and paths of which a sync fails.
    pub(crate) failing_syncs: RefCell<BTreeMap<(u8, String), FailingSync>>,
    /// The time on its own clock before which the program of a node does not start.
    pub(in crate::kernel) held_down: RefCell<BTreeMap<u8, u64>>,
}
