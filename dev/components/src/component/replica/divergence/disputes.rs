//! No digest has a majority. The alarm lasts and every state is kept, until a further voter or an operator decides.

use super::super::{CaseVerdict, EdgeDraws};
use super::group::{DivergingGroup, MOMENT};
use super::member::GroupMember;
use seedfast_core::client::Status;
use seedfast_core::journal::DeviceOrigin;
use seedfast_core::paxos::wire::{DigestFrame, DigestPurpose, kind};
use seedfast_core::random::Random;
use seedfast_core::{NodeId, Outbox};

/// Waits until these replicas raise the alarm, and have stored it.
fn await_alarms(group: &mut DivergingGroup<'_>, nodes: &[usize]) -> CaseVerdict {
    group.until("different states raise the alarm", |group| {
        nodes.iter().all(|node| group.members[*node].is_disputed())
    })?;
    group.run(MOMENT)
}

/// Requires that a replica keeps the right state and its alarm, although only a snapshot would let it catch up.
fn keeps_state(group: &mut DivergingGroup<'_>, node: usize) -> CaseVerdict {
    group.leave_behind(node)?;
    group.start(node)?;
    group.run(10 * MOMENT)?;
    let member = &group.members[node];
    group.expect(!member.is_wrong(), "a disputed state replaces no other")?;
    group.expect(member.is_disputed() || member.is_old, "the alarm of a dispute outlasts a restart")
}

/// Before the first comparison, a wrong replica hands its snapshot to a lagging or a new member.
pub(in super::super) fn copied(random: &mut Random) -> CaseVerdict {
    let is_new = random.one_in(3);
    let group = &mut DivergingGroup::new(random, if is_new { 2 } else { 3 })?;
    let nodes = group.shuffled();
    let (wrong, right) = (nodes[0], nodes[1]);
    let copy = if is_new { group.add_member()? } else { nodes[2] };
    group.compare()?;
    let mut earlier = group.compared.expect("there was a comparison");
    group.diverge(&[wrong])?;
    group.leave_behind(copy)?;
    group.lose(move |from, _, kind| kind == DigestFrame::KIND || (kind == kind::SNAPSHOT && from == right));
    group.members[copy].is_up = true;
    if is_new {
        group.start(copy)?;
    }
    group.until("a replica catches up", |group| group.members[copy].is_wrong())?;
    if group.random.one_in(2) {
        // This late report confirms the state that was replaced, and not the copy.
        (earlier.sender, earlier.purpose) = (NodeId(right as u8), DigestPurpose::Vote);
        group.deliver(right, copy, DigestFrame::KIND, earlier.encode(&mut Outbox::new(false)));
        group.set(b"later", b"")?;
        group.snapshot(copy)?;
    }
    group.restart_some(&[copy])?;
    let is_promoted =
        |member: &GroupMember| member.replica.members().is_some_and(|members| members.voters.len() == 3);
    group.until("a learner is promoted", |group| group.members.iter().all(is_promoted))?;
    group.reconnect();
    await_alarms(group, &[wrong, right, copy])?;
    group.compare()?;
    if group.random.one_in(2) {
        return keeps_state(group, right);
    }
    group.adopt(wrong, right)?;
    group.adopt(copy, right)?;
    group.heal()
}

