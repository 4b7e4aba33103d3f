//! Runs the commands of an Antithesis test template. A plan requests them, and each starts as soon as the rules of its
//! kind allow, so that a shrunk or edited plan keeps those rules too.

use super::commands::CommandPurpose;
use crate::kernel::Kernel;
use crate::kernel::supervisor::MILLI;
use seedfast_boundary::PeerSet;

pub(crate) const TEMPLATES: &str = "/opt/antithesis/test/v1";
/// The beginning of the line with which a program asks for some seconds without faults.
pub(crate) const STOP_REQUEST: &str = "stop faults for ";
/// The failure of a boot that has waited for `setup_complete` in vain.
pub(crate) const NO_SETUP: &str = "no program has reported `setup_complete`";
/// The time that programs have for that after all servers are ready.
const SETUP_TIME: u64 = 30_000 * MILLI;
/// Maximum number of commands of one kind that run at the same time.
const MOST_PARALLEL: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TestKind {
    First,
    Parallel,
    Serial,
    Singleton,
    Anytime,
    Eventually,
    Finally,
}

impl TestKind {
    /// Returns the kind of a command that is named `TEMPLATE/FILE`.
    pub(crate) fn of(command: &str) -> Option<Self> {
        let (_, file) = command.split_once('/')?;
        let prefixes = [
            ("first_", Self::First),
            ("parallel_driver_", Self::Parallel),
            ("serial_driver_", Self::Serial),
            ("singleton_driver_", Self::Singleton),
            ("anytime_", Self::Anytime),
            ("eventually_", Self::Eventually),
            ("finally_", Self::Finally),
        ];
        prefixes.into_iter().find_map(|(prefix, kind)| file.starts_with(prefix).then_some(kind))
    }

    pub(crate) fn is_driver(self) -> bool {
        matches!(self, Self::Parallel | Self::Serial | Self::Singleton)
    }

    pub(crate) fn is_last(self) -> bool {
        matches!(self, Self::Eventually | Self::Finally)
    }

    /// Whether it has to wait for a command that runs or was requested earlier.
    fn waits_for(self, other: Self) -> bool {
        match (self, other) {
            (_, Self::First) => true,
            (Self::Anytime, _) | (Self::Parallel, Self::Parallel) => false,
            _ => other.is_driver(),
        }
    }
}

#[derive(Clone)]
struct TestRequest {
    node: u8,
    kind: TestKind,
    command: String,
}

#[derive(Default)]
pub(crate) struct TestComposer {
    /// The nodes that have commands.
    pub(crate) hosts: PeerSet,
    /// The servers and one-shot programs that have to be ready before any command.
    servers: PeerSet,
    pub(in crate::kernel) awaits_setup: bool,
    setup_deadline: Option<u64>,
    waiting: Vec<TestRequest>,
    running: Vec<TestRequest>,
    /// Whether the template has drivers, and none has started yet.
    lacks_driver: bool,
    /// Whether a driver was ended by something other than itself.
    has_cut_driver: bool,
}

impl TestComposer {
    pub(crate) fn new(hosts: PeerSet, servers: PeerSet, awaits_setup: bool) -> Self {
        TestComposer { hosts, servers, awaits_setup, ..Self::default() }
    }

    /// Lets the last command run only if a driver has started.
    pub(crate) fn require_driver(&mut self) {
        self.lacks_driver = true;
    }

    /// Takes over what a boot has changed.
    pub(crate) fn take_progress(&mut self, boot: TestComposer) {
        *self = TestComposer { lacks_driver: self.lacks_driver, ..boot };
    }

    pub(crate) fn request(&mut self, node: u8, kind: TestKind, command: &str) {
        self.waiting.push(TestRequest { node, kind, command: command.to_owned() });
    }

    pub(crate) fn is_idle(&self) -> bool {
        !self.awaits_setup && self.waiting.is_empty() && self.running.is_empty()
    }

    /// Returns a command of this kind that still runs, with its node.
    pub(crate) fn unfinished(&self, kind: TestKind) -> Option<(u8, &str)> {
        self.running.iter().find(|one| one.kind == kind).map(|one| (one.node, one.command.as_str()))
    }

