//! Byzantine nodes: what seeds and scripts make them do, and who ignores them.

use crate::commands::command;
use crate::committee::CommitteeRequest::{Add, Remove};
use crate::committee::{CommitteeMode, CommitteeResponse, fixed_committee};
use crate::directed::failures::{fails, replays};
use crate::run;
use seedfast_protocol::prelude::*;
use seedfast_protocol::{BrokenRule, Liar, RuleChecker, Specification};
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::{Fault, Impairment, LieRule, LieVerb, Target};
use serde::{Deserialize, Serialize};

const PERIOD: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum ChoirMessage {
    /// A number and its double.
    Beat(u64, u64),
    /// The receiver violates every judge, and then does one of the following.
    Corrupt(ChoirEnding),
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum ChoirEnding {
    Continues,
    Panics,
    Loops,
    /// Its encoding is not valid.
    Invalid(NodeId),
}

/// It broadcasts beats, and responds to a client with whether it is corrupt.
#[derive(Default)]
struct ChoirNode {
    asserts_beats: bool,
    beats: u64,
    received: Vec<(NodeId, ChoirMessage)>,
    is_corrupt: bool,
}

#[derive(Debug, Serialize, Deserialize)]
struct CorruptStep;

#[derive(Clone)]
struct NoCorruptSteps;

impl Specification for NoCorruptSteps {
    type Step = CorruptStep;
    const NAME: &'static str = "choir";
    const RULES: &'static [&'static str] = &["no step"];

    fn step(&mut self, _: CorruptStep, rules: &mut RuleChecker<'_>) -> Result<(), BrokenRule> {
        rules.require("no step", false, String::new)
    }
}

impl TypedProcess for ChoirNode {
    type Message = ChoirMessage;

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        cx.set_timer(TimerId(0), PERIOD);
    }

    fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
        self.beats += 1;
        cx.broadcast(&ChoirMessage::Beat(self.beats, 2 * self.beats));
        cx.set_timer(id, PERIOD);
    }

    fn receive(&mut self, from: NodeId, message: ChoirMessage, cx: &mut Context<'_, Self>) {
        self.received.push((from, message.clone()));
        match message {
            ChoirMessage::Beat(number, double) => {
                assert!(!self.asserts_beats || number.wrapping_mul(2) == double, "a wrong beat");
            }
            // Only a Byzantine node receives its own messages.
            ChoirMessage::Corrupt(ending) if from == cx.node => {
                self.is_corrupt = true;
                cx.log("corrupt");
                cx.step(|| CorruptStep);
                cx.set_members(1, PeerSet::EMPTY);
                assert!(ending != ChoirEnding::Panics);
                if ending == ChoirEnding::Loops {
                    cx.send(from, &message);
                }
            }
            ChoirMessage::Corrupt(_) => {}
        }
    }

    fn check_readiness(&self, _: Instant) -> Result<(), String> {
        assert!(!self.is_corrupt);
        Ok(())
    }
}

impl TypedService for ChoirNode {
    type Request = ();
    type Response = bool;

    fn request(&mut self, (): (), reply: ReplyTo, cx: &mut Context<'_, Self>) {
        cx.respond(reply, &self.is_corrupt);
    }
}

fn honest_choir() -> Protocol<ChoirNode> {
    let node = |config: &NodeConfig| ChoirNode {
        asserts_beats: config.setting("asserts") == 1,
        ..ChoirNode::default()
    };
    Protocol::new("choir", 4, node)
        .setting("asserts", 0, 0..=0)
        .faults_for(Duration::from_secs(1))
        .invariant("none is corrupt", |nodes: &[&ChoirNode]| nodes.iter().all(|node| !node.is_corrupt))
        .converges("none stays corrupt", |nodes: &[&ChoirNode]| nodes.iter().all(|node| !node.is_corrupt))
}

fn by_shape(truth: ChoirMessage, liar: &mut Liar<'_, ChoirMessage>) -> ChoirMessage {
    liar.change_one_field(truth)
}

fn choir() -> Protocol<ChoirNode> {
    honest_choir().byzantine(NodeLimit::AtMost(1), by_shape)
}

fn with_all_judges(protocol: Protocol<ChoirNode>) -> Protocol<ChoirNode> {
    protocol.specification(NoCorruptSteps).never("no line", |line| line.text == "corrupt")
}

fn byzantine_nodes(scenario: &dyn Scenario, seed: u64) -> PeerSet {
    let faults = scenario.plan(seed).schedule.faults;
    let strikes = faults.iter().filter_map(|timed| timed.fault.strike());
    strikes
        .filter(|strike| strike.effect == StrikeEffect::Byzantine)
        .map(|strike| NodeId(strike.node))
        .collect()
}

