//! Plays in a real browser, with its keyboard and mouse.

use super::{ServedGame, scenarios, seedfast};
use crate::browser::Browser;
use crate::fakes::{Scratch, read_text};
use seedfast::prelude::*;
use serde_json::json;

pub(super) struct BrowserPlayer(pub(super) Browser);

impl BrowserPlayer {
    pub(super) fn join(game: &ServedGame, scratch: &Scratch) -> Option<Self> {
        let mut browser = Browser::start(scratch)?;
        browser.open(&format!("http://{}/#{}", game.host, game.token));
        Some(BrowserPlayer(browser))
    }

    pub(super) fn settled(&mut self) -> &mut Browser {
        self.0.wait_for("document.body.ariaBusy === 'false'");
        &mut self.0
    }

    /// Presses the keys whose names are separated by commas.
    pub(super) fn press(&mut self, keys: &str) {
        keys.split(',').for_each(|key| self.settled().press(key));
    }

    /// Returns the text of the first element that matches; nothing if there is none.
    pub(super) fn text(&mut self, selector: &str) -> String {
        let text = self.settled().evaluate(&format!("document.querySelector({selector:?})?.textContent"));
        text.as_str().unwrap_or_default().to_owned()
    }

    #[track_caller]
    pub(super) fn sees(&mut self, selector: &str, expected: &str) {
        let text = self.text(selector);
        assert!(
            text.contains(expected),
            "{selector} shows {text:?}, not {expected:?}; {}",
            self.text("#notice")
        );
    }

    fn step_until(&mut self, selector: &str, expected: &str) {
        while !self.text(selector).contains(expected) {
            assert_eq!(self.text("#result"), "", "{selector} never showed {expected}");
            self.press("ArrowRight");
        }
    }

    /// Saves the game, replays the bundle to the hash of the run on the page, and returns its path.
    pub(super) fn save_and_replay(&mut self, exit_code: u8) -> String {
        self.press("w");
        let (path, hash) = (self.text("dialog code"), self.0.evaluate("seedfast.model.run.head.hash"));
        self.press("Enter");
        let replayed = seedfast(&["replay", &path]).exits(exit_code);
        replayed.prints(hash.as_str().expect("a hash")).prints("recorded the same trace");
        path
    }
}

#[test]
fn both_levels_are_played_saved_and_replayed_to_the_same_hash() {
    let scratch = Scratch::new("play-levels");
    let game = ServedGame::start(scenarios(), &scratch, &[]);
    let Some(mut player) = BrowserPlayer::join(&game, &scratch) else { return };
    player.press("End");
    player.sees("#result", "Decided on time");
    player.press("Home,0,k,1,p,2,k");
    player.sees("#notice", "only a minority may be down");
    player.sees("#score", "6 of 8");
    player.press("a,End,b");
    player.settled().click(".leader");
    player.settled().click("#controls [data-key=o]");
    player.sees(".endpoint.down", "no power");
    player.press("End");
    player.sees("#result", "s lateAgreement held");
    player.save_and_replay(0);

    player.0.resize(390, 780);
    player.press("g,i,i,i");
    player.sees("#hints", "pull its power");
    assert_eq!(player.0.evaluate("document.documentElement.scrollWidth <= innerWidth"), true);
    player.step_until(".endpoint", "votes");
    player.sees(".endpoint", "writing");
    player.press("0,o,r,f,f,f, ");
    player.0.wait_for("document.querySelector('#result h2')");
    player.sees("#result", "You win");
    let (won, shrunk) = (player.save_and_replay(1), scratch.file("shrunk.repro"));
    seedfast(&["shrink", &won, "--test", "--jobs", "1", "--out", &shrunk]).exits(0).prints("#[test]");
    assert!(seedfast::judge_bundle(&scenarios(), &read_text(shrunk)).expect("it runs").broken.is_some());
}

#[test]
fn a_page_keeps_its_moves_through_another_tab_a_rewind_and_a_reload() {
    let scratch = Scratch::new("play-versions");
    let game = ServedGame::start(scenarios(), &scratch, &[]);
    let Some(mut player) = BrowserPlayer::join(&game, &scratch) else { return };
    player.press("g,0,k,ArrowRight,1,p,ArrowRight,2,s");
    let three = player.text("#schedule ol");
    assert_eq!(three.matches(": n").count(), 3, "{three}");

    // This is what Start over sends from another tab.
    game.call(&json!({ "level": 1, "version": 3, "command": "take-back", "kept": 0, "now": 0 }));
    assert!(read_text(player.save_and_replay(0)).contains("\"slow\""));

    for replacement in ["Home,1,k", "a"] {
        player.press(replacement);
        assert!(!player.text("#schedule").contains("Slow down"));
        player.press("u");
        assert_eq!(player.text("#schedule ol"), three);
    }

    player.press("ArrowRight");
    let now = player.text("#now");
    player.0.wait_for("location.hash.endsWith(`at=${seedfast.now}`)");
    game.call(&json!({ "level": 1, "version": 0, "command": "view" }));
    player.0.reload();
    player.sees("#title", "Find the bug");
    assert_eq!((player.text("#schedule ol"), player.text("#now")), (three, now));
    player.press("u");
    assert_eq!(player.text("#schedule ol").matches(": n").count(), 2);
}

