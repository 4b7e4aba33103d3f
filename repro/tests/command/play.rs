//! Tests the server of `play`: moves, rules, saved games, and which requests it accepts.

mod bundles;
mod page;

use crate::fakes::{self, Ran, Scratch, seedfast_over};
use seedfast::cli::{self, Console};
use seedfast_sim::Scenario;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, PipeReader, Read, Write};
use std::net::TcpStream;

const MILLI: u64 = 1_000_000;

fn scenarios() -> Vec<&'static dyn Scenario> {
    [seedfast_scenarios::all(), fakes::all()].concat()
}

fn seedfast(arguments: &[&str]) -> Ran {
    seedfast_over(&scenarios(), arguments)
}

/// A running `play`.
struct ServedGame {
    host: String,
    token: String,
    _output: BufReader<PipeReader>,
}

impl ServedGame {
    fn start(scenarios: Vec<&'static dyn Scenario>, scratch: &Scratch, arguments: &[&str]) -> Self {
        let (output, mut out) = std::io::pipe().expect("a pipe");
        let words = [&["seedfast", "play", "--out", scratch.path()], arguments].concat();
        let words: Vec<String> = words.into_iter().map(str::to_owned).collect();
        std::thread::spawn(move || {
            let mut console =
                Console { out: &mut out, err: &mut std::io::stderr(), colour: false, live: false };
            cli::run_with(&scenarios, words, &mut console)
        });
        ServedGame::printed_to(output)
    }

    fn printed_to(output: PipeReader) -> Self {
        let mut output = BufReader::new(output);
        let line =
            (&mut output).lines().map_while(Result::ok).find(|line| line.starts_with("  http://127.0.0.1:"));
        let line = line.expect("it prints its address");
        let (host, token) = line.trim_start_matches("  http://").split_once("/#").expect("it has a token");
        ServedGame { host: host.to_owned(), token: token.to_owned(), _output: output }
    }

    /// Returns the request that the page sends for a command.
    fn request(&self, command: &Value) -> String {
        let (ServedGame { host, token, .. }, length) = (self, command.to_string().len());
        format!(
            "POST /api HTTP/1.1\r\nHost: {host}\r\nOrigin: http://{host}\r\nSeedfast-Token: {token}\r\n\
             Content-Length: {length}\r\n\r\n{command}"
        )
    }

    fn exchange(&self, request: &str) -> String {
        let mut response = String::new();
        if let Ok(mut stream) = TcpStream::connect(&self.host) {
            let _ = stream.write_all(request.as_bytes());
            let _ = stream.read_to_string(&mut response);
        }
        response
    }

    fn call(&self, command: &Value) -> Value {
        let response = self.exchange(&self.request(command));
        serde_json::from_str(response.split_once("\r\n\r\n").expect("it has a body").1).expect(&response)
    }

    /// Makes a move in the first level, and returns why it was refused; nothing if it was not.
    fn refusal(&self, millis: u64, action: &Value) -> String {
        let response =
            self.call(&json!({ "level": 0, "command": "move", "now": millis * MILLI, "action": action }));
        response["refused"].as_str().unwrap_or_default().to_owned()
    }

    fn save(&self) -> String {
        let saved = self.call(&json!({ "level": 0, "command": "save" }));
        saved["lines"][0][1].as_str().expect("the path is first").to_owned()
    }
}

impl Drop for ServedGame {
    fn drop(&mut self) {
        self.exchange(&self.request(&json!({ "level": 0, "command": "quit" })));
    }
}

fn on_node(kind: &str, node: u8) -> Value {
    json!({ "kind": kind, "node": node })
}

fn on_link(kind: &str, node: u8, peer: u8) -> Value {
    json!({ "kind": kind, "node": node, "peer": peer })
}

#[test]
fn the_server_enforces_the_rules_of_the_first_level() {
    let scratch = Scratch::new("play-rules");
    let game = ServedGame::start(scenarios(), &scratch, &[]);
    let minority = "only a minority may be down";
    for (millis, action, expected) in [
        (10, on_node("kill", 0), ""),
        (11, on_node("pause", 1), ""),
        (12, on_node("kill", 2), minority),
        (12, on_node("power", 2), minority),
        (12, on_node("pause", 2), minority),
        (12, on_node("slow", 2), minority),
        (12, on_link("cut", 2, 3), minority),
        (12, on_link("cut", 0, 5), "the client's links stay open"),
        (12, json!({ "kind": "hold", "message": 1 }), "the client's links stay open"),
        (12, on_link("cut", 1, 2), ""),
        (20, on_node("restart", 0), ""),
        (21, on_node("kill", 2), ""),
        // After a rewind, the restart has not happened.
        (19, on_node("kill", 3), minority),
        (22, on_node("clock-back", 3), ""),
        (23, on_node("clock-back", 3), ""),
        (24, on_node("clock-back", 3), ""),
        (25, on_node("clock-back", 3), ""),
        (26, on_node("clock-back", 3), "all 8 faults are spent"),
        (26, on_node("resume", 1), ""),
        (5, on_node("kill", 4), ""),
        (6, on_node("kill", 4), "already in effect"),
        (6, on_node("kill", 5), "there is no node 5"),
        (6, on_link("cut", 1, 1), "to itself"),
        (6, on_node("restart", 0), "no such fault"),
        (6, json!({ "kind": "drop", "message": 30 }), "no longer in flight"),
        (6, json!({ "kind": "release", "message": 1 }), "not being held"),
        (6, on_node("bribe", 0), "the command is not valid"),
        (u64::MAX / MILLI, on_node("kill", 0), "the run is over"),
    ] {
        let refusal = game.refusal(millis, &action);
        assert!(
            refusal.contains(expected) && refusal.is_empty() == expected.is_empty(),
            "{action}: {refusal:?}"
        );
    }
    let moves = &game.call(&json!({ "level": 0, "command": "view" }))["moves"];
    assert_eq!(*moves, json!([{ "at": 5 * MILLI + 1, "kind": "kill", "node": 4, "costs": true }]));
}

