//! Every scenario of the library passes, has the effects that it describes, and is deterministic.

use crate::common::{run, run_plan, saved_plan};
use seedfast_scenarios::efficacy::Efficacy;
use seedfast_scenarios::full_stack::{CONNECTIONS, FULL_STACK};
use seedfast_scenarios::library::{
    ALL, EVERYTHING, FULL_DISK, NO_GOOD_COPY, PARTIAL_FAILURE, RDMA, RECONFIGURATION, SNAPSHOTS, STANDARD,
};
use seedfast_sim::{NoTrace, Plan, Scenario, World};

#[test]
fn every_scenario_passes_on_its_first_seeds() {
    let mut world = World::new();
    for scenario in ALL {
        let seeds = if scenario.name() == "standard" { 2 } else { 6 };
        let mut completed = 0;
        for seed in 0..seeds {
            let outcome = run(&mut world, scenario, seed);
            assert_eq!(outcome.broken, None, "{} {seed}", scenario.name());
            let done = outcome.effects.get("client.ok").copied().unwrap_or(0);
            assert!(done > 0, "{} {seed}", scenario.name());
            completed += done;
        }
        // The faults of a single seed may stop the service for most of the run.
        assert!(completed > 40 * seeds, "{}: {completed}", scenario.name());
    }
}

/// Seeds 5, 10 and 14 fail if the election timeout ignores the time that a promise takes (I29).
#[test]
fn a_failover_on_slow_devices_ends_in_time() {
    let scenario = seedfast_scenarios::all().into_iter().find(|scenario| scenario.name() == "slow-failover");
    let mut world = World::new();
    for seed in [5, 10, 14] {
        assert_eq!(run(&mut world, scenario.expect("it is built in"), seed).broken, None, "{seed}");
    }
}

#[test]
fn a_reused_world_gives_the_same_outcome_as_a_new_one() {
    let mut warm = World::new();
    for scenario in ALL {
        run(&mut warm, scenario, 7);
        let again = run(&mut warm, scenario, 3);
        assert_eq!(run(&mut World::new(), scenario, 3), again, "{}", scenario.name());
    }
}

#[test]
fn collecting_events_does_not_change_the_run() {
    let plan = EVERYTHING.plan(1);
    let mut scene = EVERYTHING.scene(&plan, 1).expect("a drawn plan makes sense");
    scene.report().expect("the scene exports its steps").collect_events();
    let outcome = World::new().run(1, &plan.schedule, &mut *scene, &mut NoTrace);
    assert_eq!(run(&mut World::new(), &EVERYTHING, 1), outcome);
    let events = scene.report().expect("the scene exports its steps").events();
    for step in
        ["prepare", "promise", "propose", "accept", "decide", "apply", "restart", "crash", "start", "leader"]
    {
        assert!(events.contains(&format!("{{\"e\":\"{step}\",")), "no {step}");
    }
    let history = scene.history();
    for kind in ["invoke", "ok"] {
        assert!(history.contains(&format!("\"type\":\"{kind}\"")), "no {kind}");
    }
    let (invoked, ended) = history.lines().partition::<Vec<_>, _>(|line| line.contains("\"invoke\""));
    assert_eq!(invoked.len(), ended.len(), "every operation ends");
}

#[test]
fn nearly_every_seed_of_everything_has_a_crash_a_partition_and_a_leader_change() {
    let mut world = World::new();
    // One or two replicas cannot be partitioned so that a quorum continues.
    // A seed from the table of kinds has only the faults of its kind.
    let is_judged = |plan: Plan| plan.schedule.nodes > 2 && plan.seed_kind().is_none();
    let seeds: Vec<u64> = (0..300).filter(|seed| is_judged(EVERYTHING.plan(*seed))).collect();
    let is_full = |seed: &&u64| Efficacy::of(&run(&mut world, &EVERYTHING, **seed)).is_full();
    let full = seeds.iter().filter(is_full).count();
    assert!(full * 100 >= seeds.len() * 95, "{full} of {}", seeds.len());
}

