//! Enumerates every schedule with up to k deviations from a run without faults.
//!
//! The search is stateless. The trace of a run shows where it can deviate further ([`points`]), which makes the
//! schedules a tree. Its inner nodes are run once to number all schedules ([`space`], [`census`]). These numbers then
//! take the place of seeds in an ordinary campaign, with its workers, shards, saved state and reports, to which
//! [`coverage`] adds what was covered. `docs/simulating/explore.md` describes it for users. Faults at [`requests`] are
//! numbered in another way, and run in the same.
//!
//! A protocol can crash after each output that has an effect, and after each completed write. A program can crash
//! before each call that changes a file, within each sync, and just before the heal, but not during an explicit
//! `warm_up`.
//!
//! States are never compared, and a failing schedule is not extended. Only two equivalent cases are skipped: a power
//! loss with nothing unsynced, and a timer that is due together with another. `--no-skip` tries those too.
//!
//! The highest complete k is `exploration.exhausted_bound` in JSON, and JUnit has the property `covered`.
//!
//! A bundle lists its deviations among the faults:
//!
//! | `kind` | fields | effect |
//! |---|---|---|
//! | `one-message` | `from`, `to`, `skip`, *`delay`* | lets `skip` messages of that link arrive, and delays or else loses the next |
//! | `one-duplicate` | `from`, `to`, `skip`, `delay` | the same, but the next arrives, and again after the delay |
//! | `early-timer` | `node`, `id` | fires that timer at once |
//! | `crash-in-turn` | `node`, `skip`, `outputs`, `severity`, `downtime` | lets `skip` turns with outputs complete, and crashes after `outputs` outputs of the next. The severity is `process`, `power` or `tear` |
//! | `crash-at-point`, at time 0 | `target`, `severity`, `point` | crashes a program at that point, counted through all its starts |

pub(crate) mod census;
pub(crate) mod coverage;
pub(crate) mod options;
mod points;
pub(crate) mod requests;
pub(crate) mod space;
#[cfg(test)]
mod tests;
mod volatile;

use crate::base::user_error::UserError;
use crate::run::threads::WorkerThreads;
use crate::run::trial::Trial;
use requests::tally::RequestTally;
use seedfast_sim::{Outcome, World};

/// The schedules whose numbers take the place of seeds in a campaign.
pub trait NumberedSchedules: Send + Sync {
    /// Returns the seed and the plan of a schedule. Others may have to run in `world` for that.
    fn trial(&self, world: &mut World, number: u64) -> Result<Trial, UserError>;

    /// Returns the trial for the bundle of a schedule without a finding. It includes what [`Self::judge`] runs only if necessary.
    fn shown_trial(&self, world: &mut World, number: u64) -> Result<Trial, UserError> {
        self.trial(world, number)
    }

    /// Returns the threads on which the schedules are to run.
    fn threads(&self) -> WorkerThreads {
        WorkerThreads::default()
    }

    /// Revises the outcome of a schedule by further runs, before each of which it calls `before_run`. The trace of the
    /// trial stays the same.
    fn judge(
        &self,
        _world: &mut World,
        _number: u64,
        _trial: &mut Trial,
        _outcome: &mut Outcome,
        _before_run: &dyn Fn(),
    ) -> Result<RequestTally, UserError> {
        Ok(RequestTally::default())
    }
}
