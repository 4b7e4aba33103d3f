//! A repair keeps what it replaces, and logs that differ are reported (I54).

use super::super::{CaseVerdict, EdgeDraws};
use super::EVIDENCE;
use super::group::{DivergingGroup, MOMENT};
use super::quorum::lose_state;
use super::store::WRONG;
use seedfast_core::client::Status;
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
