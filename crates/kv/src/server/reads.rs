//! Which node may serve the reads of a connection: `READONLY`, `READWRITE` and `SEEDFAST STALENESS`.

use seedfast_core::Duration;

/// The staleness that `READONLY` allows by itself. Clients that send it expect replicas that lag, as those of Redis do.
const DEFAULT_STALENESS: Duration = Duration::from_secs(1);

/// The settings of one connection for reads outside the log.
#[derive(Clone, Copy, Default)]
pub(super) struct ReadSettings {
    /// Whether a follower may serve them.
    pub(super) is_anywhere: bool,
    /// The staleness that the client has set. Only then do replies in RESP3 state theirs in an attribute, which many
    /// client libraries cannot parse.
    pub(super) staleness: Option<Duration>,
}

impl ReadSettings {
    /// The staleness that a read allows, if a follower may serve it.
    pub(super) fn allowed(self) -> Option<Duration> {
        self.is_anywhere.then(|| self.staleness.unwrap_or(DEFAULT_STALENESS))
    }
}
