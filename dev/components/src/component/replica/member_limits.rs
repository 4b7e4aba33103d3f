//! A replica keeps to the smallest area and window of the members, also of an absent one (I46, I48).

use super::driver::{HOME, LoneReplica, ME, PEER};
use super::machine::{HashMachine, SizeReports};
use super::peers::{BOTH, THIRD, three_voters};
use super::sizes::{SHORT, SizedLeader, clear, resize, sized_config};
use super::values::{batch, stop_sign};
use super::{CaseVerdict, EdgeDraws, same, takes, within};
use seedfast_core::journal::{DeviceOrigin, Options};
use seedfast_core::paxos::wire::{DigestFrame, DigestPurpose};
use seedfast_core::paxos::{Ballot, Config, Members, Slot};
use seedfast_core::random::Random;
use seedfast_core::{Input, NodeId, Outbox, PeerSet};
use seedfast_sim::Violation;

const FORMAT: Options = Options { copy: 512, area: 32 << 10, segment: 8 << 10, segments: 8 };
/// A piece that takes 1 KiB, or a whole sector if that is larger.
const PIECE: u64 = 920;
/// What an area of [`FORMAT`] holds on this replica's device, and on one with sectors of 4 KiB.
const OWN: u64 = 32 * PIECE;
const ON_LARGE_SECTORS: u64 = 8 * PIECE;
const SMALL_AREA: u64 = 2 * PIECE;

impl LoneReplica {
    /// Lets a peer lead under a new ballot, and returns the frame in which the replica reports its own limits to it.
    pub(super) fn report_to_leader(&mut self, round: u64) -> Result<DigestFrame, Violation> {
        self.outputs.limits.clear();
        (1..=4).for_each(|beat| self.heartbeat(Ballot::new(round, PEER), beat));
        let is_own = |(to, frame): &&(PeerSet, DigestFrame)| to.contains(PEER) && frame.area.0 == ME;
        let reports: Vec<_> = self.outputs.limits.iter().filter(is_own).collect();
        within("the reports for four heartbeats of a new leader", reports.len() as u64, 1..=2)?;
        Ok(reports[0].1)
    }

    /// Delivers `frame` as if `from` had sent it to name `area`.
    fn name_area(&mut self, mut frame: DigestFrame, from: NodeId, area: (NodeId, u64)) {
        frame.sender = from;
        frame.area = area;
        self.outputs.limits.clear();
        let frame = frame.encode(&mut Outbox::new(false));
        self.turn(Input::Receive { from, kind: DigestFrame::KIND, group: HOME.group, frame });
    }

    fn has_named(&self, peer: NodeId, area: (NodeId, u64)) -> bool {
        self.outputs.limits.iter().any(|(to, frame)| to.contains(peer) && frame.area == area)
    }

    fn keeps_to(&self, when: &str, capacity: u64) -> CaseVerdict {
        let limit = self.replica.quota().map_or(0, |quota| quota.limit);
        within(&format!("the quota {when}"), limit, capacity * 2 / 5..=capacity)
    }

    /// Decides the first change of the members in the next slot.
    fn change_members(&mut self, change: impl FnOnce(&mut Members)) {
        let initial = Members::initial(HOME.cluster, self.config.voters);
        let (first, ballot) = (self.status().decided.next(), Ballot::new(1, PEER));
        let mut next = Members { epoch: 1, first, ballot, ..initial };
        change(&mut next);
        self.learn(&[stop_sign(1, &next)]);
        self.settle();
    }

    fn remove_third(&mut self) {
        self.change_members(|next| {
            next.voters = next.voters.without(THIRD);
            next.retired = PeerSet::one(THIRD);
        });
    }
}

