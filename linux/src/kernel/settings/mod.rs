//! What a kernel is given for a run, and what the kernels of a run share. `cluster` fills these types in.

pub(crate) mod container;
pub(crate) mod crashes;
pub(crate) mod switches;

use super::file_system::{CrashRules, FileSystem};
use super::{Kernel, PortDirectory};
use crate::platform::{FileContents, Launch};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

/// What every executable sees of the machine.
pub(crate) const SYSTEM_PATHS: [&str; 9] = [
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
pub(crate) enum ProgramRole {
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
    pub(crate) fn is_in_boot(self) -> bool {
        matches!(self, ProgramRole::Server | ProgramRole::OneShot)
    }
}

/// The names of a node beside the usual one, and those that only it resolves.
#[derive(Default)]
pub(crate) struct HostNames {
    /// What its programs see as the name of their host.
    pub(crate) own: Option<String>,
    pub(crate) aliases: Vec<String>,
    /// Further lines of its `/etc/hosts`.
    pub(crate) extra_lines: String,
}

/// What a node runs.
pub(crate) struct NodeSetup {
    pub(crate) node: u8,
    pub(crate) role: ProgramRole,
    pub(crate) lifecycle: super::NodeLifecycle,
    /// `None` if the plan leaves this node without a program.
    pub(crate) launch: Option<Rc<Launch>>,
    /// What has to succeed once on a new disk before `launch`.
    pub(crate) preparation: Option<Rc<Launch>>,
    /// What takes the place of `preparation` once a disk was lost.
    pub(crate) preparation_after_loss: Option<Rc<Launch>>,
    /// What replaces a server at the end of the run, until it has.
    pub(crate) audit: Option<Rc<Launch>>,
    /// The paths and contents of the files that exist from the beginning.
    pub(crate) files: Vec<(String, Arc<FileContents>)>,
    pub(crate) disk: DiskSetup,
    pub(crate) container: container::NodeContainer,
    /// What starts, feeds and stops the program, if the supervisor does not.
    pub(crate) driver: Option<Rc<dyn super::ProgramDriver>>,
}

/// The disk of a node. Amounts are in bytes.
#[derive(Clone, Copy, Default)]
pub(crate) struct DiskSetup {
    pub(crate) size: u64,
    /// The amount of data in all files of the node above which the run fails.
    pub(crate) max_file_data: u64,
    /// Whether a fault of the run can change or hide what the disk has stored.
    pub(crate) may_be_damaged: bool,
}

/// What the kernels of one run share with each other and with the scene.
#[derive(Default)]
pub(crate) struct ClusterState {
    /// The host name of each node.
    pub(crate) names: Vec<String>,
    pub(crate) further_names: Vec<HostNames>,
    pub(crate) files: FileSettings,
    pub(crate) supervision: SupervisionRules,
    pub(crate) calendar: RunCalendar,
    pub(crate) network: super::NetworkSettings,
    pub(crate) ports: RefCell<PortDirectory>,
    pub(crate) switches: switches::SwitchPlan,
    pub(crate) recovery: RunRecovery,
    /// The nodes whose program is a client, or whose server has an audit, that has not succeeded yet, by role.
    pub(crate) unfinished: RefCell<Vec<(u8, ProgramRole)>>,
    pub(crate) findings: RunFindings,
    /// The kernels, which the scene owns.
    pub(crate) kernels: RefCell<Vec<std::rc::Weak<RefCell<Kernel>>>>,
}

impl ClusterState {
    /// Returns what the programs of a node see as the name of their host.
    pub(crate) fn own_name(&self, node: u8) -> &str {
        let node = usize::from(node);
        self.further_names.get(node).and_then(|names| names.own.as_ref()).unwrap_or(&self.names[node])
    }

    /// Takes over what a boot has changed.
    pub(crate) fn take_progress(&self, boot: &ClusterState) {
        self.supervision.readiness.pending.swap(&boot.supervision.readiness.pending);
        self.supervision.readiness.started.swap(&boot.supervision.readiness.started);
        self.supervision.readiness.availability.swap(&boot.supervision.readiness.availability);
        self.supervision.operations.take_progress(&boot.supervision.operations);
        self.ports.swap(&boot.ports);
        self.unfinished.swap(&boot.unfinished);
        self.findings.executed.swap(&boot.findings.executed);
        self.findings.declared.swap(&boot.findings.declared);
        self.findings.counting_loop.swap(&boot.findings.counting_loop);
        self.findings.place.swap(&boot.findings.place);
        self.findings.core_error.swap(&boot.findings.core_error);
    }
}

/// How far the recovery from the faults has come.
#[derive(Default)]
pub(crate) struct RunRecovery {
    pub(crate) is_healed: Cell<bool>,
    /// Whether the heal is over, and no deadline is late any more because a wall clock was wrong.
    pub(crate) has_settled: Cell<bool>,
    /// Whether so little is left of the time for recovery that a missing dependency excuses no failure any more.
    pub(crate) is_nearly_over: Cell<bool>,
    /// Whether a server has failed often enough for a crash loop, with an excuse. The run then lasts until its end.
    pub(crate) has_suspect_server: Cell<bool>,
}

/// When programs start, and which of their failures end the run.
#[derive(Default)]
pub(crate) struct SupervisionRules {
    /// The time for which clients let the servers start, in nanoseconds.
    pub(crate) warm_up: u64,
    pub(crate) readiness: super::RunReadiness,
    pub(crate) operations: super::operator::actions::RunOperations,
    pub(crate) judge_input: super::judging::JudgeInput,
    /// The time from the end of a program to its restart, in nanoseconds.
    pub(crate) restart_delay: u64,
    /// The time to which that delay grows while a server keeps failing at once.
    pub(crate) longest_backoff: u64,
    /// The time that clients get beyond the end of the run, in nanoseconds; `None` if it has not been measured yet.
    pub(crate) overtime: Cell<Option<u64>>,
    pub(crate) allows_panics: bool,
    /// Whether every waiting call is attempted at the end of each turn, to find the wake-ups that the model loses.
    pub(crate) checks_wakeups: bool,
    /// Whether another judge decides if a program may keep failing. It is then only not restarted any more.
    pub(crate) allows_crash_loops: bool,
    pub(crate) strikes: super::strikes::StrikeBoard,
    pub(crate) growth: super::diagnosis::GrowthLimits,
}

/// What the file systems of all nodes have in common.
#[derive(Default)]
pub(crate) struct FileSettings {
    /// The files and directories of the machine that the test makes visible.
    pub(crate) machine_paths: Vec<VisiblePath>,
    /// The same without what executables of the machine need in order to start, for nodes with a root of their own.
    pub(crate) stated_paths: Vec<VisiblePath>,
    /// The certificates that the test adds to the roots of every node, in PEM format.
    pub(crate) root_certificates: String,
    /// Whether recent data can reach the disk without a sync.
    pub(crate) has_write_back: bool,
    /// Whether the files of the first boot are durable when the warm-up ends.
    pub(crate) has_durable_boot: bool,
    pub(crate) file_system: FileSystem,
    pub(crate) crash_rules: Cell<CrashRules>,
    pub(crate) crash_points: crashes::CrashPointPlan,
}

/// A file or a directory of the machine that nodes can read.
pub(crate) struct VisiblePath {
    pub(crate) on_node: PathBuf,
    pub(crate) on_machine: PathBuf,
}

impl VisiblePath {
    pub(crate) fn in_place(path: PathBuf) -> Self {
        VisiblePath { on_node: path.clone(), on_machine: path }
    }

    /// Returns the machine's path for one of a node, by the longest of the paths that contain it.
    pub(crate) fn translate(all: &[Self], path: &Path) -> Option<PathBuf> {
        let containing = all.iter().filter_map(|one| Some((one, path.strip_prefix(&one.on_node).ok()?)));
        // An executable that is visible in its place may lie within a moved directory, which takes precedence.
        let (longest, below) =
            containing.min_by_key(|(one, below)| (one.on_node == one.on_machine, below.as_os_str().len()))?;
        Some(longest.on_machine.iter().chain(below).collect())
    }
}

/// What the kernels know about the wall clocks of a run.
#[derive(Default)]
pub(crate) struct RunCalendar {
    /// What they add to the world's wall clocks, in nanoseconds.
    pub(crate) offset: i64,
    /// Whether any of them is stepped, by the schedule or by the heal.
    pub(crate) has_steps: bool,
}

/// What a run reports beside its trace.
#[derive(Default)]
pub(crate) struct RunFindings {
    /// The files of the machine that were executed or mapped as code.
    pub(crate) executed: RefCell<BTreeSet<PathBuf>>,
    /// The `sometimes` assertions that programs have declared.
    pub(crate) declared: RefCell<BTreeSet<String>>,
    /// The first node whose program was stopped, and the place in its code. It depends on the debug information and, for a
    /// loop, on the real time, so it is kept out of the trace.
    pub(crate) place: RefCell<Option<(u8, String)>>,
    /// Whether a thread was interrupted at an arbitrary instruction, so that the process should not be used again.
    pub(crate) is_tainted: Cell<bool>,
    /// The locks of each node that a repetition of the run has to watch, to decide whether there is a deadlock.
    pub(crate) suspect_locks: RefCell<Vec<(usize, Vec<super::diagnosis::LockAddress>)>>,
    /// The loop that has ended the run as `spin`, if another thread might have ended it.
    pub(crate) counting_loop: Cell<Option<switches::CountingLoop>>,
    /// Whether the time was up before the clients had succeeded.
    pub(crate) has_late_clients: Cell<bool>,
    /// Why the core file for a debugger could not be written.
    pub(crate) core_error: RefCell<Option<String>>,
    /// What power losses took that ext4 would have kept.
    pub(crate) losses_beyond_ext4: RefCell<Vec<String>>,
}