#[test]
fn the_hints_of_the_second_level_work_on_every_node_and_only_during_the_write() {
    let scratch = Scratch::new("play-hints");
    let game = ServedGame::start(scenarios(), &scratch, &[]);
    let picture = &game.call(&json!({ "level": 1, "command": "view" }))["picture"];
    let column = |name: &str, record: usize| picture["records"][name][record].as_u64().expect("a number");
    for node in 0..3 {
        let is_vote = |record| {
            picture["codes"][column("code", record) as usize] == "observe"
                && column("lane", record) == u64::from(node)
        };
        let vote = (0..1_000).position(is_vote).expect("it votes");
        let start: u64 = (0..=vote).map(|record| column("at", record)).sum();
        // Each attempt is earlier than the last, and so replaces it.
        for (millis, wins) in [(40, false), (22, true), (14, true), (0, true)] {
            let make = |millis: u64, kind| {
                game.call(&json!({ "level": 1, "command": "move", "now": start + millis * MILLI, "action": on_node(kind, node) }))
            };
            make(millis, "power");
            let broken = &make(millis + 3, "restart")["picture"]["head"]["broken"];
            assert_eq!(broken.is_object(), wins, "n{node} after {millis} ms");
        }
        game.call(&json!({ "level": 1, "command": "take-back", "kept": 0, "now": 0 }));
    }
}

#[test]
fn a_failing_bundle_is_played_from_a_moment_and_a_move_leaves_its_past_unchanged() {
    let scratch = Scratch::new("play-bundle");
    let failing = ServedGame::start(scenarios(), &scratch, &["toy-double-vote", "26"]).save();
    let game = ServedGame::start(scenarios(), &scratch, &[&failing, "--at", "1ms"]);
    let view = game.call(&json!({ "level": 0, "command": "view" }));
    assert_eq!(
        (&view["now"], &view["picture"]["head"]["broken"]["invariant"]),
        (&json!(MILLI), &json!("T1"))
    );
    assert_eq!(game.refusal(1, &json!({ "kind": "cancel-scheduled" })), "");
    let averted = game.save();
    seedfast(&["replay", &averted]).exits(0).prints("recorded the same trace");
    let past = |bundle| seedfast(&["replay", bundle, "--until", "1ms", "--verbose"]).out;
    assert_eq!(past(&failing), past(&averted));
}

#[test]
fn only_bounded_requests_of_its_own_page_are_accepted() {
    let scratch = Scratch::new("play-requests");
    let game = ServedGame::start(scenarios(), &scratch, &["pings"]);
    let _idle = TcpStream::connect(&game.host).expect("it listens");
    let save = game.request(&json!({ "level": 0, "command": "save" }));
    let other = ServedGame::start(scenarios(), &scratch, &["pings"]);
    for (request, status) in [
        (save.replace(&game.token, &other.token), "403"),
        (save.replace(&game.token, ""), "403"),
        (save.replace("Origin", "Other"), "403"),
        (save.replace(&format!("//{}", game.host), &format!("//{}", other.host)), "403"),
        (save.replace("127.0.0.1", "site.example"), "403"),
        ("GET / HTTP/1.1\r\nHost: site.example\r\n\r\n".to_owned(), "403"),
        (save.replace("POST", "GET"), "404"),
        (save.replace("POST", "OPTIONS"), "404"),
        (save.replace("Length: ", "Length: -"), "400"),
        (save.replace("Length: ", "Length: 10"), "413"),
        ("x".repeat(32 << 10), "413"),
    ] {
        let response = game.exchange(&request);
        assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{request}\n{response}");
    }
    assert!(scratch.names().is_empty());
    assert!(game.exchange(&save).starts_with("HTTP/1.1 200") && scratch.names().len() == 1);
}

#[test]
fn bad_arguments_are_refused_with_one_sentence() {
    fakes::seedfast(&["play"]).exits(2).notes("which scenario?");
    seedfast(&["play", "pinks"]).exits(2).notes("did you mean `pings`?");
    seedfast(&["play", "missing.repro"]).exits(2).notes("no file or scenario missing.repro");
    seedfast(&["play", "pings", "--at", "1h"]).exits(2).notes("this run ends at 200ms");
    seedfast(&["play", "refuses"]).exits(2).notes("it refuses every plan");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = taken.local_addr().expect("it is bound").port().to_string();
    seedfast(&["play", "pings", "--port", &port]).exits(2).notes("choose another --port");
}

/// The test that the next one plays.
#[seedfast::test(seeds = 1)]
fn toy() -> impl Scenario {
    seedfast_scenarios::toy::TOY
}

#[test]
fn the_scenario_of_a_test_is_played() {
    let (scratch, (output, out)) = (Scratch::new("play-test"), std::io::pipe().expect("a pipe"));
    let mut test = std::process::Command::new(std::env::current_exe().expect("it runs"))
        .args(["--exact", "play::toy"])
        .env("SEEDFAST", format!("play --out '{}'", scratch.path()))
        .stdout(out)
        .spawn()
        .expect("it starts");
    let game = ServedGame::printed_to(output);
    assert_eq!(game.refusal(5, &on_node("kill", 1)), "");
    seedfast(&["replay", &game.save()]).exits(0).prints("recorded the same trace").prints("crash");
    game.call(&json!({ "level": 0, "command": "quit" }));
    assert!(test.wait().expect("it ends").success());
}
