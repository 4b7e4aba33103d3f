//! The faults of a bundle are listed and cancelled at the times at which they strike.

use super::page::BrowserPlayer;
use super::{MILLI, ServedGame, scenarios, seedfast};
use crate::fakes::{Scratch, bundle_with, named};
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Fault, Target, Timed};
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
    assert_eq!(each(&before["scheduled"], "until"), [200 * MILLI, 91 * MILLI, 5 * MILLI]);
    assert_eq!(before["scheduled"][2]["text"], "n0 is paused for 3 ms");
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

#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
#[test]
fn the_crash_of_a_program_is_listed_and_cancelled_at_its_change_of_a_file() {
    use crate::cluster_file::in_directory;
    let scratch = Scratch::new("play-programs");
    let server = "[ -e a ] && [ ! -e b ] && echo TORN; sleep 0.3; echo 1 >a; echo 2 >b; exec sleep 999";
    let others = "faults_for = '2s'\nclient.c.command = 'sleep 3'\njudges.whole.never = 'TORN'";
    scratch.put("c.toml", format!("server.s.command = '{server}'\n{others}"));
    let found = in_directory(&scratch, "explore c.toml -j 1 --no-shrink --json").exits(1).json();
    let (output, out) = std::io::pipe().expect("a pipe");
    let mut play = crate::binary::seedfast(&["play", found["failed"][0]["bundle"].as_str().expect("a path")]);
    let mut play = play.current_dir(scratch.path()).stdout(out).spawn().expect("it starts");
    let game = ServedGame::printed_to(output);
    let [at] = each(&view(&game)["scheduled"], "at")[..] else { panic!("the bundle has one fault") };
    assert!(at > 300 * MILLI, "{at}");
    for (now, fails) in [(at - 1, false), (at + 1, true)] {
        assert_eq!(cancel(&game, now)["picture"]["head"]["broken"].is_object(), fails, "{now}");
    }
    game.call(&json!({ "level": 0, "command": "quit" }));
    assert!(play.wait().expect("it ends").success());
}