#[test]
fn the_standard_schedule_matches_its_description() {
    let mut world = World::new();
    for seed in 0..3 {
        let plan = STANDARD.plan(seed);
        assert_eq!(
            (plan.schedule.nodes, plan.schedule.end, plan.workload[&"commands".into()]),
            (5, 60_000_000_000, 500)
        );
        let outcome = run(&mut world, &STANDARD, seed);
        assert_eq!(outcome.sim_nanos, 60_000_000_000);
        assert!(outcome.delivered >= 10_000, "{} messages", outcome.delivered);
        let seen = Efficacy::of(&outcome);
        assert!(seen.crash && seen.partition && seen.leader_change, "seed {seed}: {seen:?}");
        assert!(outcome.effects.contains_key("recovery"));
    }
}

/// These plans found: a sync that failed before the heal and was reported after it; a leader that proposed for a slot
/// that all others had trimmed; a candidate that lost, after a snapshot, votes that it was about to report; a leader
/// without room; a header cut in two by an unreadable line; a ring that was full of the same values under one ballot
/// after the other; a replica that waited long for each unreachable peer before it asked the leader for values; one
/// that stayed with a slow source for the second half of a snapshot; candidates that repeated their prepares too seldom;
/// a replica with a damaged snapshot and one that lagged, which refused each other; writes that waited behind large reads
/// in the log; a leader whose device was too slow for a snapshot; a small write that prolonged the wait of a large
/// one; a follower that could not close its region, and redirected clients to the previous leader; a replica that
/// waited four seconds for a source of a snapshot whose device hung; a leader that kept its longest waits after an outage; a
/// learner that waited for a timeout whenever the messages of a response were reordered; a transfer that kept returning to
/// a source whose device hung; an oracle that took a leader of the past for the current one; voters that
/// campaigned against their candidate while it waited for a slower one; an oracle that expected the installation of a
/// snapshot to be reported after a crash; an audit that expected a proposal before the end of a long burst, and one
/// that expected a new leader to act on the offer of a snapshot.
///
/// The plans are saved, because samplers change; settings added since then are missing in them.
#[test]
fn plans_that_found_bugs_pass() {
    let mut world = World::new();
    let broke: [(&dyn Scenario, u64, &str); _] = [
        (&EVERYTHING, 5_002_314, include_str!("../plans/everything-5002314.json")),
        (&EVERYTHING, 9_051_014, include_str!("../plans/everything-9051014.json")),
        (&EVERYTHING, 9_099_336, include_str!("../plans/everything-9099336.json")),
        (&EVERYTHING, 152_016_436, include_str!("../plans/everything-152016436.json")),
        (&EVERYTHING, 5_017_776, include_str!("../plans/everything-5017776.json")),
        (&EVERYTHING, 5_030_566, include_str!("../plans/everything-5030566.json")),
        (&EVERYTHING, 5_035_444, include_str!("../plans/everything-5035444.json")),
        (&EVERYTHING, 5_037_927, include_str!("../plans/everything-5037927.json")),
        (&EVERYTHING, 53_797, include_str!("../plans/everything-53797.json")),
        (&EVERYTHING, 82_024, include_str!("../plans/everything-82024.json")),
        (&EVERYTHING, 198_796, include_str!("../plans/everything-198796.json")),
        (&EVERYTHING, 125_974, include_str!("../plans/everything-125974.json")),
        (&EVERYTHING, 29_745_227_020_587, include_str!("../plans/everything-29745227020587.json")),
        (&EVERYTHING, 142_469_572_102_330, include_str!("../plans/everything-142469572102330.json")),
        (&EVERYTHING, 31_165_000_230_673, include_str!("../plans/everything-31165000230673.json")),
        (&EVERYTHING, 26_434_000_211_154, include_str!("../plans/everything-26434000211154.json")),
        (&EVERYTHING, 531_940_015_737, include_str!("../plans/everything-531940015737.json")),
        (&EVERYTHING, 531_940_023_673, include_str!("../plans/everything-531940023673.json")),
        (&EVERYTHING, 21_022_946_422_756, include_str!("../plans/everything-21022946422756.json")),
        (&EVERYTHING, 44_990_819_689_790, include_str!("../plans/everything-44990819689790.json")),
        (&EVERYTHING, 44_990_819_732_416, include_str!("../plans/everything-44990819732416.json")),
        (&EVERYTHING, 44_990_819_760_102, include_str!("../plans/everything-44990819760102.json")),
        (&EVERYTHING, 43_392_725_175_434, include_str!("../plans/everything-43392725175434.json")),
        (&EVERYTHING, 85_324_832_030, include_str!("../plans/everything-85324832030.json")),
        (&EVERYTHING, 56_986_460_583_632, include_str!("../plans/everything-56986460583632.json")),
        (&EVERYTHING, 56_986_460_278_260, include_str!("../plans/everything-56986460278260.json")),
        (&EVERYTHING, 56_986_460_443_063, include_str!("../plans/everything-56986460443063.json")),
        (&EVERYTHING, 56_986_460_780_640, include_str!("../plans/everything-56986460780640.json")),
        (&EVERYTHING, 136_101_253_203_895, include_str!("../plans/everything-136101253203895.json")),
        (&EVERYTHING, 70_002_520_780_149, include_str!("../plans/everything-70002520780149.json")),
        (&FULL_DISK, 29_934_000_213_285, include_str!("../plans/full-disk-29934000213285.json")),
        (&FULL_STACK, 12_767_949_576_766, include_str!("../plans/full-stack-12767949576766.json")),
        (&CONNECTIONS, 104_496_612_660_123, include_str!("../plans/connections-104496612660123.json")),
        (&RDMA, 76_102_004_054, include_str!("../plans/rdma-76102004054.json")),
        (&RDMA, 76_102_004_054, include_str!("../plans/rdma-76102004054-restarts.json")),
        (&NO_GOOD_COPY, 6_974_865_239_428, include_str!("../plans/no-good-copy-6974865239428.json")),
        (&RECONFIGURATION, 20_282_809_113_140, include_str!("../plans/reconfiguration-20282809113140.json")),
        (&PARTIAL_FAILURE, 51, include_str!("../plans/partial-failure-51.json")),
        (&PARTIAL_FAILURE, 56_986_460_268_887, include_str!("../plans/partial-failure-56986460268887.json")),
        (&SNAPSHOTS, 244, include_str!("../plans/snapshots-244.json")),
        (&SNAPSHOTS, 668, include_str!("../plans/snapshots-668.json")),
        (&NO_GOOD_COPY, 188, include_str!("../plans/no-good-copy-188.json")),
    ];
    for (scenario, seed, plan) in broke {
        let plan = saved_plan(plan);
        let outcome = run_plan(&mut world, scenario, &plan, seed);
        assert_eq!(outcome.broken, None, "{} {seed}", scenario.name());
    }
}

