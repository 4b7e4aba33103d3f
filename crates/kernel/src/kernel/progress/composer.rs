//! The commands of an Antithesis test template that wait or run, and the rules of their kinds.

use seedfast_boundary::PeerSet;

/// Maximum number of commands of one kind that run at the same time.
const MOST_PARALLEL: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TestKind {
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
    pub fn of(command: &str) -> Option<Self> {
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

    pub fn is_driver(self) -> bool {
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
pub(crate) struct TestRequest {
    pub(in crate::kernel) node: u8,
    pub(in crate::kernel) kind: TestKind,
    pub(in crate::kernel) command: String,
}

#[derive(Default)]
pub struct TestComposer {
    /// The nodes that have commands.
    pub hosts: PeerSet,
    /// The servers and one-shot programs that have to be ready before any command.
    pub(in crate::kernel) servers: PeerSet,
    pub(in crate::kernel) awaits_setup: bool,
    pub(in crate::kernel) setup_deadline: Option<u64>,
    pub(in crate::kernel) waiting: Vec<TestRequest>,
    pub(in crate::kernel) running: Vec<TestRequest>,
    /// Whether any driver has started.
    pub(in crate::kernel) has_started_driver: bool,
    /// Whether a driver was ended by something other than itself.
    pub(in crate::kernel) has_cut_driver: bool,
}

impl TestComposer {
    pub fn new(hosts: PeerSet, servers: PeerSet, awaits_setup: bool) -> Self {
        TestComposer { hosts, servers, awaits_setup, ..Self::default() }
    }

    pub fn request(&mut self, node: u8, kind: TestKind, command: &str) {
        self.waiting.push(TestRequest { node, kind, command: command.to_owned() });
    }

    pub fn is_idle(&self) -> bool {
        !self.awaits_setup && self.waiting.is_empty() && self.running.is_empty()
    }

    /// Returns a command of this kind that still runs, with its node.
    pub fn unfinished(&self, kind: TestKind) -> Option<(u8, &str)> {
        self.running.iter().find(|one| one.kind == kind).map(|one| (one.node, one.command.as_str()))
    }

    /// Notes that all commands of a node have ended with its program.
    pub(crate) fn cut(&mut self, node: u8) {
        for request in self.running.extract_if(.., |one| one.node == node) {
            self.has_cut_driver |= request.kind.is_driver();
            if request.kind == TestKind::First {
                self.waiting.insert(0, request);
            }
        }
    }

    pub(in crate::kernel) fn may_start(&self, index: usize) -> bool {
        let kind = self.waiting[index].kind;
        !self.running.iter().chain(&self.waiting[..index]).any(|other| kind.waits_for(other.kind))
            && self.running.iter().filter(|other| other.kind == kind).count() < MOST_PARALLEL
    }

    /// Drops the requests that may no longer start after the heal.
    pub(in crate::kernel) fn end_faults(&mut self, needs_driver: bool) {
        let lacks_driver = needs_driver && !self.has_started_driver;
        self.waiting.retain(|one| match one.kind {
            TestKind::Eventually => !lacks_driver,
            TestKind::Finally => !lacks_driver && !self.has_cut_driver,
            _ => false,
        });
    }

    pub(in crate::kernel) fn kills_drivers(&self) -> bool {
        self.waiting.iter().any(|one| one.kind == TestKind::Eventually)
    }
}
