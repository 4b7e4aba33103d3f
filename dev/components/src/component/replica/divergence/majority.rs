//! A majority has the right state, so the others are quarantined and repaired without an operator.

use super::super::driver::OTHER_CLUSTER;
use super::super::{CaseVerdict, EdgeDraws};
use super::group::{DivergingGroup, MOMENT};
use super::reports::{AHEAD, fetches};
use seedfast_core::paxos::wire::{DigestFrame, DigestPurpose, kind};
use seedfast_core::random::{Random, mix};
use seedfast_core::{NodeId, Outbox};

const OUTVOTED: &str = "an outvoted replica is quarantined";

/// A minority is outvoted, stays quarantined whatever happens, and is repaired.
pub(in super::super) fn outvoted(random: &mut Random) -> CaseVerdict {
    let (size, count) = random.pick(&[(3, 1), (3, 1), (3, 1), (4, 1), (5, 2)]);
    let group = &mut DivergingGroup::new(random, size)?;
    let nodes = group.shuffled();
    let (wrong, right) = nodes.split_at(count);
    // With these snapshots, a repair from too early a slot would replay the cause.
    if group.random.one_in(2) {
        right.iter().try_for_each(|node| group.snapshot(*node))?;
    }
    group.diverge(wrong)?;
    if group.random.one_in(2) {
        group.snapshot(wrong[0])?;
    }
    if count == 1 && group.random.one_in(2) {
        // This crash may precede the stored quarantine. No peer must trim the log with which it is outvoted again.
        group.lose(|_, _, kind| kind == kind::CATCH_UP);
        group.until(OUTVOTED, |group| group.members[wrong[0]].is_quarantined())?;
        group.members[wrong[0]].is_stalled = true;
        group.run(2 * MOMENT)?;
        group.start(wrong[0])?;
    }
    group.lose(|_, _, kind| kind == kind::SNAPSHOT);
    group.until(OUTVOTED, |group| wrong.iter().all(|node| group.members[*node].record.has_announced))?;
    group.until("the majority's alarms clear", |group| {
        right.iter().all(|node| group.members[*node].is_healthy())
    })?;
    group.run(MOMENT)?;
    // The repair must not need another majority of digests.
    if group.random.one_in(2) {
        group.members[right[0]].is_up = false;
    }
    group.restart_some(&[wrong[0], right[1]])?;
    let leader = group.settle_leader()?;
    group.control(leader, &format!("transfer {}", wrong[0]))?;
    group.control(wrong[0], "snapshot")?;
    group.compare()?;
    group.expect(group.members[wrong[0]].is_quarantined(), "a quarantine lasts until the repair")?;
    group.reconnect();
    group.until("it is repaired", |group| !group.members[wrong[0]].is_quarantined())?;
    group.expect(group.members[wrong[0]].is_healthy(), "a quarantine ends with the majority's state")?;
    group.heal()?;
    group.run(MOMENT)?;
    group.start(wrong[0])?;
    group.expect(group.members[wrong[0]].is_healthy(), "a repair outlasts a restart")?;
    group.lead(wrong[0])
}

/// Only a wrong replica, which has missed the comparisons, offers an outvoted one a snapshot.
pub(in super::super) fn wrong_source(random: &mut Random) -> CaseVerdict {
    let group = &mut DivergingGroup::new(random, 5)?;
    let nodes = group.shuffled();
    let (outvoted, unaware) = (nodes[0], nodes[1]);
    group.compare()?;
    group.diverge(&nodes[..2])?;
    group.lose(move |from, to, kind| match kind {
        DigestFrame::KIND => to == unaware,
        kind => kind == kind::SNAPSHOT && from != unaware,
    });
    group.until(OUTVOTED, |group| group.members[outvoted].record.has_announced)?;
    if group.random.one_in(2) {
        // The majority's alarms clear, but it has never been compared with the other wrong replica.
        group.run(MOMENT)?;
        let is_fetched = fetches(group, unaware, nodes[2], AHEAD)?;
        return group.expect(!is_fetched, "a peer that has missed a dispute is no source");
    }
    group.restart_some(&[outvoted])?;
    group.compare()?;
    let member = &group.members[outvoted];
    group.expect(
        member.is_quarantined() && member.snapshot().0 == 0,
        "only the majority's state is fetched",
    )?;
    group.heal()
}

/// A follower reaches the slot of a comparison only after the next one, or has passed it when the digest arrives.
pub(in super::super) fn late(random: &mut Random) -> CaseVerdict {
    let group = &mut DivergingGroup::new(random, 3)?;
    group.compare()?;
    let earlier = group.compared.expect("there was a comparison");
    let leader = usize::from(earlier.sender.0);
    let slow = (leader + 1) % 3;
    group.set(b"later", b"")?;
    group.deliver(leader, slow, DigestFrame::KIND, earlier.encode(&mut Outbox::new(false)));
    group.run(2)?;
    group.expect(
        group.members.iter().all(|member| member.is_healthy()),
        "only digests of one slot are compared",
    )?;
    group.diverge(&[slow])?;
    let has_values = |kind| matches!(kind, kind::ACCEPT | kind::LEARN);
    group.lose(move |_, to, kind| to == slow && (has_values(kind) || kind == DigestFrame::KIND));
    group.set(b"later", b"")?;
    group.lose(move |_, to, kind| to == slow && has_values(kind));
    group.compare()?;
    // The second comparison has no majority.
    group.lose(move |from, to, kind| to == slow && (has_values(kind) || from != leader));
    group.set(b"later", b"")?;
    group.compare()?;
    group.lose(|_, _, kind| kind == DigestFrame::KIND);
    group.until("a replica that lags is outvoted", |group| group.members[slow].is_quarantined())?;
    group.heal()
}

