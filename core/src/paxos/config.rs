//! The configuration of a replica, which is checked before the replica starts.

use super::sessions::Sessions;
use super::versions::{DEFAULT_VERSION, FIRST_VERSION, NEWEST_VERSION};
use crate::id::{GroupId, NodeId, PeerSet};
use crate::journal::frame::HEADER;
use crate::time::Duration;
use core::fmt;

/// Maximum length of a snapshot's pieces: half of what a transfer has in flight, which would otherwise stop when a part
/// of a piece is lost.
const MAX_PIECE_BYTES: u64 = 512 << 10;
/// Maximum of [`Config::clock_drift`]. With more, little of a lease would remain.
const MAX_DRIFT: u32 = 250_000;
/// Maximums of [`Config::sessions`], [`Config::session_window`] and [`Config::session_bytes`].
pub(crate) const MAX_SESSION_LIMITS: [u32; 3] = [1 << 24, 1 << 16, 1 << 30];

/// The settings of one replica. [`Config::new`] returns the defaults. Every field may be changed afterwards,
/// because [`validate`](Config::validate) checks them before the replica starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The replicated group.
    pub group: GroupId,
    /// The members of configuration 0; each has one vote. A node that is added later lists the peers that it may ask
    /// for the log instead, and never itself.
    pub voters: PeerSet,
    /// Interval at which a leader sends heartbeats.
    pub heartbeat: Duration,
    /// Minimum election timeout. A follower that receives nothing from a leader for a random time between
    /// `election_min` and `election_max` starts an election.
    pub election_min: Duration,
    /// Maximum election timeout; see [`election_min`](Self::election_min).
    pub election_max: Duration,
    /// Time after which an unanswered prepare, accept or request for missing slots is sent again.
    pub retransmit: Duration,
    /// Maximum number of slots that are proposed and not yet decided.
    pub window: u32,
    /// Number of proposed and undecided slots from which on a partially filled batch stays open for more commands, so
    /// that batches grow with the load. A value of `window` or more disables this.
    pub eager: u32,
    /// Maximum delay before a partially filled batch is proposed; zero disables the delay. The leader delays a batch so
    /// that clients that just received responses can add their next commands. The delay is never longer than the time
    /// since the last proposal, and it becomes rare if these clients send nothing.
    pub gather: Duration,
    /// Time for which the journal must be idle before its durable mark is written; at zero, the mark is written
    /// immediately. Until then, damage to the last group cannot be distinguished from a torn write (`docs/internals/journal.md`,
    /// section 5). A longer time saves device writes under a light load.
    pub rest: Duration,
    /// Maximum number of commands in a batch.
    pub batch_commands: u32,
    /// Maximum size of a batch in bytes. It also limits the size of a command.
    pub batch_bytes: u32,
    /// Maximum total size in bytes of the values that a replica holds in memory. Beyond it the leader rejects commands.
    /// When half of it is in use, a snapshot is taken, so that the slots it covers can be discarded.
    pub log_bytes: u64,
    /// A snapshot is taken at every slot that is a multiple of this number. All replicas use the same slots, so their
    /// snapshots are identical and a transfer can continue from any of them.
    pub snapshot_slots: u64,
    /// Total size in bytes of the values applied since the last snapshot at which another one is taken.
    pub snapshot_bytes: u64,
    /// Maximum number of bytes of a snapshot that are written, read or sent in one piece.
    pub piece_bytes: u32,
    /// Number of slots below a snapshot that stay in memory, so that a peer that lags a little can catch up from the
    /// log.
    pub tail_slots: u64,
    /// Maximum number of reads that wait for a quorum to confirm the leader. Further reads are rejected.
    pub waiting: u32,
    /// Maximum number of client sessions. If the table is full, a new session evicts the least recently used one.
    /// From version 2 on, this and the next two limits are those of the group's first leader on all replicas.
    pub sessions: u32,
    /// Maximum number of unacknowledged commands of one session.
    pub session_window: u32,
    /// Maximum total size in bytes of the replies that all sessions keep for clients that retransmit a command. A reply
    /// above a sixteenth of it is not kept. At zero, the first leader [fits it](Config::session_bytes_in) to the snapshot areas.
    pub session_bytes: u32,
    /// The most by which the rate of any replica's monotonic clock deviates from true time, in parts per million. With
    /// such a bound, leaders hold leases and followers serve reads. At zero no guarantee depends on a clock.
    pub clock_drift: u32,
    /// The version with which the group was founded, or a later one that it has reached. A leader raises a lower one to
    /// it without asking its peers, so it must stay the same when only the build changes. The default is 2 in
    /// every build.
    pub least_version: u8,
    /// The newest version of the log and of snapshots that this replica accepts. An
    /// [upgrade](super::control::Control::Upgrade) needs the same one on all voters; in a newer group the replica stops.
    pub newest_version: u8,
}

