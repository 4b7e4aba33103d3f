//! How the program of a node is checked, stopped, restarted and upgraded.

use crate::kernel::base::MILLI;
use crate::lifecycle::RestartPolicy;
use crate::platform::Launch;
use seedfast_sim::BTreeMap;
use std::rc::Rc;

/// The settings of one node.
#[derive(Default)]
pub struct NodeLifecycle {
    pub policy: SupervisionPolicy,
    pub health_check: Option<Rc<Launch>>,
    /// What replaces the program at its upgrade, until it has.
    pub upgrade: Option<Rc<Launch>>,
    /// The commands of actions and of test templates, by their names.
    pub commands: BTreeMap<String, Rc<Launch>>,
    /// Whether a rule may start the program.
    pub has_start: bool,
}

#[derive(Clone, Copy)]
pub struct SupervisionPolicy {
    pub restart: Option<RestartPolicy>,
    pub stop_signal: i32,
    /// The time from the stop signal to SIGKILL, in nanoseconds.
    pub grace: u64,
    /// Whether it is a one-shot program that waits for all servers.
    pub follows_boot: bool,
    /// Whether it waits for the action `start`.
    pub is_standby: bool,
    /// Whether the program declares some panics, so that a reported one takes its course.
    pub declares_panics: bool,
}

impl Default for SupervisionPolicy {
    fn default() -> Self {
        SupervisionPolicy {
            restart: None,
            stop_signal: libc::SIGTERM,
            grace: 2_000 * MILLI,
            follows_boot: false,
            is_standby: false,
            declares_panics: false,
        }
    }
}
