//! The filters, the bars of faults and the address of a picture, used with the mouse.

use super::{IS_READY, open, picture, seen};
use crate::browser::Browser;
use crate::fakes::Scratch;
use serde_json::{Value, json};

/// Returns the times at the edges of the screen, in milliseconds.
const TIMES: &str = "const { scale } = seedfast; return [0, scale.width].map((x) => scale.timeAtX(x) / 1e6);";

fn partitions(scratch: &Scratch) -> Option<Browser> {
    open(scratch, &picture(scratch, "partitions", 3))
}

/// Clicks the box of the open menu whose label begins with this text.
fn toggle(browser: &mut Browser, label: &str) {
    browser.evaluate(&format!(
        "for (const label of document.querySelectorAll('#filter-body label'))
           label.firstChild.classList.toggle('wanted', label.textContent.trim().startsWith({label:?}))"
    ));
    browser.click(".wanted");
}

/// Zooms in with the wheel, far from the first event, which is selected.
fn zoom_in(browser: &mut Browser) {
    let point = browser.centre("#canvas");
    browser.wheel(&point, -2000);
    browser.wait_for("seedfast.scale.zoom > 10 * seedfast.scale.minimum");
}

#[test]
fn the_menu_stays_in_its_place_inside_the_window() {
    let scratch = Scratch::new("show-menu");
    let Some(mut browser) = partitions(&scratch) else { return };
    let menu = "return document.getElementById('filter-body').getBoundingClientRect().toJSON();";
    for width in [1024, 1100, 1280, 1340, 1920] {
        browser.resize(width, 700);
        seen(&mut browser, "");
        browser.click("#filters summary");
        let before = seen(&mut browser, menu);
        let edge = |name: &str| before[name].as_f64().expect("a number");
        assert!(edge("left") >= 0.0 && edge("right") <= width.into() && edge("bottom") <= 700.0, "{before}");
        for (choice, has_arrows) in [("none", false), ("all", true)] {
            browser.click(&format!("[aria-label='Messages: {choice}']"));
            assert_eq!(seen(&mut browser, "return seedfast.painter.drawn.arrows > 0;"), has_arrows);
            assert_eq!(seen(&mut browser, menu), before, "{width}");
        }
        browser.click("h1");
        assert_eq!(browser.evaluate("document.getElementById('filters').open"), false);
    }
    let hint_fits = "const search = document.getElementById('search');
        search.value = search.placeholder;
        return search.scrollWidth <= search.clientWidth;";
    assert_eq!(seen(&mut browser, hint_fits), true);
    let colours = "[...document.querySelectorAll('.swatch')].map((swatch) => swatch.style.background)";
    assert_eq!(
        browser.evaluate(&format!("{colours}.length > 10 && new Set({colours}).size === {colours}.length")),
        true
    );
}

#[test]
fn filters_keep_the_place_and_the_selection() {
    let scratch = Scratch::new("show-place");
    let Some(mut browser) = partitions(&scratch) else { return };
    seen(&mut browser, "seedfast.select(seedfast.filter.visible[300]);");
    zoom_in(&mut browser);
    let before = seen(&mut browser, TIMES);
    let [from, to] = [0, 1].map(|edge| before[edge].as_f64().expect("a time"));
    browser.click("#filters summary");
    for label in ["n0", "n1", "n2", "timers"] {
        toggle(&mut browser, label);
        let after = seen(&mut browser, TIMES);
        for (edge, time) in [(0, from), (1, to)] {
            let shift = after[edge].as_f64().expect("a time") - time;
            assert!(shift.abs() < (to - from) / 4.0, "without {label}: {after} instead of {before}");
        }
        let is_listed = "const row = document.querySelector('.row.selected').getBoundingClientRect();
            const list = document.getElementById('list').getBoundingClientRect();
            return row.top >= list.top && row.bottom <= list.bottom;";
        assert_eq!(seen(&mut browser, is_listed), true, "{label}");
        toggle(&mut browser, label);
    }
    browser.click("[aria-label='Lanes: none']");
    browser.click("[aria-label='Lanes: all']");
    assert_eq!(seen(&mut browser, TIMES), before);
}

#[test]
fn filters_hide_arrows_and_bars_and_a_bar_shows_its_fault() {
    let scratch = Scratch::new("show-bars");
    let Some(mut browser) = partitions(&scratch) else { return };
    let bar = seen(
        &mut browser,
        "const { fault, y, right } = seedfast.painter.bars.findLast(({ fault }) => fault.kind === 'partition');
         const canvas = document.getElementById('canvas').getBoundingClientRect();
         return { x: canvas.x + right - 6, y: canvas.y + y + 8, text: fault.text };",
    );
    let shows_it = |browser: &mut Browser, id: &str| {
        let text = seen(browser, &format!("return document.getElementById('{id}').innerText;"));
        assert!(
            text.as_str().zip(bar["text"].as_str()).is_some_and(|(all, own)| all.contains(own)),
            "{text}"
        );
    };
    browser.hover(&bar);
    browser.wait_for("!document.getElementById('tip').hidden");
    shows_it(&mut browser, "tip");
    browser.click_at(&bar, 1);
    shows_it(&mut browser, "panel");

    let drawn = "const { painter } = seedfast; return [painter.drawn.arrows > 0, painter.bars.length > 0];";
    assert_eq!(seen(&mut browser, drawn), json!([true, true]));
    browser.click("#filters summary");
    toggle(&mut browser, "messages and batches");
    assert_eq!(seen(&mut browser, drawn), json!([false, true]));
    toggle(&mut browser, "faults");
    assert_eq!(seen(&mut browser, drawn), json!([false, false]));
}

/// Returns all that an address holds.
fn state(browser: &mut Browser) -> Value {
    let look = "const { view, scale, filter, anchor } = seedfast;
        const boxes = [...document.querySelectorAll('#filter-body input')].map((box) => Number(box.checked)).join('');
        const edges = [0, scale.width].map((x) => Math.round(scale.timeAtX(x) / 1e3));
        return [view.selected, view.hops, anchor, scale.mode, filter.visible.length, filter.text, boxes, edges];";
    seen(browser, look)
}

#[test]
fn the_address_holds_the_place_and_the_filters() {
    let scratch = Scratch::new("show-address");
    let Some(mut browser) = partitions(&scratch) else { return };
    let first = state(&mut browser);
    seen(&mut browser, "seedfast.select(seedfast.filter.visible[900]); seedfast.enter('search', 'a&b, c');");
    for key in ["m", "m", "c", "[", "ArrowLeft", "0"] {
        browser.press(key);
    }
    zoom_in(&mut browser);
    browser.click("#filters summary");
    for label in ["n1", "timers", "promise", "empty ends"] {
        toggle(&mut browser, label);
    }
    let changed = state(&mut browser);
    browser.wait_for("location.hash === `#${placeOf(seedfast)}`");
    let address = browser.evaluate("location.hash");
    browser.reload();
    browser.wait_for(IS_READY);
    assert_eq!(state(&mut browser), changed);

    let mut edit = |fragment: &Value| {
        browser.evaluate(&format!(
            "new Promise((done) => {{ onhashchange = done; location.hash = {fragment}; }}).then(() => 0)"
        ));
        state(&mut browser)
    };
    assert_eq!(edit(&json!("event=1e99&axis=x&moments=y&fault=-1&message=&hide-lane=n99&of=0.5")), first);
    assert_eq!(edit(&address), changed);
    assert_eq!(edit(&json!("hide-lane=n1&range=5,9&trace=of-another-run")), first);
}
