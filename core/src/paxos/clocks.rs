//! The wall time of a group. Any clock can be wrong, and a minority of them must not move the time (I50).
//!
//! Each voter reads the clocks of the others by a request and a reply, and carries the readings forward on its monotonic
//! clock. It then discards as many of the highest and of the lowest as may be wrong, as in Lundelius and Lynch, "A new
//! fault-tolerant algorithm for clock synchronization" (1984). An unread clock counts as both, so the rest bounds the
//! median of all. The time is *agreed* if these bounds are close. Durations do not depend on it (`elapsed.rs`).

use super::acceptor::Acceptor;
use super::versions::WITH_CLOCKS;
use super::wire::ClockFrame;
use crate::checksum::xxh3_64;
use crate::id::{NodeId, PeerSet};
use crate::outbox::Outbox;
use crate::time::{Duration, Instant, Now, WallTime};
use alloc::vec::Vec;

/// The largest difference between clocks that agree.
const TOLERANCE: Duration = Duration::from_secs(1);
/// The lead of the timestamps over a clock from which on one of them is wrong.
const FAR_AHEAD: Duration = Duration::from_secs(10);
/// The ages at which a reading is renewed and at which it no longer counts, in multiples of `election_max`.
const RENEWAL: u64 = 2;
const MAX_AGE: u64 = 8;

/// What a replica has found by comparing the clocks of the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClockStatus {
    /// The other voters whose clocks it has read recently.
    pub compared: PeerSet,
    /// Those of them and itself whose clocks are within a second of no majority of these clocks.
    pub outliers: PeerSet,
    /// How far the timestamps are ahead of the clocks that agree, if that is more than ten seconds.
    pub time_ahead: Option<Duration>,
}

/// A wall clock at some moment between a request and its reply.
#[derive(Clone, Copy)]
struct ClockReading {
    node: NodeId,
    wall: WallTime,
    asked: Instant,
    received: Now,
}

impl ClockReading {
    fn earliest(&self, now: Now) -> WallTime {
        carried_forward(Now { wall: self.wall, ..self.received }, now)
    }

    fn latest(&self, now: Now) -> WallTime {
        carried_forward(Now { wall: self.wall, monotonic: self.asked }, now)
    }

    /// Whether this clock is certainly within half the tolerance of the own one.
    fn is_close(&self, now: Now) -> bool {
        let distance = lead(now.wall, self.earliest(now)).max(lead(self.latest(now), now.wall));
        distance.as_nanos() <= TOLERANCE.as_nanos() / 2
    }

    /// Whether the own wall clock has jumped ahead since. After a suspension, the reading is older than it seems.
    fn precedes_jump(&self, now: Now) -> bool {
        lead(now.wall, carried_forward(self.received, now)) > TOLERANCE
    }
}

/// Returns what a wall clock shows `now` if it has run steadily since `then`.
fn carried_forward(then: Now, now: Now) -> WallTime {
    WallTime(then.wall.0.saturating_add_unsigned(now.monotonic.since(then.monotonic).as_nanos()))
}

/// Returns how far `time` is ahead of `other`, or zero.
fn lead(time: WallTime, other: WallTime) -> Duration {
    Duration::from_nanos(time.max(other).0.abs_diff(other.0))
}

/// A replica's view of the group's wall time.
#[derive(Default)]
pub(crate) struct GroupClock {
    /// The highest hybrid timestamp of all batches known, including the open one.
    pub(crate) last: WallTime,
    readings: Vec<ClockReading>,
    /// The last agreed time, here or at a peer.
    agreed: Option<Now>,
    /// A token is the time of its request plus this number, so that replies to other incarnations seem too old.
    token_offset: u64,
    /// The version of the group as of the applied slots, which shows whether all peers can reply.
    pub(crate) version: u8,
}

impl GroupClock {
    pub(crate) fn new(entropy: &[u8; 32]) -> Self {
        GroupClock { token_offset: xxh3_64(entropy), ..GroupClock::default() }
    }
}

impl Acceptor {
    /// Asks the voters of which there is no recent reading.
    pub(crate) fn request_clocks(&mut self, now: Now, out: &mut Outbox) {
        let recent = self.clocks(now, RENEWAL).filter(|clock| !clock.precedes_jump(now));
        let due = recent.fold(self.config.voters, |due, clock| due.without(clock.node));
        let is_voter = self.config.voters.contains(self.me);
        if !due.is_empty() && is_voter && self.config.newest_version >= WITH_CLOCKS {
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
            let confirmed = self.clock.agreed.map(|then| carried_forward(then, now));
            // This is the replica's own clock and not its estimate, or one wrong clock could count twice.
            let reply = ClockFrame { sender: self.me, wall: Some(now.wall), confirmed, ..frame };
            return reply.send(PeerSet::one(from), out);
        };
        let asked = Instant::from_nanos(frame.token.wrapping_sub(self.clock.token_offset));
        let readings = &mut self.clock.readings;
        let is_overtaken = readings.iter().any(|reading| reading.node == from && reading.asked >= asked);
        if asked <= now.monotonic && !is_overtaken {
            readings.retain(|reading| reading.node != from);
            readings.push(ClockReading { node: from, wall, asked, received: now });
            let at = |wall| Now { wall, ..now };
            let agreed = self.agreed_time(now).map(at);
            self.clock.agreed = agreed.or(self.clock.agreed).or(frame.confirmed.map(at));
        }
    }