fn campaign(protocol: Protocol<ChoirNode>, line: &str, code: u8) -> (String, tempfile::TempDir) {
    let folder = tempfile::tempdir().unwrap();
    (command(protocol, &format!("run --jobs 1 {line} --out"), folder.path().to_str().unwrap(), code), folder)
}

#[test]
fn only_the_statement_draws_lies_and_they_vary() {
    let (honest, protocol) = (honest_choir(), choir());
    assert!((0..100).all(|seed| byzantine_nodes(&honest, seed).is_empty()));
    let faults = (0..200).flat_map(|seed| protocol.plan(seed).schedule.faults);
    let rules: Vec<LieRule> = faults
        .filter_map(|timed| {
            if let StrikeEffect::Lie(rule) = timed.fault.effect()? { Some(rule.clone()) } else { None }
        })
        .collect();
    let properties: [fn(&LieRule) -> bool; 8] = [
        |rule| rule.does == LieVerb::Withhold,
        |rule| rule.does == LieVerb::Add,
        |rule| rule.to.is_empty(),
        |rule| rule.kinds.is_empty(),
        |rule| rule.share == LieRule::ALL,
        |rule| rule.lasts.is_none(),
        |rule| rule.echoes,
        |rule| rule.splits,
    ];
    assert!(properties.iter().all(|holds| rules.iter().any(holds) && !rules.iter().all(holds)));

    let seed = (0..).find(|seed| !byzantine_nodes(&protocol, *seed).is_empty()).unwrap();
    assert!(honest.scene(&protocol.plan(seed), seed).err().unwrap().contains("declare `byzantine` again"));
}

#[test]
fn one_node_of_each_type_stays_honest() {
    let protocol =
        honest_choir().nodes(1, |_| ChoirNode::default()).byzantine(NodeLimit::AtMost(4), by_shape);
    let drawn: Vec<PeerSet> = (0..100).map(|seed| byzantine_nodes(&protocol, seed)).collect();
    assert_eq!(drawn.iter().map(|nodes| nodes.len()).max(), Some(3));
    assert!(drawn.iter().all(|nodes| !nodes.contains(NodeId(4))));
    assert!((0..10).all(|seed| run(&protocol, seed).broken.is_none()));

    let (report, _) = campaign(honest_choir().byzantine(NodeLimit::AtMost(4), by_shape), "--seeds 0..1", 2);
    assert!(report.contains("leaves no honest one"), "{report}");
}

#[test]
fn a_lie_is_reported_shrunk_and_replayed_in_every_world() {
    for protocol in [choir().full_stack_percent(0), choir().full_stack_percent(100), choir().ordered_links()]
    {
        let (report, folder) = campaign(protocol.clone(), "--set asserts=1 --seeds 0..20", 1);
        assert!(report.contains("a wrong beat") && report.contains(" is Byzantine"), "{report}");
        assert!(report.contains(" sends n") && report.contains(", and not Beat("), "{report}");
        let mut files =
            std::fs::read_dir(&folder).unwrap().map(|file| file.unwrap().path().display().to_string());
        let bundle = files.find(|file| file.ends_with("-shrunk.repro")).unwrap();
        let text = std::fs::read_to_string(&bundle).unwrap();
        assert_eq!(text.matches("kind = \"lie\"").count(), 1, "{text}");
        assert!(command(protocol, "replay", &bundle, 1).contains("the same trace and the same verdict"));
    }
}

#[test]
fn judges_ignore_a_node_that_its_own_lies_corrupt() {
    let corrupts = |_, liar: &mut Liar<'_, ChoirMessage>| {
        let endings = [ChoirEnding::Continues, ChoirEnding::Panics, ChoirEnding::Invalid(NodeId(200))];
        ChoirMessage::Corrupt(endings[liar.random.below(3) as usize])
    };
    // Only corrupt nodes take steps and log, so judges that ignore them have nothing to examine.
    let protocol = with_all_judges(honest_choir().byzantine(NodeLimit::AtMost(1), corrupts))
        .allow_warning("no-steps")
        .allow_warning("no-output")
        .allow_warning("no-catch");
    for percent in [0, 100] {
        let (report, _) = campaign(protocol.clone().full_stack_percent(percent), "--seeds 0..40", 0);
        assert!(report.contains("The real transport believes its members"), "{report}");
        assert!(!report.contains("no node has sent a lie"), "{report}");
    }
}

