//! Tests of the explorer itself: it finds a violation when the demand is too strict, its text formats round-trip, and
//! it is deterministic. `cargo xtask bugs` measures whether it finds planted bugs in the journal.

use seedfast_components::explore::case::FORMAT;
use seedfast_components::explore::generate::{drawn, named};
use seedfast_components::explore::sequence::{Op, Sequence, Shape};
use seedfast_components::explore::strike::Strike;
use seedfast_components::explore::{
    Crash, CrashCase, CrashViolation, Explorer, ExplorerTally, Limits, shrink,
};
use seedfast_crash_images::{Choice, CrashModel};

const MODELS: [CrashModel; 4] =
    [CrashModel::Relaxed8, CrashModel::Px86, CrashModel::Eadr, CrashModel::Sectors];

/// Limits that are small enough for a test.
fn limits() -> Limits {
    Limits { images: 3_000, ..Limits::default() }
}

fn explore(sequence: &Sequence) -> (Result<(), CrashViolation>, ExplorerTally) {
    let mut explorer = Explorer::new(limits());
    let result = explorer.explore(sequence);
    (result, explorer.take_tally())
}

#[test]
fn the_journal_passes_on_every_device_model() {
    for model in MODELS {
        let mut total = ExplorerTally::default();
        for sequence in named(model).into_iter().chain((0..6).map(|seed| drawn(model, seed))) {
            let (result, tally) = explore(&sequence);
            if let Err(violation) = result {
                panic!("{}", CrashCase::of(&sequence, &violation));
            }
            total.add(&tally);
        }
        assert!(total.images > 20 && total.nested > 20 && total.strikes > 1000, "{model:?}: {total:?}");
        assert!(total.rows.iter().any(|times| *times > 0));
        assert!(total.refused > 0, "no strike was ever refused: {total:?}");
    }
}

/// The records of this sequence need more than three bursts.
#[test]
fn damage_waits_until_the_journal_is_idle() {
    assert!(Explorer::new(Limits::default()).explore(&drawn(CrashModel::Eadr, 81_436_478_026_773)).is_ok());
}

#[test]
fn a_reused_explorer_gives_the_same_counters_as_a_new_one() {
    for model in [CrashModel::Relaxed8, CrashModel::Sectors] {
        let sequence = drawn(model, 11);
        let mut warm = Explorer::new(limits());
        for seed in 0..4 {
            assert!(warm.explore(&drawn(MODELS[seed as usize], seed)).is_ok());
        }
        warm.take_tally();
        assert!(warm.explore(&sequence).is_ok());
        assert_eq!(warm.take_tally(), explore(&sequence).1);
    }
}

#[test]
fn sequences_and_cases_round_trip_through_text() {
    let mut ops = 0;
    for model in MODELS {
        for sequence in named(model).into_iter().chain((0..60).map(|seed| drawn(model, seed))) {
            let path = vec![
                Crash::Process { point: 7, draw: 3 },
                Crash::Power {
                    point: 4,
                    kept: vec![Choice { at: 64, version: 2 }, Choice { at: 0, version: 1 }],
                },
                Crash::Power { point: 9, kept: vec![] },
                Crash::Strike { after: 2, strike: Strike::Flip { at: 9, bit: 7 } },
                Crash::Strike { after: 3, strike: Strike::Wipe { at: 512, from: 2048 } },
            ];
            ops += sequence.ops.len();
            let case = CrashCase { sequence, path, broken: "J1".to_owned(), what: "seen: this".to_owned() };
            assert_eq!(case.to_string().parse(), Ok(case.clone()));
        }
    }
    assert!(ops > 1000);
    let bad = |text: &str| text.parse::<CrashCase>().expect_err("the text is invalid");
    assert_eq!(bad("hello"), "line 1 is not `seedfast explore journal, format 1`");
    let with = |line: &str| bad(&format!("{}\nshape: {}\n{line}\n", FORMAT, Shape::disk()));
    assert_eq!(with("op: fly"), "line 3: `fly` is not an operation");
    assert_eq!(with("op: run far"), "line 3: `far` is not a number in range");
    assert_eq!(with("crash: power point 3 kept x"), "line 3: `x` is not a unit; write OFFSET/VERSION");
    assert_eq!(bad(FORMAT), "the line `shape: ...` is missing");
}

#[test]
fn a_shrunk_case_replays_to_the_same_violation() {
    // A record counts as acknowledged as soon as it is appended, so any crash before the sync loses acknowledged data.
    let strict = Limits { too_strict: true, strikes: false, ..limits() };
    for model in [CrashModel::Relaxed8, CrashModel::Px86, CrashModel::Sectors] {
        let sequence = drawn(model, 3);
        let violation = Explorer::new(strict).explore(&sequence).expect_err("the demand is too strict");
        let case = CrashCase::of(&sequence, &violation);
        assert_eq!(case.broken, "J1", "{case}");
        let small = shrink::shrink(&case, strict, 1000);
        assert!(small.sequence.ops.len() <= 3, "an append, a burst and a step are enough: {small}");
        assert!(matches!(&small.path[..], [.., Crash::Power { kept, .. }] if kept.is_empty()), "{small}");
        let read: CrashCase = small.to_string().parse().expect("the case was just written");
        let again = read.replay(strict).expect("the case has a violation");
        assert_eq!((again.wrong.rule.to_string(), again.wrong.what), (small.broken, small.what));
        assert_eq!(read.replay(limits()), None, "the path violates no normal rule");
    }
}

#[test]
fn a_replayed_path_injects_only_its_own_crashes() {
    let sequence = drawn(CrashModel::Sectors, 3);
    let rests =
        sequence.ops.iter().position(|op| *op == Op::Settle).expect("the sequence has a settle") as u64 + 1;
    let strike = Strike::Poison { at: 0 };
    let mut explorer = Explorer::new(limits());
    assert!(explorer.replay(&sequence, &[Crash::Strike { after: rests, strike }]).is_ok());
    let tally = explorer.take_tally();
    assert_eq!((tally.strikes, tally.images, tally.nested), (1, 0, 0));
    assert!(explorer.replay(&sequence, &[Crash::Process { point: 5, draw: 1 }]).is_ok());
    let tally = explorer.take_tally();
    assert_eq!((tally.strikes, tally.images, tally.nested), (0, 0, 1));
}
