//! The schedule: what goes wrong and when, as plain data.
//!
//! A schedule is first drawn from the seed and then executed; a saved one is replayed without drawing. All values are
//! integers, so that no machine rounds differently: times in nanoseconds, probabilities in parts per million, clock
//! rates in parts per billion. `docs/simulating/faults.md` describes every fault for users.

mod disk;
mod impairment;
mod rdma;

pub use disk::{Atlas, Caches, Disk, Place};
pub use impairment::Impairment;
pub use rdma::Rdma;

use crate::deviation::Deviation;
use crate::plan::ProgramFault;
use crate::strike::PlannedStrike;
use serde::{Deserialize, Serialize};

/// Nanoseconds of true (simulated) time.
pub type Nanos = u64;
/// A probability in parts per million.
pub type Ppm = u32;

/// The world of one run and everything that goes wrong in it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Schedule {
    /// Number of nodes, which are named 0 to `nodes - 1`.
    pub nodes: u8,
    /// Number of client endpoints; `nodes + clients` is at most 64.
    pub clients: u8,
    /// Time at which the run ends at the latest.
    pub end: Nanos,
    /// The maximum length of a frame that a process may send, in bytes, as passed in [`Start`](seedfast_boundary::Start);
    /// 0 stands for [`FRAME_LIMIT`](crate::FRAME_LIMIT).
    #[serde(default, skip_serializing_if = "is_zero")]
    pub frame_limit: u32,
    /// Time after which a process that halted is restarted, as by a service manager; it stays down until a `Restart`
    /// or `Heal` if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart_halted_after: Option<Nanos>,
    /// Whether a panic in a turn halts the process instead of failing the run, so that its consequences can be judged.
    /// The outputs of that turn are discarded. A broken contract still fails the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub halt_on_panic: bool,
    /// Behaviour of every link, unless a fault changes it.
    pub network: Network,
    /// Behaviour of every device, unless a fault changes it.
    pub disk: Disk,
    /// Behaviour of one-sided RDMA, for processes that use it.
    #[serde(default, skip_serializing_if = "Rdma::is_default")]
    pub rdma: Rdma,
    /// How inputs are gathered into bursts.
    pub turns: Turns,
    /// Each node's clocks at the beginning; a node beyond the end of the list has perfect clocks.
    #[serde(default, rename = "clock")]
    pub clocks: Vec<Clock>,
    /// The faults, in order of time.
    #[serde(default, rename = "fault")]
    pub faults: Vec<Timed>,
}

pub(crate) fn is_zero(number: &u32) -> bool {
    *number == 0
}

const MICRO: Nanos = 1_000;
const MILLI: Nanos = 1_000_000;

/// How a directed link treats messages.
///
/// The default is a link without latency: every message arrives at the instant at which it was sent, and a protocol
/// that answers every message runs into `livelock`. Begin with [`Network::lan`] or [`Network::wan`] and add faults:
///
/// ```
/// use seedfast_sim::Network;
/// let lossy = Network { loss: 50_000, reordering: 10_000, ..Network::lan() };
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Network {
    /// Minimum latency.
    pub latency_min: Nanos,
    /// Maximum ordinary latency; ordinary latencies are uniform between the two.
    pub latency_max: Nanos,
    /// Probability that a message is late.
    #[serde(default)]
    pub tail: Ppm,
    /// Maximum delay of a late message beyond the ordinary maximum.
    #[serde(default)]
    pub tail_max: Nanos,
    /// Probability that a message is lost.
    #[serde(default)]
    pub loss: Ppm,
    /// Probability that a message arrives twice.
    #[serde(default)]
    pub duplication: Ppm,
    /// Probability that a message is held back so that later ones overtake it. Without it and without `tail`, a link
    /// still reorders messages as far as its latency range allows.
    #[serde(default)]
    pub reordering: Ppm,
    /// Probability that bits of a message flip or its end is cut off.
    #[serde(default)]
    pub corruption: Ppm,
    /// Bandwidth in bytes per second, 0 for no limit; messages queue behind each other.
    #[serde(default)]
    pub throttle: u64,
}

