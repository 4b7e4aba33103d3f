//! Notices when a server is ready for the first time, and holds back the programs that wait for that.

use super::Kernel;
use super::operator::RunAvailability;
use seedfast_boundary::{NodeId, PeerSet};
use std::cell::Cell;
use std::fmt;

/// What shows that a server is ready.
#[derive(Clone)]
pub(crate) enum ReadySign {
    Line(String),
    Port(u16),
    Command(crate::HealthCheck),
    /// A one-shot program succeeds.
    Completion,
    /// The driver of an adapter reports it.
    Driver,
}

impl ReadySign {
    /// Whether the kernel can notice it again after each restart, without running anything.
    pub(super) fn is_passive(&self) -> bool {
        matches!(self, ReadySign::Line(_) | ReadySign::Port(_))
    }
}

impl fmt::Display for ReadySign {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReadySign::Line(text) => write!(to, "printed {text:?}"),
            ReadySign::Port(port) => write!(to, "listened on port {port}"),
            ReadySign::Command(_) => write!(to, "passed its health check"),
            ReadySign::Completion => write!(to, "exited with status 0"),
            ReadySign::Driver => write!(to, "completed its setup"),
        }
    }
}

/// The readiness of all nodes of a run.
#[derive(Default)]
pub(crate) struct RunReadiness {
    /// The sign of each node.
    pub(crate) signs: Vec<Option<ReadySign>>,
    /// The nodes for which each node waits.
    pub(crate) awaited: Vec<PeerSet>,
    /// The nodes for whose start each node waits, and those that have started.
    pub(crate) awaited_starts: Vec<PeerSet>,
    pub(crate) started: Cell<PeerSet>,
    /// The nodes that have not shown their sign yet.
    pub(crate) pending: Cell<PeerSet>,
    /// The servers that have not shown it since their last end. Only operators wait for them.
    pub(crate) restarting: Cell<PeerSet>,
    pub(crate) availability: RunAvailability,
    /// Whether the run only measures the time until all have.
    pub(crate) ends_the_run: bool,
}

impl RunReadiness {
    pub(super) fn sign(&self, node: u8) -> Option<&ReadySign> {
        self.signs.get(usize::from(node))?.as_ref()
    }

    pub(super) fn has_sign(&self, node: u8) -> bool {
        self.sign(node).is_some()
    }

    /// Whether a program or an operator waits until a node is ready.
    fn is_awaited(&self, node: u8) -> bool {
        self.pending.get().contains(NodeId(node)) || self.restarting.get().contains(NodeId(node))
    }

    pub(crate) fn missing_sign(&self, node: u8) -> Option<&ReadySign> {
        self.signs.get(usize::from(node))?.as_ref().filter(|_| self.pending.get().contains(NodeId(node)))
    }

    pub(super) fn awaited_sign(&self, node: u8) -> Option<&ReadySign> {
        self.sign(node).filter(|sign| {
            self.is_awaited(node) || (sign.is_passive() && self.availability.of(node).is_recovering)
        })
    }

    pub(crate) fn holds_back(&self, node: u8) -> bool {
        self.pending.get().iter().any(|server| self.awaited[usize::from(node)].contains(server))
            || self.awaited_starts[usize::from(node)]
                .iter()
                .any(|server| !self.started.get().contains(server))
    }

    pub(super) fn is_sign(&self, node: u8, line: &[u8]) -> bool {
        let Some(ReadySign::Line(text)) = self.awaited_sign(node) else { return false };
        let mut plain = Vec::new();
        super::console::without_colours(line, &mut plain);
        String::from_utf8_lossy(&plain).contains(text)
    }
}

impl Kernel {
    pub(crate) fn has_ready_sign(&self) -> bool {
        self.cluster.supervision.readiness.has_sign(self.setup.node)
    }

    pub(super) fn check_ready_port(&mut self) {
        if let Some(ReadySign::Port(port)) = self.cluster.supervision.readiness.awaited_sign(self.setup.node)
            && self.network.listens_on(*port)
        {
            self.become_ready();
        }
    }

    pub(super) fn become_ready(&mut self) {
        // A setup may run the server itself for a while.
        if self.supervisor.is_preparing {
            return;
        }
        let (readiness, node) = (&self.cluster.supervision.readiness, self.setup.node);
        let is_only_recovery = readiness.availability.of(node).is_recovering && !readiness.is_awaited(node);
        readiness.availability.update(node, |program| program.is_recovering = false);
        if !is_only_recovery {
            readiness.pending.update(|all| all.without(NodeId(node)));
            readiness.restarting.update(|all| all.without(NodeId(node)));
            self.notice(format_args!("ready"));
        }
    }
}
