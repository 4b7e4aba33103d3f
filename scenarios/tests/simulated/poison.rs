//! Replicas clear the poisoned pages that have no live data, and refuse their device for the others.

use crate::common::{run, run_plan};
use seedfast_core::NodeId;
use seedfast_core::journal::Layout;
use seedfast_scenarios::efficacy::REFUSAL;
use seedfast_scenarios::library::BIT_ROT;
use seedfast_scenarios::paxos_scene::{device_of, format_of};
use seedfast_scenarios::sampler::{MILLI, SECOND, Sketch, media};
use seedfast_sim::{Cut, Effect, Fault, Loss, Outcome, Place, Target, World};

fn count(outcome: &Outcome, effect: &str) -> u64 {
    outcome.effects.get(effect).copied().unwrap_or(0)
}

#[test]
fn seeds_clear_pages_refuse_devices_and_die_of_latent_poison() {
    let scenario = seedfast_scenarios::all().into_iter().find(|scenario| scenario.name() == "poisoned-nvm");
    let mut world = World::new();
    let outcomes: Vec<_> =
        (0..60).map(|seed| run(&mut world, scenario.expect("it is built in"), seed)).collect();
    assert_eq!(outcomes.iter().find_map(|outcome| outcome.broken.as_ref()), None);
    for effect in [Effect::PoisonCleared.name(), Effect::BusError.name(), REFUSAL] {
        let seeds = outcomes.iter().filter(|outcome| count(outcome, effect) > 0).count();
        assert!(seeds >= 5, "{effect}: {seeds} of 60");
    }
}

/// Poisons the pages at the offsets that `places` returns in a short run without snapshots. Returns how many were
/// cleared, and whether the device was refused.
fn restart_with(places: fn(&Layout) -> Vec<u64>) -> (u64, bool) {
    let mut sketch = Sketch::calm(3, 2, 20, 3 * SECOND);
    (sketch.workload.nvm, sketch.workload.copy_bytes) = (media::ALL_NVM, 4_096);
    // Recovery then needs more than one read.
    sketch.workload.journal_kib = 1_024;
    let layout = Layout::new(&device_of(&sketch.workload, NodeId(0)), &format_of(&sketch.workload));
    let target = Target::Node(0);
    let crash = Fault::Crash { target, loss: Loss::Power, cut: Cut::Now, restart_after: Some(200 * MILLI) };
    sketch.fault(2 * SECOND, crash);
    for at in places(&layout.expect("the journal fits its device")) {
        let place = Place::Range { at, length: 1 };
        sketch.fault(2_100 * MILLI, Fault::Unreadable { target, device: 0, place, lasts: None });
    }
    let outcome = run_plan(&mut World::new(), &BIT_ROT, &sketch.plan(), 1);
    assert_eq!(outcome.broken, None);
    (count(&outcome, Effect::PoisonCleared.name()), count(&outcome, REFUSAL) > 0)
}

#[test]
fn only_a_page_that_may_have_live_data_is_refused() {
    assert_eq!(restart_with(|layout| vec![layout.metadata(0)]), (1, false));
    assert_eq!(restart_with(|layout| vec![layout.metadata(1), layout.mark(0)]), (2, false));
    assert_eq!(restart_with(|layout| vec![layout.snapshot(1), layout.end() - 1]), (2, false));
    assert_eq!(restart_with(|layout| vec![layout.metadata(0), layout.metadata(1)]), (0, true));
    assert_eq!(restart_with(|layout| vec![layout.metadata(0), layout.log()]), (0, true));
}
