//! What real processes do to a protocol, seeds do: queues, limits, encodings and deployed settings.

use crate::commands::command;
use crate::primary::{Bug, Database, Request, primary, with_registers};
use crate::{violation_of, violations};
use seedfast_protocol::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

/// Acts on a timer, and collects its peer's messages.
struct Ticker<M> {
    tick: Tick<M>,
    ticks: usize,
    turns: u64,
    received: BTreeSet<M>,
}

type Tick<M> = fn(usize, &mut Context<'_, Ticker<M>>);

trait Wire: Serialize + DeserializeOwned + Debug + Ord + 'static {}
impl<M: Serialize + DeserializeOwned + Debug + Ord + 'static> Wire for M {}

impl<M: Wire> TypedProcess for Ticker<M> {
    type Message = M;

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        self.timer(TimerId(0), cx);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        self.ticks += 1;
        (self.tick)(self.ticks, cx);
        cx.set_timer(id, Duration::from_millis(200));
    }

    fn receive(&mut self, _: NodeId, message: M, cx: &mut Context<'_, Self>) {
        self.turns += 1;
        cx.observe(|| self.turns);
        self.received.insert(message);
    }
}

impl<M: Wire> TypedService for Ticker<M> {
    type Request = String;
    type Response = ();

    fn request(&mut self, _: String, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        cx.respond(reply, &());
    }
}

fn ticker<M: Wire>(tick: Tick<M>) -> Protocol<Ticker<M>> {
    Protocol::new("ticker", 2, move |_| Ticker { tick, ticks: 0, turns: 0, received: BTreeSet::new() })
        .faults(&[])
        .allow_warning("no-judges")
}

fn report(scenario: impl Scenario + 'static, flags: &str, code: u8) -> String {
    let folder = tempfile::tempdir().unwrap();
    command(scenario, &format!("run {flags} --out"), folder.path().to_str().unwrap(), code)
}

#[test]
fn the_full_stack_judges_and_describes_a_protocol() {
    let stack = |bug| with_registers(bug).full_stack_percent(100);
    assert!(report(stack(Bug::None), "--seeds 0..20 --strict", 0).contains("full stack"));
    assert!(violations(&stack(Bug::Amnesia), 50).next().is_some());
    let replay = command(stack(Bug::None), "replay primary 1 --check", "--verbose", 0);
    assert!(
        ["TCP connect", "Put(", "Get(", "write Put("].iter().all(|part| replay.contains(part)),
        "{replay}"
    );
}

#[test]
fn the_full_stack_runs_the_real_client() {
    // The model needs to know which attempts have arrived, and it notices a request that is executed twice.
    let counter = |bug| {
        let workload = ClientWorkload::modelled(Database::default(), |draw| {
            if draw.random.below(2) == 0 { Request::Add(1) } else { Request::Get(0) }
        });
        primary(bug).clients(3, workload.operations(40)).full_stack_percent(100)
    };
    let text = report(counter(Bug::None), "--seeds 0..40 --strict", 0);
    for part in ["real client", "redirects", "overdue responses", "strangers refused"] {
        assert!(text.contains(part), "{part}: {text}");
    }

    assert!(violations(&counter(Bug::Amnesia), 50).next().is_some());
    let stalled = counter(Bug::Stall);
    assert!(violations(&stalled, 50).any(|found| found.what.contains("node 0 at n0:8300: timed out")));
    let mistyped = counter(Bug::WrongType);
    assert!(violation_of(&mistyped, "response").contains("use `cx.respond`"));
}

#[test]
fn a_transfer_that_overflows_the_queue_stalls_and_one_that_reads_the_room_completes() {
    const PARTS: usize = 16;
    let transfer = |tick| {
        ticker::<(usize, String)>(tick).smallest_message_limit(64).full_stack_percent(100).converges(
            "all parts arrive",
            |nodes: &[&Ticker<(usize, String)>]| {
                nodes.iter().all(|node| node.received.len() == PARTS || nodes.len() == 1)
            },
        )
    };
    let careless = transfer(|_, cx| (0..PARTS).for_each(|part| cx.broadcast(&(part, "x".repeat(50)))));
    let text = report(careless, "--seeds 0..60", 1);
    assert!(
        text.contains("the real loop and transport")
            && text.contains("small limit")
            && text.contains("was full"),
        "{text}"
    );
    let careful = transfer(|ticks, cx| {
        for part in ticks..ticks + PARTS {
            if cx.room_towards(NodeId(1 - cx.node.0)) >= cx.limits().message {
                cx.broadcast(&(part % PARTS, "x".repeat(50)));
            }
        }
    });
    assert_eq!(violations(&careful, 60).next(), None);
}

