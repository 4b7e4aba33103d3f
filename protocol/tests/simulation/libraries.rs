//! What an adapter of a library uses: its logged lines, kinds, timers with values, and the clocks of nodes.

use crate::commands::command;
use crate::{run, violations};
use seedfast_protocol::boundary::Now;
use seedfast_protocol::prelude::*;
use seedfast_sim::trace::{EventKind, Memory, TraceReader};
use seedfast_sim::{Plan, RunRequest, World, run_plan};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fmt::Debug;

/// Sends one message, whose kind is `KIND` unless that is 0.
struct Sender<M, const KIND: u8>(M);

impl<M: Serialize + DeserializeOwned + Debug, const KIND: u8> TypedProcess for Sender<M, KIND> {
    type Message = M;

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        cx.broadcast(&self.0);
    }

    fn receive(&mut self, _: NodeId, _: M, _: &mut Context<'_, Self>) {}

    fn message_kind(_: &M) -> Option<u8> {
        (KIND > 0).then_some(KIND)
    }
}

/// Returns the kind of a message.
fn kind<M: Serialize + DeserializeOwned + Debug + 'static, const KIND: u8>(message: fn() -> M) -> u8 {
    let protocol =
        Protocol::without_clients("kinds", 2, move |_| Sender::<M, KIND>(message())).full_stack_percent(0);
    first_kind(&protocol, &protocol.plan(0))
}

fn first_kind(protocol: &dyn Scenario, plan: &Plan) -> u8 {
    let (mut scene, mut trace) = (protocol.scene(plan, 0).unwrap(), Memory::default());
    run_plan(&mut World::new(), RunRequest::whole(0, plan), None, &mut *scene, &mut trace);
    let mut events = TraceReader::new(&trace.0).unwrap().map(Result::unwrap);
    events
        .find_map(|event| if let EventKind::Send { kind, .. } = event.what { Some(kind) } else { None })
        .unwrap()
}

