//! The session table: admission, eviction, bounds and encoding.

use super::snapshot::require;
use super::*;
use crate::client::Verb;
use crate::codec::Malformed;
use crate::machine::Chunk;

/// Passes a decided command to the table, which has this reply if it is executed.
fn run(
    table: &mut Sessions,
    session: SessionId,
    sequence: u64,
    acknowledged_below: u64,
    slot: Slot,
    reply: &[u8],
) -> Result<(), NotExecuted> {
    let command = BatchCommand { session, sequence, acknowledged_below, verb: Verb::Command, payload: &[] };
    table.execute_once(&command, slot, |bytes| bytes.extend_from_slice(reply))
}

#[test]
fn a_command_executes_once_and_its_reply_is_kept_until_acknowledged() {
    let mut table = Sessions::new(2, 4, 256);
    let session = table.open(Slot(0));
    assert_eq!(run(&mut table, session, 1, 1, Slot(1), b"one"), Ok(()));
    assert_eq!(run(&mut table, session, 1, 1, Slot(2), b""), Err(NotExecuted::Duplicate));
    assert_eq!(table.reply(session, 1), Some(&b"one"[..]));
    assert_eq!(run(&mut table, session, 2, 2, Slot(3), b"two"), Ok(()));
    assert_eq!(run(&mut table, session, 1, 1, Slot(4), b""), Err(NotExecuted::Stale));
    assert_eq!(table.reply(session, 1), None);
}

#[test]
fn a_lower_limit_discards_the_oldest_replies_and_repeats_no_command() {
    let mut table = Sessions::new(2, 4, 256);
    let [older, newer] = [1, 2].map(|slot| {
        let session = table.open(Slot(slot));
        assert_eq!(run(&mut table, session, 1, 1, Slot(slot), b"ten bytes."), Ok(()));
        session
    });
    table.set_limits([2, 4, 16]);
    assert_eq!([older, newer].map(|session| table.reply(session, 1).is_some()), [false, true]);
    assert_eq!(run(&mut table, older, 1, 1, Slot(3), b""), Err(NotExecuted::Duplicate));
}

#[test]
fn commands_of_a_session_may_arrive_in_any_order_within_its_window() {
    let mut table = Sessions::new(2, 4, 256);
    let session = table.open(Slot(0));
    for sequence in [3, 1, 4, 2] {
        assert_eq!(run(&mut table, session, sequence, 1, Slot(1), b""), Ok(()));
    }
    assert_eq!(run(&mut table, session, 5, 1, Slot(1), b""), Err(NotExecuted::BeyondWindow));
    assert_eq!(run(&mut table, session, 5, 9, Slot(1), b""), Ok(()), "it acknowledges what is below itself");
}

/// I24.
#[test]
fn the_session_unused_for_longest_is_evicted_and_recognised() {
    let mut table = Sessions::new(2, 4, 256);
    let (first, second) = (table.open(Slot(0)), table.open(Slot(1)));
    assert_eq!(run(&mut table, first, 1, 1, Slot(2), b""), Ok(()));
    let third = table.open(Slot(3));
    assert_eq!(run(&mut table, second, 1, 1, Slot(4), b""), Err(NotExecuted::Unknown));
    assert_eq!(run(&mut table, third, 1, 1, Slot(4), b""), Ok(()));
    assert_eq!(run(&mut table, first, 1, 1, Slot(4), b""), Err(NotExecuted::Duplicate));
    assert_eq!(run(&mut table, SessionId::NONE, 1, 1, Slot(4), b""), Err(NotExecuted::Unknown));
}