#[test]
fn a_function_that_panics_or_changes_nothing_is_a_warning() {
    let (report, _) =
        campaign(honest_choir().byzantine(NodeLimit::Minority, |truth, _| truth), "--seeds 0..10", 0);
    assert!(report.contains("no node has sent a lie"), "{report}");
    let panics = honest_choir().byzantine(NodeLimit::Minority, |_, _| panic!("no such message"));
    let (report, _) = campaign(panics, "--seeds 0..10", 1);
    assert!(report.contains("its function has panicked") && report.contains("no such message"), "{report}");
}

#[test]
fn a_script_mutes_a_node_and_makes_it_lie() {
    for protocol in [choir(), choir().ordered_links()] {
        protocol.directed().run(|cluster| {
            let received = |cluster: &DirectedCluster<ChoirNode>, node: u8| -> Vec<ChoirMessage> {
                let state = cluster.node(node);
                state
                    .received
                    .iter()
                    .filter(|(from, _)| *from == NodeId(3))
                    .map(|(_, beat)| beat.clone())
                    .collect()
            };
            cluster.make_byzantine(3);
            cluster.mute(3, [0], Duration::from_millis(150));
            cluster.lie(3, [1], Duration::from_millis(150));
            cluster.run_for(Duration::from_millis(250));
            cluster.forge(3, [0], &ChoirMessage::Beat(7, 7));
            cluster.run_for(Duration::from_millis(10));

            assert_eq!(received(cluster, 0), [ChoirMessage::Beat(2, 4), ChoirMessage::Beat(7, 7)]);
            assert_eq!(received(cluster, 2), [ChoirMessage::Beat(1, 2), ChoirMessage::Beat(2, 4)]);
            assert!(
                received(cluster, 1)[0] != received(cluster, 2)[0]
                    && received(cluster, 1)[1] == received(cluster, 2)[1]
            );
        });
    }
    let report =
        fails(choir().directed().set("asserts", 1), "the test makes n3 send n0 Beat(7, 7)", |cluster| {
            cluster.make_byzantine(3);
            cluster.forge(3, [0], &ChoirMessage::Beat(7, 7));
            cluster.run_for(PERIOD);
        });
    replays(choir(), &report);
}

#[test]
fn a_byzantine_node_may_panic_or_loop_and_its_responses_are_its_own() {
    with_all_judges(choir()).directed().run(|cluster| {
        cluster.make_byzantine(3);
        cluster.forge(3, [3], &ChoirMessage::Corrupt(ChoirEnding::Continues));
        assert!(cluster.call_at(3, ()) && cluster.lines().is_empty());
        for ending in [ChoirEnding::Panics, ChoirEnding::Loops] {
            cluster.forge(3, [3], &ChoirMessage::Corrupt(ending));
            assert!(!cluster.is_up(3));
            cluster.run_until("it restarts", |cluster| cluster.is_up(3));
        }
    });
}

#[test]
fn a_byzantine_node_counts_towards_the_limits() {
    let tolerant = || choir().tolerates(NodeLimit::AtMost(1), &[LastingFault::Down]).directed();
    fails(tolerant(), "exceeds what the protocol tolerates", |cluster| {
        cluster.make_byzantine(3);
        cluster.inject(Fault::Impair { target: Target::Node(0), how: Impairment::Down, lasts: None });
    });
    fails(tolerant(), "n3 cannot be Byzantine", |cluster| {
        cluster.inject(Fault::Impair { target: Target::Node(0), how: Impairment::Down, lasts: None });
        cluster.make_byzantine(3);
    });
    fails(tolerant(), "n2 cannot be Byzantine", |cluster| {
        [3, 2].into_iter().for_each(|node| cluster.make_byzantine(node))
    });
    fails(honest_choir().directed(), "declare `byzantine`", |cluster| cluster.make_byzantine(0));
    fails(tolerant(), "n3 is honest", |cluster| cluster.mute(3, [0], PERIOD));
}

#[test]
fn an_operator_changes_the_members_around_a_mute_node() {
    let operator =
        Operator::members(Add, Remove).gives_up_on(|response| *response == CommitteeResponse::Never);
    let protocol = fixed_committee(CommitteeMode::Plain)
        .changes_members()
        .operator(operator)
        .byzantine(NodeLimit::Minority, |truth, _| truth);
    // The committee depends on its chair.
    let has_honest_chair = |nodes: PeerSet| !nodes.is_empty() && !nodes.contains(NodeId(0));
    for seed in (0..).filter(|seed| has_honest_chair(byzantine_nodes(&protocol, *seed))).take(30) {
        assert_eq!(run(&protocol, seed).broken, None, "seed {seed}");
    }
}
