//! The bank under every fault, in a story, and as real processes. [`planted`] shows that bugs would be found.

mod planted;
mod replies;
mod served;

use example_bank::Bank;
use seedfast::Replicated;
use seedfast::story::StorySettings;
use seedfast_core::random::Random;
use seedfast_torture::{Extent, TortureResult, TortureSettings};
use std::path::PathBuf;

fn transfer(random: &mut Random) -> String {
    format!("transfer {} {} {}", random.below(8), random.below(8), random.below(120))
}

fn balance(random: &mut Random) -> String {
    format!("balance {}", random.below(8))
}

fn bank() -> Replicated<Bank> {
    Replicated::new("bank", || Bank::OPENING, transfer, balance)
        .invariant("money is conserved", |bank| bank.0.iter().sum::<u64>() == 800)
}

#[seedfast::test(seeds = 40)]
fn the_bank_survives_every_fault() -> Replicated<Bank> {
    bank()
}

#[test]
fn a_transfer_that_is_retried_at_the_next_leader_takes_effect_once() {
    let mut story = bank().story(3);
    story.until_leader(0);
    story.propose("transfer 0 1 30", 0);
    assert_eq!(story.reply(), b"ok");
    story.cut(&[&[0], &[1, 2]]);
    story.until_leader(2);
    story.retry("transfer 0 1 30", 2);
    assert_eq!(story.reply(), b"ok");
    story.query("balance 1", 2);
    assert_eq!(story.reply(), b"130");
}

#[test]
fn a_replica_that_lags_gets_the_balances_from_a_snapshot() {
    let settings = StorySettings { snapshot_slots: Some(4), ..StorySettings::default() };
    let mut story = bank().story_with_settings(3, 1, settings);
    story.until_leader(0);
    story.cut(&[&[0, 1], &[2]]);
    for amount in 1..=10 {
        story.propose(format!("transfer 0 1 {amount}"), 0);
        assert_eq!(story.reply(), b"ok");
    }
    story.mend();
    story.until_step(2, "installs a snapshot");
    story.advance_millis(500);
    story.cut(&[&[0], &[1, 2]]);
    story.until_leader(2);
    story.query("balance 1", 2);
    assert_eq!(story.reply(), b"155");
}

/// Returns an empty directory for one test.
fn directory(test: &str) -> PathBuf {
    let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("bank").join(test);
    let _ = std::fs::remove_dir_all(&path);
    path
}

/// Returns the settings of a torture of a few rounds without faults of disks.
fn short_torture(test: &str, rounds: u64) -> TortureSettings {
    TortureSettings { extent: Extent::Rounds(rounds), disks: false, ..TortureSettings::new(directory(test)) }
}

#[test]
fn real_processes_survive_kills_and_cut_links() -> TortureResult {
    let settings = short_torture("torture", 3);
    seedfast_torture::machine(&settings, env!("CARGO_BIN_EXE_bank"), &bank())
}

#[test]
#[ignore = "takes more than a minute"]
fn a_long_torture_passes_and_would_detect_lost_writes() -> TortureResult {
    let (settings, binary) = (TortureSettings::new(directory("long")), env!("CARGO_BIN_EXE_bank"));
    seedfast_torture::self_test(&settings, binary.as_ref(), Some(bank().machine()))?;
    seedfast_torture::machine(&settings, binary, &bank())
}
