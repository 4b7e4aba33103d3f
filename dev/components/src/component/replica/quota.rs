//! Each kind of machine is filled to its quota and beyond its area, and has to shrink again (I48, I53).

use super::driver::{HOME, ME, PEER};
use super::machine::SizeReports::{self, Bounded, Copies, Exact, GrowthOfCopies, Length, Nothing};
use super::sizes::{SHORT, SizedLeader, clear, opening, query_in_log, resize, sized_config};
use super::values::{DrawnRequest, batch, entry};
use super::{CaseVerdict, EdgeDraws, same, takes, within};
use seedfast_core::client::{NEAR_QUOTA, OVER_QUOTA, Verb};
use seedfast_core::journal::{Options, format};
use seedfast_core::paxos::wire::Entry;
use seedfast_core::paxos::{Ballot, Config, founding};
use seedfast_core::random::Random;
use seedfast_core::{Duration, Geometry};

/// A log that is longer than an area, so that its own snapshots measure too late.
const LONG_LOG: Options = Options { copy: 512, area: 72 << 10, segment: 32 << 10, segments: 12 };
/// A log that clients fill during one snapshot.
const SHORT_LOG: Options = Options { segment: 8 << 10, segments: 8, ..LONG_LOG };

fn few_sessions() -> Config {
    Config { sessions: 4, session_window: 1, session_bytes: 64, ..sized_config() }
}

/// Returns a leader whose sessions may need more than the reserve, or hardly any of it.
fn draw_leader(random: &mut Random, format: Options, reports: SizeReports) -> SizedLeader {
    SizedLeader::new(random.pick(&[few_sessions(), sized_config()]), format, reports)
}

/// Bursts of commands take the state to the limit that the replica reports and no further, also across restarts.
pub(super) fn fill(random: &mut Random) -> CaseVerdict {
    let reports =
        random.pick(&[Exact, Bounded(1 << 20), Length, Copies, Copies, GrowthOfCopies, Nothing, Nothing]);
    let leader = &mut draw_leader(random, LONG_LOG, reports);
    let (capacity, limit) = (leader.capacity, leader.quota().limit);
    within("the quota", limit, capacity * 2 / 5..=capacity - capacity / 32)?;
    // A short command may add ten times what it takes in the log.
    let is_amplified = !matches!(reports, Length | Nothing) && random.one_in(2);
    let growth = if is_amplified { 400 + random.below(200) } else { 1_000 + random.below(2_500) };
    let grow = resize(if is_amplified { 0 } else { growth }, growth as i64);
    let restart_size = limit - random.below(12 * growth);
    let mut restart_at = random.one_in(2).then_some(restart_size);
    let is_estimated = is_amplified && matches!(reports, Copies | GrowthOfCopies);
    // A replica has to observe the rate first, and again after a restart.
    let lacks_rate = is_estimated && restart_at.is_some();
    let hurried_from =
        if lacks_rate || random.one_in(2) { u64::MAX } else { 16_000 * u64::from(is_estimated) };
    let most = if is_estimated { capacity } else { limit };
    for round in 0.. {
        within("the bursts until the quota is reached", round, 0..=1_000)?;
        let count = 1 + random.below(if is_amplified { 4 } else { 8 });
        let refusals: Vec<_> = (0..count).filter_map(|_| leader.send(&grow)).collect();
        if refusals.iter().any(|refusal| refusal == OVER_QUOTA) {
            break;
        }
        if restart_at.take_if(|len| leader.len() + count * growth >= *len).is_some() {
            leader.lone.settle();
            leader.restart();
        } else if leader.len() >= hurried_from {
            leader.hurry();
        } else {
            leader.commit();
        }
        let is_early = leader.quota().is_near() && leader.len() < limit / 2;
        same("whether a half empty state raises the alarm", is_early, false)?;
        within(&format!("the length of a state that reports {reports:?}"), leader.len(), 0..=most)?;
        if refusals.len() as u64 == count && !leader.call(&grow)? {
            break;
        }
    }
    within("the length of a state that is over quota", leader.len(), limit - 2 * growth..=most)?;
    leader.commit();
    within("the length of a full state", leader.len(), 0..=most)?;
    let len = leader.len();
    leader.await_status("the alarm begins", |quota| quota.is_near() && quota.used == len)?;
    leader.check_fit()?;
    if random.one_in(3) {
        leader.restart();
    }
    leader.expect("growth", &resize(4_000, 4_000), false)?;
    serve_at_quota(random, leader, reports)
}

