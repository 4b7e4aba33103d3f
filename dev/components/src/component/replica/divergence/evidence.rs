//! A repair keeps what it replaces, and logs that differ are reported (I54).

use super::super::{CaseVerdict, EdgeDraws};
use super::EVIDENCE;
use super::group::{DivergingGroup, MOMENT};
use super::quorum::lose_state;
use super::store::WRONG;
use seedfast_core::client::Status;
use seedfast_core::paxos::NEWEST_VERSION;
use seedfast_core::paxos::wire::kind;
use seedfast_core::random::Random;

/// The disk of replica 1 goes back in time while replica 0 is down, which then has the only copy of a write.
pub(in super::super) fn reverted_disk(random: &mut Random) -> CaseVerdict {
    let group = &mut DivergingGroup::new(random, 3)?;
    group.invariant = EVIDENCE;
    group.is_busy = false;
    group.members.iter_mut().for_each(|member| member.record.may_conflict = true);
    group.members[0].record.withholds_repair = true;
    group.lead(0)?;
    let image = group.members[1].device.clone();
    group.members[2].is_up = false;
    let (lost, later, has_snapshot) = group.random.pick(&[(3, 5, false), (7, 1, false), (9, 1, true)]);
    (0..lost).try_for_each(|_| group.set(WRONG, b"acknowledged"))?;
    if has_snapshot {
        group.snapshot(0)?;
    }
    group.members[0].is_up = false;
    group.run(1)?;
    group.members[1].device = image;
    group.start(1)?;
    group.start(2)?;
    (0..later).try_for_each(|_| group.set(b"later", b""))?;
    group.compare()?;
    let leader = group.settle_leader()?;
    group.start(0)?;
    if has_snapshot {
        // Replica 0 replies to this proposal with its snapshot.
        group.set(b"meanwhile", b"")?;
    }
    group.until("both sides report that their logs differ", |group| {
        [0, leader].iter().all(|node| group.members[*node].replica.log_conflict().is_some())
    })?;
    group.until("the other history is outvoted", |group| group.members[0].record.has_announced)?;
    group.run(2 * MOMENT)?;
    group.restart_some(&[0])?;
    group.run(2 * MOMENT)?;
    group.set(b"afterwards", b"")?;
    group.expect(!group.members[leader].is_wrong(), "the majority keeps its history")?;
    if group.random.one_in(2) {
        group.adopt(0, leader)?;
        return group.heal();
    }
    group.members[0].record.response = group.control(0, "adopt 0")?;
    group.until("a choice is stored", |group| group.members[0].record.response == Some(Status::Done))?;
    group.members[0].record.has_announced = false;
    group.start(0)?;
    group.expect(group.members[0].is_wrong(), "the only copy of a write is still stored")
}

/// The same, but the history that goes on is trimmed beyond the end of the other. The majority may have either.
pub(in super::super) fn trimmed_fork(random: &mut Random) -> CaseVerdict {
    let group = &mut DivergingGroup::new(random, 3)?;
    group.invariant = EVIDENCE;
    group.is_busy = false;
    for member in &mut group.members {
        member.record.may_conflict = true;
        member.record.withholds_repair = true;
    }
    group.lead(0)?;
    group.compare()?;
    group.control(0, "upgrade")?;
    group.until("the group is upgraded", |group| group.members[0].replica.version() == NEWEST_VERSION)?;
    group.set(b"common", b"")?;

    let is_majority_behind = group.random.one_in(2);
    let behind: &[usize] = if is_majority_behind { &[1, 2] } else { &[0] };
    let image = group.members[1].device.clone();
    group.members[2].is_up = false;
    write_history(group, [0, 1], is_majority_behind)?;
    group.members[0].is_up = false;
    group.run(1)?;
    group.members[1].device = image;
    group.start(1)?;
    group.start(2)?;
    write_history(group, [1, 2], !is_majority_behind)?;

    group.lose(move |from, _, kind| behind.contains(&from) && kind == kind::PRE_VOTE);
    (0..3).try_for_each(|node| group.start(node))?;
    group.until("a snapshot of another history is reported, and not installed", |group| {
        let mut replicas = behind.iter().map(|node| &group.members[*node].replica);
        replicas.all(|replica| replica.awaits_repair() && replica.log_conflict().is_some())
    })?;
    group.run(2 * MOMENT)?;
    group.members.iter_mut().for_each(|member| member.record.withholds_repair = false);
    group.heal()
}

/// Lets two replicas acknowledge a few writes, or many, which they then trim.
fn write_history(group: &mut DivergingGroup<'_>, nodes: [usize; 2], is_long: bool) -> CaseVerdict {
    if !is_long {
        return (0..2).try_for_each(|_| group.set(WRONG, b"acknowledged"));
    }
    (0..4 * group.config.tail_slots).try_for_each(|_| group.set(b"other", b""))?;
    nodes.into_iter().try_for_each(|node| group.snapshot(node))
}

/// With automatic repairs switched off, damaged memory waits for a command too.
pub(in super::super) fn manual(random: &mut Random) -> CaseVerdict {
    let group = &mut DivergingGroup::new(random, 3)?;
    group.members[0].record.withholds_repair = true;
    group.control(0, "repair manually")?;
    lose_state(group)?;
    group.invariant = EVIDENCE;
    group.reconnect();
    group.compare()?;
    group.expect(group.members[0].replica.awaits_repair(), "a manual repair waits")?;
    group.members[0].record.withholds_repair = false;
    group.heal()
}