/// Why a [`Config`] is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigError {
    /// There is no voter.
    NoVoters,
    /// The heartbeat interval is zero, or more than half of the minimum election timeout.
    Heartbeat,
    /// The maximum election timeout is not above the minimum.
    Election,
    /// A limit is zero, too small for another one, or too large for its field on the wire.
    Limit(&'static str),
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ConfigError::NoVoters => f.write_str("a group needs at least one voter: name its members"),
            ConfigError::Heartbeat => f.write_str(
                "the heartbeat must be above zero and at most half of the shortest election timeout",
            ),
            ConfigError::Election => f.write_str("election_max must be above election_min"),
            ConfigError::Limit(name) => write!(f, "the limit `{name}` is zero, too small or too large"),
        }
    }
}

impl core::error::Error for ConfigError {}

impl Config {
    /// The [`session_bytes`](Self::session_bytes) of the server, whose smallest snapshot area has room for them.
    pub const USUAL_SESSION_BYTES: u32 = 1 << 20;

    /// Returns the default settings.
    pub const fn new(group: GroupId, voters: PeerSet) -> Self {
        Config {
            group,
            voters,
            heartbeat: Duration::from_millis(50),
            election_min: Duration::from_millis(300),
            election_max: Duration::from_millis(600),
            retransmit: Duration::from_millis(60),
            window: 32,
            // While one batch is in flight, the next one collects commands: each batch costs every replica two system
            // calls, regardless of its size.
            eager: 1,
            // Clients on the same network send their next commands within a fraction of this time.
            gather: Duration::from_millis(1),
            // Under a light load the journal is idle after each batch. A mark after each of them would double the
            // number of writes.
            rest: Duration::from_millis(10),
            batch_commands: 1024,
            batch_bytes: 256 << 10,
            log_bytes: 64 << 20,
            snapshot_slots: 1 << 14,
            snapshot_bytes: 32 << 20,
            // A piece takes 256 KiB together with the header of its record. Each costs a write, so a large state would
            // take too long with smaller ones: the log fills meanwhile.
            piece_bytes: (256 << 10) - HEADER as u32,
            tail_slots: 1024,
            waiting: 4096,
            sessions: 1024,
            session_window: 64,
            session_bytes: 0,
            clock_drift: 0,
            least_version: DEFAULT_VERSION,
            newest_version: NEWEST_VERSION,
        }
    }

