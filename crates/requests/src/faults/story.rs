//! Selects the few requests around a fault that show what it has led to, for the timeline of a finding.

use super::traffic::SeenRequest;
use crate::wire::shape::DataAccess;
use crate::wire::timeline::{StoryMoment, StoryRow, TEXT_WIDTH, aligned, excerpt, letter, reply_text};
use seedfast_sim::{BTreeMap, BTreeSet, Nanos, RequestDeviation, RequestFault};

/// The numbers of requests that are shown before the fault, after it, and at the end of the test.
const BEFORE: usize = 1;
const AFTER: usize = 3;
const LAST: usize = 2;

/// Returns the rows, given the requests of the run with the fault, and the time at which its test ended.
pub(super) fn rows(
    requests: &[SeenRequest],
    deviation: &RequestDeviation,
    end: Nanos,
    names: &[String],
) -> Vec<String> {
    let place = deviation.place;
    let is_hit = |one: &SeenRequest| {
        (one.place.caller, one.place.stream, one.place.request) == (place.caller, place.stream, place.request)
    };
    let matters =
        |one: &&SeenRequest| is_hit(one) || (one.shape.access != DataAccess::Routine && one.at < end);
    let requests = Vec::from_iter(requests.iter().filter(matters));
    let Some(hit) = requests.iter().position(|one| is_hit(one)) else { return Vec::new() };
    let mut shown = BTreeSet::from_iter(hit.saturating_sub(BEFORE)..requests.len().min(hit + 1 + AFTER));
    let later = hit + 1..requests.len();
    shown.extend(later.clone().find(|index| requests[*index].digest == requests[hit].digest));
    shown.extend(later.rev().take(LAST));
    let fault = match deviation.fault {
        RequestFault::LostRequest => "NEVER ARRIVES",
        RequestFault::LostReply => "THE REPLY IS LOST",
        RequestFault::HeldReply(_) => "THE REPLY IS HELD",
        RequestFault::ServerKilled => "THE SERVER IS KILLED",
        _ => "THE CALLER IS KILLED",
    };
    let mut connections = BTreeMap::new();
    let mut rows = Vec::new();
    for &index in &shown {
        let SeenRequest { place, at, shape, has_reply, texts: [text, reply], .. } = requests[index];
        let [caller, server] = [place.caller, place.server].map(|node| &names[usize::from(node)]);
        let next = connections.len();
        let connection = letter(*connections.entry((place.caller, place.stream)).or_insert(next));
        let has_arrived = index != hit || deviation.fault != RequestFault::LostRequest;
        let row = rows.push_mut(StoryRow::new(
            StoryMoment { order: (index, 0), at: *at },
            format!("{caller} -> {server} {connection}"),
            // The main command of a long transaction may be anywhere in it.
            excerpt(text, std::slice::from_ref(&shape.verb), TEXT_WIDTH),
            if *has_reply && has_arrived && !reply.is_empty() {
                reply_text(reply, &[])
            } else {
                String::new()
            },
        ));
        row.follows_omission = index > hit && !shown.contains(&(index - 1));
        if index == hit {
            row.outcome += &format!("  {fault}");
        }
    }
    aligned(&rows)
}
