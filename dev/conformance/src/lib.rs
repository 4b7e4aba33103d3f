//! Conformance cases for the guarantees that every [`Runtime`] gives.
//!
//! One suite, two backends: `seedfast-runtime-sim` and `seedfast-runtime-real` each provide a [`Host`] and run
//! [`cases`] in their tests. A case checks a statement of the trait's documentation. Nothing is checked that the trait
//! does not guarantee, such as an order of messages or tasks. No case limits how long an event takes: it must occur,
//! and not too early.
//!
//! The obligations of the caller are not tested here, because the two backends react differently to a breach: writes
//! that overlap in flight, misaligned ranges, ranges beyond a device's end. The simulated world reports each as a
//! violation.

mod connections;
mod devices;
mod driven;
pub mod host;
pub mod kit;
mod messages;
mod peers;
mod streams;
mod tasks;
mod timers;

pub use host::{Case, CaseResult, Host, Participant, RoleCode, RoleKind, Site};

use seedfast_core::runtime::Runtime;

/// A case of these roles, named after its function. Without roles, one machine runs that function once.
macro_rules! case {
    ($name:path) => {
        case!($name, [machine!($name)])
    };
    ($name:path, [$($role:expr),+ $(,)?]) => {
        $crate::Case { name: stringify!($name), roles: vec![$($role),+] }
    };
}

/// The role of a machine with these runs, one after the other.
macro_rules! machine {
    ($($run:path),+ $(,)?) => {
        $crate::Participant {
            place: $crate::RoleKind::Machine,
            incarnations: vec![$((|runtime, site| Box::pin($run(runtime, site)))
                as $crate::RoleCode<R>),+],
        }
    };
}

/// Returns an error with this message unless the condition holds.
macro_rules! claim {
    ($condition:expr, $($what:tt)+) => {
        if !$condition {
            return Err(format!($($what)+));
        }
    };
}

use {case, claim, machine};

/// Adds roles to a case that has only the one of its own function.
impl<R: Runtime> Case<R> {
    /// Runs the function on `count` machines.
    fn on_machines(self, count: usize) -> Self {
        Case { roles: vec![self.roles[0].clone(); count], ..self }
    }

    /// Adds another machine.
    fn with_peer(mut self, peer: Participant<R>) -> Self {
        self.roles.push(peer);
        self
    }

    /// Runs the function as a client of `server`.
    fn served_by(mut self, server: Participant<R>) -> Self {
        self.roles[0].place = RoleKind::Client;
        self.roles.insert(0, server);
        self
    }
}

/// Returns all cases.
pub fn cases<R: Runtime>() -> Vec<Case<R>> {
    let mut all = Vec::new();
    all.extend(tasks::cases());
    all.extend(timers::cases());
    all.extend(streams::cases());
    all.extend(connections::cases());
    all.extend(devices::cases());
    all.extend(messages::cases());
    all.extend(peers::cases());
    all.extend(driven::cases());
    all
}

/// Returns the cases of devices, for a medium on which all cases would take too long.
pub fn device_cases<R: Runtime>() -> Vec<Case<R>> {
    devices::cases()
}

/// Runs all cases and returns the name and the result of each.
pub fn run_all<H: Host>(host: &mut H) -> Vec<(&'static str, CaseResult)> {
    cases().iter().map(|case| (case.name, host.run(case))).collect()
}