impl Network {
    /// A local network: 100 to 500 microseconds each way, and no faults.
    pub const fn lan() -> Self {
        Network::between(100 * MICRO, 500 * MICRO)
    }

    /// A network across a continent: 20 to 80 milliseconds each way, and no faults.
    pub const fn wan() -> Self {
        Network::between(20 * MILLI, 80 * MILLI)
    }

    /// A network with these latencies, in nanoseconds, and no faults.
    pub const fn between(latency_min: Nanos, latency_max: Nanos) -> Self {
        Network {
            latency_min,
            latency_max,
            tail: 0,
            tail_max: 0,
            loss: 0,
            duplication: 0,
            reordering: 0,
            corruption: 0,
            throttle: 0,
        }
    }
}

/// How inputs reach a process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Turns {
    /// Probability that a burst stays open after an input, so that inputs arriving meanwhile join it.
    #[serde(default)]
    pub burst: Ppm,
    /// Maximum duration of an open burst.
    #[serde(default)]
    pub burst_max: Nanos,
}

/// A node's clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Clock {
    /// Reading of the monotonic clock at true time zero.
    #[serde(default)]
    pub monotonic_offset: Nanos,
    /// Difference of the wall clock from true time, in nanoseconds.
    #[serde(default)]
    pub wall_offset: i64,
    /// How much faster than true time both clocks run, in parts per billion; at least -999_999_999.
    #[serde(default)]
    pub drift: i64,
}

/// A fault and the time at which it strikes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timed {
    /// True time at which the fault strikes.
    pub at: Nanos,
    /// The fault.
    #[serde(flatten)]
    pub fault: Fault,
}

/// The node that a fault strikes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// This node.
    Node(u8),
    /// The node that the scene has in focus when the fault strikes (its leader, for a protocol that has one); node 0
    /// if there is none.
    Focus,
}

/// Position in a turn at which a crash falls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cut {
    /// Between two turns, at once.
    Now,
    /// In the next turn with more outputs than this: this many take effect, the later ones never do. Observations do
    /// not count: each is kept or dropped together with the next output after it.
    AfterOutput(u16),
    /// In the next turn with any output, after a number of them that the seed draws.
    Drawn,
    /// In the next turn that submits a write, directly after that submission: the write is then in flight.
    AfterWrite,
    /// In the next turn that makes a write of several atomic units durable, directly after that submission. If the
    /// crash is a power loss, the write is certainly torn: its beginning is on the device, and a later part is not.
    Tear,
}

/// What is lost in a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Loss {
    /// The process crashes, while the kernel and the caches keep running: completed writes stay readable but
    /// volatile; writes in flight may still land later, or vanish.
    Process,
    /// The caches are lost: of the data that were not durable, any subset of sectors survives.
    Power,
}