/// The removal of the smallest member raised the quota. It lost that decision in a crash, and asked for a snapshot (I48).
#[test]
fn a_removed_member_may_be_outgrown() {
    let plan = include_str!("../plans/rdma-1775980281214.json");
    let plan = saved_plan(plan);
    let outcome = run_plan(&mut World::new(), &RDMA, &plan, 1_775_980_281_214);
    assert_eq!(outcome.broken, None);
    assert!(outcome.probes.contains_key("peer-snapshot-too-large"));
}

/// Two snapshots were damaged and the third device was lost. The judge took the amnesiac for a candidate (I19).
#[test]
fn a_group_that_has_lost_every_snapshot_need_not_serve() {
    let plan = include_str!("../plans/no-good-copy-734672323.json");
    let plan = saved_plan(plan);
    let outcome = run_plan(&mut World::new(), &NO_GOOD_COPY, &plan, 734_672_323);
    assert_eq!(outcome.broken, None);
    assert!(outcome.probes.contains_key("votes-below-damaged-snapshot"));
}

/// A deposed leader rightly ignored a snapshot offer (I54), but the audit expected it to catch up (I44).
#[test]
fn a_leader_may_ignore_an_offer_beyond_its_proposals() {
    let plan = include_str!("../plans/everything-3963769791.json");
    let plan = saved_plan(plan);
    assert_eq!(run_plan(&mut World::new(), &EVERYTHING, &plan, 3_963_769_791).broken, None);
}

/// A candidate counted on a voter whose device hung, and its prepares kept a healthy quorum from electing a leader (I27).
#[test]
fn a_candidate_that_counts_on_a_hung_device_is_given_up() {
    let plan = include_str!("../plans/everything-77004233.json");
    let plan = saved_plan(plan);
    let outcome = run_plan(&mut World::new(), &EVERYTHING, &plan, 77_004_233);
    assert_eq!(outcome.broken, None);
    assert!(outcome.probes.contains_key("candidate-given-up"));
}

