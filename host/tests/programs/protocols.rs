//! A `Protocol` in the same program as the model of Linux. Both define names of libc, and the model's take precedence.

use seedfast_protocol::prelude::*;
use seedfast_sim::World;
use seedfast_sim::trace::NoTrace;

struct IdleNode;

impl TypedProcess for IdleNode {
    type Message = ();

    fn start(&mut self, _: &Start, _: &mut Context<'_, Self>) {}

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
}

#[test]
fn a_protocol_runs_and_reports_what_is_not_seeded() {
    let protocol = Protocol::without_clients("idle", 1, |_| IdleNode);
    let outcome =
        seedfast_campaign::execute(&mut World::new(), &protocol, 0, &protocol.plan(0), &mut NoTrace).unwrap();
    assert_eq!(outcome.broken, None);
    let (_, note) = outcome.evidence.subjects()["note on not seeded"].example().unwrap();
    assert!(note.contains("`Instant`") && note.contains("links seedfast-host"), "{note}");
}

#[test]
fn a_build_with_programs_and_protocols_is_identified_by_the_sources_of_both() {
    let sources = &seedfast_protocol::identity::BuildIdentity::current().sources;
    let (first, second) = sources.split_once('+').expect("there are two stamps");
    assert!(first != second && [first, second].contains(&env!("SEEDFAST_SOURCES")), "{sources}");
}
