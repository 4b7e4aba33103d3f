//! The choice of a new client. A list is a word with one letter for each address, and is tried in every order.

use super::*;
use crate::identity::{FollowedLineage, FounderSerials, LineageAdmission, PlannedRestore};
use crate::journal::DeviceOrigin;
use crate::transport::JournalId;
use alloc::collections::BTreeSet;
use alloc::string::ToString;

fn founded(founders: PeerSet, serial: u64) -> ClusterLineage {
    let journal = JournalId { serial, origin: DeviceOrigin::Founding };
    let serials = FounderSerials(founders.iter().map(|node| (node, journal)).collect());
    ClusterLineage { generation: None, serials, is_formed: true }
}

fn restored(backup: char, name: char, intent: Option<RestoreIntent>) -> ClusterLineage {
    let members = PeerSet::first(3);
    let stated = intent.clone().unwrap_or(RestoreIntent::Supersede(BTreeSet::new()));
    let planned = PlannedRestore { name: name.into(), intent: stated, time: 1, source: 0, members };
    let mut generation = lineage(backup).plan_restore(planned).unwrap();
    generation.intent = intent;
    ClusterLineage { generation: Some(generation), ..founded(members, name.into()) }
}

fn lineage(letter: char) -> ClusterLineage {
    let supersede = Some(RestoreIntent::Supersede(BTreeSet::new()));
    match letter {
        // Production, a stranger, and a stranger whose founders have other ids.
        'P' => founded(PeerSet::first(3), 1),
        'S' => founded(PeerSet::first(3), 2),
        'T' => founded(PeerSet::first(6).and_not(PeerSet::first(3)), 3),
        // A founder that was formatted again, and a replica of the store that runs 0.1.7.
        'F' => ClusterLineage { is_formed: false, ..founded(PeerSet::one(NodeId(1)), 4) },
        'U' => ClusterLineage::unstated(),
        // A rehearsal, and two successors.
        'R' => restored('P', letter, Some(RestoreIntent::Separate)),
        'A' | 'B' => restored('P', letter, supersede),
        // Restores by 0.1.7, of which the last has a backup of the first.
        'x' | 'y' => restored('P', letter, None),
        'z' => restored('x', letter, None),
        _ => unreachable!("{letter} stands for no node"),
    }
}

/// Returns the letter of the choice. A dash is an address that does not respond. If there are `unlisted` nodes, the
/// client has also asked the three members of each generation.
fn choose(list: &str, unlisted: Option<&str>) -> Result<char, ChoiceRefusal> {
    let listed = list.chars().filter(|letter| *letter != '-').map(|letter| (letter, true));
    let letters: Vec<_> =
        listed.chain(unlisted.unwrap_or("").chars().map(|letter| (letter, false))).collect();
    let lineages: Vec<_> = letters.iter().map(|(letter, _)| lineage(*letter)).collect();
    let surveyed = |(index, &(letter, is_listed)): (usize, &(char, bool))| {
        let node = NodeId(letters[..index].iter().filter(|(other, _)| *other == letter).count() as u8);
        let members = unlisted.map(|_| PeerSet::first(3));
        SurveyedNode { is_listed, members, ..SurveyedNode::listed(node, "host:1", &lineages[index]) }
    };
    let nodes: Vec<_> = letters.iter().enumerate().map(surveyed).collect();
    choose_cluster(&nodes, list.len()).map(|chosen| letters[chosen].0)
}

#[track_caller]
fn assert_in_every_order(list: &str, unlisted: Option<&str>, expected: Result<char, &str>) {
    for start in 0..list.len() {
        let rotated = [&list[start..], &list[..start]].concat();
        for order in [rotated.chars().rev().collect(), rotated] {
            match (choose(&order, unlisted), expected) {
                (Ok(chosen), Ok(expected)) if chosen == expected => {}
                (Err(why), Err(part)) if why.to_string().contains(part) => {}
                (other, _) => panic!("{order} and {unlisted:?}: {other:?}"),
            }
        }
    }
}

