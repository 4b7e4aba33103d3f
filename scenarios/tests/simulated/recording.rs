//! The flight recorder in the simulated world. It observes the same event loop as on real machines.

use seedfast_core::paxos::Replica;
use seedfast_core::recording::{Recorder, RecordingReader, Replay, ReplayDifference};
use seedfast_core::runtime::drive::Tap;
use seedfast_core::{Input, Now, Outbox, Output, Process};
use seedfast_scenarios::full_stack::FULL_STACK;
use seedfast_scenarios::full_stack::scene::FullStack;
use seedfast_scenarios::recorded::{self, InMemory, Recordings, Store};
use seedfast_sim::{NoTrace, Outcome, Scenario, World};

/// Runs a seed. `watch` creates the observer of each incarnation from its recorder.
fn run<T: Tap + 'static>(
    seed: u64,
    watch: impl Fn(Recorder<InMemory>) -> T + 'static,
) -> (Outcome, Vec<Vec<u8>>) {
    let plan = FULL_STACK.plan_of_bare_replicas(seed);
    let recordings = Recordings::default();
    let inner = recordings.clone();
    let scene = FullStack::new(&plan, seed).expect("the plan makes sense");
    let mut scene = scene.watched(move |config, start| Box::new(watch(inner.record(config, start))));
    let outcome = World::new().run(seed, &plan.schedule, &mut scene, &mut NoTrace);
    drop(scene);
    (outcome, recordings.take())
}

/// Replays a recorded incarnation with the process that `make` creates from a replica. Returns the number of turns.
fn replay<P: Process>(
    bytes: &[u8],
    make: impl FnOnce(Replica<Store>) -> P,
) -> Result<u64, Box<ReplayDifference>> {
    let mut reading = RecordingReader::open(bytes).expect("it has a header");
    let replica = recorded::replica(reading.header()).expect("the header describes a replica");
    let mut replay = Replay::new(make(replica));
    while let Some(record) = reading.record().expect("the recording is complete") {
        replay.take(record)?;
    }
    assert!(replay.compared(), "the last turn was not compared");
    Ok(replay.so_far().0)
}

#[test]
fn a_recorded_incarnation_is_replayed_exactly_under_any_faults() {
    let (mut turns, mut incarnations, mut restarts) = (0, 0, 0);
    for seed in 0..6 {
        let (outcome, recordings) = run(seed, |recorder| recorder);
        let plan = FULL_STACK.plan_of_bare_replicas(seed);
        let mut scene = FULL_STACK.scene(&plan, seed).expect("the plan makes sense");
        let unwatched = World::new().run(seed, &plan.schedule, &mut *scene, &mut NoTrace);
        assert_eq!(outcome.trace_hash, unwatched.trace_hash, "seed {seed}: the recorder changed the run");
        incarnations += recordings.len();
        restarts += recordings.len() - usize::from(plan.schedule.nodes);
        for (index, bytes) in recordings.iter().enumerate() {
            let replayed = replay(bytes, |replica| replica);
            turns +=
                replayed.unwrap_or_else(|difference| panic!("seed {seed}, recording {index}: {difference}"));
        }
    }
    assert!(
        turns > 20_000 && incarnations > 20 && restarts > 3,
        "{turns} turns of {incarnations} incarnations, {restarts} of them after a restart"
    );
}

/// A replica whose timers are delayed by a value that is not part of any input.
struct HiddenInfluence<P> {
    replica: P,
    delay: u64,
}

impl<P: Process> Process for HiddenInfluence<P> {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        self.replica.turn(now, input, out);
        let mut outputs = Vec::new();
        out.swap(&mut outputs);
        for output in outputs {
            out.push(match output {
                Output::Timer { id, at: Some(at) } => {
                    let late = seedfast_core::Duration::from_nanos(self.delay);
                    Output::Timer { id, at: Some(at + late) }
                }
                other => other,
            });
        }
    }
}

#[test]
fn an_influence_that_is_not_an_input_is_detected_in_the_first_turn_that_differs() {
    let (_, recordings) = run(1, |recorder| recorder);
    let mut caught = 0;
    for bytes in recordings {
        let delayed_by = |delay| move |replica| HiddenInfluence { replica, delay };
        let turns = replay(&bytes, delayed_by(0)).expect("without a delay nothing differs");
        match replay(&bytes, delayed_by(1)) {
            Ok(again) => assert_eq!(again, turns),
            Err(difference) => {
                let set = |output: &Output| matches!(output, Output::Timer { at: Some(_), .. });
                assert!(difference.turn.outputs.iter().any(set), "{difference}");
                assert_eq!(difference.turn.outputs.len() as u32, difference.recorded);
                caught += 1;
            }
        }
    }
    assert!(caught > 2, "the delay was detected in {caught} incarnations");
}

/// A recorder that leaves out the data that the process read from its device.
struct WithoutReads(Recorder<InMemory>);

impl Tap for WithoutReads {
    fn input(&mut self, now: Now, input: &Input) {
        match input {
            Input::Completed { op, result: seedfast_core::Completion::Data(data) } => {
                let blank = seedfast_core::Buffer::from(vec![0; data.len()]);
                let result = seedfast_core::Completion::Data(blank);
                self.0.input(now, &Input::Completed { op: *op, result });
            }
            other => self.0.input(now, other),
        }
    }

    fn outputs(&mut self, outputs: &[Output]) {
        self.0.outputs(outputs);
    }

    fn burst(&mut self) {
        self.0.burst();
    }
}

#[test]
fn a_recording_without_the_data_read_from_the_device_does_not_replay() {
    let (_, recordings) = run(2, WithoutReads);
    assert!(!recordings.is_empty());
    for bytes in recordings {
        assert!(
            replay(&bytes, |replica| replica).is_err(),
            "recovery does not depend on the data that it reads"
        );
    }
}
