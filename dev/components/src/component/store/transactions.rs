//! Comparisons and transactions of version 4, in a store whose limit is kept near its size (I49).

use super::driver::{MILLISECOND, StoreDriver, encoded, pick, require_equal, transaction};
use super::relations;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::random::Random;
use seedfast_core::{Duration, WallTime};
use seedfast_kv::{Command, Error, Limits, Reply, Store};
use seedfast_scenarios::client::commands::CommandScope;
use seedfast_scenarios::oracles::Verdict;
use seedfast_scenarios::oracles::model::StoreModel;
use seedfast_scenarios::oracles::transactions::judge_space;

const KEYS: u64 = 6;

pub(super) fn near_the_limit(random: &mut Random, commands: u64) -> Verdict {
    let scope = CommandScope { prefix: "k", keys: KEYS, longest: 4_000, large_percent: 0, wild: true };
    let (mut driver, mut model) = (StoreDriver::new(Store::new()), StoreModel::default());
    driver.store.set_version(4);
    for fresh in 0..commands {
        driver.advance(random.below(40) as i64 * MILLISECOND);
        model.advance(driver.time);
        let room = pick(random, &[1, 10, 60, 200]);
        let total = driver.store.bytes() + random.below(room) as usize;
        let list = pick(random, &[30, Limits::DEFAULT.list]);
        driver.set_limits(Limits {
            total,
            list,
            reply: pick(random, &[20, 1 << 20, 1 << 20]),
            ..Limits::DEFAULT
        });
        let command = match random.below(4) {
            0 => scope.draw(random, fresh).payload,
            1 if driver.store.limits().reply > 20 => scope.on_all_keys(random, fresh, true).payload,
            _ => scope.comparing(random, fresh).payload,
        };
        let reply = driver.apply(&command);
        let named = Command::decode(&command);
        require_equal(format_args!("the model after {named:?}"), model.execute(&command, &reply), Ok(()))?;
        require_equal(format_args!("the size after {named:?}"), driver.store.bytes(), model.bytes())?;
        judge_space(&driver.store, 4, 0, &command, &reply)?;
        if matches!(named, Ok(Command::Digest { .. } | Command::DeleteIf { .. } | Command::Set { .. })) {
            let later = WallTime(driver.time.0 + 500 * MILLISECOND);
            relations::judge_query(&driver.store, &model, later, &command, &reply)?;
        }
    }
    driver.set_limits(Limits::DEFAULT);
    rewind(driver, random)
}

/// A key or a value that is too long refuses the whole transaction. Any other error concerns only its own command.
pub(super) fn failing_parts(_: &mut Random) -> Verdict {
    let mut driver = StoreDriver::new(Store::with_limits(Limits { key: 8, value: 30, ..Limits::DEFAULT }));
    driver.store.set_version(4);
    let (key, long) = (&b"key"[..], &[b'1'; 31][..]);
    let elements = [long];
    for (value, failing, error) in [
        (&long[..1], Command::set(long, b""), Error::TooLarge),
        (&long[..1], Command::set(key, long), Error::TooLarge),
        (&long[..1], Command::IncrementBy { key: long, by: 1 }, Error::TooLarge),
        (&long[..1], Command::Append { key: long, suffix: b"" }, Error::TooLarge),
        (&long[..1], Command::PushRight { key: b"list", elements: elements[..].into() }, Error::TooLarge),
        (&long[..30], Command::Append { key, suffix: b"1" }, Error::TooLarge),
        (&long[..1], Command::IncrementBy { key, by: i64::MAX }, Error::Overflow),
        (&long[..20], Command::IncrementBy { key, by: 1 }, Error::NotAnInteger),
        (&long[..21], Command::IncrementBy { key, by: 1 }, Error::NotAnInteger),
        (&long[..0], Command::IncrementBy { key, by: 1 }, Error::NotAnInteger),
    ] {
        driver.delete(key);
        let reply = driver.apply(&transaction(None, &[Command::set(key, value), failing]));
        let right = match error {
            Error::TooLarge => (Ok(Reply::Error(error)), 0),
            _ => (Ok(Reply::Several(vec![Reply::Ok, Reply::Error(error)])), 1),
        };
        require_equal(
            format_args!("the reply and the keys after {failing:?}"),
            (Reply::decode(&reply), driver.store.len()),
            right,
        )?;
    }
    Ok(())
}

/// A store whose time is set back keeps every time to live, also through a snapshot.
fn rewind(mut driver: StoreDriver, random: &mut Random) -> Verdict {
    let times = |driver: &StoreDriver| {
        let time = |key: String| {
            driver.query(&encoded(Command::TimeToLive { key: key.as_bytes(), in_seconds: false }))
        };
        Vec::from_iter((0..KEYS).map(|number| time(format!("k{number}"))))
    };
    let (before, by) = (times(&driver), random.below(1 << 55));
    require_equal(
        "whether a store rewinds",
        driver.store.rewind(Duration::from_nanos(by)) && driver.store.audit(),
        true,
    )?;
    driver.restart()?;
    driver.advance(-by.cast_signed());
    require_equal("the times to live after a rewind", times(&driver), before)
}
