//! Aged clusters, the operator's restarts, and the readiness of members.

use crate::commands::command;
use crate::directed::failures::{fails, replays};
use crate::guild::{GuildMistake, guild};
use crate::{run, violation_of, violations};
use seedfast_protocol::ClusterAssumption::{self, ConsecutiveIds, EqualDevices, ShortUptimes};
use seedfast_protocol::prelude::*;

const MISTAKES: [(GuildMistake, &str, &str); 8] = [
    (GuildMistake::GreetsFounders, "change of members", "a change has not completed"),
    (GuildMistake::HasTenIds, "panic", "HasTenIds"),
    (
        GuildMistake::ReportsNoRecoveredMembers,
        "readiness",
        "has not caught up with the decision that added it",
    ),
    (GuildMistake::TakesOriginForRole, "readiness", ": a spare"),
    (GuildMistake::AssumesEqualDevices, "panic", "AssumesEqualDevices"),
    (GuildMistake::AssumesOneDeviceSize, "panic", "AssumesOneDeviceSize"),
    (GuildMistake::AssumesOneSetting, "panic", "AssumesOneSetting"),
    (GuildMistake::CountsMillisIn32Bits, "panic", "CountsMillisIn32Bits"),
];

#[test]
fn seeds_find_each_mistake() {
    for (mistake, invariant, words) in MISTAKES {
        let what = violation_of(&guild(mistake).full_stack_percent(0), invariant);
        assert!(what.contains(words), "{what}");
    }
}

#[test]
fn a_correct_protocol_holds_at_every_age() {
    let folder = tempfile::tempdir().unwrap();
    let correct = guild(GuildMistake::None).allow_warning("no-judges").full_stack_percent(0);
    let report =
        command(correct, "run --jobs 1 --seeds 0..80 --strict --out", folder.path().to_str().unwrap(), 0);
    for age in
        ["sparse ids", "without a founder", "unequal devices", "long uptimes", "grown", "settings changed"]
    {
        assert!(report.contains(age), "{age}: {report}");
    }
}

#[test]
fn the_full_stack_has_long_uptimes_and_the_present_members() {
    let stacked = |mistake| guild(mistake).full_stack_percent(100);
    assert!(violation_of(&stacked(GuildMistake::CountsMillisIn32Bits), "panic").contains("32Bits"));
    let stranded = stacked(GuildMistake::GreetsFounders);
    let has_ages = |seed: &u64| !stranded.plan(*seed).vacant_ids().is_empty();
    let seed = (0..300).filter(has_ages).find(|seed| run(&stranded, *seed).broken.is_some()).unwrap();
    assert_eq!(run(&stacked(GuildMistake::None), seed).broken, None);
}

#[test]
fn no_seed_changes_a_fixed_setting() {
    let fixed = guild(GuildMistake::AssumesOneSetting).fixed_setting("buckets");
    assert_eq!(violations(&fixed, 60).next(), None);
    fails(fixed.directed(), "`buckets` is fixed", |cluster| cluster.change_setting(0, "buckets", 2));
}

#[test]
fn an_assumption_rules_out_only_its_age_and_the_report_says_so() {
    let cases = [
        (GuildMistake::HasTenIds, ConsecutiveIds, "sparse ids"),
        (GuildMistake::AssumesEqualDevices, EqualDevices, "unequal devices"),
        (GuildMistake::AssumesOneDeviceSize, EqualDevices, "unequal devices"),
        (GuildMistake::CountsMillisIn32Bits, ShortUptimes, "long uptimes"),
    ];
    for (mistake, assumption, age) in cases {
        let folder = tempfile::tempdir().unwrap();
        let out = folder.path().to_str().unwrap();
        let protocol = || guild(mistake).allow_warning("no-judges").full_stack_percent(0);
        let mut with_others = protocol();
        for &other in ClusterAssumption::ALL {
            if other != assumption {
                with_others = with_others.assumes(other);
            }
        }
        let failed = command(with_others, "run --jobs 1 --seeds 0..80 --out", out, 1);
        assert!(
            failed.contains(&format!("declare `assumes(ClusterAssumption::{assumption:?})`")),
            "{failed}"
        );

        let mut files =
            std::fs::read_dir(&folder).unwrap().map(|file| file.unwrap().path().display().to_string());
        let bundle = files.find(|file| file.ends_with("-shrunk.repro")).unwrap();
        let refused = command(protocol().assumes(assumption), "replay", &bundle, 2);
        assert!(refused.contains(&format!("it has {age}, and the protocol assumes")), "{refused}");

        let held =
            command(protocol().assumes(assumption), "run --jobs 1 --seeds 0..80 --strict --out", out, 0);
        let untested = held.lines().find(|line| line.starts_with("  not tested")).unwrap();
        assert!(untested.contains(&format!(" {age}, as declared")), "{held}");
    }
}

