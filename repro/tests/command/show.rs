//! Tests the picture of a run in a real browser: drawing, keys, filters and speed.

mod campaign;
mod filters;
mod stops;

use crate::browser::Browser;
use crate::fakes::{Scratch, read, seedfast_over};
use serde_json::Value;
use std::path::Path;

/// Writes the page of a seed with `show` and returns its path.
fn picture(scratch: &Scratch, scenario: &str, seed: u64) -> String {
    let path = scratch.file(&format!("{scenario}-{seed}.html"));
    let scenarios = [seedfast_scenarios::all(), crate::fakes::all()].concat();
    seedfast_over(&scenarios, &["show", scenario, &seed.to_string(), "--out", &path]).exits(0);
    path
}

/// What the scripts of the tests can use.
const HELPERS: &str = "
const press = (key, more = {}) => document.dispatchEvent(new KeyboardEvent('keydown', { key, bubbles: true, cancelable: true, ...more }));
const rest = () => new Promise((done) => requestAnimationFrame(done));";

const IS_READY: &str =
    "document.documentElement.dataset.ready || document.getElementById('trouble').textContent";

/// Opens a picture from disk; `None` without a browser.
fn open(scratch: &Scratch, page: &str) -> Option<Browser> {
    let mut browser = Browser::start(scratch)?;
    browser.open(&format!("file://{}", Path::new(page).canonicalize().expect("it was written").display()));
    browser.wait_for(IS_READY);
    Some(browser)
}

/// Returns the result of `look`, the body of a function, once the page is drawn.
fn seen(browser: &mut Browser, look: &str) -> Value {
    browser.evaluate(&format!("(async () => {{ {HELPERS} await rest(); {look} }})()"))
}

fn opened(scratch: &Scratch, page: &str, look: &str) -> Option<Value> {
    Some(seen(&mut open(scratch, page)?, look))
}

#[test]
fn a_failed_run_opens_at_the_violation_and_is_navigated_with_keys() {
    let scratch = Scratch::new("show-broken");
    let page = picture(&scratch, "broken", 3);
    let look = "
      const page = window.seedfast, { run, view } = page;
      const at = () => view.selected, live = () => document.getElementById('live').textContent;
      const seen = { lanes: document.querySelectorAll('.lane').length, drawn: page.painter.drawn };
      seen.broke = run.momentOf[run.broke]; seen.begun = at(); seen.past = view.past !== null;
      seen.verdict = document.getElementById('verdict').textContent;
      press('ArrowLeft'); seen.left = at(); seen.announced = live();
      press('ArrowRight'); seen.right = at();
      press('ArrowUp'); seen.cause = at();
      seen.isCause = Array.from(run.members.of(seen.broke)).some((record) =>
        Array.from(run.causesOf.of(record)).some((edge) => run.momentOf[run.edges.from[edge]] === seen.cause));
      press('ArrowDown'); seen.effect = at();
      press('Home'); seen.first = at();
      press('ArrowRight', { shiftKey: true }); seen.sameLane = run.lane[run.moments[at()]] === run.lane[run.moments[seen.first]];
      press('End'); seen.last = at(); seen.visible = page.filter.visible.at(-1);
      press('v'); seen.again = at();
      const zoom = page.scale.zoom; press('+'); seen.zoomed = page.scale.zoom > zoom;
      press('0'); const left = page.scale.left; press('+'); press('d'); seen.panned = page.scale.left > left;
      const theme = document.documentElement.dataset.theme; press('t'); seen.theme = document.documentElement.dataset.theme !== theme;
      press('?'); seen.help = document.getElementById('help').open; document.getElementById('help').close();
      press('Home'); press(' '); seen.playing = Boolean(page.playing);
      // Playback may be slow, but it must advance.
      while (at() === seen.first) await rest();
      seen.played = at(); press(' '); seen.paused = !page.playing;
      for (const mode of ['time', 'even', 'folded']) { page.mode(mode); page.paintNow(); }
      seen.options = document.querySelectorAll('[role=option]').length;
      return seen;";
    let Some(seen) = opened(&scratch, &page, look) else { return };
    assert_eq!(seen["lanes"], 3, "{seen:#}");
    assert!(
        seen["drawn"]["arrows"].as_u64() > Some(5) && seen["drawn"]["moments"].as_u64() > Some(5),
        "{seen:#}"
    );
    assert!(seen["verdict"].as_str().is_some_and(|text| text.contains("the tenth ping arrived")), "{seen:#}");
    assert_eq!(seen["begun"], seen["broke"]);
    assert!(seen["left"].as_u64() < seen["broke"].as_u64(), "{seen:#}");
    assert_eq!(seen["right"], seen["broke"]);
    assert!(seen["announced"].as_str().is_some_and(|text| !text.is_empty()), "{seen:#}");
    assert!(seen["cause"].as_u64() < seen["broke"].as_u64(), "{seen:#}");
    assert!(seen["effect"].as_u64() > seen["cause"].as_u64(), "{seen:#}");
    assert!(seen["first"].as_u64() < seen["last"].as_u64());
    assert!(seen["played"].as_u64() > seen["first"].as_u64(), "{seen:#}");
    assert_eq!((&seen["last"], &seen["again"]), (&seen["visible"], &seen["broke"]));
    assert!(seen["options"].as_u64() > Some(0));
    for name in ["past", "isCause", "sameLane", "zoomed", "panned", "theme", "help", "playing", "paused"] {
        assert_eq!(seen[name], true, "{name}: {seen:#}");
    }
}

