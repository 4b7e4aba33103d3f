//! The reference copy, on logs and responses that are written out.

use super::super::testing::*;
use super::*;
use crate::workload::EXAMPLE;
use seedfast_kv::{Command, Reply};

/// Sends a request that increments a key if it is a command, and otherwise reads it.
fn send(replay: &mut ReferenceStore, session: u64, sequence: u64, verb: Verb) {
    let mut payload = Vec::new();
    match verb {
        Verb::Command => Command::IncrementBy { key: b"k", by: 1 }.encode(&mut payload),
        _ => Command::Get { key: b"k" }.encode(&mut payload),
    }
    let sent = SentRequest { command: command(session, sequence), verb, payload, is_exclusive: true };
    replay.sent(sent, None).expect("the store matches the model");
}

fn answered(session: u64, sequence: u64, reply: &Reply<'_>) -> Answered {
    let mut bytes = Vec::new();
    reply.encode(&mut bytes);
    Answered {
        command: command(session, sequence),
        status: Status::Done,
        session: SessionId(session),
        reply: bytes,
    }
}

fn opened(sequence: u64, session: u64) -> Answered {
    Answered { session: SessionId(session), ..answered(0, sequence, &Reply::Ok) }
}

/// The id of the first session that is opened.
const FIRST: u64 = 1 << 32;

/// Opens two sessions in a table of size one, then applies a slot with a command of the first session. `executed`
/// lists the commands that took effect.
fn evicted(executed: &[(u64, u64)]) -> (ReferenceStore, Result<(), (usize, String)>) {
    let mut replay = ReferenceStore::new(&Workload { sessions: 1, ..EXAMPLE });
    send(&mut replay, 0, 1, Verb::OpenSession);
    send(&mut replay, 0, 2, Verb::OpenSession);
    send(&mut replay, FIRST, 1, Verb::Command);
    let story = [
        at(0).propose(b(1, 0), 0, 7, &[0, 1], &[(0, 1), (0, 2)]),
        at(0).apply(0, 7, 1, &[]),
        at(0).propose(b(1, 0), 1, 8, &[0, 1], &[(FIRST, 1)]),
        at(0).apply(1, 8, 2, executed),
    ];
    let result = feed(&story, |by, step| replay.see(by, step));
    (replay, result.map_err(|(index, violation)| (index, violation.invariant)))
}

#[test]
fn replies_are_those_of_one_copy_that_executes_the_log() {
    let mut replay = ReferenceStore::new(&Workload { sessions: 1, ..EXAMPLE });
    send(&mut replay, 0, 1, Verb::OpenSession);
    send(&mut replay, FIRST, 1, Verb::Command);
    send(&mut replay, FIRST, 2, Verb::Command);
    send(&mut replay, 9, 1, Verb::Query);
    let story = [
        at(0).propose(b(1, 0), 0, 7, &[0, 1], &[(0, 1), (FIRST, 2), (FIRST, 1)]),
        at(0).apply(0, 7, 1, &[(FIRST, 2), (FIRST, 1)]),
        at(1).apply(0, 7, 1, &[(FIRST, 2), (FIRST, 1)]),
    ];
    assert_eq!(feed(&story, |by, step| replay.see(by, step)), Ok(()));
    let mut judged = |answered| replay.answered(answered).map_err(|violation| violation.invariant);
    assert_eq!(judged(opened(1, FIRST)), Ok(()));
    assert_eq!(judged(opened(1, FIRST + 1)), Err("I24".into()));
    assert_eq!(judged(answered(FIRST, 1, &Reply::Integer(2))), Ok(()));
    assert_eq!(judged(answered(FIRST, 2, &Reply::Integer(2))), Err("I14".into()));
    assert_eq!(judged(answered(9, 1, &Reply::Nil)), Ok(()), "the read may have come first");
    assert_eq!(judged(answered(9, 1, &Reply::Bytes(b"2"))), Ok(()));
    assert_eq!(
        judged(answered(9, 1, &Reply::Bytes(b"1"))),
        Err("I16".into()),
        "the copy never had this value"
    );
}

#[test]
fn commands_of_an_evicted_session_have_no_effect() {
    let unknown = |session| Answered { status: Status::SessionUnknown, ..answered(session, 1, &Reply::Ok) };
    let (mut replay, result) = evicted(&[]);
    assert_eq!(result, Ok(()));
    assert_eq!(replay.answered(unknown(FIRST)), Ok(()));
    assert_eq!(replay.finish(), Ok(()));
    assert_eq!(evicted(&[(FIRST, 1)]).1, Err((3, "I24".into())));

    send(&mut replay, 2 * FIRST, 1, Verb::Command);
    assert_eq!(replay.answered(unknown(2 * FIRST)), Ok(()), "its slot may not have been observed yet");
    assert_eq!(replay.finish().unwrap_err().invariant, "I24");
}

#[test]
fn a_slot_that_is_never_applied_explains_a_response_only_if_it_was_decided_with_the_command() {
    for (sequence, slot, value, holds) in
        [(1, 0, 7, true), (1, 0, 8, false), (1, 1, 7, false), (2, 0, 7, false)]
    {
        let mut replay = ReferenceStore::new(&EXAMPLE);
        send(&mut replay, 0, sequence, Verb::OpenSession);
        let story = [at(0).propose(b(1, 0), 0, 7, &[0, 1], &[(0, 1)]), at(0).decide(slot, value)];
        assert_eq!(feed(&story, |by, step| replay.see(by, step)), Ok(()));
        assert_eq!(replay.answered(opened(sequence, FIRST)), Ok(()));
        assert_eq!(replay.finish().is_ok(), holds);
    }
}

#[test]
fn time_never_steps_back() {
    let story = [at(0).apply_in_time(0, 7, 5, 1, &[]), at(1).apply_in_time(1, 8, 4, 1, &[])];
    let mut replay = ReferenceStore::new(&Workload { sessions: 1, ..EXAMPLE });
    assert_last_breaks("I25", &story, |by, step| replay.see(by, step));
}
