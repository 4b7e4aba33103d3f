//! Tests of a picture's data: matching, causality compared with a naive computation, size and determinism.

use super::causes::EdgeKind;
use super::messages::Class;
use super::picture::{Picture, RunResults};
use super::record::WORLD;
use super::{columns, draw};
use crate::model::Descriptions;
use crate::run::execute;
use seedfast_sim::trace::{Actor, Event, EventKind, Memory, NoTrace, TraceReader, TurnCause};
use seedfast_sim::{Cut, Fault, Loss, Plan, RunRequest, Scenario, Target, Timed, World};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

struct Example {
    trace: Vec<u8>,
    picture: Picture,
}

fn scenario(name: &str) -> &'static dyn Scenario {
    crate::store::scenarios::find(&seedfast_scenarios::all(), name).expect("it is in the library")
}

fn example(name: &str, seed: u64, most: usize) -> Example {
    let scenario = scenario(name);
    let plan: Plan = scenario.plan(seed);
    let mut scene = execute::scene(scenario, seed, &plan).expect("a valid plan");
    if let Some(report) = scene.report() {
        report.collect_events();
    }
    let mut memory = Memory::default();
    let outcome = World::new().run(seed, &plan.schedule, &mut *scene, &mut memory);
    let lines = scene.report().map(|report| report.events()).unwrap_or_default();
    let words = Descriptions::of(scenario, seed, &plan);
    let picture = Picture::of(
        &RunResults {
            scenario,
            trace: &memory.0,
            lines: &lines,
            plan: &plan,
            words: &words,
            broken: outcome.broken.as_ref(),
            is_judged_at_end: false,
        },
        most,
    );
    Example { trace: memory.0, picture }
}

fn events(trace: &[u8]) -> Vec<Event<'_>> {
    TraceReader::new(trace).expect("a trace").map(|event| event.expect("a valid event")).collect()
}

/// Short runs with many faults.
fn examples() -> Vec<Example> {
    vec![
        example("toy", 3, 9999),
        example("toy", 8, 9999),
        example("toy-double-vote", 2, 9999),
        example("lossy", 2, 4000),
    ]
}

#[test]
fn every_received_message_is_matched_to_its_send() {
    let (mut lost, mut doubled, mut stopped, mut damaged) = (0, 0, 0, 0);
    for (name, seed) in [("lossy", 2), ("lossy", 7), ("everything", 5)] {
        let Example { trace, picture } = example(name, seed, usize::MAX);
        let events = events(&trace);
        let mut arrivals: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
        let mut sent = BTreeSet::new();
        for (place, event) in events.iter().enumerate() {
            match &event.what {
                EventKind::Turn {
                    reason: TurnCause::Receive { message, .. } | TurnCause::Request { message, .. },
                    ..
                }
                | EventKind::ClientResponse { message, .. } => {
                    arrivals.entry(*message).or_default().push(place as u32);
                }
                EventKind::Send { messages, .. } => sent.extend(messages.iter().map(|one| one.message)),
                EventKind::Respond { sent: one, .. }
                | EventKind::ClientRequest { sent: one, .. }
                | EventKind::ClientClose { sent: one, .. } => {
                    sent.insert(one.message);
                }
                _ => {}
            }
        }
        assert_eq!(picture.messages.iter().map(|one| one.id).collect::<BTreeSet<_>>(), sent);
        for message in &picture.messages {
            let received: Vec<u32> = message.received.iter().flatten().copied().collect();
            if message.kind != Class::Close {
                assert_eq!(received, arrivals.remove(&message.id).unwrap_or_default(), "#{}", message.id);
            }
            for record in &received {
                let (sender, receiver) =
                    (&picture.records[message.sent as usize], &picture.records[*record as usize]);
                assert_eq!((sender.lane, receiver.lane), (message.from, message.to), "#{}", message.id);
                assert!(sender.at <= receiver.at && message.sent < *record);
            }
            if message.due[0].is_none() {
                assert!(received.is_empty() && message.stopped.is_none(), "#{} never left", message.id);
                lost += 1;
            }
            doubled += u64::from(received.len() == 2);
            stopped += u64::from(message.stopped.is_some());
            damaged += u64::from(message.damaged[0] || message.damaged[1]);
        }
        assert!(arrivals.is_empty(), "arrived without having been sent: {arrivals:?}");
    }
    let went_wrong = [lost, doubled, stopped, damaged];
    assert!(went_wrong.iter().all(|times| *times > 0), "lost, doubled, stopped, damaged: {went_wrong:?}");
}