/// Everything that adds nothing is admitted at the quota.
fn serve_at_quota(random: &mut Random, leader: &mut SizedLeader, reports: SizeReports) -> CaseVerdict {
    let len = if matches!(reports, Length | Nothing) { SHORT } else { 4_000 };
    leader.expect("a query in the log", &query_in_log(4_000), true)?;
    leader.expect("a new session", &opening(), true)?;
    leader.expect("an update", &resize(len, 0), true)?;
    if reports == Copies && random.one_in(2) {
        leader.check_fit()?;
        let flood = resize(4_000, 4_000);
        takes("the trials at one instant", 4..=1_000, || leader.send(&flood).as_deref() == Some(NEAR_QUOTA))?;
        same("the refusal of a short removal in a flood", leader.send(&resize(SHORT, -1)), None)?;
    }
    leader.expect("a removal", &clear(len), true)?;
    let grow = resize(4_000, 4_000);
    if reports == Nothing && random.one_in(2) && leader.send(&grow).is_some() {
        leader.commit();
        same("the refusal after the measurement that the last one caused", leader.send(&grow), None)?;
    }
    leader.check_recovery(random.one_in(2))
}

/// A new leader counts the commands that it takes over, also those that it has no room to propose yet.
pub(super) fn inherited(random: &mut Random) -> CaseVerdict {
    let leader = &mut draw_leader(random, SHORT_LOG, Exact);
    leader.expect("an update in an earlier term", &resize(0, 0), true)?;
    let (first, limit) = (leader.lone.status().decided, leader.quota().limit);
    let growing = random.pick(&[0, 1, 5]);
    let vote = |nth: u64| {
        let command = resize(3_000, if nth == growing { limit as i64 - 500 } else { 0 });
        Entry { ballot: Ballot::new(20, PEER), ..entry(first.plus(nth), &batch(1, &[command], None)) }
    };
    leader.lone.heartbeat(Ballot::new(20, PEER), 1);
    leader.lone.elect(&(0..6).map(vote).collect::<Vec<_>>());
    leader.send(&resize(0, 1_000));
    leader.commit();
    within("the length of the state", leader.len(), limit - 500..=limit)?;
    leader.expect("what still fits", &resize(0, (limit - leader.len()) as i64), true)?;
    leader.expect("one more byte", &resize(0, 1), false)
}

/// A machine with a limit of its own that fits is not refused, until a snapshot shows that it has broken that limit.
pub(super) fn own_limit(random: &mut Random) -> CaseVerdict {
    let leader = &mut SizedLeader::new(few_sessions(), SHORT_LOG, Bounded(20_000));
    same("the reported limit", leader.quota().limit, 20_000)?;
    leader.expect("a command that the machine has to refuse", &resize(0, leader.capacity as i64), true)?;
    leader.lone.control("snapshot");
    leader.expect("growth", &resize(0, 1), false)?;
    leader.expect("a removal", &clear(4_000), true)?;
    leader.check_recovery(random.one_in(2))
}

/// A state that stays small is seldom measured, and refuses nothing.
pub(super) fn steady(random: &mut Random) -> CaseVerdict {
    let format = Options { area: random.pick(&[2 << 10, LONG_LOG.area]), ..LONG_LOG };
    let leader = &mut draw_leader(random, format, Nothing);
    let mut snapshots = Vec::new();
    for _ in 0..60 {
        same("the refusal of an update", leader.send(&resize(3_000, 0)), None)?;
        leader.commit();
        snapshots.push(leader.lone.status().snapshot);
    }
    snapshots.dedup();
    within("the snapshots for 60 updates", snapshots.len() as u64, 1..=24)
}

/// Short commands of unknown effect get some room wherever the state is found, and again after a restart. It ends
/// within the area.
pub(super) fn allowance(random: &mut Random) -> CaseVerdict {
    let reports = random.pick(&[Length, Nothing]);
    let leader = &mut draw_leader(random, SHORT_LOG, reports);
    let limit = leader.quota().limit;
    // An earlier excursion beyond the quota leaves nothing behind.
    leader.expect("a command of unknown effect", &resize(4_000, limit as i64 + 5_000), true)?;
    leader.check_fit()?;
    leader.expect("a removal", &clear(SHORT), true)?;
    let found = limit + random.below(leader.capacity - limit - 2_000);
    leader.expect("a first command", &resize(4_000, found as i64), true)?;
    leader.check_fit()?;
    leader.expect("a long command", &resize(SHORT + 1, 0), false)?;
    let grow = resize(SHORT, SHORT as i64);
    leader.expect("a short command", &grow, true)?;
    while leader.call(&grow)? {
        within("the length of the state", leader.len(), 0..=leader.capacity - 400)?;
    }
    leader.check_fit()?;
    leader.lone.heartbeat(Ballot::new(50, PEER), 1);
    leader.lone.elect(&[]);
    leader.expect("a short command in the next term", &grow, false)?;
    leader.restart();
    leader.expect("a removal after a restart", &clear(SHORT), true)?;
    leader.check_recovery(random.one_in(2))
}

