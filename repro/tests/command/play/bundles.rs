//! The faults of a bundle are listed and cancelled at the times at which they strike.

use super::page::BrowserPlayer;
use super::{MILLI, ServedGame, scenarios, seedfast};
use crate::fakes::{Scratch, bundle_of, bundle_with, named};
use seedfast_scenarios::toy::TOY;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect, StrikeMoment};
use seedfast_sim::{Clock, Fault, Network, Scenario, Target, Timed};
use serde_json::{Value, json};

fn view(game: &ServedGame) -> Value {
    game.call(&json!({ "level": 0, "command": "view" }))
}

fn cancel(game: &ServedGame, now: u64) -> Value {
    let action = json!({ "kind": "cancel-scheduled" });
    game.call(&json!({ "level": 0, "version": 0, "command": "move", "now": now, "action": action }))
}

/// Returns a field of each element of a list.
fn each(list: &Value, field: &str) -> Vec<u64> {
    list.as_array().expect("a list").iter().map(|one| one[field].as_u64().expect("a number")).collect()
}

#[test]
fn an_armed_crash_is_listed_and_cancelled_when_it_strikes() {
    let scratch = Scratch::new("play-armed");
    let game = ServedGame::start(scenarios(), &scratch, &["toy-double-vote", "447993000002", "--at", "10ms"]);
    let Some(mut player) = BrowserPlayer::join(&game, &scratch) else { return };
    player.sees("#score", "T1 will fire");
    player.sees("#scheduled .later", "0.011857 s n");
    player.settled().click("#schedule [data-key=x]");
    player.sees("#score", "all hold");
    player.sees("#scheduled", "corrupted; ended after 10 ms");
    assert_eq!(player.text("#scheduled .later"), "");
    player.save_and_replay(0);
}

#[test]
fn the_fault_of_a_shrunk_bundle_is_listed_and_cancelled() {
    let scratch = Scratch::new("play-shrunk");
    let shrunk = scratch.file("small.repro");
    seedfast(&["shrink", "toy-double-vote", "26", "--jobs", "1", "--out", &shrunk]).exits(0);
    let game = ServedGame::start(scenarios(), &scratch, &[&shrunk]);
    let Some(mut player) = BrowserPlayer::join(&game, &scratch) else { return };
    player.sees("#title", "the shrunk run of seed 26");
    player.sees("#scheduled", "n0 loses power");
    player.press("End");
    player.sees(".endpoint", "decides 1");
    player.sees("#schedule", "click it to go back");
    // A fault that has struck leads back to its instant, at which it can still be cancelled.
    player.settled().click("#scheduled button");
    player.settled().click("#schedule [data-key=x]");
    player.save_and_replay(0);
}

#[test]
fn faults_that_last_are_drawn_and_end_when_they_are_cancelled() {
    let scratch = Scratch::new("play-lasting");
    let split = StrikeEffect::Split { sides: [vec![0], vec![2]], lasts: 90 * MILLI };
    let faults = vec![
        Timed::new(0, Fault::Partition { groups: vec![vec![0, 2]], lasts: None }),
        Timed::new(MILLI, PlannedStrike::new(0, split)),
        Timed::new(2 * MILLI, Fault::Pause { target: Target::Focus, lasts: 3 * MILLI, sampled: false }),
    ];
    let game = ServedGame::start(scenarios(), &scratch, &[&bundle_with(&scratch, named("pings"), 0, faults)]);
    let before = view(&game);
    assert_eq!(each(&before["scheduled"], "until"), [200 * MILLI, 200 * MILLI, 91 * MILLI, 5 * MILLI]);
    assert_eq!(before["scheduled"][0]["text"], "10 % of messages are lost");
    assert_eq!(before["scheduled"][3]["text"], "n0 is paused for 3 ms");
    assert_eq!(cancel(&game, 0)["outages"], json!([]));
    let end = 10 * MILLI + 1;
    assert_eq!(each(&cancel(&game, 10 * MILLI)["outages"], "until"), [end, end, end, end, 5 * MILLI]);
}

#[test]
fn a_cancellation_keeps_the_faults_that_have_struck_and_no_other() {
    let scratch = Scratch::new("play-cancel");
    let seeds = (0..12).map(|seed| ("toy", seed)).chain([("partitions", 3), ("everything", 5)]);
    for (scenario, seed) in seeds {
        let game = ServedGame::start(scenarios(), &scratch, &[scenario, &seed.to_string()]);
        let before = view(&game)["scheduled"].take();
        let text = before.to_string();
        assert!(!text.contains("in focus"), "{text}");
        assert!(scenario != "partitions" || text.contains("all `prepare` messages"), "{text}");
        let times = each(&before, "at");
        let now = times.get(times.len() / 2).copied().unwrap_or(0);
        let after = cancel(&game, now)["scheduled"].take();
        assert_eq!(each(&after, "at"), times[..times.partition_point(|at| *at < now)], "{scenario} {seed}");
    }
}