#[test]
fn filters_and_search_select_matching_events() {
    let scratch = Scratch::new("show-filters");
    let page = picture(&scratch, "everything", 5);
    let look = "
      const page = window.seedfast, { run, filter } = page, { messages } = run;
      page.scale.fit(); page.paintNow();
      const arrows = () => filter.arrows.reduce((sum, one) => sum + one, 0), seen = { all: filter.visible.length, arrows: arrows() };
      document.querySelector('.lane.node').click(); await rest();
      seen.lane = filter.visible.some((k) => run.lane[run.moments[k]] === 0); seen.withoutLane = filter.visible.length;
      document.querySelector('.lane.node').click(); await rest(); seen.laneBack = filter.visible.length;
      const boxes = Array.from(document.querySelectorAll('#filter-body input'));
      boxes[0].click(); await rest(); seen.withoutKind = arrows();
      seen.kind = messages.kind.some((kind, i) => kind === 0 && filter.arrows[i]); boxes[0].click(); await rest();
      const slot = document.getElementById('slot'); slot.value = '3'; slot.oninput(); seen.slot = filter.visible.length;
      seen.slotFits = Array.from(filter.arrows).every((on, i) => !on || (messages.slot[i] <= 3 && messages.slotEnd[i] >= 3));
      slot.value = ''; slot.oninput(); seen.slotBack = filter.visible.length;
      const search = document.getElementById('search'); search.value = 'leader'; search.oninput(); seen.found = filter.found.length;
      press('n'); seen.selected = filter.found.includes(page.view.selected);
      search.value = '#12'; search.oninput(); seen.named = filter.found.length; search.value = ''; search.oninput();
      page.select(filter.visible[Math.floor(filter.visible.length / 2)]); press('c'); press('o'); seen.only = filter.visible.length; press('o');
      seen.onlyBack = filter.visible.length;
      seen.leaderships = page.painter.leaderships.length;
      seen.states = document.querySelectorAll('.state tbody tr').length; seen.nodes = run.nodes;
      return seen;";
    let Some(seen) = opened(&scratch, &page, look) else { return };
    let number = |name: &str| seen[name].as_u64().unwrap_or_else(|| panic!("{name}: {seen:#}"));
    assert_eq!(seen["lane"], false, "{seen:#}");
    assert!(0 < number("withoutLane") && number("withoutLane") < number("all"), "{seen:#}");
    assert!(number("withoutKind") < number("arrows"), "{seen:#}");
    assert_eq!(seen["kind"], false, "{seen:#}");
    assert!(0 < number("slot") && number("slot") < number("all") / 4, "{seen:#}");
    assert_eq!(seen["slotFits"], true);
    assert!(number("found") > 0 && number("named") > 0 && number("leaderships") > 0, "{seen:#}");
    assert_eq!(seen["selected"], true);
    assert!(0 < number("only") && number("only") < number("all"), "{seen:#}");
    for back in ["laneBack", "slotBack", "onlyBack"] {
        assert_eq!(number(back), number("all"), "{back}: {seen:#}");
    }
    assert_eq!(number("states"), number("nodes"));
}

#[test]
fn a_page_with_fifty_thousand_events_opens_and_responds() {
    let scratch = Scratch::new("show-large");
    let page = picture(&scratch, "standard", 1);
    let bytes = read(&page).len();
    let look = "
      const page = window.seedfast, seen = { events: page.run.n, loaded: page.loaded, unpacked: page.unpacked };
      const timed = (work) => { const begun = performance.now(); work(); return performance.now() - begun; };
      page.scale.fit(); seen.far = timed(() => page.paintNow()); seen.farDrawn = page.painter.drawn;
      page.select(page.filter.visible[9000]); page.scale.zoom = page.scale.minimum * 200; page.scale.centre(page.scale.places[page.view.selected]);
      seen.close = timed(() => page.paintNow()); seen.closeDrawn = page.painter.drawn;
      seen.step = timed(() => press('ArrowRight')); seen.past = timed(() => press('c')); seen.only = timed(() => press('o'));
      return seen;";
    let Some(seen) = opened(&scratch, &page, look) else { return };
    println!(
        "{} events in {bytes} bytes: open after {:.0} ms; drawn from afar in {:.0} ms, close by in {:.0} ms; a step {:.0} ms, \
         a causal past {:.0} ms, it alone {:.0} ms",
        seen["events"],
        seen["loaded"].as_f64().unwrap_or_default(),
        seen["far"].as_f64().unwrap_or_default(),
        seen["close"].as_f64().unwrap_or_default(),
        seen["step"].as_f64().unwrap_or_default(),
        seen["past"].as_f64().unwrap_or_default(),
        seen["only"].as_f64().unwrap_or_default(),
    );
    assert!(seen["events"].as_u64() > Some(50_000), "{seen:#}");
    assert!(bytes < 2 << 20, "{bytes} bytes");
    assert!(seen["farDrawn"]["arrows"].as_u64() > Some(100), "{seen:#}");
    assert!(seen["closeDrawn"]["moments"].as_u64() > Some(20), "{seen:#}");
}

#[test]
fn a_cycle_of_transactions_is_drawn_from_its_links() {
    let scratch = Scratch::new("show-cycle");
    let link = "{ steps: 'r(1)', place: 'n0', dependency: 'rw', reason: 'missed it', node: 0, at: 0 }";
    let look = format!(
        "drawCycle(window.seedfast.run, document.getElementById('cycle'), [{link}, {link}], () => {{}});
         return [...document.querySelectorAll('#cycle:not([hidden]) b')].map((label) => label.textContent).join();"
    );
    let Some(labels) = opened(&scratch, &picture(&scratch, "broken", 3), &look) else { return };
    assert_eq!(labels, "T1,rw,T2,rw");
}