#[test]
fn of_several_installations_only_one_with_a_majority_of_the_list_is_chosen() {
    for list in ["PPR", "PPS", "PPT", "PPPR", "PPPRR", "PPPRS", "PPPR-", "PUR"] {
        assert_in_every_order(list, None, Ok('P'));
    }
    assert_in_every_order("RRP", None, Ok('R'));
    assert_in_every_order("UUR", None, Ok('U'));
    for list in ["PR", "PS", "PT", "UR", "PR-", "PRS", "PPRR", "PPR-", "PPR--", "PSU"] {
        assert_in_every_order(list, None, Err("several installations"));
    }
    assert_in_every_order("PR", None, Err("(generation: the original) at host:1"));
    assert_in_every_order("PR", None, Err("(generation: `R`) at host:1"));
}

#[test]
fn a_minority_suffices_unless_the_rest_of_the_list_seems_to_be_of_another_cluster() {
    for (list, chosen) in [("P", 'P'), ("P--", 'P'), ("A----", 'A'), ("R", 'R'), ("R-", 'R'), ("RR-", 'R')] {
        assert_in_every_order(list, None, Ok(chosen));
    }
    for list in ["R--", "RR---", "FFR", "FFS"] {
        assert_in_every_order(list, None, Err("seem to belong to another cluster"));
    }
}

#[test]
fn a_founder_that_was_formatted_again_neither_counts_nor_binds() {
    assert_in_every_order("FP", None, Ok('P'));
    assert_in_every_order("FPP", None, Ok('P'));
    assert_in_every_order("FPR", None, Err("several installations"));
    let mut client = FollowedLineage::default();
    client.choose(&lineage(choose("FF-", None).unwrap()));
    assert!(client.needs_choice(&lineage('R')));
}

#[test]
fn a_successor_is_chosen_over_any_number_of_stale_nodes_and_rivals_are_refused() {
    for list in ["PA", "PAA", "PPA", "PPPPA", "PAR", "UAA"] {
        assert_in_every_order(list, None, Ok('A'));
    }
    for list in ["AB", "AAB", "PAB", "xxy", "xAA", "zzy"] {
        assert_in_every_order(list, None, Err("neither replaces the other"));
    }
}

#[test]
fn a_generation_without_an_intent_needs_a_majority_of_the_list_or_to_be_the_only_one_that_can_serve() {
    for (list, unlisted, expected) in [
        ("Pxx", None, Ok('x')),
        ("Pxx", Some("PP"), Ok('x')),
        ("Pxzzz", None, Ok('z')),
        ("Px-", None, Err("the original and `x`")),
        ("Px-", Some("x"), Ok('x')),
        ("Px", Some("xx"), Ok('x')),
        ("Pxz", Some("z"), Ok('z')),
        ("Px-", Some(""), Err("the original and `x`")),
        ("Px-", Some("Pxx"), Err("the original and `x`")),
        ("PPx", Some("xx"), Err("the original and `x`")),
        ("Pxz", Some("xz"), Err("`x` and `z`")),
        ("UUA", None, Err("the original and `A`")),
    ] {
        assert_in_every_order(list, unlisted, expected);
    }
}

#[test]
fn only_a_client_that_was_never_served_leaves_an_ancestor_for_a_generation_without_an_intent() {
    for was_served in [false, true] {
        let mut client = FollowedLineage::default();
        client.choose(&lineage('P'));
        if was_served {
            client.note_served();
        }
        assert!(!client.needs_choice(&lineage('R')));
        client.choose(&lineage('x'));
        let is_admitted =
            ['P', 'x'].map(|letter| client.admit(&lineage(letter)) == LineageAdmission::Admitted);
        assert_eq!((is_admitted, client.restores()), ([was_served, !was_served], usize::from(!was_served)));
    }
}

#[test]
fn a_client_stops_waiting_only_for_a_majority_without_a_restore() {
    for (letters, expected) in
        [("PP", true), ("PPS", true), ("P", false), ("PS", false), ("AA", false), ("FF", false)]
    {
        let lineages: Vec<_> = letters.chars().map(lineage).collect();
        let nodes: Vec<_> =
            lineages.iter().map(|lineage| SurveyedNode::listed(NodeId(0), "", lineage)).collect();
        assert_eq!(is_settled(&nodes, 3), expected, "{letters}");
    }
}
