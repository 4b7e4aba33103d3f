//! The nodes and the numbers that a failure is about, by which a report chooses its rows.
//!
//! The engine states its nodes in the record. A judge or a panic has only a message, whose words are searched for. They
//! rank rows, and decide neither a verdict nor a kind.

use super::story::words;
use seedfast_sim::FailureRecord;

/// Returns the first line of the message. The further ones may have the states of all nodes.
fn headline(failure: &FailureRecord) -> &str {
    failure.message.lines().next().unwrap_or_default()
}

/// Whether a failure concerns the node or the client that has this number and this name.
pub(crate) fn concerns(failure: &FailureRecord, endpoint: u8, name: &str) -> bool {
    failure.node == Some(endpoint)
        || failure.named_nodes.contains(&endpoint)
        || words(headline(failure)).any(|word| word == name)
}

pub(super) fn numbers(text: &str) -> impl Iterator<Item = u64> {
    words(text).filter_map(|word| word.parse().ok())
}

/// Returns the numbers of the message. Those in brackets belong to entries, and count only if it has no others.
pub(super) fn indices(failure: &FailureRecord) -> Vec<u64> {
    let mut depth = 0;
    let mut found = Vec::new();
    for part in headline(failure).split_inclusive(['(', '[', '{', ')', ']', '}']) {
        found.extend(numbers(part).map(|number| (depth > 0, number)));
        depth += if part.ends_with(['(', '[', '{']) { 1 } else { -1 };
    }
    let has_index = found.iter().any(|(is_enclosed, _)| !is_enclosed);
    found
        .into_iter()
        .filter(|(is_enclosed, _)| !is_enclosed || !has_index)
        .map(|(_, number)| number)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::NodeId;
    use seedfast_sim::FailureName;

    #[test]
    fn the_sentence_of_the_engine_is_not_searched() {
        let failure = FailureRecord::new(FailureName::Size, "n0 has sent 900 bytes to n1 (node.rs:12)");
        assert!(indices(&failure).is_empty() && !concerns(&failure, 0, "n0"));

        let failure = failure.naming([NodeId(1)]).quoting("index 7 of n2 has (3, 4)");
        assert_eq!(indices(&failure), [7]);
        assert_eq!([0, 1, 2].map(|node| concerns(&failure, node, &format!("n{node}"))), [false, true, true]);
    }
}
