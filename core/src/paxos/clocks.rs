//! The time with which a leader stamps its batches. One wrong clock cannot move it (I50).
//!
//! Each voter reads the wall clocks of the others by a request and a reply, and carries the readings forward on its
//! monotonic clock. A step of its own wall clock therefore shows in the very next turn. A replica with a wrong clock
//! may lead like any other, so elections depend on no wall clock.
//!
//! | of the clocks that a replica has read, with its own | its time is |
//! |---|---|
//! | more than half agree with its own | its own clock |
//! | otherwise | their [median](Acceptor::median) |
//! | it has read none, and is the only voter or its peers may be older builds | its own clock |
//! | it has read none otherwise | unknown: it [refuses commands](Acceptor::admit_time) |

use super::acceptor::Acceptor;
use super::versions::{FIRST_VERSION, WITH_CLOCKS};
use super::wire::ClockFrame;
use crate::checksum::xxh3_64;
use crate::id::{NodeId, PeerSet};
use crate::outbox::Outbox;
use crate::time::{Duration, Instant, Now, WallTime};
use alloc::vec::Vec;
use core::iter::once;

/// Clocks agree unless they certainly differ by more than this.
const TOLERANCE: Duration = Duration::from_secs(1);
/// A clock that is this far behind the group's time contradicts it. The tolerance and the delay of a reply are less.
const FAR_BEHIND: Duration = Duration::from_secs(10);
/// The age at which a reading is renewed, in multiples of `election_max`.
const RENEWAL: u64 = 2;
/// The age at which a reading no longer counts, in the same unit. It also limits what a monotonic clock that runs fast
/// or jumps can add to one.
const MAX_AGE: u64 = 8;

/// What a replica has found by comparing the clocks of the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClockStatus {
    /// The other voters whose clocks it has read recently.
    pub compared: PeerSet,
    /// Those of them and itself whose clocks are within a second of no majority of these clocks.
    pub outliers: PeerSet,
    /// How far the group's time is ahead of the clocks that agree, if that is more than ten seconds.
    pub time_ahead: Option<Duration>,
}

/// A peer's wall clock at some moment between a request and its reply.
struct ClockReading {
    peer: NodeId,
    wall: WallTime,
    asked: Instant,
    received: Now,
}

impl ClockReading {
    fn estimate(&self, now: Now) -> ClockEstimate {
        let if_read_at = |monotonic| carried_forward(Now { monotonic, wall: self.wall }, now);
        ClockEstimate {
            node: self.peer,
            earliest: if_read_at(self.received.monotonic),
            latest: if_read_at(self.asked),
        }
    }

    /// Whether the own wall clock has jumped ahead since. Either it is wrong, or the machine was suspended and the
    /// reading is older than it seems. Only a new one can tell.
    fn precedes_jump(&self, now: Now) -> bool {
        lead(now.wall, carried_forward(self.received, now)) > TOLERANCE
    }
}

/// Returns what a wall clock shows `now` if it has run steadily since `then`.
fn carried_forward(then: Now, now: Now) -> WallTime {
    WallTime(then.wall.0.saturating_add_unsigned(now.monotonic.since(then.monotonic).as_nanos()))
}

/// The bounds of what a replica's wall clock shows now.
#[derive(Clone, Copy)]
struct ClockEstimate {
    node: NodeId,
    earliest: WallTime,
    latest: WallTime,
}

impl ClockEstimate {
    fn agrees_with(&self, other: &ClockEstimate) -> bool {
        lead(self.earliest, other.latest) <= TOLERANCE && lead(other.earliest, self.latest) <= TOLERANCE
    }
}

/// Returns how far `time` is ahead of `other`, or zero.
fn lead(time: WallTime, other: WallTime) -> Duration {
    Duration::from_nanos(time.max(other).0.abs_diff(other.0))
}