    /// This replica's clock, and the readings of voters that are younger than `timeouts` times `election_max`.
    fn clocks(&self, now: Now, timeouts: u64) -> impl Iterator<Item = ClockReading> + Clone {
        let (voters, max_age) = (self.config.voters, self.config.election_max.times(timeouts));
        let own = ClockReading { node: self.me, wall: now.wall, asked: now.monotonic, received: now };
        let all = self.clock.readings.iter().copied().chain([own]);
        all.filter(move |clock| voters.contains(clock.node) && now.monotonic.since(clock.asked) < max_age)
    }

    /// The clocks that count for the time.
    fn usable_clocks(&self, now: Now) -> impl Iterator<Item = ClockReading> + Clone {
        self.clocks(now, MAX_AGE).filter(move |clock| !clock.precedes_jump(now))
    }

    /// Returns the wall time and whether it is agreed, unless too few clocks are read.
    pub(crate) fn estimate(&self, now: Now) -> Option<(WallTime, bool)> {
        let clocks = || self.usable_clocks(now);
        let majority = self.config.voters.majority();
        // Usually a majority is close to the own clock. Then so are both bounds, which take quadratic time to find.
        if clocks().filter(|clock| clock.is_close(now)).take(majority).count() == majority {
            return Some((now.wall, true));
        }
        // A delayed reply moves both bounds outwards, so it can prevent an agreement but never cause one.
        let upper = clocks().map(|clock| clock.latest(now));
        let is_ahead = |time: &WallTime| upper.clone().filter(|other| other <= time).count() >= majority;
        let Some(earliest) = self.reached_time(now) else {
            // Older builds report no clocks.
            let is_old = self.clock.version.max(self.config.least_version) < WITH_CLOCKS;
            return (is_old && self.clocks(now, MAX_AGE).count() < majority).then_some((now.wall, true));
        };
        let latest = upper.clone().filter(is_ahead).min()?;
        if lead(latest.max(now.wall), earliest.min(now.wall)) <= TOLERANCE {
            return Some((now.wall, true));
        }
        // Without an earlier agreement the lower bound counts, because a time that is behind can still be corrected.
        // The exception is one that the log contradicts, which would stop the time.
        let is_set_back = lead(self.clock.last, earliest) > lead(latest, self.clock.last).max(FAR_AHEAD);
        let guess = if is_set_back { latest } else { earliest };
        let expected = self.clock.agreed.map_or(guess, |then| carried_forward(then, now));
        Some((expected.clamp(earliest, latest), lead(latest, earliest) <= TOLERANCE))
    }

    /// Returns the latest time that the clocks of a majority have certainly reached, unless too few are read.
    pub(crate) fn reached_time(&self, now: Now) -> Option<WallTime> {
        let majority = self.config.voters.majority();
        let lower = self.usable_clocks(now).map(|clock| clock.earliest(now));
        let is_reached = |time: &WallTime| lower.clone().filter(|other| other >= time).count() >= majority;
        lower.clone().filter(is_reached).max()
    }

    pub(crate) fn is_reached_by_any(&self, time: WallTime, now: Now) -> bool {
        self.usable_clocks(now).any(|clock| clock.latest(now) >= time)
    }

    /// Returns the time for timestamps. An unknown one is 0, which advances nothing.
    #[inline]
    pub(crate) fn time(&self, now: Now) -> WallTime {
        self.estimate(now).map_or(WallTime(0), |(time, _)| time)
    }

    pub(crate) fn agreed_time(&self, now: Now) -> Option<WallTime> {
        self.estimate(now).and_then(|(time, is_agreed)| is_agreed.then_some(time))
    }

    /// Returns whether a command can be dated. It then gets no earlier time, however late its batch is closed.
    pub(crate) fn admit_time(&mut self, now: Now, needs_agreement: bool) -> bool {
        let Some((time, is_agreed)) = self.estimate(now) else { return false };
        self.clock.last = self.clock.last.max(WallTime(time.0.saturating_sub(1)));
        is_agreed || !needs_agreement
    }

    pub(crate) fn clock_status(&self, now: Now) -> ClockStatus {
        let clocks = || self.clocks(now, MAX_AGE);
        let gap = |one: &ClockReading, other: &ClockReading| lead(one.earliest(now), other.latest(now));
        let is_outlier = |clock: &ClockReading| {
            let agreeing = clocks().filter(|other| gap(clock, other).max(gap(other, clock)) <= TOLERANCE);
            2 * agreeing.count() <= clocks().count()
        };
        let read: PeerSet = clocks().map(|clock| clock.node).collect();
        let outliers: PeerSet = clocks().filter(is_outlier).map(|clock| clock.node).collect();
        // The remedy is a restore, which a replica must not advise on the evidence of its own clock alone.
        let is_certain = read.len() - outliers.len() >= self.config.voters.majority();
        let ahead = self.agreed_time(now).map(|time| lead(self.clock.last, time));
        let time_ahead = ahead.filter(|ahead| *ahead > FAR_AHEAD && is_certain);
        ClockStatus { compared: read.without(self.me), outliers, time_ahead }
    }
}