#[test]
fn replies_are_bounded_in_bytes_and_commands_without_replies_are_remembered() {
    let mut table = Sessions::new(4, 40, 256);
    let (first, second) = (table.open(Slot(0)), table.open(Slot(0)));
    for sequence in 1..=16 {
        assert_eq!(run(&mut table, first, sequence, 1, Slot(sequence), &[7; 16]), Ok(()));
    }
    assert_eq!(run(&mut table, first, 17, 1, Slot(17), &[7; 17]), Ok(()));
    assert_eq!((table.reply(first, 16).is_some(), table.reply(first, 17)), (true, None), "too long for one");
    assert_eq!(run(&mut table, second, 1, 1, Slot(18), b"one"), Ok(()));
    assert_eq!(
        (table.reply(first, 16), table.reply(second, 1)),
        (None, Some(&b"one"[..])),
        "the oldest goes"
    );
    for sequence in 1..=17 {
        assert_eq!(run(&mut table, first, sequence, 1, Slot(19), b""), Err(NotExecuted::Duplicate));
    }
    let mut copy =
        decoded_as(&encoded(&mut table), 7, || Sessions::new(4, 40, 256)).expect("a table of ours");
    assert_eq!((copy.bytes, table.bytes), (3, 3));
    assert_eq!(encoded(&mut copy), encoded(&mut table));
    // Acknowledging a command frees the space of its reply.
    assert_eq!(run(&mut table, second, 2, 2, Slot(20), b""), Ok(()));
    assert_eq!(table.bytes, 0);
}

#[test]
fn a_long_reply_takes_no_more_memory_than_it_has_bytes() {
    let mut table = Sessions::new(2, 4, 1 << 20);
    let session = table.open(Slot(0));
    let command =
        BatchCommand { session, sequence: 1, acknowledged_below: 1, verb: Verb::Command, payload: &[] };
    let reply = |bytes: &mut Vec<u8>| {
        bytes.reserve(1 << 16);
        bytes.resize(100, 7);
    };
    assert_eq!(table.execute_once(&command, Slot(1), reply), Ok(()));
    assert_eq!((table.bytes, table.places[0].replies[0].bytes.capacity()), (100, 100));
}

#[test]
#[should_panic(expected = "contract I13")]
fn overwriting_the_entry_of_an_unacknowledged_command_violates_the_contract() {
    let mut table = Sessions::new(2, 4, 256);
    let session = table.open(Slot(0));
    table.places[0].entry(1).sequence = 2;
    let _ = run(&mut table, session, 1, 1, Slot(1), b"");
}

fn encoded(table: &mut Sessions) -> Vec<u8> {
    let mut bytes = Vec::new();
    table.freeze();
    while table.chunk(1, &mut bytes) == Chunk::More {}
    bytes
}

fn decoded(bytes: &[u8], size: usize) -> Result<Sessions, Malformed> {
    decoded_as(bytes, size, || Sessions::new(4, 4, 256))
}

fn decoded_as(bytes: &[u8], size: usize, limits: impl Fn() -> Sessions) -> Result<Sessions, Malformed> {
    let mut decoder = limits().decoder();
    let mut over = None;
    for chunk in bytes.chunks(size) {
        require(over.is_none())?;
        over = decoder.take(chunk)?;
    }
    require(over.is_none_or(|over| over == 0))?;
    decoder.end()
}

/// Applies one of several changes that a decided command can make to the table.
fn act(table: &mut Sessions, slot: u64, choice: u64) {
    if choice.is_multiple_of(7) {
        table.open(Slot(slot));
        return;
    }
    let index = (choice / 7 % 4) as usize;
    let generation = table.places.get(index).map_or(0, |place| place.generation);
    let session = SessionId(u64::from(generation) << 32 | index as u64);
    let (sequence, acknowledged) = (choice / 28 % 9, choice / 252 % 9);
    let _ = run(
        table,
        session,
        sequence,
        acknowledged,
        Slot(slot),
        &choice.to_le_bytes()[..(choice % 9) as usize],
    );
}

