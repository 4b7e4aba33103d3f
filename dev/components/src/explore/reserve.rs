//! Checks the reserve of a full log. The explored sequences are too short to fill one.

use super::ledger::{BrokenRule, JournalModel, Rule, wrong};
use super::quick::{Quick, identity};
use super::sequence::{CAPACITY, Shape};
use seedfast_core::Outbox;
use seedfast_core::blocking::{BlockingDevice, RecoveryOutcome};
use seedfast_core::journal::{Journal, RecordKind, format};
use seedfast_core::random::mix;

/// Fills a new journal with votes until it has no room for another, and then requires that it stores a promise.
/// Without promises no leader is elected, so no snapshot could ever free the log.
///
/// # Errors
/// [`Rule::GoesOn`].
pub(crate) fn check_reserve(shape: &Shape, seed: u64) -> Result<(), BrokenRule> {
    let mut device = vec![0; CAPACITY as usize];
    let contents = format(&identity(seed), &shape.geometry(), &shape.options())
        .or_else(|error| wrong(Rule::GoesOn, format!("this shape cannot be formatted: {error}")))?;
    for (at, part) in contents {
        device[at as usize..][..part.len()].copy_from_slice(&part);
    }
    let recovery = Quick::default().run_recovery(&mut device, shape, &JournalModel::default());
    let RecoveryOutcome::Recovered(mut journal, _) = recovery else {
        return wrong(Rule::NoFalseAlarm, "a new journal was not recovered");
    };

    let mut out = Outbox::new(false);
    let mut store = |journal: &mut Journal, kind, slot, payload: &[u8]| {
        let number = journal.append(kind, slot, 1, 1, &[payload], &mut out);
        let is_committed = journal.commit(0, false, &mut out).is_ok();
        while device[..].next_event(journal, &mut out).is_some() {}
        is_committed && journal.durable() == number
    };
    let mut votes = 0;
    while journal.has_room(0) {
        let drawn = mix(seed ^ mix(votes)) as usize % (journal.largest() + 1);
        // Empty votes take the rest of the room.
        let length = if journal.has_room(drawn) { drawn } else { 0 };
        if !store(&mut journal, RecordKind::Vote, votes, &vec![0; length]) {
            return wrong(
                Rule::GoesOn,
                format!("the journal has room for {length} bytes, but does not store them"),
            );
        }
        votes += 1;
    }
    if !store(&mut journal, RecordKind::Promise, 0, &[]) {
        return wrong(
            Rule::GoesOn,
            format!("{votes} votes have filled the log, and left no room for a promise"),
        );
    }
    Ok(())
}
