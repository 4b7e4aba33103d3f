//! Tests `replay` of recordings: complete, partial, torn, damaged and differing ones.

pub(crate) mod pins;
mod releases;

use crate::fakes::{Scratch, seedfast};
use seedfast_core::recording::{Recorder, RecordingEnd, RecordingReader};
use seedfast_core::runtime::drive::Tap;
use seedfast_core::{Input, Instant, Now, Output, TimerId};
use seedfast_scenarios::full_stack::FULL_STACK;
use seedfast_scenarios::full_stack::scene::FullStack;
use seedfast_scenarios::recorded::{InMemory, Recordings};
use seedfast_sim::{NoTrace, World};

/// The turn whose outputs are recorded wrong.
const ODD: u64 = 7;

/// Records the inputs and outputs of a replica, with one wrong output in one turn.
struct Watch {
    recorder: Recorder<InMemory>,
    turns: u64,
    odd: u64,
}

impl Tap for Watch {
    fn input(&mut self, now: Now, input: &Input) {
        self.turns += 1;
        self.recorder.input(now, input);
    }

    fn outputs(&mut self, outputs: &[Output]) {
        let mut outputs = outputs.to_vec();
        if self.turns == self.odd {
            outputs.push(Output::Timer { id: TimerId(99), at: Some(Instant::ZERO) });
        }
        self.recorder.outputs(&outputs);
    }

    fn burst(&mut self) {
        self.recorder.burst();
    }
}

/// Returns the recordings of the first incarnations in a simulated cluster. Turn `odd` is recorded wrong.
pub(crate) fn recordings(odd: u64) -> Vec<Vec<u8>> {
    let plan = FULL_STACK.plan_of_bare_replicas(1);
    let recordings = Recordings::default();
    let inner = recordings.clone();
    let mut scene = FullStack::new(&plan, 1).expect("a valid plan").watched(move |config, start| {
        Box::new(Watch { recorder: inner.record(config, start), turns: 0, odd })
    });
    World::new().run(1, &plan.schedule, &mut scene, &mut NoTrace);
    drop(scene);
    let incarnations = recordings.take();
    assert!(incarnations.len() >= 3 && incarnations[0].len() > 10_000, "{} incarnations", incarnations.len());
    incarnations
}

#[test]
fn a_directory_of_recordings_is_replayed_one_after_the_other() {
    let scratch = Scratch::new("recordings");
    let incarnations = recordings(0);
    for (number, incarnation) in incarnations.iter().take(3).enumerate() {
        scratch.put(&format!("n{number}-000001.rec"), incarnation);
    }
    scratch.put("notes.txt", b"not one of them");
    let ran = seedfast(&["replay", scratch.path()]).exits(0);
    assert!(ran.err.is_empty(), "no warning for the same build: {}", ran.err);
    assert_eq!(ran.out.matches("SAME  ").count(), 3, "{}", ran.out);
    assert_eq!(ran.out.matches(", as recorded\n").count(), 3, "{}", ran.out);
    assert_eq!(seedfast(&["replay", scratch.path()]).out, ran.out);
}

#[test]
fn until_stops_after_a_turn_or_a_time_and_prints_the_turn() {
    let scratch = Scratch::new("recording-until");
    let path = scratch.put("n0-000001.rec", &recordings(0)[0]);
    let ran = seedfast(&["replay", &path, "--until", "1"]).exits(0);
    ran.prints("/1  start         ").prints("replayed     1 turn ");
    assert!(ran.out.contains("/1    submit      1."), "the turn's outputs are shown: {}", ran.out);
    let ran =
        seedfast(&["replay", &path, "--until", "500ms", "--verbose", "--kind", "receive,send"]).exits(0);
    ran.prints("  receive       from n").prints("  send        kind ");
    let lines = ran.out.lines().filter(|line| line.contains("/1  "));
    let times = lines.filter_map(|line| line.trim().split_once('s'));
    let times: Vec<f64> = times.map(|(time, _)| time.parse().expect("a time")).collect();
    assert!(times.len() > 10 && times.iter().all(|time| *time <= 0.5), "{times:?}");
    seedfast(&["replay", "pings", "1", "--until", "12"]).exits(2).notes("turns are counted in recordings");
}

#[test]
fn the_first_differing_turn_is_printed_and_the_exit_code_is_3() {
    let scratch = Scratch::new("recording-differs");
    let path = scratch.put("n0-000001.rec", &recordings(ODD)[0]);
    let ran = seedfast(&["replay", &path]).exits(3);
    ran.prints("DIFFERS  ");
    ran.prints(&format!("turn {ODD} has "));
    ran.prints(&format!("turn {ODD} is the first that differs"));
    // The turns before it are the same.
    let before = (ODD - 1).to_string();
    assert_eq!(seedfast(&["replay", &path, "--until", &before]).code, 0);
    assert_eq!(seedfast(&["replay", &path, "--until", &ODD.to_string()]).code, 3);
}

#[test]
fn a_torn_tail_is_reported_and_a_replay_ends_at_damage() {
    let scratch = Scratch::new("recording-damage");
    let incarnation = recordings(0).swap_remove(0);
    let torn = scratch.put("torn.rec", &incarnation[..incarnation.len() - 9]);
    seedfast(&["replay", &torn]).exits(0).prints("is incomplete");

    let mut damaged = incarnation.clone();
    let place = damaged.len() - 9;
    damaged[place] ^= 1;
    let damaged = scratch.put("damaged.rec", &damaged);
    let ran = seedfast(&["replay", &damaged]).exits(2);
    ran.prints("DAMAGED  ").prints("it is damaged at byte");
    assert!(!ran.out.contains("replayed     0 turns"), "{}", ran.out);

    let mut newer = incarnation;
    newer[7] = 9;
    let newer = scratch.put("newer.rec", &newer);
    seedfast(&["replay", &newer]).exits(2).notes("format 9, and this build reads format 1");
}

#[test]
fn an_unusable_recording_does_not_prevent_the_replay_of_others() {
    let scratch = Scratch::new("recording-machine");
    let good = recordings(0).swap_remove(0);
    let mut header = RecordingReader::open(&good[..]).expect("it is one").header().clone();
    header.machine = "chess".into();
    let chess = Recordings::default();
    chess.begin(&header).finish(RecordingEnd::Stopped);
    scratch.put("a.rec", &chess.take()[0]);
    scratch.put("b.rec", &good);
    let ran = seedfast(&["replay", scratch.path()]).exits(2);
    ran.notes("a.rec: it feeds a state machine called `chess`");
    ran.prints("SAME  ").prints("b.rec");
    scratch.put("c.rec", &recordings(ODD)[0]);
    assert_eq!(seedfast(&["replay", scratch.path()]).code, 3);
}

#[test]
fn invalid_recordings_and_options_are_rejected() {
    let scratch = Scratch::new("recording-none");
    seedfast(&["replay", scratch.path()]).exits(2).notes("is a directory without a recording");
    let path = scratch.put("a.rec", &recordings(0)[0]);
    seedfast(&["replay", &path, "--trace", "t"]).exits(2).notes("a recording has no data for --trace");
    seedfast(&["replay", &path, "--check"]).exits(2).notes("leave out --check");
    seedfast(&["replay", &path, "--json"]).exits(2).notes("leave out --json");
    scratch.put("b.rec", b"something else");
    seedfast(&["replay", scratch.path()]).exits(2).notes("b.rec: it is not a recording").prints("SAME  ");
}