    /// Checks that the settings are valid and consistent.
    ///
    /// # Errors
    /// The first invalid setting.
    pub fn validate(&self) -> Result<(), ConfigError> {
        if self.voters.is_empty() {
            return Err(ConfigError::NoVoters);
        }
        if self.heartbeat == Duration::ZERO || self.heartbeat.times(2) > self.election_min {
            return Err(ConfigError::Heartbeat);
        }
        if self.election_max <= self.election_min {
            return Err(ConfigError::Election);
        }
        let limits: [(&'static str, u64, u64); 12] = [
            ("retransmit", self.retransmit.as_nanos(), u64::MAX),
            ("window", self.window.into(), 4096),
            ("eager", self.eager.into(), 4096),
            ("batch_commands", self.batch_commands.into(), 1 << 20),
            ("batch_bytes", self.batch_bytes.into(), 4 << 20),
            ("snapshot_slots", self.snapshot_slots, u64::MAX),
            ("snapshot_bytes", self.snapshot_bytes, u64::MAX),
            ("piece_bytes", self.piece_bytes.into(), MAX_PIECE_BYTES),
            ("waiting", self.waiting.into(), 1 << 24),
            ("sessions", self.sessions.into(), MAX_SESSION_LIMITS[0].into()),
            ("session_window", self.session_window.into(), MAX_SESSION_LIMITS[1].into()),
            ("session_bytes", self.session_bytes_in(0).into(), MAX_SESSION_LIMITS[2].into()),
        ];
        match limits.iter().find(|(_, value, most)| *value == 0 || value > most) {
            Some((name, ..)) => Err(ConfigError::Limit(name)),
            // A snapshot is due when half of the log is in use, and until then every batch must fit.
            None if self.log_bytes / 2 < self.batch_bytes.into() => Err(ConfigError::Limit("log_bytes")),
            None if self.clock_drift > MAX_DRIFT => Err(ConfigError::Limit("clock_drift")),
            None if self.newest_version > NEWEST_VERSION => Err(ConfigError::Limit("newest_version")),
            None if !(FIRST_VERSION..=self.newest_version).contains(&self.least_version) => {
                Err(ConfigError::Limit("least_version"))
            }
            None => Ok(()),
        }
    }

    /// Returns the limit for the replies of sessions in a group whose smallest snapshot area holds `area` bytes. That is 0
    /// if it is unknown, or if there are no snapshots.
    ///
    /// No admission of commands could keep replies within an area: their lengths are known only after the decision, and an
    /// idle client never acknowledges its last one. So the sessions keep no more than the quota always reserves for them.
    pub fn session_bytes_in(&self, area: u64) -> u32 {
        match (self.session_bytes, area) {
            (0, 0) => Self::USUAL_SESSION_BYTES,
            (0, _) => (area / 8).clamp(1, Self::USUAL_SESSION_BYTES.into()) as u32,
            (chosen, _) => chosen,
        }
    }

    /// Maximum size in bytes of the session table in a snapshot. A snapshot area must hold it in addition to the
    /// state.
    pub fn session_table_bytes(&self) -> u64 {
        Sessions::max_encoded_len(self.sessions, self.session_window, self.session_bytes_in(0))
    }

    /// Number of slots above its decided prefix in which an acceptor votes. It exceeds a leader's window, because the
    /// acceptor may not have learned the latest decisions yet.
    pub(crate) fn votes_ahead(&self) -> u64 {
        u64::from(self.window) * 4
    }

    /// Whether leases are granted and used.
    pub(crate) fn has_leases(&self) -> bool {
        self.clock_drift > 0
    }

    /// The least time that passes on any clock while `time` passes on another one.
    pub(crate) fn on_other_clock(&self, time: Duration) -> Duration {
        let (slowest, fastest) = self.clock_rates();
        Duration::from_nanos((u128::from(time.as_nanos()) * slowest / fastest) as u64)
    }

    /// The most time that passes on any clock while `time` passes on another one.
    pub(crate) fn at_most(&self, time: Duration) -> Duration {
        let (slowest, fastest) = self.clock_rates();
        Duration::from_nanos((u128::from(time.as_nanos()) * fastest / slowest) as u64)
    }

    fn clock_rates(&self) -> (u128, u128) {
        (1_000_000 - u128::from(self.clock_drift), 1_000_000 + u128::from(self.clock_drift))
    }

    /// The voters other than `me`.
    pub(crate) fn peers(&self, me: NodeId) -> PeerSet {
        self.voters.without(me)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_valid_and_invalid_settings_are_named() {
        let good = Config::new(GroupId(1), PeerSet::first(3));
        assert_eq!(good.validate(), Ok(()));
        let bad = |change: fn(&mut Config)| {
            let mut config = good.clone();
            change(&mut config);
            config.validate().expect_err("it makes no sense")
        };
        assert_eq!(bad(|c| c.voters = PeerSet::EMPTY), ConfigError::NoVoters);
        assert_eq!(bad(|c| c.heartbeat = c.election_min), ConfigError::Heartbeat);
        assert_eq!(bad(|c| c.election_max = c.election_min), ConfigError::Election);
        assert_eq!(bad(|c| c.window = 0), ConfigError::Limit("window"));
        assert_eq!(bad(|c| c.snapshot_slots = 0), ConfigError::Limit("snapshot_slots"));
        assert_eq!(bad(|c| c.piece_bytes = 2 << 20), ConfigError::Limit("piece_bytes"));
        assert_eq!(bad(|c| c.log_bytes = 1), ConfigError::Limit("log_bytes"));
    }
}
