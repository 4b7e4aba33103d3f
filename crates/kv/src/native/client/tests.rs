//! How the client retries, follows redirections and reports outcomes.

use super::super::frame::{find_request, put_answer};
use super::*;
use alloc::vec;
use seedfast_core::buffer::Pool;

/// The response of a replica, or the failure of the stream.
#[derive(Clone, Copy)]
enum Attempt {
    Answer(Status),
    Broken,
    Unreachable,
}
use Attempt::{Answer, Broken, Unreachable};

const NEVER: Instant = Instant::from_nanos(u64::MAX);
const SESSION: SessionId = SessionId(7);

fn client() -> ClientState {
    ClientState::new(vec![NodeId(0), NodeId(1)], Patience::default(), &[3; 32])
}

/// The outcome of a command, and the session and sequence number of each attempt. Opening a session succeeds.
fn outcome(verb: Verb, attempts: &[Attempt], until: Instant) -> (Result<(), Failed>, Vec<(SessionId, u64)>) {
    let (mut client, mut attempts) = (client(), attempts.iter());
    client.begin(verb, b"add one", until);
    let (mut now, mut names, mut pool) = (Instant::ZERO, Vec::new(), Pool::new(1));
    loop {
        match client.next(now) {
            ClientAction::Ended(result) => return (result.map(|_| ()), names),
            ClientAction::Pause { until } => now = until,
            ClientAction::Ask { bytes, .. } => {
                let (asked, _) =
                    find_request(&bytes, &mut pool).expect("a valid frame").expect("a whole frame");
                let opens = Request::decode(&asked.bytes).expect("a valid request").verb == Verb::OpenSession;
                let attempt = if opens {
                    &Answer(Status::Done)
                } else {
                    attempts.next().expect("the request completes with the last attempt")
                };
                if !opens {
                    names.push((asked.session, asked.sequence));
                }
                let (mut answer, mut came) = (Vec::new(), Vec::new());
                match attempt {
                    Answer(status) => {
                        let session = if opens { SESSION } else { asked.session };
                        let response = Response {
                            status: *status,
                            leader: None,
                            session,
                            sequence: asked.sequence,
                            payload: b"",
                        };
                        response.encode(&mut answer);
                        put_answer(&mut came, &answer);
                        assert_eq!(client.receive(&mut came), Ok(true));
                    }
                    Broken => client.unanswered(true, "it broke"),
                    Unreachable => client.unanswered(false, "connection refused"),
                }
            }
        }
    }
}

#[test]
fn a_command_that_may_have_been_executed_is_never_reported_as_refused() {
    use Status::{Done, InDoubt, NotLeader, Overloaded, SessionUnknown, Stale};
    let ends = |attempts: &[Attempt]| outcome(Verb::Command, attempts, NEVER).0;
    assert_eq!(ends(&[Answer(Done)]), Ok(()));
    assert_eq!(ends(&[Broken, Unreachable, Answer(NotLeader), Answer(Overloaded), Answer(Done)]), Ok(()));
    assert!(matches!(ends(&[Answer(Stale)]), Err(Failed::Refused(_))));
    assert!(matches!(ends(&[Unreachable, Answer(Stale)]), Err(Failed::Refused(_))));
    assert!(matches!(ends(&[Broken, Answer(Stale)]), Err(Failed::Unknown(_))));
    assert!(matches!(ends(&[Answer(InDoubt), Answer(Overloaded), Answer(Stale)]), Err(Failed::Unknown(_))));
    assert!(matches!(ends(&[Broken, Answer(SessionUnknown)]), Err(Failed::Unknown(_))));
}

#[test]
fn a_command_keeps_its_number_until_its_session_is_lost() {
    use Status::{Done, InDoubt, NotLeader, SessionUnknown};
    let attempts = [Answer(NotLeader), Broken, Answer(InDoubt), Answer(Done)];
    let (_, names) = outcome(Verb::Command, &attempts, NEVER);
    assert_eq!(names, [(SESSION, 1); 4]);
    let (ended, names) = outcome(Verb::Command, &[Answer(SessionUnknown), Answer(Done)], NEVER);
    assert_eq!((ended, names.len()), (Ok(()), 2), "it is executed in a new session");
}

#[test]
fn a_command_outside_every_session_is_sent_again_only_if_it_was_refused() {
    use Status::{Done, InDoubt, NotLeader};
    let ends = |attempts: &[Attempt]| outcome(Verb::Once, attempts, NEVER).0;
    assert_eq!(ends(&[Answer(NotLeader), Unreachable, Answer(Done)]), Ok(()));
    assert!(matches!(ends(&[Broken]), Err(Failed::Unknown(_))));
    assert!(matches!(ends(&[Answer(NotLeader), Answer(InDoubt)]), Err(Failed::Unknown(_))));
}

#[test]
fn a_request_ends_at_its_timeout_and_stays_unknown_after_later_refusals() {
    let until = Instant::from_nanos(50_000_000);
    let refusals = [Answer(Status::NotLeader); 20];
    assert!(matches!(
        outcome(Verb::Command, &refusals, until).0,
        Err(Failed::Refused(FailureReason::NoLeader))
    ));
    let mut attempts = vec![Broken];
    attempts.extend(refusals);
    assert!(matches!(outcome(Verb::Command, &attempts, until).0, Err(Failed::Unknown(_))));
    // A query changes nothing, so its outcome is never in doubt.
    assert!(matches!(outcome(Verb::Query, &attempts, until).0, Err(Failed::Refused(_))));
}

#[test]
fn another_replica_is_tried_after_an_attempt_without_a_response() {
    let mut client = client();
    client.begin(Verb::Query, b"", NEVER);
    for is_sent in [false, true] {
        let before = client.at;
        client.unanswered(is_sent, "it broke");
        assert_ne!(client.at, before);
    }
}

#[test]
fn leader_hints_are_followed_at_once_but_not_in_a_circle() {
    let mut client = client();
    client.begin(Verb::Query, b"", NEVER);
    let mut asked = 0;
    while let ClientAction::Ask { node, .. } = client.next(Instant::ZERO) {
        asked += 1;
        let (_, session, sequence) = client.name();
        let (mut answer, mut came) = (Vec::new(), Vec::new());
        let leader = Some(NodeId(1 - node.0));
        Response { status: Status::NotLeader, leader, session, sequence, payload: b"" }.encode(&mut answer);
        put_answer(&mut came, &answer);
        assert_eq!(client.receive(&mut came), Ok(true));
    }
    assert_eq!(asked, 1 + HINTS);
}