#[test]
fn a_judge_sees_every_turn_and_event_of_the_full_stack_in_order() {
    #[derive(Default)]
    struct Counting(BTreeMap<NodeId, u64>);

    impl StateJudge for Counting {
        fn observe(&mut self, event: &ObservedEvent<'_>) -> Result<(), String> {
            assert!(event.at > Instant::default());
            assert_eq!(self.0.insert(event.node, event.value()).unwrap_or(0) + 1, event.value::<u64>());
            Ok(())
        }

        fn after_turn(&mut self, cluster: &ClusterState<'_>) -> Result<(), String> {
            for (node, state) in cluster.nodes::<Ticker<u8>>() {
                assert_eq!(self.0.get(&node).copied().unwrap_or(0), state.turns);
                // The messages of one tick share a burst.
                if state.turns == 25 {
                    return Err("within a burst".to_owned());
                }
            }
            Ok(())
        }
    }
    let bursts = ticker::<u8>(|_, cx| (0..10).for_each(|number| cx.broadcast(&number)));
    let judged = bursts.full_stack_percent(100).judge("counting", Counting::default);
    assert_eq!(violations(&judged, 5).filter(|found| found.what.ends_with("within a burst")).count(), 5);
}

#[test]
fn an_undecodable_message_fails_with_its_type_and_the_likely_attribute() {
    #[derive(Debug, Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
    #[serde(tag = "type")]
    enum Tagged {
        Ping,
    }
    #[derive(Debug, Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
    struct Sparse {
        #[serde(skip_serializing_if = "Option::is_none")]
        hint: Option<u8>,
    }
    let tagged = violation_of(&ticker(|_, cx| cx.broadcast(&Tagged::Ping)), "undecodable message");
    assert!(tagged.contains("Tagged`") && tagged.contains("`tag`"), "{tagged}");
    let own = violation_of(&ticker(|_, cx| cx.send(cx.node, &Sparse { hint: None })), "undecodable message");
    assert!(own.contains("Sparse`") && own.contains("`skip_serializing_if`"), "{own}");
}

#[test]
fn sizes_fail_beyond_their_limits_and_are_reported_below_them() {
    let growing = || ticker::<String>(|ticks, cx| cx.broadcast(&"x".repeat(10 * ticks)));
    assert!(
        violation_of(&growing().smallest_message_limit(100), "size").contains("exceeds the limit of 100")
    );
    let large = ClientWorkload::unchecked(|_| "x".repeat(2 << 20)).operations(1);
    assert!(violation_of(&growing().clients(1, large), "size").starts_with("a request of"));
    let text = report(growing(), "--seeds 0..5", 0);
    assert!(text.contains("grew"), "{text}");
    let text = report(ticker::<usize>(|ticks, cx| cx.broadcast(&(ticks << 10))), "--seeds 0..5", 0);
    assert!(text.contains("largest") && !text.contains("grew"), "{text}");
}

#[test]
fn seeds_draw_the_deployed_value_and_set_pins_one() {
    let limited = || {
        Protocol::new("ticker", 1, |config| {
            assert!(config.setting("batch") < 256, "the batch is {}", config.setting("batch"));
            Ticker::<()> { tick: |_, _| (), ticks: 0, turns: 0, received: BTreeSet::new() }
        })
        .setting("batch", 1024, 1..=16)
        .allow_warning("no-judges")
    };
    assert!((10..40).contains(&violations(&limited(), 100).count()));
    assert!(report(limited(), "--seeds 0..30", 1).contains("the batch is 1024"));
    report(limited(), "--seeds 0..30 --set batch=200", 0);
    assert!(report(limited(), "--set bach=1", 2).contains("its settings are batch"));
    assert!(report(limited(), "--set batch=many", 2).contains("write a whole number"));

    let folder = tempfile::tempdir().unwrap();
    let text =
        command(limited(), "run --seeds 0..1 --set batch=300 --out", folder.path().to_str().unwrap(), 1);
    let bundle = text.split_whitespace().find(|word| word.ends_with(".repro")).unwrap();
    assert!(command(limited(), "replay", bundle, 1).contains("the batch is 300"));
}

#[test]
fn the_full_stack_finds_a_livelock_and_keeps_to_the_maximum_delay() {
    struct Spinner;
    impl TypedProcess for Spinner {
        type Message = i64;

        fn start(&mut self, _: &Start, _: &mut Context<'_, Self>) {}

        fn receive(&mut self, _: NodeId, number: i64, cx: &mut Context<'_, Self>) {
            cx.send(cx.node, &number);
        }
    }
    let beating = || ticker::<i64>(|ticks, cx| cx.broadcast(&(ticks as i64))).full_stack_percent(100);
    assert!(violation_of(&beating().nodes(1, |_| Spinner), "livelock").starts_with("n2 took"));

    // A connection loses nothing, so there is a gap only if late messages are discarded.
    let gapless = || {
        beating().faults(&[FaultFamily::Partitions]).invariant("no gap", |nodes: &[&Ticker<i64>]| {
            nodes
                .iter()
                .all(|node| node.received.iter().zip(node.received.iter().skip(1)).all(|(a, b)| a + 1 == *b))
        })
    };
    let gaps = |scenario| violations(&scenario, 20).count();
    assert!(gaps(gapless().max_message_delay(Duration::from_millis(100))) > gaps(gapless()) + 5);
}