/// Two sides are equally strong, also with the help of members whose digests do not count.
pub(in super::super) fn tie(random: &mut Random) -> CaseVerdict {
    let size = random.pick(&[2, 2, 3, 3, 3, 4]);
    let group = &mut DivergingGroup::new(random, size)?;
    let nodes = group.shuffled();
    let (wrong, right) = (&nodes[..size / 2], nodes[size / 2]);
    let last = nodes[size - 1];
    if size < 4 && group.random.one_in(3) {
        return with_helper(group, wrong[0], right, last);
    }
    group.compare()?;
    group.members[last].is_up = size != 3;
    group.diverge(wrong)?;
    group.reconnect();
    await_alarms(group, &[wrong[0], right])?;
    group.restart_some(&[wrong[0], right])?;
    group.compare()?;
    let is_disputed =
        |node: usize| group.members[node].is_disputed() && !group.members[node].is_quarantined();
    group.expect(is_disputed(wrong[0]) && is_disputed(right), "a tie lasts, and quarantines no replica")?;
    let is_withheld = [wrong[0], right].iter().all(|node| group.members[*node].replica.withholds_data());
    group.expect(is_withheld, "neither side of a tie serves data")?;
    match (size, group.random.one_in(2)) {
        (2, true) => {
            group.change_members(&format!("remove {}", wrong[0]), 1)?;
            group.members[wrong[0]].is_up = false;
        }
        (2, false) => {
            group.lose(|_, _, kind| kind == kind::SNAPSHOT);
            group.adopt(wrong[0], right)?;
            group.until("a quarantine ends a dispute", |group| {
                group.members[right].leads() && group.members[right].is_healthy()
            })?;
            group.set(b"later", b"")?;
            let status = group.control(right, &format!("remove {right}"))?;
            group.expect(status == Some(Status::Malformed), "the last state is not removed")?;
        }
        // The third replica replays the log, and decides.
        (3, true) => group.start(last)?,
        (3, false) => {
            group.leave_behind(last)?;
            group.start(last)?;
            group.run(10 * MOMENT)?;
            group.expect(group.members[last].snapshot().0 == 0, "a disputed state does not spread")?;
            group.adopt(wrong[0], right)?;
        }
        _ => {
            keeps_state(group, last)?;
            group.until("a replica catches up from its own side", |group| {
                group.members[last].snapshot().0 > 0
            })?;
            for &node in wrong {
                group.adopt(node, right)?;
                group.until("an operator's choice is fetched", |group| {
                    !group.members[node].is_quarantined()
                })?;
            }
        }
    }
    group.heal()
}

/// A learner, or `last` as an amnesiac, takes a side, and must not decide the tie.
fn with_helper(group: &mut DivergingGroup<'_>, wrong: usize, right: usize, last: usize) -> CaseVerdict {
    group.diverge(&[wrong])?;
    group.reconnect();
    if last != right {
        group.members[last] = GroupMember::new(NodeId(last as u8), &group.config, DeviceOrigin::Replacement);
        group.start(last)?;
        group.compare()?;
        group.compare()?;
        return group
            .expect(group.members[wrong].record.causes.is_empty(), "an amnesiac's digest does not count");
    }
    let learner = group.add_member()?;
    group.lead(wrong)?;
    group.compare()?;
    let mut frame = group.compared.expect("there was a comparison");
    (frame.sender, frame.purpose) = (NodeId(learner as u8), DigestPurpose::Vote);
    group.deliver(learner, right, DigestFrame::KIND, frame.encode(&mut Outbox::new(false)));
    group.run(MOMENT)
}

/// Only the right replica notices the difference. The third one agreed with it before, and now copies the wrong state.
pub(in super::super) fn one_sided(random: &mut Random) -> CaseVerdict {
    let group = &mut DivergingGroup::new(random, 3)?;
    let nodes = group.shuffled();
    let (wrong, right, copy) = (nodes[0], nodes[1], nodes[2]);
    group.lead(wrong)?;
    group.compare()?;
    let mut earlier = group.compared.expect("there was a comparison");
    group.diverge(&[wrong])?;
    group.leave_behind(copy)?;
    group.lose(move |from, _, kind| kind == DigestFrame::KIND && from != wrong);
    await_alarms(group, &[right])?;
    earlier.purpose = DigestPurpose::Vote;
    group.deliver(wrong, right, DigestFrame::KIND, earlier.encode(&mut Outbox::new(false)));
    group.run(1)?;
    group.expect(group.members[right].is_disputed(), "a late digest of an earlier slot clears no alarm")?;
    group.start(copy)?;
    group.until("a replica catches up", |group| group.members[copy].is_wrong())?;
    keeps_state(group, right)
}