#[test]
fn a_double_click_makes_one_move_and_no_move_is_offered_that_is_always_refused() {
    let scratch = Scratch::new("play-offers");
    let game = ServedGame::start(scenarios(), &scratch, &[]);
    let Some(mut player) = BrowserPlayer::join(&game, &scratch) else { return };
    player.press("0");
    for button in ["[data-key=k]", "[data-key=p]", "[data-move]"] {
        let point = player.settled().centre(&format!("#controls {button}"));
        player.settled().click_at(&point, 1);
        player.settled().click_at(&point, 2);
        assert_eq!(player.settled().evaluate("seedfast.model.view.moves.length"), 1, "{button}");
        player.press("u");
    }

    player.step_until(".packet", "request");
    player.press("m");
    assert_eq!(player.text("#controls .moves"), "Dropd");
    player.press("0,l,l,l,l,l");
    player.sees("#controls", "n0 – c0The client's links stay open");
    player.press("End,0");
    player.sees("#controls", "n0The run is over");
}

const MARKUP: &str = "<u>text</u>";

/// Node 0 sends increasing numbers, and the others log them.
struct NumberSender(u64);

impl TypedProcess for NumberSender {
    type Message = (String, u64);

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        if cx.node == NodeId(0) {
            self.timer(TimerId(0), cx);
        }
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        self.0 += 1;
        cx.broadcast(&(MARKUP.to_owned(), self.0));
        cx.set_timer(id, Duration::from_millis(100));
    }

    fn receive(&mut self, _: NodeId, (text, number): (String, u64), cx: &mut Context<'_, Self>) {
        cx.log(format!("{text} got {number}."));
    }

    fn describe_state(&self) -> Option<String> {
        Some(format!("{MARKUP} sent {}", self.0))
    }
}

#[test]
fn every_move_has_its_effect_on_a_scenario_of_a_user_whose_text_stays_text() {
    let scenario = ProcessCluster::new(MARKUP, 2, |setup| Typed::new(NumberSender(0), setup.nodes))
        .described(MARKUP)
        .faults(&[]);
    let (scratch, scenario) = (Scratch::new("play-moves"), &*Box::leak(Box::new(scenario)));
    let game = ServedGame::start(vec![scenario], &scratch, &[]);
    let Some(mut player) = BrowserPlayer::join(&game, &scratch) else { return };
    let receiver = ".endpoint + .endpoint";
    let got = |first: u64, second: u64| format!("got {first}.{MARKUP} got {second}.");

    player.settled().click(".packet");
    player.sees("#controls", MARKUP);
    player.press("h");
    player.step_until(receiver, "got 2.");
    player.sees(".packet", "(held)");
    player.press("h");
    player.sees(receiver, &got(2, 1));
    player.press("ArrowRight,m,d");
    player.step_until(receiver, &got(1, 4));
    player.press("0,l,c,ArrowRight,c");
    player.step_until(receiver, &got(4, 6));
    player.press("1,p,ArrowRight,ArrowRight");
    player.sees(receiver, "got 6.paused");
    player.press("p");
    player.sees(receiver, "got 7.");
    player.press("],],],[");
    player.step_until(receiver, "clock +2 s");
    player.press("s");
    player.sees(".slow", "n1");
    player.press("s");
    assert_eq!(player.text(".slow"), "");

    player.press("0,k,r");
    player.settled().click("summary");
    player.0.wait_for("document.getElementById('state').textContent.includes('sent')");
    assert_eq!(player.text("#state"), format!("{MARKUP} sent 1"));
    player.press("u");
    player.sees(".down", "n0");
    player.press("ArrowLeft");
    assert_eq!(player.text(".down"), "");
    player.press("w");
    player.sees("#mission", MARKUP);
    assert_eq!(player.text("u"), "");
    let path = player.text("dialog code");
    crate::fakes::seedfast_over(&[scenario], &["replay", &path]).exits(0).prints("recorded the same trace");
}
