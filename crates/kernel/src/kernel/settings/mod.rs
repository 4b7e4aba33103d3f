//! What a kernel is given for a run. `seedfast-linux` fills these types in.

pub mod container;
pub mod crashes;
mod lifecycle;
mod readiness;
pub mod switches;

pub use lifecycle::{NodeLifecycle, SupervisionPolicy};
pub use readiness::{ReadinessRules, ReadySign};

use crate::kernel::file_system::{CrashRules, FileSystem};
use crate::platform::{FileContents, Launch};
use seedfast_sim::{RequestFault, RequestPlace};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

/// What every executable sees of the machine.
pub const SYSTEM_PATHS: [&str; 9] = [
    "/bin",
    "/etc/alternatives",
    "/etc/ld.so.cache",
    "/etc/protocols",
    "/etc/services",
    "/lib",
    "/lib64",
    "/sbin",
    "/usr",
];

/// When a program starts, and whether faults strike it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProgramRole {
    Server,
    /// It has to succeed once, during the boot.
    OneShot,
    Client,
    AfterHeal,
    /// It starts after all others, and reads what they have printed.
    Judge,
}

impl ProgramRole {
    /// Whether it starts before the clients, and the end of the run does not wait for it.
    pub fn is_in_boot(self) -> bool {
        matches!(self, ProgramRole::Server | ProgramRole::OneShot)
    }
}

/// The names of a node beside the usual one, and those that only it resolves.
#[derive(Clone, Default)]
pub struct HostNames {
    /// What its programs see as the name of their host.
    pub own: Option<String>,
    pub aliases: Vec<String>,
    /// Further lines of its `/etc/hosts`.
    pub extra_lines: String,
}

/// What a node runs.
pub struct NodeSetup {
    pub node: u8,
    pub role: ProgramRole,
    pub lifecycle: NodeLifecycle,
    /// `None` if the plan leaves this node without a program.
    pub launch: Option<Rc<Launch>>,
    /// What has to succeed once on a new disk before `launch`.
    pub preparation: Option<Rc<Launch>>,
    /// What takes the place of `preparation` once a disk was lost.
    pub preparation_after_loss: Option<Rc<Launch>>,
    /// What replaces a server at the end of the run, until it has.
    pub audit: Option<Rc<Launch>>,
    /// The paths and contents of the files that exist from the beginning.
    pub files: Vec<(String, Arc<FileContents>)>,
    pub disk: DiskSetup,
    pub container: container::NodeContainer,
    /// Whether a driver starts, feeds and stops the program, in place of the supervisor.
    pub is_driven: bool,
}

/// The disk of a node. Amounts are in bytes.
#[derive(Clone, Copy, Default)]
pub struct DiskSetup {
    pub size: u64,
    /// The size of the file system that holds the shared volumes.
    pub shared_size: u64,
    /// The amount of data in all files of the node above which the run fails.
    pub max_file_data: u64,
    /// Whether a fault of the run can change or hide what the disk has stored.
    pub may_be_damaged: bool,
}

/// The settings that all kernels of a run have in common.
#[derive(Clone, Default)]
pub struct ClusterSettings {
    /// The host name of each node.
    pub names: Vec<String>,
    pub further_names: Vec<HostNames>,
    pub files: FileSettings,
    pub supervision: SupervisionRules,
    pub calendar: RunCalendar,
    pub network: NetworkSettings,
    pub switches: switches::SwitchPlan,
    pub request_faults: Vec<(RequestFault, RequestPlace)>,
    /// Whether the job prints for each start of an interpreter whether it was cached.
    pub logs_starts: bool,
    pub starts: StartMode,
}

/// Which of the starts that can be cached are so.
#[derive(Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum StartMode {
    /// All but the few that the seed draws.
    #[default]
    Drawn,
    Cold,
    /// All, after a delay that this number selects.
    Delayed(u8),
}

// No `Cell` or `RefCell` can hide in the settings, where its value would be lost at the end of a shared boot.
const _: fn(&ClusterSettings) -> &dyn Sync = |settings| settings;

impl ClusterSettings {
    /// Returns what the programs of a node see as the name of their host.
    pub(crate) fn own_name(&self, node: u8) -> &str {
        let node = usize::from(node);
        self.further_names.get(node).and_then(|names| names.own.as_ref()).unwrap_or(&self.names[node])
    }
}