/// An area counts from whichever peer it is known, until its member is removed or reports another one.
pub(super) fn areas(random: &mut Random) -> CaseVerdict {
    if random.one_in(8) {
        return without_state();
    }
    let (copy, declared, presumed) = random.pick(&[
        (512, 0, OWN),
        (4_096, 0, ON_LARGE_SECTORS),
        (512, 6 * PIECE, 6 * PIECE),
        (4_096, OWN, OWN),
    ]);
    let (config, format) =
        (Config { piece_bytes: PIECE as u32, ..three_voters() }, Options { copy, ..FORMAT });
    let lone = &mut LoneReplica::new(config, HashMachine::default(), format, DeviceOrigin::Founding);
    lone.replica.set_smallest_area(declared);
    lone.turn(Input::Start(lone.start.clone()));
    lone.settle();
    lone.keeps_to("before any report", presumed)?;
    let frame = lone.report_to_leader(1)?;
    same("the reported area", frame.area, (ME, OWN))?;
    let (small, large) = ((THIRD, SMALL_AREA), (THIRD, 4 * OWN));
    lone.name_area(frame, PEER, (PEER, 4 * OWN));
    lone.keeps_to("while one member has not reported", presumed)?;

    let source = random.pick(BOTH);
    lone.name_area(frame, source, small);
    lone.keeps_to("with a small member", SMALL_AREA)?;
    same("whether a new smallest area is passed on", lone.has_named(PEER, small), source == THIRD)?;
    lone.name_area(frame, PEER, (PEER, 4 * OWN));
    same("whether a restarted peer receives the smallest area", lone.has_named(PEER, small), true)?;
    same("the area that is reported next", lone.report_to_leader(2)?.area, (ME, OWN))?;
    same("whether a new leader receives the smallest area", lone.has_named(PEER, small), true)?;

    if random.one_in(3) {
        lone.restart();
        lone.name_area(frame, PEER, (PEER, 4 * OWN));
        lone.keeps_to("after a restart without the small member", SMALL_AREA)?;
        lone.name_area(frame, THIRD, large);
        lone.keeps_to("after its return with a larger area", OWN)?;
        lone.settle();
        lone.restart();
        return lone.keeps_to("after the next restart", if copy == 512 { OWN } else { ON_LARGE_SECTORS });
    }
    let mut comparison = frame;
    comparison.purpose = DigestPurpose::Compare;
    comparison.slot = Slot(1_000);
    match random.below(3) {
        0 => {
            lone.remove_third();
            return lone.keeps_to("after the small member was removed", OWN);
        }
        1 => lone.name_area(frame, THIRD, large),
        _ => lone.name_area(comparison, PEER, large),
    }
    lone.keeps_to("after the small area was replaced", OWN)?;
    lone.name_area(frame, PEER, small);
    lone.name_area(comparison, PEER, (ME, SMALL_AREA));
    lone.name_area(frame, PEER, (PEER, 0));
    lone.keeps_to("after outdated reports, and one without an area", OWN)?;

    let learner = NodeId(3);
    lone.change_members(|next| {
        next.learner = Some(learner);
        next.addresses.insert(learner, "learner".into());
    });
    lone.keeps_to("while a learner has not reported", presumed)?;
    lone.name_area(frame, learner, (learner, SMALL_AREA));
    lone.keeps_to("with a small learner", SMALL_AREA)
}

/// A member that waits for a peer's snapshot reports its area too, because that snapshot has to fit.
fn without_state() -> CaseVerdict {
    let lone = &mut LoneReplica::started(three_voters(), FORMAT);
    lone.learn(&[batch(1, &[resize(0, 0)], None)]);
    lone.settle();
    lone.control("snapshot");
    lone.settle();
    lone.damage_snapshot();
    lone.restart();
    lone.report_to_leader(5).map(drop)
}

/// A leader names every area to its followers. Once a member turns out to be outgrown, it admits only removals.
pub(super) fn outgrown(random: &mut Random) -> CaseVerdict {
    let reports = random.pick(&[SizeReports::Exact, SizeReports::Copies, SizeReports::Nothing]);
    let leader = &mut SizedLeader::new(sized_config(), FORMAT, reports);
    leader.expect("a first command", &resize(4_000, 9_000), true)?;
    leader.check_fit()?;
    let frame = leader.lone.report_to_leader(20)?;
    leader.lone.elect(&[]);
    let areas = [(PEER, 4 * OWN), (THIRD, 6_000), frame.area];
    areas[..2].iter().for_each(|area| leader.lone.name_area(frame, area.0, *area));
    leader.expect("growth", &resize(100, 100), false)?;
    leader.expect("a long update", &resize(100, 0), reports == SizeReports::Exact)?;
    leader.expect("a removal", &clear(SHORT), true)?;
    leader.check_recovery(true)?;
    leader.lone.outputs.limits.clear();
    takes("the intervals until a leader has named every area", 1..=600, || {
        leader.lone.follow(1, BOTH, BOTH);
        areas.iter().all(|area| leader.lone.has_named(PEER, *area))
    })
}

/// A leader proposes as far ahead as the latest windows of the present members allow.
pub(super) fn windows(random: &mut Random) -> CaseVerdict {
    let lone = &mut LoneReplica::started(Config { eager: 32, batch_commands: 1, ..three_voters() }, FORMAT);
    let mut frame = lone.report_to_leader(1)?;
    let own = frame.window;
    let windows = [(); 3].map(|()| random.pick(&[0, own / 8, 8 * own, 8 * own]));
    for (peer, window) in [THIRD, THIRD, PEER].into_iter().zip(windows) {
        frame.window = window;
        lone.name_area(frame, peer, (peer, random.pick(&[0, OWN])));
    }
    let is_removed = random.one_in(3);
    if is_removed {
        lone.remove_third();
    }
    let smallest = own.min(windows[2]).min(if is_removed { own } else { windows[1] });
    lone.elect(&[]);
    lone.follow(2, BOTH, BOTH);
    for _ in 0..30 {
        lone.write(700);
        lone.settle();
    }
    let proposed = 700 * lone.proposals().len() as u64;
    within("the bytes that are proposed at once", proposed, 700 + smallest / 4..=700 + smallest)
}