/// A replica's view of the group's time.
pub(crate) struct GroupClock {
    /// The highest hybrid timestamp of all batches known, including the open one.
    pub(crate) last: WallTime,
    readings: Vec<ClockReading>,
    /// The last time on which most of the clocks agreed, here or at a peer. It decides between two halves.
    confirmed: Option<Now>,
    /// A token is the time of its request plus this number, so that replies to other incarnations seem too old.
    token_offset: u64,
    /// The version of the group as of the applied slots, which shows whether all peers can reply.
    pub(crate) version: u8,
}

impl GroupClock {
    pub(crate) fn new(entropy: &[u8; 32]) -> Self {
        GroupClock {
            last: WallTime(0),
            readings: Vec::new(),
            confirmed: None,
            token_offset: xxh3_64(entropy),
            version: FIRST_VERSION,
        }
    }
}

/// Reading the clocks.
impl Acceptor {
    /// Asks the voters of which there is no recent reading.
    pub(crate) fn request_clocks(&mut self, now: Now, out: &mut Outbox) {
        if self.config.newest_version < WITH_CLOCKS || !self.config.voters.contains(self.me) {
            return;
        }

        let due = self
            .readings(now, RENEWAL)
            .filter(|reading| !reading.precedes_jump(now))
            .fold(self.config.peers(self.me), |due, reading| due.without(reading.peer));
        if !due.is_empty() {
            let token = now.monotonic.as_nanos().wrapping_add(self.clock.token_offset);
            ClockFrame { address: self.address(), sender: self.me, token, wall: None, confirmed: None }
                .send(due, out);
        }
    }

    /// Processes a frame of [its kind](ClockFrame::KIND). One that is not from a member of this group is ignored.
    #[inline(never)]
    pub(crate) fn on_clock_frame(&mut self, now: Now, from: NodeId, frame: &[u8], out: &mut Outbox) {
        let Ok(frame) = ClockFrame::decode(frame) else { return };
        let (own, theirs) = (self.address(), frame.address);
        let is_peer = self.members.all().without(self.me).iter().any(|member| member == from);
        if !is_peer || (frame.sender, theirs.cluster, theirs.group) != (from, own.cluster, own.group) {
            return;
        }
        let Some(wall) = frame.wall else {
            let is_disputed = self.clocks(now).any(|clock| self.is_outlier(&clock, now));
            let confirmed =
                self.clock.confirmed.filter(|_| is_disputed).map(|then| carried_forward(then, now));
            // This is the replica's own clock and not its estimate, or one wrong clock could count twice.
            return ClockFrame { sender: self.me, wall: Some(now.wall), confirmed, ..frame }
                .send(PeerSet::one(from), out);
        };
        let asked = Instant::from_nanos(frame.token.wrapping_sub(self.clock.token_offset));
        let reading = ClockReading { peer: from, wall, asked, received: now };
        let is_continued =
            |old: &ClockReading| old.peer == from && lead(old.estimate(now).earliest, wall) <= TOLERANCE;
        if self.readings(now, MAX_AGE).next().is_none() && !self.clock.readings.iter().any(is_continued) {
            // The peer's clock has not advanced as far, so the gap may be a jump of the monotonic clock, which would carry
            // that time too far.
            self.clock.confirmed = None;
        }
        let readings = &mut self.clock.readings;
        let is_overtaken = readings.iter().any(|reading| reading.peer == from && reading.asked >= asked);
        if asked <= now.monotonic && !is_overtaken {
            readings.retain(|reading| reading.peer != from);
            readings.push(reading);
            // After a restart, only a peer can show which of two clocks is right.
            self.clock.confirmed = self.clock.confirmed.or(frame.confirmed.map(|wall| Now { wall, ..now }));
            if self.clocks(now).filter(|clock| !self.is_outlier(clock, now)).count() > 1 {
                self.clock.confirmed = Some(Now { wall: self.time(now), ..now });
            }
        }
    }

