//! A bit flips in the memory of a replica.

use super::super::driver::MEDIUM;
use super::super::machine::SizeReports;
use super::super::sizes::{SizedLeader, opening, sized_config};
use super::super::values::DrawnRequest;
use super::super::{CaseVerdict, EdgeDraws};
use super::group::{DivergingGroup, MOMENT};
use super::store::{FLIP, VICTIM};
use super::{DAMAGE, require};
use seedfast_core::client::Verb;
use seedfast_core::paxos::__private::flip_session_bit;
use seedfast_core::paxos::QuarantineCause;
use seedfast_core::paxos::wire::{DigestFrame, kind};
use seedfast_core::random::Random;
use seedfast_kv::{Blocks, Command, Condition, Expiry};

/// Damages a list, a short string or a long one on replica 0, perhaps after snapshots of the intact state.
pub(super) fn flip(group: &mut DivergingGroup<'_>) -> CaseVerdict {
    group.invariant = DAMAGE;
    let suffix = &[7; 600][..];
    let elements = [suffix];
    let push = Command::PushRight { key: VICTIM, elements: Blocks::from(&elements[..]) };
    let command = group.random.pick(&[push, Command::Append { key: VICTIM, suffix }]);
    (0..group.random.pick(&[1, 3])).try_for_each(|_| group.execute(&command))?;
    if group.random.one_in(2) {
        (0..group.members.len()).try_for_each(|node| group.snapshot(node))?;
    }
    // This snapshot is newer than any that a peer could offer at once.
    if group.random.one_in(2) {
        group.set(b"newer", b"")?;
        group.snapshot(0)?;
    }
    let field = group.random.pick(&[0, 0, 0, 1, 2]);
    group.set(FLIP, &[0, group.members[0].replica.machine().incarnation, field])?;
    group.until("the bit flips", |group| !group.members[0].replica.machine().store.audit())
}

/// Damages a deadline on replica 0, and then replaces the entry, so that only the index of deadlines shows it.
fn flip_deadline(group: &mut DivergingGroup<'_>) -> CaseVerdict {
    group.invariant = DAMAGE;
    // The digests may differ too, which is not the subject here.
    group.lose(|_, _, kind| kind == DigestFrame::KIND);
    let (condition, expiry) = (Condition::Always, Expiry::After(1 << 30));
    group.execute(&Command::Set { key: VICTIM, value: b"", condition, return_old: false, expiry })?;
    group.set(FLIP, &[0, group.members[0].replica.machine().incarnation, 2])?;
    let command = group.random.pick(&[Command::set(VICTIM, b""), Command::Take { key: VICTIM }]);
    group.execute(&command)
}

/// Requires that replica 0 gets an intact state, and can store it.
fn is_repaired(group: &mut DivergingGroup<'_>) -> CaseVerdict {
    group.heal()?;
    let member = &group.members[0];
    group.expect(member.is_up && member.replica.machine().store.audit(), "damage is repaired")?;
    group.set(b"later", b"")?;
    group.snapshot(0)
}

/// The next snapshot finds the damage. A peer or a restart repairs it.
pub(in super::super) fn in_memory(random: &mut Random) -> CaseVerdict {
    let size = random.pick(&[1, 2, 3, 3]);
    let group = &mut DivergingGroup::new(random, size)?;
    if group.random.one_in(4) {
        flip_deadline(group)?;
    } else {
        flip(group)?;
    }
    let stored = group.members[0].snapshot();
    group.lose(|_, _, kind| matches!(kind, kind::SNAPSHOT | DigestFrame::KIND));
    group.control(0, "snapshot")?;
    group.until("the next snapshot reports damaged memory", |group| {
        match &group.members[0].record.halted {
            Some(why) => size == 1 && why.contains("damaged"),
            None => size > 1 && group.members[0].replica.quarantine() == Some(QuarantineCause::DamagedMemory),
        }
    })?;
    if size > 1 {
        group.set(b"meanwhile", b"")?;
    }
    if size == 2 && !group.is_busy {
        for _ in 0..240 {
            if group.members[0].is_up {
                group.run(100)?;
            }
        }
        group.expect(!group.members[0].is_up, "a replica stops if no peer repairs its memory")?;
    }
    if !group.members[0].is_up || group.random.one_in(3) {
        group.start(0)?;
        group.expect(group.members[0].is_healthy(), "a restart rebuilds a damaged state")?;
    }
    group.expect(group.members[0].snapshot() == stored, "a damaged state replaces no snapshot")?;
    is_repaired(group)
}

/// Damage is found without a snapshot or a write, whatever the role of the replica.
pub(in super::super) fn while_idle(random: &mut Random) -> CaseVerdict {
    let size = random.pick(&[1, 3]);
    let group = &mut DivergingGroup::new(random, size)?;
    flip(group)?;
    group.is_busy = false;
    group.run(MOMENT)?;
    let writes = group.members[0].record.writes;
    let is_found =
        |group: &DivergingGroup<'_>| !group.members[0].is_up || !group.members[0].record.causes.is_empty();
    let was_found = is_found(group);
    group.until("an idle replica finds damaged memory", is_found)?;
    group.expect(was_found || group.members[0].record.writes == writes, "a scrub writes nothing")?;
    if size == 1 {
        group.start(0)?;
    }
    is_repaired(group)
}

/// An earlier release has stored the damage under valid checksums.
pub(in super::super) fn stored(random: &mut Random) -> CaseVerdict {
    let size = random.pick(&[2, 3]);
    let group = &mut DivergingGroup::new(random, size)?;
    group.members[0].is_old = true;
    group.start(0)?;
    flip(group)?;
    group.snapshot(0)?;
    group.members[0].is_old = false;
    group.members[0].record.causes.push(QuarantineCause::DamagedSnapshot);
    group.start(0)?;
    group.expect(group.members[0].is_quarantined(), "a snapshot of damaged memory is not used")?;
    is_repaired(group)
}

/// A damaged session could execute a command twice, or make the snapshot unreadable.
pub(in super::super) fn in_sessions(random: &mut Random) -> CaseVerdict {
    let leader = &mut SizedLeader::new(sized_config(), MEDIUM, SizeReports::Exact);
    leader.expect("a new session", &opening(), true)?;
    let command =
        DrawnRequest { session: leader.session, sequence: 1, ..DrawnRequest::plain(Verb::Command, 8) };
    leader.expect("a command", &command, true)?;
    let stored = leader.lone.status().snapshot;
    flip_session_bit(&mut leader.lone.replica, random.below(4) as u8);
    leader.lone.control("snapshot");
    leader.lone.settle();
    let is_found = leader.lone.replica.quarantine() == Some(QuarantineCause::DamagedMemory);
    require(DAMAGE, is_found && leader.lone.status().snapshot == stored, "a damaged session is not stored")?;
    leader.restart();
    leader.commit();
    leader.check_fit()
}