/// One command takes the state beyond its area. Whatever clients send then, a removal still finds room in the log.
pub(super) fn oversized(random: &mut Random) -> CaseVerdict {
    let reports = random.pick(&[Copies, Copies, Copies, Copies, Length, Nothing]);
    let config = Config { log_bytes: random.pick(&[32 << 10, 1 << 20]), ..sized_config() };
    let leader = &mut SizedLeader::new(config, SHORT_LOG, reports);
    // After many updates, nothing suggests that the state will grow.
    for _ in 0..random.pick(&[0, 30]) {
        leader.expect("an update", &resize(random.below(2_000), 0), true)?;
    }
    leader.expect("a first command", &resize(0, (leader.capacity + 20_000) as i64), true)?;
    let is_hurried = reports == Copies && random.one_in(2);
    if !is_hurried && reports != Length {
        let (_, used) = flood(leader, &query_in_log(500), false);
        within("the percentage of the log in use when queries stop", used, 0..=49)?;
        leader.expect("a small removal", &resize(SHORT, -1), true)?;
    }
    for round in 0..2 {
        let (verb, growth) =
            random.pick(&[(Verb::Once, 0), (Verb::Once, -1), (Verb::Once, 1), (Verb::QueryInLog, 0)]);
        // Shorter and shorter requests take what the longer ones have left.
        for len in [2_000, 300, SHORT + u64::from(reports != Copies)] {
            let (admitted, _) = flood(leader, &DrawnRequest { verb, ..resize(len, growth) }, is_hurried);
            // After a restart, the state has to be measured again.
            if growth > 0 && !is_hurried && round == 0 {
                same("the commands that add to an oversized state", admitted, 0)?;
            }
        }
        leader.commit();
        if random.one_in(3) {
            leader.restart();
        }
    }
    leader.commit();
    leader.lone.control("snapshot");
    leader.await_status("the alarm begins", |quota| quota.is_oversized && quota.is_near())?;
    leader.expect("growth", &resize(1_000, 1_000), false)?;
    leader.expect("a session for the removal", &opening(), true)?;
    if reports == Copies {
        leader.expect("a part of the removal", &resize(SHORT, -10_000), true)?;
        if random.one_in(3) {
            flood(leader, &opening(), false);
        }
    }
    leader.expect("a removal", &clear(SHORT), true)?;
    leader.check_recovery(random.one_in(2))
}

/// Repeats a request until it is refused. Returns how often it was admitted, and the percentage of the journal's log in use.
fn flood(leader: &mut SizedLeader, request: &DrawnRequest, is_hurried: bool) -> (u64, u64) {
    let mut admitted = 0;
    while admitted < 1_000 && leader.send(request).is_none() {
        admitted += 1;
        if is_hurried {
            leader.hurry();
        } else {
            leader.commit();
        }
    }
    let status = leader.lone.status();
    (admitted, 100 * status.log_used / status.log_bytes)
}

