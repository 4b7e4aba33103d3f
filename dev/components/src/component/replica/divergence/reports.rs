//! One replica of five is cut off, and gets reports and offers in orders that a network seldom produces.

use super::super::driver::HOME;
use super::super::{CaseVerdict, EdgeDraws};
use super::group::{DivergingGroup, MOMENT};
use seedfast_core::paxos::wire::DigestPurpose::{self, Quarantined, Vote, Witnesses};
use seedfast_core::paxos::wire::{DigestFrame, Fetch, Message, SnapshotName, SnapshotOffer, kind};
use seedfast_core::paxos::{QuarantineCause, Slot};
use seedfast_core::random::Random;
use seedfast_core::{NodeId, Outbox};
use seedfast_sim::Violation;

/// A slot that no replica has reached.
pub(super) const AHEAD: Slot = Slot(1_000);

/// Returns a group whose replica 0 has agreed with all others, and now receives nothing from them.
fn isolated(random: &mut Random) -> Result<DivergingGroup<'_>, Violation> {
    let mut group = DivergingGroup::new(random, 5)?;
    group.is_busy = false;
    group.snapshot(0)?;
    (0..3).try_for_each(|_| group.set(b"later", b""))?;
    group.compare()?;
    group.lose(|_, _, _| true);
    group.members[1..].iter_mut().for_each(|member| member.is_up = false);
    Ok(group)
}

/// Delivers a report of the slot of the last comparison to replica 0.
fn report(group: &mut DivergingGroup<'_>, from: u8, purpose: DigestPurpose, agrees: bool) -> CaseVerdict {
    let mut frame = group.compared.expect("there was a comparison");
    (frame.sender, frame.purpose) = (NodeId(from), purpose);
    frame.area.1 = 0;
    frame.digest ^= u64::from(!agrees);
    group.deliver(from.into(), 0, DigestFrame::KIND, frame.encode(&mut Outbox::new(false)));
    group.run(1)
}

fn send(group: &mut DivergingGroup<'_>, from: usize, to: usize, message: &Message) -> CaseVerdict {
    group.deliver(
        from,
        to,
        message.kind(),
        message.encode(&HOME, NodeId(from as u8), &mut Outbox::new(false)),
    );
    group.run(1)
}

/// Offers a snapshot of `slot`, and returns whether a transfer begins.
pub(super) fn fetches(
    group: &mut DivergingGroup<'_>,
    from: usize,
    to: usize,
    slot: Slot,
) -> Result<bool, Violation> {
    let name = SnapshotName { slot, bytes: 100, checksum: 0 };
    send(group, from, to, &Message::Snapshot(SnapshotOffer { name, digest: 0, decided: slot }))?;
    Ok(group.members[to].replica.progress(group.now.monotonic).is_some_and(|progress| progress.is_fetching))
}

/// A dispute ends with the quarantine of the peer, perhaps while it is still being stored.
pub(in super::super) fn ended_dispute(random: &mut Random) -> CaseVerdict {
    let group = &mut isolated(random)?;
    group.until("a leader without a quorum steps down", |group| group.leader().is_none())?;
    group.members[0].is_stalled = group.random.one_in(2);
    report(group, 1, Vote, false)?;
    report(group, 2, Quarantined, false)?;
    let is_fetched = fetches(group, 2, 0, AHEAD)?;
    group.expect(!is_fetched, "a peer that has given up its state is no longer known to agree")?;
    group.run(MOMENT)?;
    report(group, 1, Quarantined, false)?;
    if group.random.one_in(3) {
        report(group, 3, Vote, true)?;
        let is_fetched = fetches(group, 1, 0, AHEAD)?;
        group.expect(is_fetched, "a peer is a source again after its quarantine")?;
        // The judge of the turns objects if these count against a state that is being replaced.
        return (1..4).try_for_each(|from| report(group, from, Vote, false));
    }
    group.members[0].is_stalled = false;
    group.run(MOMENT)?;
    group.start(0)?;
    group.expect(group.members[0].is_healthy(), "a dispute that has ended does not return with a restart")
}

/// A quarantined replica takes only a snapshot of the majority that covers its decided slots.
pub(in super::super) fn offers(random: &mut Random) -> CaseVerdict {
    let group = &mut isolated(random)?;
    let stored = group.members[0].snapshot();
    group.members[0].record.causes.push(QuarantineCause::Discarded);
    group.control(0, "adopt 1")?;
    report(group, 1, Witnesses, true)?;
    group.until("a quarantine is reported", |group| group.members[0].record.has_announced)?;
    let name = SnapshotName { slot: stored, bytes: 100, checksum: 0 };
    send(group, 2, 0, &Message::Fetch(Fetch { name, offset: 0, until: 100 }))?;
    let is_silent = group.members[0].record.sent.iter().all(|sent| sent.1 != kind::SNAPSHOT);
    report(group, 1, Vote, false)?;
    group.expect(is_silent && !group.members[0].is_disputed(), "a state that was given up plays no part")?;
    group.run(MOMENT)?;
    group.restart_some(&[0])?;
    let member = 2 + group.random.below(3) as usize;
    for (from, slot, is_right) in [(1, AHEAD, false), (member, stored, false), (member, AHEAD, true)] {
        let is_fetched = fetches(group, from, 0, slot)?;
        group.expect(is_fetched == is_right, "exactly the recent snapshots of the majority are fetched")?;
    }
    Ok(())
}
