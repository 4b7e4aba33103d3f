//! A replica reads the clocks of the voters, reports those that differ, and follows no minority of them (I50).

use super::{AuditEvent, AuditedTurn, PATIENCE, SLACK};
use crate::oracles::Verdict;
use seedfast_core::checksum::xxh3_64;
use seedfast_core::client::{Request, Response, Status, TIME_UNKNOWN, Verb};
use seedfast_core::codec::long;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::__private::agreed_time;
use seedfast_core::paxos::ClockStatus;
use seedfast_core::paxos::observe::{Observation, TIME_STEP};
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{ClockFrame, Message, kind};
use seedfast_core::{Duration, Input, Instant, NodeId, Now, Output, PeerSet, WallTime};
use seedfast_sim::BTreeMap;

/// The difference between two clocks from which on the manual promises an alarm, in nanoseconds.
const TOLERANCE: i64 = 1_000_000_000;
/// The same for the lead of the group's time over the clocks.
const FAR: i64 = 10 * TOLERANCE;
/// More than the batches of one turn add to the time in order to differ from each other.
const TICKS: i64 = 100_000;

/// The reply to the latest request that a peer has answered.
struct ClockSample {
    asked: Instant,
    received: Instant,
    wall: WallTime,
    /// The [`offset`] of the replica's own clock when it received the reply.
    own_offset: i64,
}

/// Returns how far `wall` is ahead of the monotonic clock.
fn offset<M>(turn: &AuditedTurn<'_, M>, wall: WallTime) -> i64 {
    wall.0.wrapping_sub_unsigned(turn.now.monotonic.as_nanos())
}

impl ClockSample {
    fn precedes_jump<M>(&self, turn: &AuditedTurn<'_, M>, wall: WallTime) -> bool {
        offset(turn, wall).wrapping_sub(self.own_offset) > TOLERANCE
    }
}

/// A node, and the least and the most that its clock can show.
type ClockBounds = (NodeId, i64, i64);

#[derive(Default)]
pub(super) struct ClockAudit {
    /// When the request with each token was sent.
    requests: BTreeMap<u64, Instant>,
    samples: BTreeMap<NodeId, ClockSample>,
    /// When each peer was last asked.
    asked: BTreeMap<NodeId, Instant>,
    /// The highest timestamp that the replica had stored before this turn, or has received in a promise.
    known: WallTime,
    /// The [`offset`] of the last agreed time, or else of the first one that a peer has reported.
    agreed: Option<i64>,
    /// When a slot or a snapshot was last applied.
    applied_at: Instant,
    has_applied: bool,
    /// Whether a slot with elapsed time was applied.
    has_stamps: bool,
    /// The wall time of a machine after the applied slots, if one of them has stated it since the last snapshot.
    logged: Option<i64>,
    has_proposed: bool,
    has_installed: bool,
}

impl ClockAudit {
    pub(super) fn note_timestamp(&mut self, time: WallTime) {
        self.known = self.known.max(time);
    }

    #[inline(always)]
    pub(super) fn see(&mut self, event: &AuditEvent<'_>) {
        match event {
            AuditEvent::Received { message: Message::Promise(promise), .. } => {
                for vote in &promise.votes {
                    self.note_timestamp(WallTime(long(&vote.value, 0).cast_signed()));
                }
            }
            AuditEvent::Observed(Observation::Propose { .. }) => self.has_proposed = true,
            AuditEvent::Observed(Observation::Install { .. }) => self.has_installed = true,
            AuditEvent::Observed(Observation::Apply { .. }) => self.has_applied = true,
            _ => {}
        }
    }