#[test]
fn a_protocol_may_declare_that_members_stay_unready() {
    let protocol = guild(GuildMistake::TakesOriginForRole).allow_warning("no-judges").full_stack_percent(0);
    assert!(violation_of(&protocol, "readiness").contains("declare `allow_unready_members`"));

    let folder = tempfile::tempdir().unwrap();
    let line = "run --jobs 1 --seeds 0..80 --strict --out";
    let report = command(protocol.allow_unready_members(), line, folder.path().to_str().unwrap(), 0);
    assert!(report.contains("not tested   the full stack, readiness, as declared;"), "{report}");
}

#[test]
fn an_age_is_shrunk_named_and_replayed() {
    for (mistake, words) in [
        (GuildMistake::HasTenIds, "n10)"),
        (GuildMistake::AssumesEqualDevices, "is 2 times as large"),
        (GuildMistake::AssumesOneSetting, "with `--set buckets="),
        (GuildMistake::CountsMillisIn32Bits, "has been up for 5"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let protocol = || guild(mistake).full_stack_percent(0);
        let report =
            command(protocol(), "run --jobs 1 --seeds 0..200 --out", folder.path().to_str().unwrap(), 1);
        assert!(report.contains(words), "{report}");
        let mut files =
            std::fs::read_dir(&folder).unwrap().map(|file| file.unwrap().path().display().to_string());
        let replay =
            command(protocol(), "replay", &files.find(|file| file.ends_with("-shrunk.repro")).unwrap(), 1);
        assert!(replay.contains("recorded the same trace and the same verdict"), "{replay}");
    }
}

#[test]
fn a_script_grows_a_device_and_changes_a_setting() {
    let test = |mistake| guild(mistake).directed();
    test(GuildMistake::None).run(|cluster| {
        cluster.run_for(Duration::from_secs(1));
        let before = cluster.node(1).record();
        cluster.grow(1, 4 << 20);
        cluster.run_for(Duration::from_secs(1));
        cluster.crash(1);
        cluster.change_setting(1, "buckets", 100);
        assert!(!cluster.is_up(1));
        cluster.restart(1);
        cluster.run_for(Duration::from_secs(1));
        let after = cluster.node(1).record();
        assert_eq!(cluster.node(1).stored, before);
        assert!(after.limit > 3 * before.limit && after.buckets == 100, "{after:?}");
        assert_eq!(cluster.node(0).record(), before);
    });
    let report = fails(
        test(GuildMistake::AssumesOneDeviceSize),
        "restarts n1 with its device grown to 2 MiB",
        |cluster| {
            cluster.run_for(Duration::from_secs(1));
            cluster.grow(1, 2 << 20);
        },
    );
    replays(guild(GuildMistake::AssumesOneDeviceSize), &report);
    fails(test(GuildMistake::None), "cannot shrink", |cluster| cluster.grow(0, 1 << 19));
    fails(test(GuildMistake::None), "a multiple of 4 KiB", |cluster| cluster.grow(0, 3_000_000));
    fails(test(GuildMistake::None), "has no setting `size`", |cluster| cluster.change_setting(0, "size", 1));
}
