//! The interface between the conformance cases and a runtime's tests, which provide machines with devices and
//! addresses.

use seedfast_core::id::{ClusterId, NodeId};
use seedfast_core::runtime::Runtime;
use std::future::Future;
use std::pin::Pin;

/// The result of a part of a case. `Err` states in one sentence what did not hold.
pub type CaseResult = Result<(), String>;

/// The code of one run of a role. It is a plain function, so that a host may run every role on its own thread: roles
/// share no memory and communicate through the runtime only.
pub type RoleCode<R> = fn(R, Site) -> Pin<Box<dyn Future<Output = CaseResult>>>;

/// The kind of place that a role runs in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoleKind {
    /// A machine with devices and an endpoint among its peers. It may listen for streams.
    Machine,
    /// A place outside the cluster, from which a role only opens streams to machines. A host that does not distinguish
    /// the two may provide a machine.
    Client,
}

/// A participant in a case.
#[derive(Clone, Debug)]
pub struct Participant<R> {
    /// The kind of place that it runs in.
    pub place: RoleKind,
    /// The runs of the role, one after the other: at least one, and exactly one for a client.
    pub incarnations: Vec<RoleCode<R>>,
}

/// One claim about a runtime, with the code that checks it.
#[derive(Clone, Debug)]
pub struct Case<R> {
    /// The name of the case, which is the name of its function.
    pub name: &'static str,
    /// The roles, machines before clients. The index of a role in this list is its [`Site::me`].
    pub roles: Vec<Participant<R>>,
}

/// The environment of a role in one of its runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Site {
    /// The index of the role in [`Case::roles`].
    pub me: NodeId,
    /// The number of this run of the role, starting at 1.
    pub incarnation: u32,
    /// The cluster that every machine belongs to.
    pub cluster: ClusterId,
    /// The address of the endpoint of each machine of the case.
    pub members: Vec<(NodeId, String)>,
    /// The address at which each machine of the case may listen for streams, by its index. There are no listeners when
    /// the case starts.
    pub services: Vec<String>,
    /// The names of this machine's two devices. Each is blank (zeros) in the first run and holds at least
    /// [`LEAST_CAPACITY`] bytes. Empty for a client.
    pub devices: Vec<String>,
}

/// Minimum capacity in bytes of a device of a [`Site`].
pub const LEAST_CAPACITY: u64 = 8 << 20;

/// Runs conformance cases. Every host guarantees the following:
///
/// - Each role has a runtime of its own: on one thread, on several threads, or in a simulated world. All roles of a
///   case run at the same time, and nothing of an earlier case remains: devices are blank and addresses are free.
/// - When the part of a run that is not the role's last one returns, its runtime is torn down with everything that was
///   created from it, as by a crash of the process. Then the next run starts with a new runtime and the same devices
///   and addresses.
/// - When the part of the last run returns, its runtime continues to run, with its tasks and the frames and bytes that
///   it sent, until the last parts of all roles have returned.
/// - A part that panics fails the case.
pub trait Host {
    /// The runtime under test.
    type Runtime: Runtime;

    /// Runs a case to completion.
    ///
    /// # Errors
    /// The error of the first part that failed, with its role; or a timeout, if the case did not end within a time that
    /// the host chooses (a minute of real time, an hour of simulated time).
    fn run(&mut self, case: &Case<Self::Runtime>) -> CaseResult;
}
