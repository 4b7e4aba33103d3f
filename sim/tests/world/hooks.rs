//! The world calls the hooks of the small traits, also through a wrapper that only forwards.

use crate::common::{MS, Stage, beacon, calm, crash, with};
use seedfast_boundary::{Geometry, Incarnation, Instant, NodeId, ObservationKind, Process};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::otlp::ExportDecoder;
use seedfast_sim::{
    ClientId, ClientInput, ClientOutbox, Cut, Damage, FailureRecord, Fault, Formatted, Loss, NoTrace,
    NodeKernels, NodeStarts, NodeTraffic, Outcome, Progress, RejectedRequest, Scene, SceneOptions,
    SceneReport, ScheduleSteering, Seen, Violation, World, forward_hooks,
};
use std::collections::BTreeMap;
use std::rc::Rc;

/// Refuses every fault, keeps node 2 off, slows one link, and fails at the end.
struct Cautious {
    stage: Stage,
}

impl Scene for Cautious {
    forward_hooks!(self => self.stage; process, observe, lifecycle);

    fn finish(&mut self, _: Instant) -> Result<(), Violation> {
        Err(Violation { invariant: "end".into(), what: "it has ended".into() })
    }

    fn options(&self) -> SceneOptions {
        SceneOptions { link_latencies: BTreeMap::from([((0, 1), 5 * MS)]), ..SceneOptions::default() }
    }

    fn steering(&mut self) -> Option<&mut dyn ScheduleSteering> {
        Some(self)
    }

    fn starts(&mut self) -> Option<&mut dyn NodeStarts> {
        Some(self)
    }

    fn report(&mut self) -> Option<&mut dyn SceneReport> {
        Some(self)
    }
}

impl ScheduleSteering for Cautious {
    fn tolerates(&mut self, _: &Fault) -> bool {
        false
    }
}

impl NodeStarts for Cautious {
    fn is_switched_off(&self, node: NodeId) -> bool {
        node == NodeId(2)
    }
}

impl SceneReport for Cautious {
    fn failure_context(&self) -> String {
        "\nnode 2 was off".into()
    }
}

/// Forwards every hook, so that the compiler checks each signature of the macro.
struct Transparent(Cautious);

#[deny(clippy::missing_trait_methods, reason = "a wrapper has to route every hook")]
impl Scene for Transparent {
    forward_hooks!(self => self.0; process, devices, replacement_devices, may_damage, reuses_operation_numbers);
    forward_hooks!(self => self.0; client, observe, before_turn, after_turn, lifecycle, power_lost, healed);
    forward_hooks!(self => self.0; impaired, focus, progress, finish, effects, evidence, history);
    forward_hooks!(self => self.0; options, steering, kernels, starts);

    fn report(&mut self) -> Option<&mut dyn SceneReport> {
        Some(self)
    }
}

#[deny(clippy::missing_trait_methods, reason = "a wrapper has to route every hook")]
impl SceneReport for Transparent {
    forward_hooks!(self => self.0; traffic_counted, take_failures, rejected_request, failure_context, refusal);
    forward_hooks!(self => self.0; describe_step, export_decoder, collect_events, events);
}

fn run(scene: &mut dyn Scene) -> Outcome {
    let schedule = with(calm(3), 100 * MS, crash(0, Loss::Process, Cut::Now, None));
    World::new().run(1, &schedule, scene, &mut NoTrace)
}

#[test]
fn the_small_traits_and_the_options_take_effect() {
    let mut scene = Cautious { stage: Stage::new(beacon) };
    let outcome = run(&mut scene);
    assert_eq!(scene.stage.lifecycle, [(0, 0, 1, true), (0, 1, 1, true)]);
    assert_eq!(scene.stage.reports_of(1)[0].0, 6 * MS);
    assert_eq!(outcome.broken.expect("`finish` fails").violation.what, "it has ended\nnode 2 was off");
}

#[test]
fn a_wrapper_that_forwards_every_hook_changes_nothing() {
    let scene = || Cautious { stage: Stage::new(beacon) };
    assert_eq!(run(&mut Transparent(scene())), run(&mut scene()));
}
