//! Every plan gets every judge, whichever command has made it.

use crate::commands::command;
use crate::directed::failures::fails;
use crate::regressions::is_isolated;
use seedfast_protocol::prelude::*;
use std::fs;

/// What is wrong with the nodes at the end of a run.
#[derive(Clone, Copy, PartialEq)]
enum Mistake {
    None,
    /// Their states differ, which `converges` notices.
    Diverges,
    /// Their states differ, and they report digests.
    HasOwnDigest,
    StaysUnready,
}

/// The mistakes, each with words of its failure.
const MISTAKES: [(Mistake, &str); 3] = [
    (Mistake::Diverges, "equal states"),
    (Mistake::HasOwnDigest, "has the digest"),
    (Mistake::StaysUnready, "is not ready"),
];
const BUNDLE: &str = "seedfast-failures/loners-0.repro";

struct Loner {
    mistake: Mistake,
    state: u64,
    tick: Duration,
}

impl TypedProcess for Loner {
    type Message = ();

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        self.state = 1 + u64::from(cx.node.0);
        cx.set_timer(TimerId(0), self.tick);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        if !matches!(self.mistake, Mistake::Diverges | Mistake::HasOwnDigest) {
            self.state = 0;
        }
        cx.broadcast(&());
        cx.set_timer(id, self.tick);
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}

    fn state_digest(&self) -> Option<u64> {
        (self.mistake != Mistake::Diverges).then_some(self.state)
    }

    fn check_readiness(&self, _: Instant) -> Result<(), String> {
        if self.mistake == Mistake::StaysUnready { Err("it waits".to_owned()) } else { Ok(()) }
    }
}

impl TypedService for Loner {
    type Request = ();
    type Response = ();

    fn request(&mut self, (): (), reply: ReplyTo, cx: &mut Context<'_, Self>) {
        cx.respond(reply, &());
    }
}

fn ticking(mistake: Mistake, tick: Duration) -> Protocol<Loner> {
    let protocol = Protocol::new("loners", 2, move |_| Loner { mistake, state: 0, tick })
        .full_stack_percent(0)
        .invariant("small states", |nodes: &[&Loner]| nodes.iter().all(|node| node.state < 9));
    match mistake {
        Mistake::Diverges => protocol.converges("equal states", |nodes: &[&Loner]| {
            nodes.windows(2).all(|pair| pair[0].state == pair[1].state)
        }),
        Mistake::None | Mistake::HasOwnDigest | Mistake::StaysUnready => protocol,
    }
}

fn loners(mistake: Mistake) -> Protocol<Loner> {
    ticking(mistake, Duration::from_millis(200))
}

fn report(protocol: Protocol<Loner>, line: &str, code: u8) -> String {
    let folder = tempfile::tempdir().unwrap();
    command(protocol, &format!("{line} --no-shrink --out"), folder.path().to_str().unwrap(), code)
}

#[test]
fn seeds_explorations_and_directed_tests_have_the_same_final_checks() {
    for (mistake, words) in MISTAKES {
        for line in ["run --seeds 0..1", "explore loners"] {
            let report = report(loners(mistake), line, 1);
            assert!(report.contains("BROKEN") && report.contains(words), "{line}: {report}");
        }
        fails(loners(mistake).directed(), words, |cluster| cluster.run_for(Duration::from_secs(1)));
    }
    report(loners(Mistake::None), "explore loners", 0);
    loners(Mistake::None).directed().run(|cluster| cluster.run_for(Duration::from_secs(1)));
}

#[test]
fn an_exploration_waits_for_the_digests_of_a_slow_protocol() {
    report(ticking(Mistake::None, Duration::from_secs(20)), "explore loners --bound 0", 0);
}

/// Removes the lines of the settings of each plan that meet a condition.
fn without_settings(text: &str, is_removed: fn(&str) -> bool) -> String {
    let mut is_setting = false;
    let is_kept = |line: &&str| {
        if line.starts_with('[') {
            is_setting =
                !line.contains("schedule") && ["[plan", "[unshrunk"].iter().any(|own| line.starts_with(own));
            return true;
        }
        !(is_setting && is_removed(line))
    };
    text.lines().filter(is_kept).flat_map(|line| [line, "\n"]).collect()
}

#[test]
fn no_setting_of_a_bundle_or_a_regression_selects_a_judge() {
    if !is_isolated("no_setting_of_a_bundle_or_a_regression_selects_a_judge") {
        return;
    }
    for (mistake, words) in MISTAKES {
        command(loners(mistake), "run --no-shrink --seeds", "0..1", 1);
        let bundle = fs::read_to_string(BUNDLE).unwrap();
        let is_off = |line: &str| line.ends_with(" = 0") || line.ends_with(" = false");
        for edited in [without_settings(&bundle, is_off), without_settings(&bundle, |_| true)] {
            fs::write("edited.repro", edited).unwrap();
            assert!(command(loners(mistake), "replay", "edited.repro", 1).contains(words));
        }
        assert!(command(loners(mistake), "fixed --rate 1/1", "edited.repro", 1).contains("NOT FIXED"));

        command(loners(mistake), "keep", BUNDLE, 0);
        let kept = fs::read_dir("seedfast-regressions/loners").unwrap().next().unwrap().unwrap().path();
        fs::write(&kept, without_settings(&fs::read_to_string(&kept).unwrap(), |_| true)).unwrap();
        let report = command(loners(mistake), "run --no-shrink --seeds", "0..1", 1);
        assert!(report.contains("regressions  1 failed") && report.contains(words), "{report}");
        fs::remove_file(kept).unwrap();
    }
}