    /// Notes that all commands of a node have ended with its program.
    pub(super) fn cut(&mut self, node: u8) {
        for request in self.running.extract_if(.., |one| one.node == node) {
            self.has_cut_driver |= request.kind.is_driver();
            if request.kind == TestKind::First {
                self.waiting.insert(0, request);
            }
        }
    }

    fn may_start(&self, index: usize) -> bool {
        let kind = self.waiting[index].kind;
        !self.running.iter().chain(&self.waiting[..index]).any(|other| kind.waits_for(other.kind))
            && self.running.iter().filter(|other| other.kind == kind).count() < MOST_PARALLEL
    }

    /// Drops the requests that may no longer start after the heal.
    fn end_faults(&mut self) {
        self.waiting.retain(|one| match one.kind {
            TestKind::Eventually => !self.lacks_driver,
            TestKind::Finally => !self.lacks_driver && !self.has_cut_driver,
            _ => false,
        });
    }

    fn kills_drivers(&self) -> bool {
        self.waiting.iter().any(|one| one.kind == TestKind::Eventually)
    }
}

impl Kernel {
    pub(super) fn step_tests(&mut self) {
        let cluster = self.cluster.clone();
        let mut tests = cluster.supervision.operations.tests.borrow_mut();
        let readiness = &cluster.supervision.readiness;
        let node = self.setup.node;
        let is_healed = cluster.recovery.is_healed.get();
        if !tests.awaits_setup && tests.waiting.iter().chain(&tests.running).all(|one| one.node != node) {
            return;
        }
        self.poll_operator();
        if is_healed {
            tests.end_faults();
            if tests.is_idle() {
                // The world checks for the end of a run only after an observation.
                self.notice(format_args!("no further test command may start"));
            }
        }
        if !readiness.pending.get().and(tests.servers).is_empty()
            || readiness.started.get().and(tests.servers) != tests.servers
        {
            return;
        }
        if tests.awaits_setup {
            let now = self.caller.now();
            if readiness.ends_the_run && *tests.setup_deadline.get_or_insert(now + SETUP_TIME) <= now {
                self.violate("ready", NO_SETUP);
            }
            return;
        }
        if is_healed && tests.kills_drivers() {
            for driver in tests.running.iter().filter(|one| one.node == node && one.kind.is_driver()) {
                self.kill_command(&CommandPurpose::Test(driver.command.clone()));
            }
        }
        while self.is_serving()
            && let Some(index) = (0..tests.waiting.len()).find(|index| {
                let request = &tests.waiting[*index];
                request.node == node
                    && tests.may_start(*index)
                    && (!request.kind.is_last() || (is_healed && self.is_final_state()))
            })
        {
            let request = tests.waiting.remove(index);
            let Some(launch) = self.setup.lifecycle.commands.get(&request.command).cloned() else { continue };
            self.notice(format_args!("test command {} starts", request.command));
            self.start_command(launch, CommandPurpose::Test(request.command.clone()));
            tests.lacks_driver &= !request.kind.is_driver();
            tests.running.push(request);
        }
    }

    pub(super) fn end_test(&mut self, command: &str, result: Result<(), String>) {
        let cluster = self.cluster.clone();
        let operations = &cluster.supervision.operations;
        let mut tests = operations.tests.borrow_mut();
        let is_own = |one: &mut TestRequest| one.node == self.setup.node && one.command == command;
        let Some(request) = tests.running.extract_if(.., is_own).next() else { return };
        let was_killed =
            request.kind.is_driver() && cluster.recovery.is_healed.get() && tests.kills_drivers();
        match result {
            Ok(()) => {
                operations.count(command, Ok(()));
                self.notice(format_args!("test command {command} has succeeded"));
            }
            // Antithesis injects no errors of disks, so commands are not written to survive them.
            Err(_) if was_killed || (self.files.has_met_disk_error() && !request.kind.is_last()) => {
                tests.has_cut_driver |= request.kind.is_driver();
                self.notice(format_args!("test command {command} was cut short"));
            }
            Err(failure) => self.violate(command, &format!("{command} {failure}")),
        }
    }
}