    /// Judges a turn in which the replica's own clock showed `wall`.
    pub(super) fn judge(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        wall: WallTime,
        outputs: &[Output],
    ) -> Verdict {
        let has_proposed = std::mem::take(&mut self.has_proposed);
        if std::mem::take(&mut self.has_applied) || self.has_installed {
            self.applied_at = turn.now.monotonic;
        }
        judge_admission(turn, outputs)?;
        let has_installed = std::mem::take(&mut self.has_installed);
        if !has_installed && (has_proposed || matches!(turn.input, Input::Request { .. })) {
            let most = self.known.max(turn.now.wall).0.saturating_add(TICKS);
            require!(
                "I50",
                "time-justified",
                turn.replica.last_timestamp().0 <= most,
                "a timestamp is ahead of the leader's time and of all earlier ones"
            );
        }
        let mut prepared = PeerSet::EMPTY;
        if let Input::Receive { from, kind: ClockFrame::KIND, frame, .. } = turn.input {
            self.judge_frame(turn, wall, *from, frame, outputs)?;
        }
        for output in outputs {
            match output {
                Output::Send { to, kind: ClockFrame::KIND, frame, .. } => {
                    self.judge_sent(turn, wall, *to, frame)?
                }
                Output::Observe { kind: TIME_STEP, bytes } => {
                    self.has_stamps = true;
                    let continued = self.logged.map(|time| time.saturating_add_unsigned(long(bytes, 0)));
                    self.logged = (bytes.len() > 8).then(|| long(bytes, 8).cast_signed()).or(continued);
                }
                // A request for the next part of a promise follows an earlier prepare.
                Output::Send { to, kind: kind::PREPARE, .. }
                    if !matches!(turn.input, Input::Receive { .. }) =>
                {
                    prepared.0 |= to.0
                }
                _ => {}
            }
        }
        self.logged.take_if(|_| has_installed);
        let is_timer = turn.is_timer(Timer::Election) || turn.is_timer(Timer::Heartbeat);
        let is_due = is_timer || has_proposed || !prepared.is_empty();
        if !is_due
            || turn.config.newest_version < 4
            || turn.ends_configuration()
            || !turn.members.voters.contains(turn.me)
        {
            return Ok(());
        }
        let status = turn.replica.clocks(Now { wall, ..turn.now }).expect("the replica runs");
        let peers = turn.members.voters.without(turn.me);
        require!(
            "I50",
            "clock-of-voter",
            status.compared.and(peers) == status.compared,
            "the clock of a node that is no voter counts"
        );
        let mut clocks = vec![(turn.me, wall.0, wall.0)];
        for peer in peers.iter() {
            let (asked, sample) = (self.asked.get(&peer), self.samples.get(&peer));
            let is_compared = status.compared.contains(peer);
            let is_asked =
                asked.is_some_and(|at| turn.is_within(*at, if is_compared { PATIENCE / 2 } else { 1 }));
            require!("I50", "clock-requested", is_asked || !is_timer, "{peer} is not asked for its clock");
            let is_in_time = is_compared || asked == Some(&turn.now.monotonic) || !prepared.contains(peer);
            require!(
                "I50",
                "clock-before-promise",
                is_in_time,
                "a candidate does not ask {peer} for its clock"
            );
            let is_within = |timeouts| sample.is_some_and(|sample| turn.is_within(sample.asked, timeouts));
            require!(
                "I50",
                "clock-counts",
                is_compared || !is_within(2),
                "a recent reading of {peer} is ignored"
            );
            require!(
                "I50",
                "clock-recent",
                !is_compared || is_within(2 * PATIENCE),
                "the clock of {peer} counts without a recent reading"
            );
            if let Some(sample) = sample.filter(|_| is_compared) {
                let from =
                    |at| sample.wall.0.saturating_add_unsigned(turn.now.monotonic.since(at).as_nanos());
                clocks.push((peer, from(sample.received), from(sample.asked)));
            }
        }
        judge_alarms(turn, &status, &clocks)?;
        if self.has_stamps {
            let least = turn.now.monotonic.since(self.applied_at).min(Duration::from_secs(15));
            let (slowest, fastest) = turn.clock_rates();
            let least = Duration::from_nanos((u128::from(least.as_nanos()) * slowest / fastest) as u64);
            let is_counted = turn.time_step().is_some_and(|step| step.elapsed >= least);
            require!(
                "I57",
                "time-passes",
                is_counted,
                "a replica does not count the {least:?} since its last slot"
            );
        }
        let may_be_old = turn.replica.version().max(turn.config.least_version) < 4;
        if may_be_old && clocks.len() < turn.members.voters.majority() {
            require!(
                "I50",
                "time-own",
                turn.now.wall == wall,
                "a replica waits for the clocks of older builds"
            );
            return Ok(());
        }
        clocks.retain(|(node, ..)| {
            self.samples.get(node).is_none_or(|sample| !sample.precedes_jump(turn, wall))
        });
        judge_time(turn, &clocks, self.agreed)?;
        judge_date(turn, &clocks, self.logged)
    }

    fn judge_sent(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        wall: WallTime,
        to: PeerSet,
        frame: &[u8],
    ) -> Verdict {
        let frame = decode(turn, turn.me, frame);
        require!(
            "I43",
            "valid-frame",
            frame.is_some(),
            "a frame about clocks is sent that its receiver has to refuse"
        );
        if let Some(ClockFrame { wall: Some(_), confirmed, .. }) = frame {
            let is_right = confirmed.map(|time| offset(turn, time)) == self.agreed;
            require!(
                "I50",
                "agreement-passed-on",
                is_right,
                "a reply states {confirmed:?} as the agreed time"
            );
        }
        let Some(ClockFrame { token, wall: None, .. }) = frame else { return Ok(()) };
        self.requests.insert(token, turn.now.monotonic);
        for peer in to.iter() {
            let is_read = self
                .samples
                .get(&peer)
                .is_some_and(|sample| turn.is_recent(sample.asked) && !sample.precedes_jump(turn, wall));
            require!("I43", "clock-cause", !is_read, "{peer} is asked for a clock that it has just reported");
            self.asked.insert(peer, turn.now.monotonic);
        }
        Ok(())
    }