/// Digests that do not come from a peer in this group change nothing, and neither do those that agree.
pub(in super::super) fn foreign(random: &mut Random) -> CaseVerdict {
    let group = &mut DivergingGroup::new(random, 3)?;
    group.is_busy = false;
    group.compare()?;
    let writes = group.members[0].record.writes;
    for flaw in 0..6 {
        let (mut frame, mut from) = (group.compared.expect("there was a comparison"), 1);
        (frame.sender, frame.purpose, frame.digest) = (NodeId(1), DigestPurpose::Vote, !frame.digest);
        match flaw {
            0 => frame.address.cluster = OTHER_CLUSTER,
            1 => frame.address.group.0 += 1,
            2 => from = 2,
            3 => (frame.sender, from) = (NodeId(0), 0),
            4 => (frame.sender, from) = (NodeId(200), 200),
            _ => {}
        }
        let mut bytes = frame.encode(&mut Outbox::new(false)).to_vec();
        bytes[0] ^= u8::from(flaw == 5);
        group.deliver(from, 0, DigestFrame::KIND, bytes.into());
        group.run(1)?;
        group.expect(group.members[0].is_healthy(), "a foreign or damaged digest raises no alarm")?;
    }
    group.compare()?;
    group.expect(group.members[0].record.writes == writes, "a comparison of equal states writes nothing")
}

/// Fetched states count once they are confirmed, even if they are most of the group.
pub(in super::super) fn renewed(random: &mut Random) -> CaseVerdict {
    let group = &mut DivergingGroup::new(random, 3)?;
    let nodes = group.shuffled();
    group.lose(|_, _, kind| kind == DigestFrame::KIND);
    for &node in &nodes[1..] {
        group.leave_behind(node)?;
        group.start(node)?;
        let goal = group.members[nodes[0]].applied();
        group.until("a replica catches up", |group| group.members[node].applied() >= goal)?;
    }
    group.heal()?;
    group.compare()?;
    group.diverge(&nodes[..1])?;
    group.restart_some(&nodes)?;
    group.heal()
}

/// A replica gives up its state while it writes a snapshot or supplies one.
pub(in super::super) fn interrupted(random: &mut Random) -> CaseVerdict {
    let group = &mut DivergingGroup::new(random, 3)?;
    let nodes = group.shuffled();
    let (source, lagging, other) = (nodes[0], nodes[1], nodes[2]);
    (0..4).try_for_each(|key| group.set(&[key], &[key; 600]))?;
    group.leave_behind(lagging)?;
    group.set(b"later", b"")?;
    group.lose(move |from, _, kind| kind == kind::SNAPSHOT && from != source);
    group.start(lagging)?;
    let has_asked = |group: &DivergingGroup<'_>| {
        group.members[lagging].record.sent.iter().any(|sent| sent.1 == kind::FETCH)
    };
    group.until("a replica fetches a snapshot", has_asked)?;
    let stored = group.members[source].snapshot();
    group.control(source, "snapshot")?;
    group.run(1)?;
    // The piece is still being read when the choice takes effect.
    group.members[source].is_stalled = true;
    // The judge of its turns objects if this is accepted.
    group.control(lagging, &format!("adopt {other}"))?;
    group.adopt(source, other)?;
    group.members[source].is_stalled = false;
    group.run(8 * MOMENT)?;
    group.expect(group.members[source].snapshot() == stored, "a state that was given up is not stored")?;
    group.heal()
}

/// Crashes, snapshots and losses strike at random while one replica differs. Only the judge of the turns applies.
pub(in super::super) fn disturbed(random: &mut Random) -> CaseVerdict {
    let size = random.pick(&[3, 3, 4]);
    let group = &mut DivergingGroup::new(random, size)?;
    group.diverge(&[0])?;
    for _ in 0..20 {
        let (node, draw) = (group.shuffled()[0], group.random.below(1 << 32));
        group.lose(move |from, to, kind| {
            mix(draw << 24 | (from << 16 | to << 8) as u64 | u64::from(kind.0)) < u64::MAX / 6
        });
        match group.random.below(5) {
            0 => group.start(node)?,
            1 => group.members[node].is_stalled ^= true,
            2 => _ = group.control(node, "transfer")?,
            _ => _ = group.control(node, "snapshot")?,
        }
        group.run(draw % (4 * MOMENT))?;
    }
    Ok(())
}

/// A follower that reaches only the leader is outvoted twice.
pub(in super::super) fn relapse(random: &mut Random) -> CaseVerdict {
    let group = &mut DivergingGroup::new(random, 3)?;
    let leader = group.settle_leader()?;
    let wrong = (leader + 1) % 3;
    for _ in 0..2 {
        group.diverge(&[wrong])?;
        group.lose(move |from, to, _| from != leader && to != leader);
        group.until(OUTVOTED, |group| group.members[wrong].is_quarantined())?;
        let (member, now) = (&group.members[wrong], group.now.monotonic);
        let stored = member.snapshot();
        group.until("a repair begins", |group| {
            let member = &group.members[wrong];
            member.snapshot() > stored
                || member.replica.progress(now).is_some_and(|progress| progress.is_fetching)
        })?;
        group.heal()?;
    }
    Ok(())
}