/// A fault. All variants but the last three are *plain*.
// The derives cover the plain variants, and `plan/table.rs` implements the traits on top of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self", tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Fault {
    /// A node crashes and, if `restart_after` is set, restarts from what its devices kept.
    Crash {
        /// The node that is struck.
        target: Target,
        /// What is lost in the crash.
        loss: Loss,
        /// Position in a turn at which the crash falls.
        cut: Cut,
        /// Time until the node restarts; it stays down until a `Restart` or `Heal` if absent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        restart_after: Option<Nanos>,
    },
    /// A crashed node starts; a running one is not affected.
    Restart {
        /// The node to start.
        node: u8,
    },
    /// A node is suspended; its inputs wait.
    Pause {
        /// The node that is struck.
        target: Target,
        /// Duration of the pause.
        lasts: Nanos,
        /// Whether the first input that arrives during the pause carries the clock reading of its arrival, because
        /// the pause fell between the reading and the turn.
        sampled: bool,
    },
    /// Every turn of a node takes this long, and its outputs take effect at its end.
    Slow {
        /// The node that is struck.
        target: Target,
        /// Duration of one turn.
        turn: Nanos,
        /// Duration of the fault.
        lasts: Nanos,
    },
    /// Endpoints in different groups cannot reach each other; an endpoint in no group is alone. Nodes are 0 to
    /// `nodes - 1`, clients follow. It replaces an earlier partition.
    Partition {
        /// The groups of endpoints.
        groups: Vec<Vec<u8>>,
        /// Duration of the partition; until `Heal` if absent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        lasts: Option<Nanos>,
    },
    /// One node is cut off from all other nodes, and optionally from clients, in both directions.
    Isolate {
        /// The node that is struck.
        target: Target,
        /// Whether the node is cut off from clients, too.
        clients_too: bool,
        /// Duration of the fault.
        lasts: Nanos,
    },
    /// One direction between two endpoints is cut.
    Sever {
        /// The sending endpoint.
        from: u8,
        /// The receiving endpoint.
        to: u8,
        /// Duration of the fault.
        lasts: Nanos,
    },
    /// A directed link is cut and restored repeatedly.
    Flap {
        /// The sending endpoint.
        from: u8,
        /// The receiving endpoint.
        to: u8,
        /// Duration of each cut, and of each interval between two cuts.
        period: Nanos,
        /// Duration of the fault.
        lasts: Nanos,
    },
    /// A directed link holds its messages and releases them, in order, when the fault ends.
    Clog {
        /// The sending endpoint.
        from: u8,
        /// The receiving endpoint.
        to: u8,
        /// Duration of the fault.
        lasts: Nanos,
    },
    /// All links (or one direction between two endpoints) change their behaviour for a while.
    Degrade {
        /// The sending endpoint; all endpoints if absent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<u8>,
        /// The receiving endpoint; all endpoints if absent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<u8>,
        /// Behaviour of the links during the fault.
        network: Network,
        /// Duration of the fault.
        lasts: Nanos,
    },
    /// Messages of one kind are lost, all others pass.
    Starve {
        /// The kind of message that is lost.
        message: u8,
        /// The only node whose incoming messages are lost; all nodes if absent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<u8>,
        /// Duration of the fault.
        lasts: Nanos,
    },
    /// A node's clocks run faster or slower than true time; `drift` permanently replaces the former rate.
    Drift {
        /// The node that is struck.
        target: Target,
        /// Difference from true time's rate, in parts per billion.
        drift: i64,
    },
    /// A node's wall clock jumps.
    Step {
        /// The node that is struck.
        target: Target,
        /// Size of the jump in nanoseconds, forwards or backwards.
        by: i64,
    },
    /// A node's clocks stop.
    Freeze {
        /// The node that is struck.
        target: Target,
        /// Duration of the fault.
        lasts: Nanos,
    },
    /// A node's devices change their behaviour for a while.
    DiskDegrade {
        /// The node that is struck.
        target: Target,
        /// Behaviour of the devices during the fault.
        disk: Disk,
        /// Duration of the fault.
        lasts: Nanos,
    },
    /// The next barrier on a block device of a node fails.
    FailSync {
        /// The node that is struck.
        target: Target,
        /// Number of the device, from 0.
        #[serde(default)]
        device: u8,
    },
    /// The next write that would land on a block device of a node fails; any part of it may land.
    FailWrite {
        /// The node that is struck.
        target: Target,
        /// Number of the device, from 0.
        #[serde(default)]
        device: u8,
    },
    /// The next write that lands on a device of a node is acknowledged and never reaches the medium.
    LoseWrite {
        /// The node that is struck.
        target: Target,
        /// Number of the device, from 0.
        #[serde(default)]
        device: u8,
    },
    /// The next write that lands on a device of a node goes to the wrong place on that device.
    Misdirect {
        /// The node that is struck.
        target: Target,
        /// Number of the device, from 0.
        #[serde(default)]
        device: u8,
    },
    /// A block device is full: writes to it fail, either whole chains or from some write of a chain on.
    DiskFull {
        /// The node that is struck.
        target: Target,
        /// Number of the device, from 0.
        #[serde(default)]
        device: u8,
        /// Duration of the fault.
        lasts: Nanos,
    },
    /// Blocks cannot be read: bad sectors, or the poisoned pages of NVM.
    Unreadable {
        /// The node that is struck.
        target: Target,
        /// Number of the device, from 0.
        #[serde(default)]
        device: u8,
        /// The blocks that are struck.
        place: Place,
        /// Duration of the fault. If absent, each block stays unreadable until it is wholly rewritten, and the atlas
        /// applies.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        lasts: Option<Nanos>,
    },
    /// Bits of blocks at rest flip.
    Rot {
        /// The node that is struck.
        target: Target,
        /// Number of the device, from 0.
        #[serde(default)]
        device: u8,
        /// The blocks that are struck.
        place: Place,
        /// Number of bits that flip in each block, from 1 to 64.
        bits: u8,
    },
    /// A node loses its power and all its devices, which are replaced by those that
    /// [`Scene::replacement_devices`](crate::Scene::replacement_devices) returns.
    LoseDevices {
        /// The node that is struck.
        target: Target,
        /// Time until the node restarts; it stays down until a `Restart` or `Heal` if absent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        restart_after: Option<Nanos>,
    },
    /// Impairs one node while the others continue without it. Unlike any other fault it outlasts `Heal`.
    Impair {
        /// The node.
        target: Target,
        /// The kind of impairment.
        how: Impairment,
        /// The duration; for the rest of the run if absent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        lasts: Option<Nanos>,
    },
    /// An operator sends a command to the node's process, if one runs. The response is discarded. Traces reserve
    /// the beginning `world: `, so a command with it is refused.
    Control {
        /// The node that receives the command.
        target: Target,
        /// The command, in the language of the process.
        command: String,
    },
    /// Ends all faults except `Impair`: partitions, cuts, pauses, degraded links and disks. Crashed nodes start;
    /// clocks run at true speed from their current reading. The schedule's `network` keeps its latencies, but no
    /// longer loses, duplicates or corrupts messages; its `disk` keeps its times and no longer fails. Damage stays.
    Heal,
    /// A fault whose node or moment may be chosen during the run.
    #[serde(skip)]
    Strike(PlannedStrike),
    /// A fault of exactly one message, timer or output. Create it with `deviation.into()`.
    #[serde(skip)]
    Deviation {
        /// What happens.
        deviation: Deviation,
        /// The node under which the trace records it, if a stored plan names another than the usual one.
        traced_as: Option<u8>,
    },
    /// A fault that the kernel of a program executes.
    #[serde(skip)]
    Program {
        /// The node whose kernel executes it.
        target: Target,
        /// What happens.
        fault: ProgramFault,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ready_made_networks_and_disks_take_time_and_differ() {
        let (lan, wan, nvme, slow) = (Network::lan(), Network::wan(), Disk::nvme(), Disk::slow());
        for (network, disk) in [(lan, nvme), (wan, slow)] {
            let schedule = Schedule { nodes: 1, end: 1, network, disk, ..Schedule::default() };
            assert_eq!(schedule.check(), Ok(()));
            assert!(0 < network.latency_min && network.latency_min < network.latency_max);
            assert!(0 < disk.write_min && disk.write_min < disk.write_max);
            assert!(0 < disk.sync_min && disk.sync_min < disk.sync_max);
        }
        assert!(lan.latency_max < wan.latency_min);
        assert!(nvme.write_max < slow.write_min && nvme.sync_max < slow.sync_min);
    }
}