/// Computes happens-before by its definition: all direct pairs, and then their transitive closure.
fn naive(events: &[Event<'_>], broke: Option<u32>) -> Vec<BTreeSet<usize>> {
    let process = |event: &Event<'_>| {
        let is_device = matches!(
            event.what,
            EventKind::Landed { .. }
                | EventKind::Durable { .. }
                | EventKind::Vanished { .. }
                | EventKind::Image { .. }
        );
        (event.who != Actor::World && !is_device).then_some((event.who, event.incarnation))
    };
    let sends = |event: &Event<'_>, name: u64| match &event.what {
        EventKind::Send { messages, .. } => messages.iter().any(|one| one.message == name),
        EventKind::Respond { sent, .. } | EventKind::ClientRequest { sent, .. } => sent.message == name,
        _ => false,
    };
    let names = |event: &Event<'_>| match event.what {
        EventKind::Turn {
            reason: TurnCause::Receive { message, .. } | TurnCause::Request { message, .. },
            ..
        }
        | EventKind::ClientResponse { message, .. }
        | EventKind::Stopped { message, .. } => Some(message),
        _ => None,
    };
    let submits = |event: &Event<'_>, op| match event.what {
        EventKind::Submit { op: other, .. } | EventKind::Read { op: other, .. } => op == other,
        _ => false,
    };
    let mut pasts: Vec<BTreeSet<usize>> = Vec::new();
    for (to, event) in events.iter().enumerate() {
        let mut past = BTreeSet::new();
        for (from, before) in events[..to].iter().enumerate().rev() {
            if past.contains(&from) {
                continue;
            }
            let same_process = process(event).is_some() && process(event) == process(before);
            let message = names(event).is_some_and(|name| sends(before, name));
            let same_node = event.who == before.who;
            let storage = match event.what {
                EventKind::Landed { op, .. }
                | EventKind::Durable { op, .. }
                | EventKind::Vanished { op, .. } => same_node && submits(before, op),
                EventKind::Turn { reason: TurnCause::Completed { op, .. }, .. } => {
                    same_node
                        && (submits(before, op)
                            || matches!(before.what, EventKind::Landed { op: other, .. } | EventKind::Durable { op: other, .. } if op == other))
                }
                _ => false,
            };
            let next_incarnation =
                matches!(event.what, EventKind::Turn { reason: TurnCause::Start { .. }, .. })
                    && same_node
                    && matches!(before.what, EventKind::Down { .. });
            let judge = matches!(event.what, EventKind::Verdict { .. }) && broke == Some(from as u32);
            if same_process || message || storage || next_incarnation || judge {
                past.insert(from);
                past.extend(&pasts[from]);
            }
        }
        pasts.push(past);
    }
    pasts
}

#[test]
fn the_causal_past_matches_the_definition_of_happens_before() {
    for name in ["toy", "toy-double-vote"] {
        for seed in [3, 8] {
            let Example { trace, picture } = example(name, seed, usize::MAX);
            let events = events(&trace);
            let naive = naive(&events, picture.broke);
            let mut pasts: Vec<BTreeSet<usize>> = vec![BTreeSet::new(); events.len()];
            for edge in &picture.edges {
                assert!(edge.from < edge.to, "{edge:?}");
                let (before, behind) = pasts.split_at_mut(edge.to as usize);
                behind[0].insert(edge.from as usize);
                behind[0].extend(&before[edge.from as usize]);
            }
            for (record, (ours, theirs)) in pasts.iter().zip(&naive).enumerate() {
                let missing: Vec<_> = theirs.difference(ours).collect();
                assert!(missing.is_empty(), "{name} {seed}: record {record} rests on {missing:?} too");
                // Only storage, faults and broken connections may add edges to those of messages; without them, there
                // must be no others.
                let is_plain = picture.edges.iter().all(|edge| {
                    !matches!(
                        edge.why,
                        EdgeKind::Storage | EdgeKind::Fault | EdgeKind::Connection | EdgeKind::Restart
                    ) || edge.to as usize > record
                });
                assert!(!is_plain || ours == theirs, "{name} {seed}: record {record} rests on too much");
            }
        }
    }
}

#[test]
fn edges_point_forward_and_every_record_belongs_to_a_step() {
    for Example { picture, .. } in examples() {
        assert!(picture.edges.is_sorted_by_key(|edge| edge.to));
        for (place, record) in picture.records.iter().enumerate() {
            let head = &picture.records[record.head as usize];
            assert!(record.head as usize <= place && head.head == record.head, "{place}: {record:?}");
            assert_eq!((head.lane, head.at), (record.lane, record.at), "{place}: {record:?}");
            assert!(record.lane == WORLD || record.lane < picture.nodes + picture.clients);
        }
    }
}

