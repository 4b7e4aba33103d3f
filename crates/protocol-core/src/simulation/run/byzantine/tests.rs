//! What `change_one_field` reaches.

use super::*;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum SamplePhase {
    Idle,
    Voting { round: i32, is_final: bool },
    Pair(u8, char),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct SampleMessage {
    height: u64,
    phase: SamplePhase,
    nested: Option<Vec<SamplePhase>>,
    absent: Option<(u128, String)>,
    votes: BTreeMap<u8, Vec<u16>>,
    empty: Vec<[u8; 2]>,
    hash: [u8; 32],
    name: String,
    signer: NodeId,
    count: NonZeroU16,
    weight: f32,
}

fn sample() -> SampleMessage {
    SampleMessage {
        height: 300,
        phase: SamplePhase::Voting { round: -2, is_final: true },
        nested: Some(vec![SamplePhase::Idle, SamplePhase::Pair(7, 'x')]),
        absent: None,
        votes: [(1, vec![5, 6]), (9, vec![])].into(),
        empty: Vec::new(),
        hash: [3; 32],
        name: "añb".to_owned(),
        signer: NodeId(2),
        count: NonZeroU16::MIN,
        weight: 1.5,
    }
}

fn liar<'a>(
    seed: u64,
    earlier: &'a [Vec<u8>],
    repeated: Option<&'a mut Vec<RepeatedChange>>,
) -> Liar<'a, SampleMessage> {
    Liar { node: NodeId(0), random: Random::from_seed(seed), earlier, repeated, message: PhantomData }
}

fn json(message: &SampleMessage) -> Value {
    serde_json::from_str(&serde_json::to_string(message).unwrap()).unwrap()
}

/// Adds the path of each leaf in which two values differ, or of the collection whose keys do.
fn differences(path: String, old: &Value, new: &Value, paths: &mut BTreeSet<String>) {
    match (old, new) {
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            (0..old.len()).for_each(|at| differences(format!("{path}/{at}"), &old[at], &new[at], paths));
        }
        (Value::Object(old), Value::Object(new)) if old.keys().eq(new.keys()) => {
            old.keys().for_each(|key| differences(format!("{path}/{key}"), &old[key], &new[key], paths));
        }
        _ if old != new => _ = paths.insert(path),
        _ => {}
    }
}

#[test]
fn the_table_has_the_bytes_of_postcard() {
    let frame = encode(&sample(), BufferMut::new());
    assert_eq!(FieldTable::of(&sample()).unwrap().bytes, frame[..frame.len() - 8]);
}

#[test]
fn each_field_is_changed_alone_and_every_result_decodes() {
    let earlier =
        [encode(&SampleMessage { hash: [77; 32], height: 123_456, ..sample() }, BufferMut::new()).to_vec()];
    let lies: Vec<_> = (0..6_000).map(|seed| liar(seed, &earlier, None).change_one_field(sample())).collect();
    let mut alone = BTreeSet::new();
    for lie in &lies {
        let frame = encode(lie, BufferMut::new());
        assert!(decode::<SampleMessage>(&frame).is_ok() && frame != encode(&sample(), BufferMut::new()));
        let mut paths = BTreeSet::new();
        differences(String::new(), &json(&sample()), &json(lie), &mut paths);
        alone.extend(paths.first().cloned().filter(|_| paths.len() == 1));
    }
    let paths = "height phase phase/Voting/round phase/Voting/is_final nested nested/0 nested/1/Pair/0 nested/1/Pair/1 \
                 absent votes votes/1 votes/1/1 votes/9 empty hash/0 hash/31 name signer count weight";
    for path in paths.split(' ') {
        assert!(alone.contains(&format!("/{path}")), "{path} is not among {alone:?}");
    }
    for height in [299, 301, 0, u64::MAX, 123_456] {
        assert!(lies.iter().any(|lie| *lie == SampleMessage { height, ..sample() }), "{height}");
    }
    assert!(lies.contains(&SampleMessage { hash: [77; 32], ..sample() }));
    assert!(lies.iter().any(|lie| matches!(lie.phase, SamplePhase::Voting { round: i32::MIN, .. })));
    assert!(lies.iter().any(|lie| matches!(lie.phase, SamplePhase::Pair(..))));
    assert!(lies.iter().any(|lie| lie.votes.get(&1) == Some(&vec![5, 5, 6])));
}

#[test]
fn a_change_is_repeated_in_another_message_and_a_unit_stays() {
    let mut changes = Vec::new();
    let changed = liar(1, &[], Some(&mut changes)).change_one_field(300_u64);
    let repeats = (2..102).filter(|seed| {
        let mut changes = Vec::new();
        liar(1, &[], Some(&mut changes)).change_one_field(300_u64);
        liar(*seed, &[], Some(&mut changes)).change_one_field((true, 300_u64)) == (true, changed)
    });
    assert!(repeats.count() > 70);
    assert_eq!(liar(0, &[], None).change_one_field([(); 2]), [(); 2]);
    assert_eq!(liar(0, &[], None).earlier(), None);
}
