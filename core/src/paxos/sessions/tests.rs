//! The session table: admission, eviction, bounds and encoding.

use super::*;

#[test]
fn a_command_executes_once_and_its_reply_is_kept_until_acknowledged() {
    let mut table = Sessions::new(2, 4, 256);
    let session = table.open(Slot(0));
    assert_eq!(table.admit(session, 1, 1, Slot(1)), Admission::Execute);
    table.record(session, 1, b"one");
    assert_eq!(table.admit(session, 1, 1, Slot(2)), Admission::Duplicate);
    assert_eq!(table.reply(session, 1), Some(&b"one"[..]));
    assert_eq!(table.admit(session, 2, 2, Slot(3)), Admission::Execute);
    table.record(session, 2, b"two");
    assert_eq!(table.admit(session, 1, 1, Slot(4)), Admission::Stale);
    assert_eq!(table.reply(session, 1), None);
}

#[test]
fn commands_of_a_session_may_arrive_in_any_order_within_its_window() {
    let mut table = Sessions::new(2, 4, 256);
    let session = table.open(Slot(0));
    for sequence in [3, 1, 4, 2] {
        assert_eq!(table.admit(session, sequence, 1, Slot(1)), Admission::Execute);
        table.record(session, sequence, b"");
    }
    assert_eq!(table.admit(session, 5, 1, Slot(1)), Admission::BeyondWindow);
    assert_eq!(
        table.admit(session, 5, 9, Slot(1)),
        Admission::Execute,
        "it acknowledges what is below itself"
    );
}

/// I24.
#[test]
fn the_session_unused_for_longest_is_evicted_and_recognised() {
    let mut table = Sessions::new(2, 4, 256);
    let (first, second) = (table.open(Slot(0)), table.open(Slot(1)));
    assert_eq!(table.admit(first, 1, 1, Slot(2)), Admission::Execute);
    table.record(first, 1, b"");
    let third = table.open(Slot(3));
    assert_eq!(table.admit(second, 1, 1, Slot(4)), Admission::Unknown);
    assert_eq!(table.admit(third, 1, 1, Slot(4)), Admission::Execute);
    assert_eq!(table.admit(first, 1, 1, Slot(4)), Admission::Duplicate);
    assert_eq!(table.admit(SessionId::NONE, 1, 1, Slot(4)), Admission::Unknown);
}

#[test]
fn replies_are_bounded_in_bytes_and_commands_without_replies_are_remembered() {
    let mut table = Sessions::new(4, 40, 256);
    let (first, second) = (table.open(Slot(0)), table.open(Slot(0)));
    for sequence in 1..=16 {
        assert_eq!(table.admit(first, sequence, 1, Slot(sequence)), Admission::Execute);
        table.record(first, sequence, &[7; 16]);
    }
    assert_eq!(table.admit(first, 17, 1, Slot(17)), Admission::Execute);
    table.record(first, 17, &[7; 17]);
    assert_eq!((table.reply(first, 16).is_some(), table.reply(first, 17)), (true, None), "too long for one");
    assert_eq!(table.admit(second, 1, 1, Slot(18)), Admission::Execute);
    table.record(second, 1, b"one");
    assert_eq!(
        (table.reply(first, 16), table.reply(second, 1)),
        (None, Some(&b"one"[..])),
        "the oldest goes"
    );
    for sequence in 1..=17 {
        assert_eq!(table.admit(first, sequence, 1, Slot(19)), Admission::Duplicate);
    }
    let mut copy =
        decoded_as(&encoded(&mut table), 7, || Sessions::new(4, 40, 256)).expect("a table of ours");
    assert_eq!((copy.bytes, table.bytes), (3, 3));
    assert_eq!(encoded(&mut copy), encoded(&mut table));
    // Acknowledging a command frees the space of its reply.
    assert_eq!(table.admit(second, 2, 2, Slot(20)), Admission::Execute);
    assert_eq!(table.bytes, 0);
}

#[test]
#[should_panic(expected = "contract I13")]
fn recording_twice_violates_the_contract() {
    let mut table = Sessions::new(2, 4, 256);
    let session = table.open(Slot(0));
    table.record(session, 1, b"");
    table.record(session, 1, b"");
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
    if table.admit(session, sequence, acknowledged, Slot(slot)) == Admission::Execute {
        table.record(session, sequence, &choice.to_le_bytes()[..(choice % 9) as usize]);
    }
}

proptest::proptest! {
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
        assert_eq!(table.admit(session, sequence, u64::MAX - 1, Slot(1)), Admission::Execute);
        table.record(session, sequence, b"last");
    }
    let bytes = encoded(&mut table);
    let mut copy = decoded(&bytes, 7).expect("a table of ours");
    assert_eq!(encoded(&mut copy), bytes);
}

#[test]
fn a_table_beyond_the_limits_is_refused_and_reserves_nothing() {
    let mut table = Sessions::new(4, 4, 256);
    let session = table.open(Slot(0));
    assert_eq!(table.admit(session, 3, 1, Slot(1)), Admission::Execute);
    table.record(session, 3, b"three");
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