/// Returns the times of the lines of a bundle's trace that contain `word`, in milliseconds.
fn times_of(bundle: &str, word: &str) -> Vec<f64> {
    let trace = seedfast(&["replay", bundle, "--verbose"]).out;
    let time = |line: &str| line.trim_start().split_once("s ")?.0.parse::<f64>().ok();
    trace.lines().filter(|line| line.contains(word)).filter_map(time).map(|seconds| seconds * 1e3).collect()
}

#[test]
fn standing_conditions_are_listed_and_end_when_they_are_cancelled() {
    let scratch = Scratch::new("play-conditions");
    let pings = named("pings");
    let mut plan = pings.plan(0);
    plan.schedule.network.loss = 0;
    plan.schedule.clocks = vec![Clock::default()];
    plan.schedule.faults = vec![Timed::new(100 * MILLI, Fault::Heal)];
    let calm = ServedGame::start(scenarios(), &scratch, &[&bundle_of(&scratch, pings, 0, plan.clone())]);
    assert_eq!(view(&calm)["scheduled"], json!([]));

    let schedule = &mut plan.schedule;
    schedule.network =
        Network { loss: 1_000_000, tail: 1_000_000, tail_max: 9_000 * MILLI, ..schedule.network };
    schedule.disk.read_error = 500_000;
    schedule.rdma.failure = 10_000;
    schedule.clocks = vec![Clock { wall_offset: -2_000_000_000, drift: 50_000_000, ..Clock::default() }];
    schedule
        .faults
        .insert(0, Timed::new(MILLI, Fault::Drift { target: Target::Node(1), drift: -900_000_000 }));
    let bundle = bundle_of(&scratch, pings, 0, plan);
    let game = ServedGame::start(scenarios(), &scratch, &[&bundle]);
    let listed = |view: &Value| -> Vec<Value> {
        let entries = view["scheduled"].as_array().expect("a list").iter();
        entries.map(|entry| json!([entry["text"], entry["until"]])).collect()
    };
    let expected = |network: u64, others: u64| {
        let ended = |text: &str, from: u64, until: u64| match until / MILLI {
            200 => json!([text, until]),
            millis => json!([format!("{text}; ended after {} ms", millis - from), until]),
        };
        [
            ended("100 % of messages are lost", 0, others),
            ended("100 % of messages are up to 9 s late", 0, network),
            ended("50 % of reads fail", 0, others),
            ended("the clock of n0 runs 5 % fast", 0, others),
            json!(["the wall clock of n0 is 2 s behind", null]),
            json!(["1 % of RDMA writes break their connection", null]),
            ended("the clock of n1 runs 90 % slow", 1, others),
        ]
    };
    assert_eq!(listed(&view(&game)), expected(200 * MILLI, 100 * MILLI));
    let hash = |view: Value| view["picture"]["head"]["hash"].as_str().expect("a hash").to_owned();
    assert_eq!(hash(cancel(&game, 0)), hash(view(&calm)));

    let ended = cancel(&game, 30 * MILLI);
    assert_eq!(listed(&ended), expected(30 * MILLI + 1, 30 * MILLI + 1));
    let saved = game.save();
    seedfast(&["replay", &saved]).exits(0).prints(&hash(ended));
    let past = |bundle| seedfast(&["replay", bundle, "--until", "30ms", "--verbose"]).out;
    assert_eq!(past(&saved), past(&bundle));
    // Every node pings at its true rate, and every ping arrives, both before and after the heal.
    let in_windows = |bundle: &str| {
        let times = times_of(bundle, " receive ");
        [60.0..90.0, 150.0..180.0].map(|window| times.iter().filter(|time| window.contains(*time)).count())
    };
    for (received, undisturbed) in in_windows(&saved).into_iter().zip(in_windows(&calm.save())) {
        assert!(undisturbed >= 15 && received.abs_diff(undisturbed) <= 4, "{received} of {undisturbed}");
    }

    // The repairs in a saved game are no faults, so a second cancellation keeps them.
    let again = ServedGame::start(scenarios(), &scratch, &[&saved]);
    let before = view(&again);
    assert_eq!(listed(&before), expected(30 * MILLI + 1, 30 * MILLI + 1));
    assert_eq!(hash(cancel(&again, 50 * MILLI)), hash(before));
}