/// Sessions and their replies share the area with the machine, and do not take the snapshot beyond it.
pub(super) fn sessions(random: &mut Random) -> CaseVerdict {
    let format = Options { area: 12 << 10, ..SHORT_LOG };
    // The reserve holds the whole of the second table.
    let (sessions, session_bytes) = random.pick(&[(1_000, 1 << 20), (16, 2_500)]);
    let config = Config { sessions, session_window: 1, session_bytes, ..sized_config() };
    // The machine's own limit fits the area only without the sessions.
    let leader = &mut SizedLeader::new(config, format, random.pick(&[Exact, Bounded(10_500)]));
    let read = |leader: &mut SizedLeader, reply| {
        leader.expect("a new session", &opening(), true)?;
        let request = DrawnRequest {
            session: leader.session,
            sequence: 1,
            ..DrawnRequest::plain(Verb::Command, reply)
        };
        leader.call(&request)
    };
    for _ in 0..random.pick(&[0, 0, 4, 8]) {
        same("whether an empty state stores a reply", read(leader, 500)?, true)?;
    }
    while leader.call(&resize(0, 500))? {
        within("the length of the state", leader.len(), 0..=leader.capacity)?;
    }
    // A table keeps only replies that are a small part of it.
    for _ in 0..16 {
        read(leader, (session_bytes / 16).min(600))?;
    }
    if sessions > 16 {
        // Sessions that are being opened count too.
        for _ in 0..random.pick(&[0, 200]) {
            leader.send(&opening());
        }
        takes("the sessions until the area is full", 1..=500, || leader.call(&opening()) == Ok(false))?;
        let used = leader.len() + leader.quota().sessions;
        within(
            "the bytes in use when a session is refused",
            used,
            leader.capacity * 7 / 8..=2 * leader.capacity,
        )?;
    }
    leader.check_fit()?;
    leader.expect("a removal", &clear(SHORT), true)?;
    leader.expect("a session after the removal", &opening(), true)
}

/// Removals outpace their trials, and are admitted all the same. Growth that hides among them is admitted only once.
pub(super) fn small_removals(random: &mut Random) -> CaseVerdict {
    let leader = &mut SizedLeader::new(sized_config(), LONG_LOG, Copies);
    leader.expect("a first command", &resize(0, (leader.capacity + 20_000) as i64), true)?;
    leader.lone.control("snapshot");
    leader.await_status("the alarm begins", |quota| quota.is_oversized)?;
    // The count is of the commands that are admitted at one instant.
    let burst = |leader: &mut SizedLeader, growth| {
        let is_admitted = |count: &u64| {
            if count.is_multiple_of(32) {
                leader.commit();
            }
            leader.send(&resize(0, growth)).is_none()
        };
        let count = (0..2_000).take_while(is_admitted).count() as u64;
        leader.commit();
        count
    };
    within("the removals of a first burst", burst(leader, -1), 1..=1_999)?;
    let growth = random.pick(&[-1, 50]);
    for round in 0..2 {
        let removal = resize(0, -1);
        takes("the milliseconds until the next trial", 1..=200, || {
            leader.lone.wait(Duration::from_millis(1));
            leader.send(&removal).is_none()
        })?;
        let bounds = match (growth, round) {
            (-1, _) => 64..=1_024,
            (_, 0) => 0..=1_024,
            _ => 0..=0,
        };
        within("the commands that follow a tried removal", burst(leader, growth), bounds)?;
    }
    leader.expect("a removal", &clear(SHORT), true)?;
    leader.check_recovery(true)
}

/// More removals than the log has sectors, one at a time, make a state fit. A restart finds all of them.
pub(super) fn single_removals(random: &mut Random) -> CaseVerdict {
    let options = Options { copy: 4 << 10, area: 72 << 10, segment: 64 << 10, segments: 4 };
    let geometry = Geometry { alignment: 4 << 10, ..Geometry::disk(416 << 10) };
    let leader = &mut SizedLeader::new(Config { piece_bytes: 8_000, ..few_sessions() }, SHORT_LOG, Copies);
    let lone = &mut leader.lone;
    lone.device = vec![0; geometry.capacity as usize];
    lone.start.devices[0] = geometry;
    for (at, bytes) in format(&founding(HOME.cluster, HOME.group, ME), &geometry, &options).expect("it fits")
    {
        lone.device[at as usize..][..bytes.len()].copy_from_slice(&bytes);
    }
    leader.restart();
    leader.expect("a first command", &resize(0, options.area as i64 + 8_000), true)?;
    while leader.len() > options.area - 4_000 {
        leader.expect("a single removal", &resize(0, -100), true)?;
        // Another leader decides the next slot, so that the log has a learned value beside this replica's vote.
        if random.one_in(20) {
            leader.send(&resize(0, -1));
            leader.lone.settle();
            let status = leader.lone.status();
            leader.lone.heartbeat(Ballot::new(status.promised.round() + 1, PEER), 1);
            leader.lone.decide(&entry(status.decided, &batch(1, &[resize(0, -7)], None)));
            leader.lone.elect(&[]);
        } else if random.one_in(40) {
            let len = leader.len();
            leader.restart();
            leader.commit();
            same("the length after a restart", leader.len(), len)?;
        }
    }
    leader.await_status("the state fits", |quota| !quota.is_oversized)
}
