//! The program of `--upgrade-from` (`docs/protocols/upgrades.md`).
//!
//! `comparison` leaves the statements that both builds make, and `program` keeps the children of the old one.

mod comparison;
pub(in crate::simulation) mod program;

use crate::turns::description::BuildDescription;
use program::OldProgram;
use seedfast_sim::BTreeSet;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

/// How long a node may return to the old build. `Protocol::rollback` states it.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// use seedfast::Rollback;
/// use seedfast::prelude::*;
///
/// fn with_rollbacks<S: TypedService>(protocol: Protocol<S>) -> Protocol<S> {
///     // Releases without this setting cannot read today's checkpoints.
///     protocol.rollback(|old| if old.has_setting("max-part") { Rollback::Always } else { Rollback::Never })
/// }
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Rollback {
    /// No node returns to it.
    Never,
    /// While some member has never run the new build. A protocol may use its new formats once all of them have.
    #[default]
    UntilAllUpgraded,
    /// Until any node logs a line that contains this string, such as that of the command which finalizes an upgrade.
    UntilLine(&'static str),
    /// At any time.
    Always,
}

/// The program of `--upgrade-from`, as `Protocol::rollback` gets it. [`Rollback`] has an example.
///
/// Seeds keep within what both builds state:
///
/// | statement | in a mixed cluster |
/// |---|---|
/// | `changes_members`, `recovers_lost_data`, `smallest_message_limit`, `smallest_device` | applies only if both have it |
/// | `sizes`, `faults`, `safe_with_any_timing`, `max_down` | the narrower one; that of the new build if the old one lacks `sim` |
/// | `tolerates` | the faults that both list; only `Down` if the old build has no such statement |
/// | a setting | one value for both, from where their ranges overlap; otherwise the old one gets its nearest. Each has its own deployed value, which is an error for a `fixed_setting` if the two differ. `--set` also takes settings that only the old one has |
///
/// A specification is off unless the old build reports its steps, and readiness is required of old nodes only if their own
/// seeds require it. Judges of states do not see old nodes. While a member is old, `converges` fails only if the new nodes
/// pass one by one and fail together. Those judges are off with `max_down`, or if an old node never crashes.
///
/// Only the protocol whose `main` the old program calls takes part, and what that program prints is discarded. The
/// randomness and the clocks of std follow the seed in old nodes only if their build has `sim`, and for 0.1.7 also
/// `seeded-std`. If the old program exits, or does not reply for 10 s of real time, the campaign ends with the exit code 2.
#[derive(Clone)]
pub struct DeployedBuild {
    pub(in crate::simulation) program: Arc<OldProgram>,
    /// Its settings have the values of `--set` as their defaults and ranges.
    pub(in crate::simulation) description: BuildDescription,
    pub(in crate::simulation) rollback: Rollback,
    /// What its nodes report; `None` during the runs that find this out.
    pub(in crate::simulation) reports: Option<NodeReports>,
}

/// What the nodes of a build have reported to the judges.
#[derive(Clone, Default)]
pub(in crate::simulation) struct NodeReports {
    pub(in crate::simulation) step_types: BTreeSet<String>,
    pub(in crate::simulation) has_events: bool,
}

pub(in crate::simulation) type RollbackRule = Arc<dyn Fn(&DeployedBuild) -> Rollback + Send + Sync>;

impl DeployedBuild {
    /// Returns its path, as the user has given it.
    pub fn path(&self) -> &Path {
        &self.program.path
    }

    /// Whether it declares this setting (`Protocol::setting`).
    pub fn has_setting(&self, name: &str) -> bool {
        self.description.settings.contains_key(name)
    }

    /// Notes that `--set` gives a setting one value in both builds.
    pub(in crate::simulation) fn pin(&mut self, name: &str, value: u64) {
        if let Some(setting) = self.description.settings.get_mut(name) {
            setting.default = value;
            setting.simulated = value..=value;
        }
    }
}

impl fmt::Debug for DeployedBuild {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.debug_struct("DeployedBuild").field("path", &self.path()).finish_non_exhaustive()
    }
}