/// All devices are equally slow. One vote of the leader waited for two updates of the metadata, and it stepped down (I29).
#[test]
fn a_leader_stays_if_its_device_is_as_slow_as_the_others() {
    let plan = include_str!("../plans/everything-18042382212329.json");
    let plan = saved_plan(plan);
    for seed in [1, 172, 18_042_382_212_329] {
        let outcome = run_plan(&mut World::new(), &EVERYTHING, &plan, seed);
        assert_eq!(outcome.broken, None, "{seed}");
        assert!(!outcome.probes.contains_key("leader-with-slow-device"), "{seed}");
    }
}

/// Both followers lacked room, and waited for a snapshot that only the leader had, whose device was slow (I27, I31).
#[test]
fn followers_do_without_the_snapshot_of_a_leader_whose_device_is_slow_or_hangs() {
    let plan = include_str!("../plans/everything-87926832034676.json");
    for impairment in [r#"{"devices-slow":100}"#, r#""devices-hang""#] {
        let plan = plan.replace(r#"{"devices-slow":100}"#, impairment);
        let plan = saved_plan(&plan);
        for seed in [20, 44, 303, 660, 87_926_832_034_676] {
            let outcome = run_plan(&mut World::new(), &EVERYTHING, &plan, seed);
            assert_eq!(outcome.broken, None, "{impairment} {seed}");
            assert!(outcome.probes.contains_key("leader-with-slow-device"), "{impairment} {seed}");
        }
    }
}

/// In this plan the state outgrew the areas, so that no peer could replace the damaged snapshot of a replica (I19).
#[test]
fn a_damaged_snapshot_is_replaced_while_the_state_is_at_its_quota() {
    let plan = include_str!("../plans/everything-44990819846452.json");
    let plan = saved_plan(plan);
    let outcome = run_plan(&mut World::new(), &EVERYTHING, &plan, 44_990_819_846_452);
    assert_eq!(outcome.broken, None);
    assert!(outcome.probes.contains_key("over-quota"));
}

#[test]
fn a_store_that_reports_no_size_serves_and_fits_near_its_quota() {
    let plans = [
        // A replica whose device hangs never finishes its transfer, while the leader needs a snapshot to measure (I27).
        // One seed of this plan in about seventeen gets there.
        (2, include_str!("../plans/everything-5555326.json")),
        (13, include_str!("../plans/everything-5555326.json")),
        (5_555_326, include_str!("../plans/everything-5555326.json")),
        // The leader's own device takes seconds for each such snapshot (I19).
        (8_812_024, include_str!("../plans/everything-8812024.json")),
        // Sessions keep long replies before the state is measured for the first time (I48).
        (5_555_846, include_str!("../plans/everything-5555846.json")),
        // The commands in flight to an empty store exceed the area (I48).
        (9_916_725, include_str!("../plans/everything-9916725.json")),
        // A removal comes after long commands have left the state beyond the quota (I48).
        (5_551_067, include_str!("../plans/everything-5551067.json")),
    ];
    for (seed, plan) in plans {
        let plan = saved_plan(plan);
        assert_eq!(run_plan(&mut World::new(), &EVERYTHING, &plan, seed).broken, None, "{seed}");
    }
}

#[test]
fn a_vote_that_a_rewrite_copies_has_not_left_the_region_too_early() {
    let plan = include_str!("../plans/everything-81436478001386.json");
    let plan = saved_plan(plan);
    let outcome = run_plan(&mut World::new(), &EVERYTHING, &plan, 81_436_478_001_386);
    assert_eq!(outcome.broken, None);
    assert!(outcome.probes.contains_key("log-rewritten"));
}

/// Small commands never pause in these plans, so the last snapshot seldom shows that the store is full.
#[test]
fn a_full_store_that_reports_no_size_is_not_taken_for_overloaded() {
    for (seed, plan) in [
        (22_485_893_016_339, include_str!("../plans/everything-22485893016339.json")),
        (70_002_520_215_140, include_str!("../plans/everything-70002520215140.json")),
    ] {
        let plan = saved_plan(plan);
        let outcome = run_plan(&mut World::new(), &EVERYTHING, &plan, seed);
        assert_eq!(outcome.broken, None, "{seed}");
        assert!(outcome.probes.contains_key("over-quota"), "{seed}");
    }
}

#[test]
fn plans_with_small_areas_reach_the_quota() {
    let mut world = World::new();
    for (scenario, sizeless) in [(&EVERYTHING, 0), (&SNAPSHOTS, 0), (&EVERYTHING, 1), (&SNAPSHOTS, 2)] {
        let is_wanted = |plan: Plan| {
            plan.workload[&"area-percent".into()] < 100 && plan.workload[&"sizeless".into()] == sizeless
        };
        let seeds = (0..2_000).filter(|seed| is_wanted(scenario.plan(*seed)));
        let mut reached = 0;
        for seed in seeds.take(12) {
            let outcome = run(&mut world, scenario, seed);
            assert_eq!(outcome.broken, None, "{} {seed}", scenario.name());
            reached += usize::from(outcome.probes.contains_key("over-quota"));
        }
        assert!(reached >= 4, "{}, sizeless {sizeless}: {reached} of 12", scenario.name());
    }
}

/// The known limit in `docs/internals/paxos.md`, "Sustained overload". About half of the seeds fail with the smaller journal.
#[test]
fn an_overloaded_group_misses_its_deadlines_and_meets_them_with_a_larger_journal() {
    let (mut world, plan) = (World::new(), include_str!("../plans/everything-81000.json"));
    let mut plan = saved_plan(plan);
    let mut violated = |journal_kib, seed| {
        plan.workload.insert("journal-kib".into(), journal_kib);
        Some(run_plan(&mut world, &EVERYTHING, &plan, seed).broken?.violation.invariant)
    };
    let first = (81_000..81_020).find_map(|seed| violated(96, seed));
    assert!(matches!(first.as_deref(), Some("I27" | "I31" | "I33")), "{first:?}");
    // A snapshot takes nine seconds here, and the log has to hold what clients write during two.
    assert_eq!((81_000..81_005).find_map(|seed| violated(1_536, seed)), None);
}

/// With 64 KiB and syncs of 0.8 s, the followers of this seed had no room to vote, and the leader stepped down (I29).
#[test]
fn a_plan_with_slow_syncs_gets_a_journal_for_what_clients_write_during_them() {
    let seed = 231_150_277_424_664;
    assert_eq!(EVERYTHING.plan(seed).workload[&"journal-kib".into()], 176);
    assert_eq!(run(&mut World::new(), &EVERYTHING, seed).broken, None);
}

#[test]
fn an_invalid_plan_is_refused_with_a_reason() {
    let refused = |change: fn(&mut Plan)| {
        let mut plan = EVERYTHING.plan(0);
        change(&mut plan);
        EVERYTHING.scene(&plan, 0).err().expect("the plan is invalid")
    };
    assert_eq!(
        refused(|plan| plan.schedule.nodes = 16),
        "a group has 1 to 15 replicas, but this plan has 16"
    );
    assert_eq!(
        refused(|plan| plan.schedule.clients = 1),
        "there must be 2 to 11 clients, including the probe, but this plan has 1"
    );
    assert!(refused(|plan| plan.workload.clear()).starts_with("the workload lacks `commands`"));
}

#[test]
fn stale_reads_are_caught_when_a_clock_breaks_the_bound_of_leases() {
    use seedfast_scenarios::library::leases::{LEASES, beyond_the_bound};
    let mut world = World::new();
    let run = |seed| run_plan(&mut world, &LEASES, &beyond_the_bound(seed), seed).broken;
    let violations: Vec<_> = (0..30).filter_map(run).collect();
    assert!(violations.len() >= 10, "{violations:?}");
    // Only reads depend on clocks.
    assert!(
        violations.iter().all(|found| ["I14", "I16", "I37"].contains(&found.violation.invariant.as_str())),
        "{violations:?}"
    );
}

#[test]
fn a_small_member_that_is_absent_from_the_start_is_not_outgrown() {
    let is_wanted =
        |plan: Plan| plan.workload[&"piece-bytes".into()] == 920 && plan.schedule.faults[0].at == 1_000_000;
    let seeds: Vec<u64> = (0..1_000).filter(|seed| is_wanted(SNAPSHOTS.plan(*seed))).take(4).collect();
    assert_eq!(seeds.len(), 4);
    for seed in seeds {
        let outcome = run(&mut World::new(), &SNAPSHOTS, seed);
        assert_eq!(outcome.broken, None, "{seed}");
        assert!(outcome.probes.contains_key("over-quota"), "{seed}");
    }
}