    fn judge_frame(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        wall: WallTime,
        from: NodeId,
        frame: &[u8],
        outputs: &[Output],
    ) -> Verdict {
        let frame = decode(turn, from, frame).filter(|_| turn.members.all().contains(from));
        let replies = outputs.iter().filter_map(|output| match output {
            Output::Send { to, kind: ClockFrame::KIND, frame, .. } => {
                decode(turn, turn.me, frame).and_then(|reply| Some((*to, reply.token, reply.wall?)))
            }
            _ => None,
        });
        let owed = frame
            .filter(|frame| frame.wall.is_none())
            .map(|request| (PeerSet::one(from), request.token, wall));
        require!("I50", "clock-reply", replies.eq(owed), "a frame of {from} does not get the reply {owed:?}");
        let (own, own_offset) = (Now { wall, ..turn.now }, offset(turn, wall));
        if let Some(ClockFrame { token, wall: Some(wall), confirmed, .. }) = frame
            && let Some(&asked) = self.requests.get(&token)
            && self.samples.get(&from).is_none_or(|sample| sample.asked < asked)
        {
            self.samples.insert(from, ClockSample { asked, received: turn.now.monotonic, wall, own_offset });
            let [found, reported] =
                [agreed_time(turn.replica, own), confirmed].map(|time| Some(offset(turn, time?)));
            self.agreed = found.or(self.agreed).or(reported);
        }
        Ok(())
    }
}

/// A command is refused for the time exactly if it needs one that the leader lacks.
fn judge_admission(turn: &AuditedTurn<'_, impl ChunkedMachine>, outputs: &[Output]) -> Verdict {
    let Input::Request { bytes, .. } = turn.input else { return Ok(()) };
    let Ok(Request { verb: Verb::Command | Verb::Once, payload, .. }) = Request::decode(bytes) else {
        return Ok(());
    };
    let lacks_time = match turn.replica.machine().needs_agreed_time(payload) {
        true => agreed(turn).is_none(),
        false => turn.now.wall == WallTime(0) && turn.time_step().is_none(),
    };
    let response = outputs.iter().find_map(|output| match output {
        Output::Respond { bytes, .. } => Some(&bytes[..]),
        _ => None,
    });
    require!(
        "I50",
        "time-needed",
        !lacks_time || response.is_some(),
        "a command is admitted without the time that it needs"
    );
    require!(
        "I50",
        "time-known",
        lacks_time || !response.is_some_and(is_refusal),
        "a command is refused although the time is known"
    );
    Ok(())
}

fn agreed(turn: &AuditedTurn<'_, impl ChunkedMachine>) -> Option<WallTime> {
    agreed_time(turn.replica, Now { wall: turn.wall, ..turn.now })
}

fn is_refusal(response: &[u8]) -> bool {
    Response::decode(response)
        .is_ok_and(|response| response.status == Status::Overloaded && response.payload == TIME_UNKNOWN)
}

/// Decodes a frame of `sender` if it is intact and of this group.
fn decode<M>(turn: &AuditedTurn<'_, M>, sender: NodeId, bytes: &[u8]) -> Option<ClockFrame> {
    let frame = ClockFrame::decode(bytes).ok().filter(|_| long(bytes, 0) == xxh3_64(&bytes[8..]))?;
    let origin = (frame.sender, frame.address.cluster, frame.address.group);
    (origin == (sender, turn.members.cluster, turn.config.group)).then_some(frame)
}

/// Each alarm is raised exactly while its documented condition holds.
fn judge_alarms(
    turn: &AuditedTurn<'_, impl ChunkedMachine>,
    status: &ClockStatus,
    clocks: &[ClockBounds],
) -> Verdict {
    let is_outvoted = |(_, least, most): &&ClockBounds| {
        let gaps = clocks.iter().map(|(_, from, to)| least.max(from).saturating_sub(*most.min(to)));
        2 * gaps.filter(|gap| *gap > TOLERANCE).count() >= clocks.len()
    };
    let outvoted: PeerSet = clocks.iter().filter(is_outvoted).map(|(node, ..)| *node).collect();
    require!(
        "I50",
        "clock-alarm",
        status.outliers == outvoted,
        "the clocks of {:?} are reported as wrong, instead of {outvoted:?}",
        status.outliers
    );
    let ahead = turn.replica.last_timestamp().0.saturating_sub(turn.now.wall.0);
    let is_ahead = ahead > FAR
        && 2 * (clocks.len() - outvoted.len()) > turn.members.voters.len()
        && agreed(turn).is_some();
    let reported = status.time_ahead.map(|ahead| ahead.as_nanos().cast_signed());
    require!(
        "I50",
        "time-alarm",
        reported == is_ahead.then_some(ahead),
        "the group's time is {ahead} ns ahead, and {reported:?} is reported"
    );
    Ok(())
}

