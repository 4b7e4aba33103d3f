//! Tests the redaction of recordings.

use crate::fakes::{Scratch, read, seedfast};
use seedfast_core::client::Request;
use seedfast_core::paxos::Replica;
use seedfast_core::paxos::wire::kind;
use seedfast_core::recording::{RecordingEntry, RecordingReader, Replay};
use seedfast_core::runtime::drive::Tap;
use seedfast_core::{Completion, Input, Now, Start};
use seedfast_scenarios::full_stack::FULL_STACK;
use seedfast_scenarios::full_stack::scene::FullStack;
use seedfast_scenarios::recorded::{self, Recordings, Store};
use seedfast_sim::{NoTrace, World};
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;

/// Text that the simulated clients write into every command: prefixes of keys, and the padding of values.
const WORDS: [&[u8]; 3] = [b"list-", b"register-", b"......"];

/// Returns the recordings of all incarnations in a run with faults.
fn recordings_of(seed: u64) -> Vec<Vec<u8>> {
    let plan = FULL_STACK.plan_of_bare_replicas(seed);
    let recordings = Recordings::default();
    let inner = recordings.clone();
    let scene = FullStack::new(&plan, seed).expect("a valid plan");
    let mut scene = scene.watched(move |config, start| Box::new(inner.record(config, start)));
    World::new().run(seed, &plan.schedule, &mut scene, &mut NoTrace);
    drop(scene);
    recordings.take()
}

fn inputs(recording: &[u8]) -> Vec<Input> {
    let mut reading = RecordingReader::open(recording).expect("it has a header");
    let mut inputs = Vec::new();
    while let Some(record) = reading.record().expect("nothing is torn") {
        if let RecordingEntry::Turn { input, .. } = record {
            inputs.push(input);
        }
    }
    inputs
}

/// Returns the values that clients wrote: numbers with enough digits that they do not occur by accident.
fn values(inputs: &[Input]) -> BTreeSet<Vec<u8>> {
    let mut values = BTreeSet::new();
    for input in inputs {
        if let Input::Request { bytes, .. } = input
            && let Ok(request) = Request::decode(bytes)
        {
            let words = request.payload.split(|byte| !byte.is_ascii_digit());
            values.extend(words.filter(|word| word.len() >= 7).map(<[u8]>::to_vec));
        }
    }
    values
}

fn holds(bytes: &[u8], word: &[u8]) -> bool {
    memchr::memmem::find(bytes, word).is_some()
}

#[test]
fn redaction_removes_all_client_data_and_every_turn_replays_the_same() {
    let (mut pieces, mut reads, mut requests, mut known) = (0, 0, 0, [0; WORDS.len()]);
    // In seed 0 a medium error cuts a record in the middle of the log.
    for seed in [0, 12, 91] {
        let (scratch, redacted) = (Scratch::new("redact"), Scratch::new("redacted"));
        let incarnations = recordings_of(seed);
        let mut secrets: BTreeSet<Vec<u8>> = WORDS.iter().map(|word| word.to_vec()).collect();
        for (number, incarnation) in incarnations.iter().enumerate() {
            scratch.put(&format!("{number:03}.rec"), incarnation);
            let inputs = inputs(incarnation);
            secrets.extend(values(&inputs));
            requests += inputs.iter().filter(|input| matches!(input, Input::Request { .. })).count();
            for input in &inputs {
                match input {
                    Input::Receive { kind: kind::PIECE, .. } => pieces += 1,
                    Input::Completed { result: Completion::Data(bytes), .. } => {
                        reads += usize::from(holds(bytes, WORDS[0]));
                    }
                    _ => {}
                }
            }
            for (count, word) in known.iter_mut().zip(WORDS) {
                *count += usize::from(holds(incarnation, word));
            }
        }
        let ran = seedfast(&["replay", scratch.path(), "--redact", redacted.path()]).exits(0);
        assert!(ran.err.is_empty(), "{}", ran.err);
        assert_eq!(ran.out.matches("SAME  ").count(), incarnations.len(), "{}", ran.out);
        assert_eq!(ran.out.matches("\n  redacted     the protocol is replayed").count(), incarnations.len());
        let again = seedfast(&["replay", redacted.path()]);
        assert_eq!((again.code, &again.out), (0, &ran.out));
        for (number, incarnation) in incarnations.iter().enumerate() {
            let copy = read(redacted.file(&format!("{number:03}.rec")));
            for secret in &secrets {
                assert!(!holds(&copy, secret), "incarnation {number}: {:?}", String::from_utf8_lossy(secret));
            }
            let (was, is) = (inputs(incarnation), inputs(&copy));
            assert_eq!(was.len(), is.len(), "incarnation {number} has other turns");
            assert!(was.iter().zip(&is).all(|(was, is)| was.name() == is.name()), "incarnation {number}");
        }
    }
    assert!(
        pieces > 10 && reads > 10 && requests > 100,
        "{pieces} pieces, {reads} reads, {requests} requests"
    );
    assert!(known.iter().all(|count| *count > 10), "{known:?}");
}

