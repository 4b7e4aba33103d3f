//! Comparisons and transactions of version 4, in a store whose limit is kept near its size (I49).

use super::driver::{MILLISECOND, StoreDriver, encoded, pick, require_equal};
use super::relations;
use crate::client::commands::CommandScope;
use crate::oracles::Verdict;
use crate::oracles::model::StoreModel;
use crate::oracles::transactions::judge_space;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::random::Random;
use seedfast_core::{Duration, WallTime};
use seedfast_kv::{Command, Limits, Store};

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
