//! Timelines and pictures name the cause of every stop.

use super::opened;
use crate::fakes::{Scratch, bundle_with, named, seedfast};
use seedfast_core::{NodeId, PeerSet};
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Cut, Fault, Impairment, Loss, OperatorStep, OperatorVerb, Target, Timed};
use serde_json::json;

const MILLI: u64 = 1_000_000;

fn crash(node: u8, loss: Loss, cut: Cut) -> Fault {
    Fault::Crash { target: Target::Node(node), loss, cut, restart_after: Some(MILLI) }
}

fn strike(effect: StrikeEffect) -> Fault {
    PlannedStrike::new(2, effect).into()
}

/// Returns faults of n2, each with the rows of its timeline and the node's state in a picture.
fn stops() -> Vec<(Fault, &'static [&'static str], &'static str)> {
    let upgrade = |is_rollback| strike(StrikeEffect::Upgrade { lasts: MILLI, is_rollback });
    let operator = |step| strike(StrikeEffect::Operator(step));
    let switch_off = OperatorStep::new(OperatorVerb::SwitchOff, PeerSet::EMPTY.with(NodeId(2)));
    let outage = Fault::Impair { target: Target::Node(2), how: Impairment::Down, lasts: Some(MILLI) };
    vec![
        (crash(2, Loss::Process, Cut::Now), &["IS KILLED\n"], "killed"),
        (crash(2, Loss::Power, Cut::Now), &["LOSES POWER"], "no power"),
        (upgrade(false), &["IS STOPPED FOR AN UPGRADE", "restarts as the new build"], "upgrading"),
        (upgrade(true), &["IS STOPPED FOR A ROLLBACK", "restarts as the old build"], "rolling back"),
        (operator(OperatorStep::set("x", 1)), &["IS STOPPED TO CHANGE A SETTING"], "new setting"),
        (operator(OperatorStep::grow(4096)), &["IS STOPPED TO GROW ITS DEVICE"], "growing disk"),
        (strike(StrikeEffect::Wipe { lasts: MILLI }), &["LOSES ITS DISK"], "disk lost"),
        (outage, &["IS KILLED AND KEPT DOWN"], "kept down"),
        (operator(switch_off), &["IS SWITCHED OFF"], "switched off"),
    ]
}

#[test]
fn a_timeline_names_the_cause_of_each_stop() {
    let scratch = Scratch::new("stops-timeline");
    for (fault, rows, _) in stops() {
        // The pings write nothing, so these crashes wait until their nodes stop for other reasons.
        let armed = [1, 2].map(|node| Timed::new(MILLI, crash(node, Loss::Process, Cut::AfterWrite)));
        let faults = [
            &armed[..],
            &[Timed::new(12 * MILLI, fault), Timed::new(14 * MILLI, Fault::Restart { node: 2 })],
        ]
        .concat();
        let ran = seedfast(&["replay", &bundle_with(&scratch, named("halts"), 3, faults)]).exits(1);
        ran.prints("n1  halts: the device is gone");
        rows.iter().for_each(|row| _ = ran.prints(&format!("n2  {row}")));
        assert!(!ran.out.contains("n1  IS KILLED"), "{}", ran.out);
        assert!(!ran.out.contains("with a write in flight"), "{}", ran.out);
    }
}

#[test]
fn a_picture_names_the_cause_of_each_stop() {
    let scratch = Scratch::new("stops-picture");
    let faults =
        stops().into_iter().zip(0..).map(|((fault, ..), place)| Timed::new((11 + 2 * place) * MILLI, fault));
    let bundle = bundle_with(&scratch, named("halts"), 3, faults.collect());
    let page = scratch.file("page.html");
    seedfast(&["show", &bundle, "--out", &page]).exits(0).prints("halts, a variation of seed 3");
    let look = "
      const page = window.seedfast, { run } = page, states = [];
      run.moments.forEach((record, k) => {
        if (run.code(record) !== 'down') return;
        page.select(k);
        states.push(document.querySelector('.state .here td').textContent);
      });
      return [states, document.querySelector('.records .head').textContent];";
    let Some(seen) = opened(&scratch, &page, look) else { return };
    let states: Vec<_> = ["halted"].into_iter().chain(stops().into_iter().map(|(.., state)| state)).collect();
    assert_eq!(seen, json!([states, "is switched off"]));
}