#[test]
fn a_message_is_described_by_its_variant_and_its_text() {
    let message = || (7_u8, Step::Probe, b"GET /".to_vec());
    let protocol =
        Protocol::without_clients("words", 2, move |_| Sender::<_, 0>(message())).full_stack_percent(0);
    let frame = seedfast_typed::encode(&message(), seedfast_boundary::Outbox::new(false).buffer());
    let node = protocol.scene(&protocol.plan(0), 0).unwrap().process(NodeId(0));
    assert_eq!(node.describe(seedfast_boundary::Kind(0), &frame).unwrap(), r#"Probe in (7, Probe, "GET /")"#);
}

#[test]
fn a_panic_names_its_folder_and_a_known_line_without_it_still_matches() {
    let text = command(detectors(true), "replay detectors", "0", 1);
    assert!(text.contains("panics at protocol/tests/simulation/libraries.rs$"), "{text}");
    let known = detectors(true).known("ours", "^panic: assertion failed: !self.panics at libraries.rs$");
    assert!(command(known, "replay detectors", "0", 1).contains("libraries.rs  (ours)"));
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Step {
    Probe,
    Suspect(u8),
    Expire { member: u8 },
}

#[derive(Debug, Serialize, Deserialize)]
struct Envelope {
    term: u64,
    payload: Vec<u8>,
    body: Option<Vec<Step>>,
}

#[test]
fn a_kind_is_the_first_variant_or_what_the_protocol_says() {
    fn envelope(body: Option<Vec<Step>>) -> Envelope {
        Envelope { term: 13, payload: vec![5, 6], body }
    }
    assert_eq!(kind::<_, 0>(|| envelope(Some(vec![Step::Expire { member: 7 }, Step::Probe]))), 2);
    assert_eq!(kind::<_, 0>(|| envelope(Some(vec![Step::Suspect(7)]))), 1);
    assert_eq!(kind::<_, 0>(|| envelope(None)), 0);
    assert_eq!(kind::<_, 9>(|| vec![1_u8, 2, 3]), 9);
}

#[derive(Default)]
struct Detector {
    timers: [ValueTimers<Step>; 2],
    fired: Vec<Step>,
    now: Now,
    panics: bool,
}

impl TypedProcess for Detector {
    type Message = ();

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        let millis = std::time::Duration::from_millis;
        let [one, other] = &mut self.timers;
        one.add(Step::Suspect(1), millis(100), cx);
        one.add(Step::Suspect(1), Duration::from_millis(200), cx);
        other.add(Step::Suspect(2), millis(300), cx);
        one.set(Step::Probe, millis(50), cx);
        one.set(Step::Probe, millis(2500), cx);
        one.add(Step::Suspect(3), millis(150), cx);
        one.cancel(&Step::Suspect(3), cx);
        self.now = cx.now;
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        // It must not take the id whose value is still there.
        self.timers[0].set(Step::Suspect(4), std::time::Duration::MAX, cx);
        let step = self.timers.iter_mut().find_map(|timers| timers.take(id)).unwrap();
        tracing::warn!(?step, "a timer\nfires");
        log::trace!("{} have fired", self.fired.len());
        assert!(!self.panics);
        self.fired.push(step);
        self.now = cx.now;
        cx.observe(|| (self.now.monotonic.as_nanos(), self.now.wall.0));
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
}

fn detectors(panics: bool) -> Protocol<NoClients<Detector>> {
    let node = move |_: &NodeConfig| {
        log::info!("created");
        Detector { panics, ..Detector::default() }
    };
    Protocol::without_clients("detectors", 2, node).faults(&[])
}

#[test]
fn timers_return_their_values() {
    let expected = [Step::Suspect(1), Step::Suspect(1), Step::Suspect(2), Step::Probe];
    let protocol = detectors(false).converges("fired", move |nodes: &[&Detector]| nodes[0].fired == expected);
    assert_eq!(violations(&protocol, 5).next(), None);
}

#[test]
fn a_replay_shows_the_lines_of_a_library_and_has_the_same_trace() {
    for (percent, panics) in [(0, false), (100, false), (0, true), (100, true)] {
        let protocol = detectors(panics).full_stack_percent(percent);
        let hash = format!("{:032x}", run(&protocol, 0).trace_hash);
        let text = command(protocol, "replay detectors 0 -v --kind", "log", panics.into());
        for part in ["INFO simulation::libraries: created", r"a timer\nfires step=Suspect(1)", "0 have fired"]
        {
            assert!(
                text.lines().any(|line| line.ends_with(part) && line.contains("s n") && line.contains("/1")),
                "{text}"
            );
        }
        assert!(text.contains(&hash) && text.contains("logs: WARN") == panics, "{text}");
        assert!(!text.contains("logs: TRACE"), "{text}");
    }
}

#[derive(Default)]
struct ClockReader {
    has_read_between_turns: bool,
}

impl StateJudge for ClockReader {
    fn observe(&mut self, event: &ObservedEvent<'_>) -> Result<(), String> {
        let clock = event.clock(event.node);
        assert_eq!((clock.monotonic.as_nanos(), clock.wall.0), event.value());
        Ok(())
    }

    fn after_turn(&mut self, cluster: &ClusterState<'_>) -> Result<(), String> {
        for (id, node) in cluster.nodes::<Detector>() {
            assert!(cluster.clock(id).monotonic >= node.now.monotonic);
            self.has_read_between_turns |=
                cluster.clock(id).monotonic > node.now.monotonic + Duration::from_secs(1);
        }
        Ok(())
    }

    fn converged(&mut self, _: &ClusterState<'_>) -> Result<(), String> {
        if self.has_read_between_turns {
            Ok(())
        } else {
            Err("the clock of an idle node stands still".into())
        }
    }
}

#[test]
fn a_judge_reads_the_present_clock_of_any_node() {
    let protocol =
        detectors(false).faults(&[FaultFamily::Clocks, FaultFamily::Crashes]).full_stack_percent(30);
    assert_eq!(violations(&protocol.judge("clocks", ClockReader::default), 60).next(), None);
}