/// Observations of how far a journal is durable are not steps of the protocol, and are not exported.
const DURABLE: u8 = 17;

#[test]
fn observations_are_described_by_the_scene() {
    let Example { trace, picture } = example("crashes", 1, usize::MAX);
    let seen = |event: &Event<'_>| matches!(event.what, EventKind::Observe { kind, .. } if kind < 254 && kind != DURABLE);
    let observations = events(&trace).iter().filter(|event| seen(event)).count();
    assert!(observations > 100);
    assert!(picture.steps.len() * 10 > observations * 9, "{} of {observations}", picture.steps.len());
    let names: BTreeSet<&str> = picture.steps.values().map(|step| step.name.as_str()).collect();
    for name in ["leader", "promise", "accept", "decide", "restart"] {
        assert!(names.contains(name), "{names:?}");
    }
    // A scene that exports nothing may still describe its observations.
    let Example { picture, .. } = example("toy", 3, usize::MAX);
    assert!(picture.steps.is_empty());
    assert!(
        picture.records.iter().any(|record| record.code == "observe" && record.text.contains("votes for "))
    );
}

#[test]
fn a_picture_can_be_drawn_from_the_last_records_only() {
    let whole = example("everything", 5, usize::MAX).picture;
    let part = example("everything", 5, 1000).picture;
    assert_eq!(part.records.len(), 1000);
    assert_eq!(part.left_out as usize + 1000, whole.records.len());
    assert_eq!(
        part.records.last().map(|record| &record.text),
        whole.records.last().map(|record| &record.text)
    );
    assert!(part.edges.iter().all(|edge| edge.from < edge.to && edge.to < 1000));
}

#[test]
fn a_page_is_reproducible_and_small() {
    let scenario = scenario("everything");
    let plan = scenario.plan(5);
    let [first, second] = [(); 2].map(|()| {
        draw(scenario, 5, &plan, None, usize::MAX, super::PictureUse::Page)
            .expect("it can be drawn")
            .page(None)
    });
    assert_eq!(first, second);
    assert!(first.len() < 2 << 20, "{} bytes", first.len());
}

#[test]
fn a_verdict_at_the_end_belongs_to_no_record() {
    let scenario = scenario("toy-double-vote");
    let seed = (0..200).find(|seed| {
        let outcome =
            execute::execute(&mut World::new(), scenario, *seed, &scenario.plan(*seed), &mut NoTrace);
        outcome.expect("a valid plan").broken.is_some()
    });
    let seed = seed.expect("the planted bug shows within 200 seeds");
    let (plan, mut trace) = (scenario.plan(seed), Memory::default());
    let ran = execute::run(&mut World::new(), scenario, RunRequest::whole(seed, &plan), &mut trace);
    assert_eq!(ran.map(|ran| ran.is_judged_at_end), Ok(false));
    let picture = example("toy-double-vote", seed, usize::MAX).picture;
    let broke = picture.broke.expect("it broke in a record");
    assert_ne!(picture.records[broke as usize].lane, WORLD);
    let data = columns::encode(&picture, &json!({}));
    assert_eq!(data["broke"], json!(broke));
    assert_eq!(data["records"]["at"].as_array().map(Vec::len), Some(picture.records.len()));
}

#[test]
fn a_power_loss_is_marked_and_a_window_omits_one_without_effect() {
    let fault = Fault::Crash {
        target: Target::Node(1),
        loss: Loss::Power,
        cut: Cut::AfterWrite,
        restart_after: Some(2_000_000),
    };
    let scenario = scenario("toy");
    let mut plan = scenario.plan(1);
    // A node writes only its vote, early in the run.
    plan.schedule.faults = [1, 200_000_000].map(|at| Timed::new(at, fault.clone())).into();
    let drawing =
        draw(scenario, 1, &plan, None, usize::MAX, super::PictureUse::Page).expect("it can be drawn");
    assert_eq!(drawing.faults().len(), 2);
    let down = drawing.picture.records.iter().position(|record| record.code == "down").expect("a crash");
    assert_eq!(columns::encode(&drawing.picture, &json!({}))["stops"], json!([[down, "no power"]]));
    let lines = drawing.excerpt(None, (0, u64::MAX), 2, 0).lines;
    assert_eq!(lines.iter().filter(|line| line.is_inside && line.text.contains("n1 loses power")).count(), 1);
}