proptest::proptest! {
    #[test]
    fn a_session_keeps_the_same_replies_as_a_map(steps in proptest::collection::vec((0u64..14, 0u64..9), 0..200)) {
        let mut table = Sessions::new(1, 6, 1 << 20);
        let (session, mut below, mut replies) = (table.open(Slot(0)), 1, BTreeMap::new());
        for (serial, (ahead, acknowledged)) in steps.into_iter().enumerate() {
            // Acknowledgements are rare enough that the window fills, and some leap over all of it.
            let sequence = below - 1 + ahead;
            let acknowledged = if acknowledged < 6 { 0 } else { below + (acknowledged - 5).pow(2) };
            below = below.max(acknowledged.min(sequence));
            replies = replies.split_off(&below);
            let expected = match sequence.checked_sub(below) {
                None => Err(NotExecuted::Stale),
                Some(6..) => Err(NotExecuted::BeyondWindow),
                Some(_) if replies.contains_key(&sequence) => Err(NotExecuted::Duplicate),
                Some(_) => Ok(()),
            };
            let reply = alloc::vec![serial as u8; serial];
            proptest::prop_assert_eq!(run(&mut table, session, sequence, acknowledged, Slot(1), &reply), expected);
            if expected.is_ok() {
                replies.insert(sequence, reply);
            }
            for sequence in 0..below + 20 {
                proptest::prop_assert_eq!(table.reply(session, sequence), replies.get(&sequence).map(Vec::as_slice));
            }
            proptest::prop_assert_eq!(table.bytes, replies.values().map(|reply| reply.len() as u64).sum::<u64>());
        }
    }

    #[test]
    fn a_table_written_while_commands_execute_is_that_of_the_freeze(
        before in proptest::collection::vec(0u64..3000, 0..60),
        during in proptest::collection::vec(0u64..3000, 0..60),
        size in 1usize..80,
    ) {
        let mut table = Sessions::new(4, 4, 256);
        for (slot, choice) in before.iter().enumerate() {
            act(&mut table, slot as u64, *choice);
        }
        let (frozen, digest) = (encoded(&mut table), table.digest());
        table.freeze();
        let (mut bytes, mut going) = (Vec::new(), true);
        for (slot, choice) in during.iter().enumerate() {
            act(&mut table, (before.len() + slot) as u64, *choice);
            going = going && table.chunk(size, &mut bytes) == Chunk::More;
        }
        while going {
            going = table.chunk(size, &mut bytes) == Chunk::More;
        }
        proptest::prop_assert_eq!(&bytes, &frozen);

        // The copy behaves as the original does from here on.
        let mut copy = decoded(&bytes, size).expect("a table of ours");
        proptest::prop_assert_eq!(copy.digest(), digest);
        for (slot, choice) in during.iter().enumerate() {
            act(&mut copy, (before.len() + slot) as u64, *choice);
        }
        proptest::prop_assert_eq!(copy.digest(), table.digest());
        proptest::prop_assert_eq!(encoded(&mut copy), encoded(&mut table));
    }

    #[test]
    fn a_truncated_or_extended_table_is_malformed(
        before in proptest::collection::vec(0u64..3000, 0..60), size in 1usize..80
    ) {
        let mut table = Sessions::new(4, 4, 256);
        for (slot, choice) in before.iter().enumerate() {
            act(&mut table, slot as u64, *choice);
        }
        let mut bytes = encoded(&mut table);
        for end in 0..bytes.len() {
            proptest::prop_assert!(decoded(&bytes[..end], size).is_err(), "{} bytes", end);
        }
        bytes.push(0);
        proptest::prop_assert!(decoded(&bytes, size).is_err());
        let whole = Sessions::new(4, 4, 256).decoder().take(&bytes);
        proptest::prop_assert_eq!(whole, Ok(Some(1)), "what stands behind it is not its own");
    }
}

#[test]
fn the_highest_sequence_number_is_encoded_and_decoded() {
    let mut table = Sessions::new(4, 4, 256);
    let session = table.open(Slot(0));
    for sequence in [u64::MAX, u64::MAX - 1] {
        assert_eq!(run(&mut table, session, sequence, u64::MAX - 1, Slot(1), b"last"), Ok(()));
    }
    let bytes = encoded(&mut table);
    let mut copy = decoded(&bytes, 7).expect("a table of ours");
    assert_eq!(encoded(&mut copy), bytes);
}

#[test]
fn a_table_beyond_the_limits_is_refused_and_reserves_nothing() {
    let mut table = Sessions::new(4, 4, 256);
    let session = table.open(Slot(0));
    assert_eq!(run(&mut table, session, 3, 1, Slot(1), b"three"), Ok(()));
    let bytes = encoded(&mut table);
    assert!(decoded(&bytes, 7).is_ok());
    let refused = |at: usize, value: u8| {
        let mut bytes = bytes.clone();
        bytes[at] = value;
        assert!(decoded(&bytes, 7).is_err(), "byte {at} as {value}");
    };
    refused(0, 5); // more sessions than places
    refused(16, 0); // a session of no generation
    refused(20, 9); // its reply is acknowledged
    refused(36, 5); // more replies than the window
    refused(40, 9); // a reply beyond the window
}
