//! What shows that a server is ready, and which programs wait for that.

use seedfast_boundary::PeerSet;
use std::fmt;
use std::time::Duration;

/// Maximum number of attempts of a health check for which a boot is prolonged.
const MOST_ATTEMPTS: u32 = 1_000;

/// What shows that a server is ready.
#[derive(Clone)]
pub enum ReadySign {
    Line(String),
    Port(u16),
    Command(crate::lifecycle::HealthCheck),
    /// A one-shot program succeeds.
    Completion,
    /// The driver of an adapter reports it.
    Driver,
}

impl ReadySign {
    /// Returns the command of a health check.
    pub fn command(&self) -> Option<&Vec<String>> {
        if let ReadySign::Command(check) = self { Some(&check.command) } else { None }
    }

    /// Returns the time by which the pauses of a health check may prolong a boot.
    pub fn boot_delay(&self) -> Duration {
        let ReadySign::Command(check) = self else { return Duration::ZERO };
        let attempts = if check.retries == u32::MAX { 3 } else { check.retries.clamp(3, MOST_ATTEMPTS) };
        check.interval.saturating_mul(attempts).saturating_add(check.start_period)
    }

    /// Whether the kernel can notice it again after each restart, without running anything.
    pub(crate) fn is_passive(&self) -> bool {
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

/// The order in which the programs of a run start.
#[derive(Clone, Default)]
pub struct ReadinessRules {
    /// The sign of each node.
    pub signs: Vec<Option<ReadySign>>,
    /// The nodes for which each node waits.
    pub awaited: Vec<PeerSet>,
    /// The nodes for whose start each node waits.
    pub awaited_starts: Vec<PeerSet>,
    /// The nodes whose readiness another server states as the condition of its start.
    pub with_dependants: PeerSet,
    /// Whether the servers are starting for the first time and without faults, so that no fault excuses a failure.
    pub is_calm_boot: bool,
    /// Whether the run only measures the time until all nodes have shown their signs.
    pub ends_the_run: bool,
}

impl ReadinessRules {
    pub(crate) fn sign(&self, node: u8) -> Option<&ReadySign> {
        self.signs.get(usize::from(node))?.as_ref()
    }

    pub(crate) fn has_sign(&self, node: u8) -> bool {
        self.sign(node).is_some()
    }
}