    /// The readings of voters that are younger than `timeouts` times `election_max`.
    fn readings(&self, now: Now, timeouts: u64) -> impl Iterator<Item = &ClockReading> {
        let (voters, max_age) = (self.config.voters, self.config.election_max.times(timeouts));
        self.clock.readings.iter().filter(move |reading| {
            voters.contains(reading.peer) && now.monotonic.since(reading.asked) < max_age
        })
    }
}

/// Comparing the clocks.
impl Acceptor {
    /// Returns the time for timestamps and deadlines. An unknown one is 0, which advances nothing.
    pub(crate) fn time(&self, now: Now) -> WallTime {
        if self.readings(now, MAX_AGE).next().is_none() {
            return if self.needs_reading() { WallTime(0) } else { now.wall };
        }
        if self.is_outlier(&self.own_clock(now), now) { self.median(now) } else { now.wall }
    }

    fn needs_reading(&self) -> bool {
        let version = self.clock.version.max(self.config.least_version);
        version >= WITH_CLOCKS && self.config.voters.len() > 1
    }

    /// Makes sure that a command which arrives now gets no earlier time, however late its batch is closed. Returns false
    /// if the time is unknown: a deadline that is counted from a stale one would pass as soon as a peer replies.
    pub(crate) fn admit_time(&mut self, now: Now) -> bool {
        let doubtful = self.readings(now, MAX_AGE).filter(|reading| reading.precedes_jump(now)).count();
        let is_known = match self.readings(now, MAX_AGE).count() {
            0 => !self.needs_reading(),
            all => 2 * doubtful <= all,
        };
        if is_known {
            self.clock.last = self.clock.last.max(WallTime(self.time(now).0.saturating_sub(1)));
        }
        is_known
    }

    pub(crate) fn clock_status(&self, now: Now) -> ClockStatus {
        let compared: PeerSet = self.readings(now, MAX_AGE).map(|reading| reading.peer).collect();
        let outliers: PeerSet =
            self.clocks(now).filter(|clock| self.is_outlier(clock, now)).map(|clock| clock.node).collect();
        // The remedy is a restore, which a replica must not advise on the evidence of its own clock alone.
        let is_agreed = compared.len() + 1 - outliers.len() >= self.config.voters.majority();
        let ahead = lead(self.clock.last, self.time(now));
        ClockStatus { compared, outliers, time_ahead: (is_agreed && ahead > FAR_BEHIND).then_some(ahead) }
    }

    fn own_clock(&self, now: Now) -> ClockEstimate {
        ClockEstimate { node: self.me, earliest: now.wall, latest: now.wall }
    }

    /// This replica's clock, and those that it has read.
    fn clocks(&self, now: Now) -> impl Iterator<Item = ClockEstimate> {
        once(self.own_clock(now)).chain(self.readings(now, MAX_AGE).map(move |reading| reading.estimate(now)))
    }

    fn is_outlier(&self, clock: &ClockEstimate, now: Now) -> bool {
        self.clocks(now).map(|other| if clock.agrees_with(&other) { 1 } else { -1 }).sum::<i32>() <= 0
    }

    /// Returns the middle one of the clocks. Of two in the middle it is the earlier one, because a time that is behind
    /// can still be corrected. But a clock that was set back would then stop all expiry and shorten new deadlines, so the
    /// later one is taken if it is nearer to the confirmed time, or if the log clearly supports it.
    #[cold]
    fn median(&self, now: Now) -> WallTime {
        let mut times: Vec<WallTime> = self.clocks(now).map(|clock| clock.earliest).collect();
        times.sort_unstable();
        let (earlier, later) = (times[(times.len() - 1) / 2], times[times.len() / 2]);
        let last = self.clock.last;
        let expected = self.clock.confirmed.map(|then| carried_forward(then, now));
        let is_confirmed = expected.is_some_and(|time| lead(time, earlier) > lead(later, time));
        if is_confirmed || lead(last, earlier) > lead(later, last).max(FAR_BEHIND) { later } else { earlier }
    }
}