/// When programs start, and which of their failures end the run.
#[derive(Clone, Default)]
pub struct SupervisionRules {
    /// The time for which clients let the servers start, in nanoseconds.
    pub warm_up: u64,
    pub readiness: ReadinessRules,
    /// The longest wait for a restarted server, in nanoseconds. Some print their sign only at their first start.
    pub patience: u64,
    /// Whether the last command of the test template runs only if a driver has started.
    pub needs_test_driver: bool,
    /// The time for which the servers run after the heal before a judge starts, in nanoseconds.
    pub judge_delay: u64,
    /// The time from the end of a program to its restart, in nanoseconds.
    pub restart_delay: u64,
    /// The time to which that delay grows while a server keeps failing at once.
    pub longest_backoff: u64,
    /// The time that clients get beyond the end of the run, in nanoseconds.
    pub overtime: u64,
    pub tolerance: FailureTolerance,
    /// Whether every waiting call is attempted at the end of each turn, to find the wake-ups that the model loses.
    pub checks_wakeups: bool,
    /// Whether the lines are collected that processes never flush.
    pub watches_buffers: bool,
    pub growth: GrowthLimits,
}

/// The failures of programs that end no run.
#[derive(Clone, Default)]
pub struct FailureTolerance {
    pub allows_panics: bool,
    /// The true time before which an executable may panic or fail an assertion.
    pub tolerates_panics_until: u64,
    /// Whether another judge decides if a program may keep failing. It is then only not restarted any more.
    pub allows_crash_loops: bool,
}

/// What the file systems of all nodes have in common.
#[derive(Clone, Default)]
pub struct FileSettings {
    /// The files and directories of the machine that the test makes visible.
    pub machine_paths: Vec<VisiblePath>,
    /// The same without what executables of the machine need in order to start, for nodes with a root of their own.
    pub stated_paths: Vec<VisiblePath>,
    /// The certificates that the test adds to the roots of every node, in PEM format.
    pub root_certificates: String,
    /// Whether recent data can reach the disk without a sync.
    pub has_write_back: bool,
    /// Whether the files of the first boot are durable when the warm-up ends.
    pub has_durable_boot: bool,
    pub file_system: FileSystem,
    pub crash_rules: CrashRules,
    pub crash_points: crashes::CrashPointPlan,
}

/// A file or a directory of the machine that nodes can read.
#[derive(Clone)]
pub struct VisiblePath {
    pub on_node: PathBuf,
    pub on_machine: PathBuf,
}

impl VisiblePath {
    pub fn in_place(path: PathBuf) -> Self {
        VisiblePath { on_node: path.clone(), on_machine: path }
    }

    /// Returns the machine's path for one of a node, by the longest of the paths that contain it.
    pub fn translate(all: &[Self], path: &Path) -> Option<PathBuf> {
        let containing = all.iter().filter_map(|one| Some((one, path.strip_prefix(&one.on_node).ok()?)));
        // An executable that is visible in its place may lie within a moved directory, which takes precedence.
        let (longest, below) =
            containing.min_by_key(|(one, below)| (one.on_node == one.on_machine, below.as_os_str().len()))?;
        Some(longest.on_machine.iter().chain(below).collect())
    }
}

/// What the kernels know about the wall clocks of a run.
#[derive(Clone, Default)]
pub struct RunCalendar {
    /// What they add to the world's wall clocks, in nanoseconds.
    pub offset: i64,
    /// Whether any of them is stepped, by the schedule or by the heal.
    pub has_steps: bool,
}

/// How the network of a cluster behaves apart from its faults.
#[derive(Clone, Copy, Default)]
pub struct NetworkSettings {
    pub has_strict_loopback: bool,
    /// Whether datagrams may overtake each other merely because their latencies differ.
    pub reorders: bool,
    /// The probability that TCP cuts the data of a write in two.
    pub split_percent: u64,
}

/// The default of `max_resident_memory`.
const DEFAULT_RESIDENT: usize = 2 << 30;

/// What no process may exceed.
#[derive(Clone, Copy, Default)]
pub struct GrowthLimits {
    pub descriptors: Option<usize>,
    pub threads: Option<usize>,
    pub memory: Option<usize>,
    /// These two apply to a whole node, and have defaults.
    pub resident_memory: Option<usize>,
    pub output: Option<usize>,
}

impl GrowthLimits {
    pub fn resident_limit(&self) -> usize {
        self.resident_memory.unwrap_or(DEFAULT_RESIDENT.max(self.memory.unwrap_or(0).saturating_mul(4)))
    }
}