#[test]
fn a_redacted_recording_supports_until_and_is_not_redacted_twice() {
    let scratch = Scratch::new("redact-one");
    let incarnation = recordings_of(0).swap_remove(3);
    let path = scratch.put("n1.rec", &incarnation);
    let to = scratch.file("redacted.rec");
    seedfast(&["replay", &path, "--redact", &to]).exits(0);
    assert_eq!(std::fs::metadata(&to).unwrap().mode() & 0o777, 0o600);
    for until in ["1", "200", "500ms"] {
        let (was, is) =
            (seedfast(&["replay", &path, "--until", until]), seedfast(&["replay", &to, "--until", until]));
        assert_eq!((was.code, is.code), (0, 0), "{is:?}");
        let turns = |text: &str| text.lines().find(|line| line.starts_with("  replayed")).map(str::to_owned);
        assert_eq!(turns(&was.out), turns(&is.out));
        is.prints("--until stopped the replay");
    }
    let lines = |path: &str| {
        let ran = seedfast(&["replay", path, "--verbose"]);
        ran.out.lines().map(|line| line.chars().take(40).collect()).collect::<Vec<String>>()
    };
    let (was, is) = (lines(&path), lines(&to));
    assert!(is.len() > 500 && was.len() < is.len() + 3, "{} and {} lines", was.len(), is.len());
    let same = was.iter().zip(&is).filter(|(was, is)| was == is).count();
    assert!(same * 10 > was.len() * 9, "{same} of {} lines begin alike", was.len());

    for (what, why) in [(&to, "it is redacted already"), (&path, "would be overwritten by its redacted copy")]
    {
        seedfast(&["replay", what, "--redact", &path]).exits(2).notes(why);
    }
    assert_eq!(read(&path), incarnation, "the original recording is unchanged");
    seedfast(&["replay", &path, "--redact", &to, "--until", "3"]).exits(2).notes("redacted to its end");
}

#[test]
fn a_damaged_or_differing_recording_is_rejected_and_leaves_no_file() {
    let scratch = Scratch::new("redact-refused");
    let incarnation = recordings_of(0).swap_remove(0);
    // A second recording, in which the hash of one turn is wrong.
    let recordings = Recordings::default();
    let (mut recorder, mut turns) =
        (recordings.begin(RecordingReader::open(&incarnation[..]).expect("it has a header").header()), 0);
    walk(&incarnation, &mut |now, input, outputs| {
        turns += 1;
        recorder.input(now, input);
        recorder.outputs(if turns == 3 { &[] } else { outputs });
    });
    drop(recorder);
    let mut damaged = incarnation.clone();
    let place = damaged.len() - 9;
    damaged[place] ^= 1;
    for (bytes, why) in
        [(&recordings.take()[0], "were recorded); redact it with "), (&damaged, "it is damaged")]
    {
        let path = scratch.put("n1.rec", bytes);
        let to = scratch.file("redacted.rec");
        seedfast(&["replay", &path, "--redact", &to]).exits(2).notes(why);
        let left = std::fs::read_dir(scratch.path()).expect("it exists").count();
        assert_eq!(left, 1, "no other file is left");
    }
    let torn = scratch.put("n1.rec", &incarnation[..incarnation.len() - 9]);
    seedfast(&["replay", &torn, "--redact", &scratch.file("redacted.rec")]).exits(0).prints("is not marked");
}

/// Replays a recording, passes each turn to `each`, and returns the replica in its final state.
fn walk(
    recording: &[u8],
    each: &mut dyn FnMut(Now, &Input, &[seedfast_core::Output]),
) -> (Replay<Replica<Store>>, Now) {
    let mut reading = RecordingReader::open(recording).expect("it has a header");
    let mut replay = Replay::new(recorded::replica(reading.header()).expect("it can be made"));
    let mut last = Now::default();
    while let Some(record) = reading.record().expect("nothing is torn") {
        let turn = match &record {
            RecordingEntry::Turn { now, input } => Some((*now, input.clone())),
            _ => None,
        };
        replay.take(record).expect("it replays");
        if let Some((now, input)) = turn {
            last = now;
            each(now, &input, &replay.turn().expect("one was taken").outputs);
        }
    }
    (replay, last)
}

#[test]
fn a_turn_that_panicked_panics_in_the_redacted_recording_too() {
    let scratch = Scratch::new("redact-panic");
    let incarnation = recordings_of(0).swap_remove(3);
    let recordings = Recordings::default();
    let header = RecordingReader::open(&incarnation[..]).expect("it has a header").header().clone();
    let mut recorder = recordings.begin(&header);
    let (_, now) = walk(&incarnation, &mut |now, input, outputs| {
        recorder.input(now, input);
        recorder.outputs(outputs);
        if *input == Input::EndOfBurst {
            recorder.burst();
        }
    });
    // A replica is started a second time: only a bug in the code that drives it can do that.
    let start = Start {
        incarnation: header.incarnation,
        entropy: [0; 32],
        cluster: header.cluster,
        node: header.node,
        devices: Vec::new(),
        queue_depth: 16,
        frame_limit: 1 << 20,
    };
    recorder.input(now, &Input::Start(start));
    drop(recorder);
    let path = scratch.put("n1.rec", &recordings.take()[0]);
    let (plain, to) = (seedfast(&["replay", &path]), scratch.file("redacted.rec"));
    plain.prints("PANICKED").prints("already running");
    assert_eq!(plain.code, 0, "{plain:?}");
    // All turns before the panic are printed.
    let verbose = |path: &str, verdict: &str| {
        let text = seedfast(&["replay", path, "--verbose"]).out;
        text.split_once(verdict).expect("it has a verdict").0.to_owned()
    };
    let whole = verbose(&scratch.put("n0.rec", &incarnation), "SAME  ");
    assert!(whole.lines().count() > 100, "{whole}");
    assert_eq!(verbose(&path, "PANICKED  "), whole);
    let ran = seedfast(&["replay", &path, "--redact", &to]).exits(0);
    ran.prints("PANICKED").prints("and the recording ends in this turn too");
    assert!(!WORDS.iter().any(|word| holds(&read(&to), word)), "data of clients is left");
}
