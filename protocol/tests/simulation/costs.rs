//! Costs and sizes in reports, and budgets.

use crate::commands::command;
use crate::primary::{Bug, primary, with_registers};
use crate::run;
use seedfast_boundary::Process;
use seedfast_protocol::prelude::*;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{LatencyHistogram, MeasuredSize, Network, Plan, Scene, SizedItem, add_size, costs_of};
use seedfast_typed::Typed;
use serde_json::{Value, json};

/// Broadcasts once for each request, and responds at once.
struct AnnouncingNode;

impl TypedProcess for AnnouncingNode {
    type Message = [u8; 32];

    fn start(&mut self, _: &Start, _: &mut Context<'_, Self>) {}

    fn receive(&mut self, _: NodeId, _: [u8; 32], _: &mut Context<'_, Self>) {}
}

impl TypedService for AnnouncingNode {
    type Request = ();
    type Response = ();

    fn request(&mut self, (): (), reply: ReplyTo, cx: &mut Context<'_, Self>) {
        cx.broadcast(&[0; 32]);
        cx.respond(reply, &());
    }
}

fn announcing() -> Protocol<AnnouncingNode> {
    Protocol::new("announcing", 3, |_| AnnouncingNode)
        .clients(1, ClientWorkload::unchecked(|_| ()))
        .allow_warning("no-judges")
        .faults(&[])
        .edit_schedule(|schedule, _| schedule.network = Network::between(1_000_000, 1_000_000))
}

fn object(output: &str) -> Value {
    serde_json::from_str(output.lines().next().unwrap()).unwrap()
}

#[test]
fn the_costs_of_a_request_are_counted() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    let cost = &object(&command(announcing(), "run --seeds 0..4 --json --out", out, 0))["cost"];
    assert_eq!(cost["messages"]["per_request"], 2.0);
    assert_eq!(cost["syncs"]["total"], 0);
    assert!((64.0..96.0).contains(&cost["bytes"]["per_request"].as_f64().unwrap()), "{cost}");
    assert!((0.0018..0.0022).contains(&cost["median_latency_seconds"].as_f64().unwrap()), "{cost}");
    assert_eq!(cost["longest_pause"]["seconds"], 0.002);
    let report = command(announcing(), "run --seeds 0..4 --out", out, 0);
    assert!(
        report.contains("cost         2.0 messages") && report.contains("longest pause 2 ms"),
        "{report}"
    );
}

#[test]
fn each_budget_holds_at_the_reported_cost_and_fails_below_it() {
    let broken = |protocol: &dyn Scenario| {
        (0..4)
            .find_map(|seed| run(protocol, seed).failures.pop())
            .map(|failure| failure.identity.rule.to_string())
    };
    let (budget, millis) = (CostBudget::new(), Duration::from_millis);
    let enough = budget
        .messages_per_request(2)
        .bytes_per_request(96)
        .syncs_per_request(0)
        .latency(millis(2))
        .pause(millis(2));
    assert_eq!(broken(&announcing().budget(enough)), None);
    for (rule, budget) in [
        ("messages", enough.messages_per_request(1)),
        ("bytes", enough.bytes_per_request(32)),
        ("latency", enough.latency(millis(1))),
        ("pause", enough.pause(millis(1))),
    ] {
        assert_eq!(broken(&announcing().budget(budget)).as_deref(), Some(rule));
    }
    for media in [Media::Disk, Media::Nvm] {
        assert_eq!(
            broken(&with_registers(Bug::None).media(media).budget(budget.syncs_per_request(0))).as_deref(),
            Some("syncs")
        );
    }
    assert!(command(primary(Bug::None).budget(enough), "replay primary", "0", 2).contains("add `clients`"));
}

#[test]
fn costs_add_up_over_jobs_shards_and_resumed_campaigns() {
    let folder = tempfile::tempdir().unwrap();
    let cost = |line: &str, out: &str| {
        object(&command(with_registers(Bug::None), line, folder.path().join(out).to_str().unwrap(), 0))["cost"].take()
    };
    let whole = cost("run --seeds 0..12 --jobs 1 --json --out", "whole");
    assert!(whole["syncs"]["total"].as_u64() > Some(0), "{whole}");
    assert_eq!(cost("run --seeds 0..12 --jobs 3 --json --out", "jobs"), whole);
    assert_eq!(cost("run --seeds 0..12 --resume --json --out", "jobs"), whole);
    for shard in [1, 2] {
        assert_ne!(
            cost(&format!("run --seeds 0..12 --shard {shard}/2 --json --out"), &format!("parts/{shard}")),
            whole
        );
    }
    assert_eq!(cost("merge --json", "parts"), whole);
}

#[test]
fn a_run_that_fails_has_no_costs() {
    assert!(costs_of(&run(&with_registers(Bug::WrongType), 0).evidence).is_none());
}

#[test]
fn a_percentile_is_within_a_sixteenth() {
    assert_eq!(LatencyHistogram::default().percentile(50), None);
    for time in (0..100).chain([1_000_000, 1 << 40, u64::MAX]) {
        let mut histogram = LatencyHistogram::default();
        [0, time, u64::MAX].into_iter().for_each(|time| histogram.add(time));
        assert!(histogram.percentile(50).unwrap().abs_diff(time) <= time / 16, "{time}");
    }
}

/// Reports sizes that follow from its seed, and no costs.
struct SizedBySeed(u64);

impl Scene for SizedBySeed {
    fn process(&mut self, _: NodeId) -> Box<dyn Process> {
        Box::new(Typed::new(AnnouncingNode, PeerSet::first(3)))
    }

    fn evidence(&self, _: Instant, evidence: &mut Evidence) {
        add_size(evidence, MeasuredSize { what: SizedItem::Message, largest: 9, limit: 100, grew: false });
        let (largest, limit) = (512 * (self.0 % 4), self.0 << 20);
        add_size(evidence, MeasuredSize { what: SizedItem::Checkpoint, largest, limit, grew: self.0 < 2 });
    }
}

impl Scenario for SizedBySeed {
    fn name(&self) -> &'static str {
        "sized"
    }

    fn about(&self) -> &'static str {
        "reports sizes"
    }

    fn plan(&self, seed: u64) -> Plan {
        announcing().plan(seed)
    }

    fn scene(&self, _: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        Ok(Box::new(SizedBySeed(seed)))
    }
}

#[test]
fn the_largest_sizes_stand_beside_their_limits_and_growth_is_no_warning() {
    let folder = tempfile::tempdir().unwrap();
    let out = folder.path().to_str().unwrap();
    let report = command(SizedBySeed(0), "run --seeds 0..8 --strict --out", out, 0);
    assert!(report.contains("message 9 B of 100 B, checkpoint 1.5 KiB of 3 MiB"), "{report}");
    assert!(report.contains("a longer one: checkpoints in 2 of 8 seeds"), "{report}");
    let merged = object(&command(SizedBySeed(0), "merge --json", out, 0));
    let expected =
        json!({ "largest": 1536, "seed": 3, "limit": 3 << 20, "seeds": 8, "grew": true, "grew_in": 2 });
    assert_eq!((&merged["sizes"]["checkpoint"], &merged["cost"]), (&expected, &Value::Null));
}