/// Replicas of release 0.1.3 report only to their leader, and exchange snapshots with any peer.
pub(in super::super) fn older_peers(random: &mut Random) -> CaseVerdict {
    let group = &mut DivergingGroup::new(random, 3)?;
    let nodes = group.shuffled();
    let (wrong, is_wrong_old) = (nodes[0], group.random.one_in(2));
    group.is_busy = false;
    for &node in if is_wrong_old { &nodes[..1] } else { &nodes[1..] } {
        group.members[node].is_old = true;
        group.start(node)?;
    }
    group.diverge(&[wrong])?;
    group.lead(wrong)?;
    if is_wrong_old {
        group.reconnect();
        await_alarms(group, &nodes[1..])?;
        group.compare()?;
        group.lead(nodes[1])?;
        group.control(nodes[1], &format!("transfer {wrong}"))?;
        group.run(4 * MOMENT)?;
        group.expect(
            !group.members[wrong].leads(),
            "the majority hands no leadership to a replica that differs",
        )?;
        group.leave_behind(wrong)?;
        group.start(wrong)?;
        return group.until("the majority supplies a replica that differs", |group| {
            group.members[wrong].snapshot().0 > 0 && !group.members[wrong].is_wrong()
        });
    }
    group.lose(move |from, _, kind| kind == kind::SNAPSHOT && from != wrong);
    await_alarms(group, &[wrong])?;
    group.expect(!group.members[wrong].is_quarantined(), "digests of unknown origin do not count")?;
    group.restart_some(&[wrong])?;
    keeps_state(group, nodes[1])?;
    group.reconnect();
    group.adopt(wrong, nodes[2])?;
    group.heal()
}

/// An operator's choice is checked, lasts, can be withdrawn, and gives way to a majority if its source fails.
pub(in super::super) fn adopted(random: &mut Random) -> CaseVerdict {
    let group = &mut DivergingGroup::new(random, 5)?;
    let nodes = group.shuffled();
    let (node, source) = (nodes[0], nodes[1]);
    group.lose(|_, _, kind| kind == kind::SNAPSHOT);
    group.adopt(node, source)?;
    group.until("a quarantine is reported", |group| group.members[node].record.has_announced)?;
    group.run(MOMENT)?;
    for named in [node, source, 5, 200] {
        let status = group.control(source, &format!("adopt {named}"))?;
        group.expect(status == Some(Status::Malformed), "only another voter with a state is adopted")?;
    }
    group.restart_some(&[node])?;
    if group.control(node, &format!("adopt {node}"))?.is_none() {
        let status = group.control(node, &format!("adopt {source}"))?;
        group.expect(status == Some(Status::Overloaded), "one choice is stored at a time")?;
        group.until("a choice is acknowledged", |group| {
            group.members[node].record.response == Some(Status::Done)
        })?;
    }
    group.members[node].record.has_announced = false;
    if group.random.one_in(2) {
        group.start(node)?;
        group.expect(group.members[node].is_healthy(), "an operator can end a quarantine")?;
        group.heal()?;
        group.compare()?;
        return group.adopt(source, node);
    }
    group.adopt(node, source)?;
    group.members[source].is_up = false;
    group.until("a quarantine is reported", |group| group.members[node].record.has_announced)?;
    group.heal()
}

/// A replica stores a dispute and misses its end. When it returns, its own side is down and it needs a snapshot.
pub(in super::super) fn missed_end(random: &mut Random) -> CaseVerdict {
    let group = &mut DivergingGroup::new(random, 3)?;
    let nodes = group.shuffled();
    let (wrong, absent, witness) = (nodes[0], nodes[1], nodes[2]);
    group.lead(wrong)?;
    group.compare()?;
    group.diverge(&[wrong])?;
    group.lose(move |_, to, kind| kind == DigestFrame::KIND && to == wrong);
    await_alarms(group, &[absent, witness])?;
    group.members[absent].is_up = false;
    let is_repaired = !group.random.one_in(3);
    if is_repaired {
        group.adopt(wrong, witness)?;
        group.heal()?;
    }
    group.is_busy = false;
    group.leave_behind(absent)?;
    group.compare()?;
    group.members[witness].is_up = false;
    group.run(MOMENT)?;
    group.reconnect();
    group.start(absent)?;
    if is_repaired {
        return group.heal();
    }
    group.run(10 * MOMENT)?;
    group.expect(
        !group.members[absent].is_wrong(),
        "an agreement from before a snapshot does not vouch for it",
    )
}