#[test]
fn a_failing_disk_works_after_the_cancellation() {
    let scratch = Scratch::new("play-disk");
    let mut plan = TOY.plan(0);
    plan.schedule.disk.write_error = 1_000_000;
    plan.schedule.faults.clear();
    let bundle = bundle_of(&scratch, &TOY, 0, plan);
    let game = ServedGame::start(scenarios(), &scratch, &[&bundle]);
    assert!(times_of(&bundle, "decides").is_empty());
    cancel(&game, 1);
    assert_eq!(times_of(&game.save(), "decides").len(), 3);
}

#[test]
fn a_trigger_names_its_message_as_the_picture_does() {
    let scratch = Scratch::new("play-trigger");
    let mut moment = StrikeMoment::default();
    moment.event = "sends a message of kind 1".to_owned();
    // The class of a sent message of kind 1.
    moment.class = Some(514);
    let pause = Fault::Pause { target: Target::Node(0), lasts: MILLI, sampled: false };
    let mut strike = PlannedStrike::new(0, StrikeEffect::Faults(vec![pause]));
    strike.moment = Some(moment);
    let bundle = bundle_with(&scratch, &TOY, 0, vec![Timed::new(0, strike)]);
    let listed = view(&ServedGame::start(scenarios(), &scratch, &[&bundle]))["scheduled"].to_string();
    assert!(listed.contains("right after it sends vote"), "{listed}");
}

#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
mod programs {
    use super::*;
    use crate::cluster_file::in_directory;
    use crate::races;

    fn with_game(scratch: &Scratch, arguments: &[&str], play: impl FnOnce(&ServedGame)) {
        let (output, out) = std::io::pipe().expect("a pipe");
        let mut command = crate::binary::seedfast(&[&["play"], arguments].concat());
        let mut server = command.current_dir(scratch.path()).stdout(out).spawn().expect("it starts");
        let game = ServedGame::printed_to(output);
        play(&game);
        game.call(&json!({ "level": 0, "command": "quit" }));
        assert!(server.wait().expect("it ends").success());
    }

    /// Checks that a bundle's only fault is listed after `earliest`, and that cancelling helps only up to its time.
    fn check_only_fault(scratch: &Scratch, bundle: &str, earliest: u64) {
        with_game(scratch, &[bundle], |game| {
            let listed = view(game)["scheduled"].take();
            let [at] = each(&listed, "at")[..] else {
                panic!("the bundle has one fault, but lists {listed}")
            };
            assert!(at > earliest, "{at}");
            for (now, fails) in [(at - 1, false), (at + 1, true)] {
                assert_eq!(cancel(game, now)["picture"]["head"]["broken"].is_object(), fails, "{now}");
            }
        });
    }

    #[test]
    fn a_delay_that_returns_with_the_heal_is_listed_so() {
        let scratch = Scratch::new("play-returning");
        let programs = "server.s.command = 'exec sleep 99'\nclient.c.command = 'sleep 3'";
        scratch.put("c.toml", format!("faults_for = '2s'\n{programs}\njudges.ok.never = 'BAD'"));
        with_game(&scratch, &["c.toml", "27"], |game| {
            let listed = cancel(game, 2_000 * MILLI)["scheduled"].to_string();
            assert!(listed.contains("late; ended after 2 s, but is back when the faults end"), "{listed}");
        });
    }

    #[test]
    fn a_crash_is_listed_and_cancelled_at_its_change_of_a_file() {
        let scratch = Scratch::new("play-programs");
        let server = "[ -e a ] && [ ! -e b ] && echo TORN; sleep 0.3; echo 1 >a; echo 2 >b; exec sleep 999";
        let others = "faults_for = '2s'\nclient.c.command = 'sleep 3'\njudges.whole.never = 'TORN'";
        scratch.put("c.toml", format!("server.s.command = '{server}'\n{others}"));
        let found = in_directory(&scratch, "explore c.toml -j 1 --no-shrink --json").exits(1).json();
        check_only_fault(&scratch, found["failed"][0]["bundle"].as_str().expect("a path"), 300 * MILLI);
    }

    #[test]
    fn a_preemption_is_listed_and_cancelled_when_its_thread_reaches_it() {
        let scratch = Scratch::new("play-preemption");
        races::compile(&scratch, "-g", &format!("usleep(50000); {}", races::LOST_UPDATE));
        races::shrink(&scratch, "preempt thread");
        check_only_fault(&scratch, "small.repro", 50 * MILLI);
    }
}
