//! Bugs in a state machine, and the judge that reports each.

use crate::{balance, short_torture, transfer};
use example_bank::Bank;
use seedfast::Replicated;
use seedfast_core::WallTime;
use seedfast_core::codec::Malformed;
use seedfast_core::machine::StateMachine;
use seedfast_torture::TortureError;
use std::sync::atomic::{AtomicU64, Ordering};

const SNAPSHOT_OMITS_AN_ACCOUNT: u8 = 0;
const SNAPSHOT_AND_DIGEST_OMIT_THE_COUNT: u8 = 1;
const REPLY_HAS_A_GLOBAL_COUNTER: u8 = 2;
const TRANSFER_TO_SELF_CREATES_MONEY: u8 = 3;
const RESTORE_REFUSES_AN_EMPTY_ACCOUNT: u8 = 4;
const PANICS_ON_AN_INVALID_COMMAND: u8 = 5;
const LENGTH_IS_UNDERSTATED: u8 = 6;

/// A bank with one bug, and a count of its commands.
struct Buggy<const BUG: u8>(Bank, u64);

impl<const BUG: u8> StateMachine for Buggy<BUG> {
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        static RECEIPTS: AtomicU64 = AtomicU64::new(0);
        self.0.apply(time, command, reply);
        self.1 += 1;
        match BUG {
            SNAPSHOT_AND_DIGEST_OMIT_THE_COUNT => reply.extend(self.1.to_string().bytes()),
            REPLY_HAS_A_GLOBAL_COUNTER => {
                reply.extend(RECEIPTS.fetch_add(1, Ordering::Relaxed).to_string().bytes())
            }
            TRANSFER_TO_SELF_CREATES_MONEY if command.starts_with(b"transfer 3 3") => self.0.0[3] += 1,
            PANICS_ON_AN_INVALID_COMMAND => assert!(reply != b"invalid", "a command cannot be parsed"),
            _ => {}
        }
    }

    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        self.0.query(query, reply);
    }

    fn snapshot(&self, bytes: &mut Vec<u8>) {
        let mut saved = Bank(self.0.0);
        if BUG == SNAPSHOT_OMITS_AN_ACCOUNT {
            saved.0[7] = Bank::OPENING.0[7];
        }
        saved.snapshot(bytes);
    }

    fn restore(bytes: &[u8]) -> Result<Self, Malformed> {
        let bank = Bank::restore(bytes)?;
        if BUG == RESTORE_REFUSES_AN_EMPTY_ACCOUNT && bank.0.contains(&0) {
            return Err(Malformed);
        }
        Ok(Buggy(bank, 0))
    }

    fn digest(&self) -> u64 {
        self.0.digest()
    }

    fn snapshot_len(&self) -> Option<u64> {
        (BUG == LENGTH_IS_UNDERSTATED).then_some(8)
    }
}

fn buggy<const BUG: u8>() -> Replicated<Buggy<BUG>> {
    Replicated::new("buggy", || Buggy(Bank::OPENING, 0), transfer, balance)
        .invariant("money is conserved", |buggy| buggy.0.0.iter().sum::<u64>() == 800)
}

#[test]
#[should_panic(expected = "is restored to a state with another digest")]
fn a_snapshot_that_leaves_out_a_field_is_caught() {
    seedfast::check(buggy::<SNAPSHOT_OMITS_AN_ACCOUNT>()).run();
}

#[test]
#[should_panic(expected = "its snapshot leaves out a part of the state")]
fn a_field_that_the_digest_leaves_out_too_is_caught() {
    seedfast::check(buggy::<SNAPSHOT_AND_DIGEST_OMIT_THE_COUNT>()).run();
}

#[test]
#[should_panic(expected = "the machine is not deterministic")]
fn a_nondeterministic_apply_is_caught() {
    seedfast::check(buggy::<REPLY_HAS_A_GLOBAL_COUNTER>()).run();
}

#[test]
#[should_panic(expected = "money is conserved  it does not hold after \"transfer 3 3")]
fn a_broken_invariant_is_caught() {
    seedfast::check(buggy::<TRANSFER_TO_SELF_CREATES_MONEY>()).run();
}

#[test]
#[should_panic(expected = "is refused by `restore`")]
fn a_snapshot_that_cannot_be_restored_is_caught() {
    seedfast::check(buggy::<RESTORE_REFUSES_AN_EMPTY_ACCOUNT>()).run();
}

#[test]
#[should_panic(expected = "I48")]
fn an_understated_length_is_caught() {
    seedfast::check(buggy::<LENGTH_IS_UNDERSTATED>()).run();
}

#[test]
#[should_panic(expected = "a command cannot be parsed")]
fn a_panic_on_an_invalid_command_is_caught() {
    seedfast::check(buggy::<PANICS_ON_AN_INVALID_COMMAND>()).run();
}

#[test]
#[should_panic(expected = "money is conserved was violated")]
fn a_story_checks_the_invariants() {
    let mut story = buggy::<TRANSFER_TO_SELF_CREATES_MONEY>().story(3);
    story.until_leader(0);
    story.propose("transfer 3 3 1", 0);
    story.reply();
}

#[test]
fn the_torture_detects_replies_that_differ_from_the_machine() {
    let settings = short_torture("differs", 0);
    let richer = Replicated::new("richer", || Bank([101; 8]), transfer, balance);
    let result = seedfast_torture::machine(&settings, env!("CARGO_BIN_EXE_bank"), &richer);
    assert!(matches!(&result, Err(TortureError::Failed(why)) if why.starts_with("I14")), "{result:?}");
    std::fs::remove_dir_all(settings.out).expect("the evidence was kept");
}
