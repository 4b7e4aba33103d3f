//! The pictures of the toy's failures, in files of their own and on the page of their campaign.

use super::{IS_READY, opened, seen};
use crate::browser::Browser;
use crate::fakes::{Scratch, read_text, seedfast_over};
use serde_json::json;

fn toy(words: &[&str], code: u8) -> String {
    seedfast_over(&seedfast_scenarios::all(), words).exits(code).out
}

#[test]
fn a_picture_says_which_run_it_is_and_has_words_for_the_toy() {
    let scratch = Scratch::new("show-origin");
    let [page, shrunk, found] =
        ["page.html", "a.repro", "toy-double-vote-26.repro"].map(|name| scratch.file(name));
    toy(&["run", "toy-double-vote", "--seeds", "26..27", "--no-shrink", "--out", scratch.path()], 1);
    toy(&["shrink", &found, "--jobs", "1", "--out", &shrunk], 0);
    let title = "toy-double-vote, the shrunk run of seed 26";
    for (words, title) in [
        (&["show", &found][..], "toy-double-vote, seed 26"),
        (&["why", &shrunk, "--runs", "100", "--jobs", "1"], title),
        (&["show", &shrunk], title),
    ] {
        toy(&[words, &["--out", &page]].concat(), 0);
        assert!(read_text(&page).contains(&format!("<title>{title}</title>")), "{words:?}");
    }
    let edited = scratch.put("edited.repro", read_text(&shrunk).replace("\"power\"", "\"process\""));
    let other = scratch.file("other.html");
    assert!(toy(&["show", &edited, "--out", &other], 0).contains("a variation of seed 26"));
    let look = "
      const texts = new Set(), { context } = seedfast.painter;
      context.fillText = (text) => texts.add(text);
      seedfast.pin(-1); seedfast.paintNow();
      return [document.querySelector('h1').textContent, [...texts].join('|'), document.querySelector('aside').innerText];";
    let Some(seen) = opened(&scratch, &page, look) else { return };
    assert_eq!(seen[0], title);
    for text in [&seen[1], &seen[2]].map(|text| text.as_str().expect("a text")) {
        assert!(text.contains("votes for ") && text.contains("decides "), "{text}");
        assert!(!text.contains("obs ") && !text.contains("kind "), "{text}");
    }
}

#[test]
fn the_page_of_a_campaign_names_its_shrunk_runs_links_its_kinds_and_scrolls() {
    let scratch = Scratch::new("show-campaign");
    let page = scratch.file("page.html");
    let run = ["run", "toy-double-vote", "--keep-going", "--seeds", "0..200", "--jobs", "1"];
    toy(&[&run[..], &["--out", scratch.path(), "--html", &page]].concat(), 1);
    let Some(mut browser) = Browser::start(&scratch) else { return };
    browser.resize(1024, 800);
    browser.open(&format!("file://{page}"));
    browser.click("#kinds tr:nth-child(3) a");
    browser.wait_for("document.querySelector('#failure-2:target')");
    let kind = browser.evaluate("document.querySelector('#kinds tr:nth-child(3) a').innerText");
    assert_eq!(browser.evaluate("document.querySelector(':target').innerText"), kind);

    assert_eq!(
        browser.evaluate("document.querySelector('figcaption').innerText.includes('shrunk run')"),
        true
    );

    browser.centre("iframe");
    let heading = browser.in_frame(0, |frame| {
        frame.wait_for(IS_READY);
        let menu = seen(
            frame,
            "press('f'); return document.getElementById('filter-body').getBoundingClientRect().left;",
        );
        assert!(menu.as_f64() >= Some(0.0), "{menu}");
        seen(frame, "press('Escape'); return document.querySelector('h1').textContent;")
    });
    assert!(heading.as_str().is_some_and(|text| text.contains("the shrunk run of seed")), "{heading}");

    // The first point is on the diagram, and the second on the list of events.
    for (right, down) in [(0, 0), (400, 280)] {
        let centre = browser.centre("iframe");
        let shifted = |name: &str, by: i32| centre[name].as_f64().expect("a number") + f64::from(by);
        let top = browser.evaluate("scrollY");
        browser.wheel(&json!({ "x": shifted("x", right), "y": shifted("y", down) }), 100);
        browser.wait_for(&format!("scrollY >= {top} + 99"));
    }
    let centre = browser.centre("iframe");
    browser.click_at(&centre, 1);
    let takes_wheel = "return !document.getElementById('stage').dispatchEvent(new WheelEvent('wheel', { cancelable: true }));";
    assert_eq!(browser.in_frame(0, |frame| seen(frame, takes_wheel)), true);
}