/// Judges a replica's time by the clocks that count, and by the [`offset`] of their last agreement.
fn judge_time(
    turn: &AuditedTurn<'_, impl ChunkedMachine>,
    clocks: &[ClockBounds],
    last_agreed: Option<i64>,
) -> Verdict {
    let (time, majority) = (turn.now.wall.0, turn.members.voters.majority());
    if clocks.len() < majority {
        require!("I50", "time-unconfirmed", time == 0, "a replica trusts a minority of the clocks");
        return Ok(());
    }
    let most_have_reached = |time| clocks.iter().filter(|(_, least, _)| *least >= time).count() >= majority;
    let most_are_before = |time| clocks.iter().filter(|(_, _, most)| *most <= time).count() >= majority;
    let is_median = |time: i64, error| {
        most_have_reached(time.saturating_sub(error)) && most_are_before(time.saturating_add(error))
    };
    let is_own_right = is_median(turn.wall.0, TOLERANCE / 2);
    require!(
        "I50",
        "time-own",
        !is_own_right || time == turn.wall.0,
        "a replica distrusts a clock that a majority confirms"
    );
    if agreed(turn).is_some() {
        require!(
            "I50",
            "time-certain",
            is_median(time, TOLERANCE),
            "an agreed time may be more than a second from the median of the clocks"
        );
        return Ok(());
    }
    let could_agree = clocks.iter().any(|(_, least, _)| is_median(*least, TOLERANCE / 2));
    require!("I50", "time-agreed", !could_agree, "a replica finds no agreement among clocks that agree");
    let carried = last_agreed.map(|offset| offset.wrapping_add_unsigned(turn.now.monotonic.as_nanos()));
    // Without an earlier agreement, the later clocks count only if the log contradicts the earlier ones.
    let earlier =
        clocks.iter().map(|clock| clock.1).filter(|least| most_have_reached(*least)).max().unwrap_or(time);
    let later =
        clocks.iter().map(|clock| clock.2).filter(|most| most_are_before(*most)).min().unwrap_or(time);
    let (last, slack) = (turn.replica.last_timestamp().0, SLACK as i64);
    let is_stopped = carried.is_none() && time < later && (last - earlier) / slack > (later - last).max(FAR);
    require!("I50", "time-stopped", !is_stopped, "clocks that are far behind the log stop the time");
    let expected =
        carried.unwrap_or(if last - earlier > (later - last).max(FAR / slack) { time } else { earlier });
    let is_ahead = most_are_before(time - 1) || (time > expected && !most_have_reached(time));
    require!("I50", "time-not-ahead", !is_ahead, "a minority of the clocks moves the time ahead");
    let is_behind = most_have_reached(time + 1) || (time < expected && !most_are_before(time));
    require!("I50", "time-not-behind", !is_behind, "a minority of the clocks holds the time back");
    Ok(())
}

/// While clocks disagree, a date passes when a majority of them has reached it, and no minority moves it either way.
fn judge_date(
    turn: &AuditedTurn<'_, impl ChunkedMachine>,
    clocks: &[ClockBounds],
    logged: Option<i64>,
) -> Verdict {
    let Some((logged, step)) =
        logged.filter(|_| agreed(turn).is_none()).and_then(|time| Some((time, turn.time_step()?)))
    else {
        return Ok(());
    };
    let majority = turn.members.voters.majority();
    let most_have_reached = |time| clocks.iter().filter(|(_, least, _)| *least >= time).count() >= majority;
    let continued = logged.saturating_add_unsigned(step.elapsed.as_nanos());
    let date = step.wall.map_or(continued, |wall| wall.0);
    let is_justified = date == continued || (date > continued && most_have_reached(date));
    require!("I50", "date-justified", is_justified, "a minority of the clocks moves absolute deadlines");
    let is_overdue = most_have_reached(date.saturating_add(TOLERANCE));
    require!("I50", "date-passes", !is_overdue, "a deadline that most clocks have reached would not pass");
    Ok(())
}
