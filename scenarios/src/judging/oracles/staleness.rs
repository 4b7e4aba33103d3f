//! I37, staleness is bounded: a follower's reply is no staler than it states, and states no more than the read allows.
//!
//! A reply that states no staleness is judged as a linearizable read. The others are reads of lists, whose length shows
//! which state they were served from.

use crate::history::{History, OperationEnd, OperationIndex, ReadValue};

fn length_of(end: &OperationEnd) -> Option<u64> {
    match end {
        OperationEnd::Appended { length } => Some(*length),
        OperationEnd::Read(ReadValue::List(elements)) => Some(elements.len() as u64),
        _ => None,
    }
}

/// Judges the result `end` of `read`, for which the reply states a staleness of `stated` nanoseconds.
///
/// # Errors
/// What is wrong with it.
pub fn judge(
    history: &History,
    read: OperationIndex,
    end: &OperationEnd,
    stated: u64,
    allowed: u64,
) -> Result<(), String> {
    if stated > allowed {
        return Err(format!("a reply is {stated} ns stale, and the read allowed {allowed} ns"));
    }
    let time = |entry: u32| history.entries()[entry as usize].time;
    let read = &history.operations()[read.0 as usize];
    let horizon = time(read.invoked).saturating_sub(stated);
    let results = history
        .operations()
        .iter()
        .filter(|other| other.key == read.key)
        .filter_map(|other| other.ended.as_ref());
    let earlier = results.filter(|(entry, _)| time(*entry) < horizon).filter_map(|(_, end)| length_of(end));
    match (length_of(end), earlier.max()) {
        (Some(length), Some(least)) if length < least => Err(format!(
            "a reply with {length} elements of {} states a staleness of {stated} ns, but there were {least} before that",
            read.key
        )),
        _ => Ok(()),
    }
}
