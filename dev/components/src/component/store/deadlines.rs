//! Relative and absolute deadlines in a group that counts elapsed time (I57).

use super::driver::{
    MILLISECOND, StoreDriver, draw_keys, encoded, pick, require, require_equal, transaction,
};
use seedfast_core::machine::{ChunkedMachine, TimeStep};
use seedfast_core::random::Random;
use seedfast_core::{Duration, WallTime};
use seedfast_kv::{Command, Condition, ExpireIf, Expiry, Limits, Reply, Store};
use seedfast_scenarios::oracles::Verdict;

const HOUR: i64 = 3_600_000;

fn set(key: &[u8], expiry: Expiry) -> Command<'_> {
    Command::Set { key, value: b"", condition: Condition::Always, return_old: false, expiry }
}

/// Begins a slot `nanos` later, in which the wall clock shows `wall` milliseconds.
fn step(driver: &mut StoreDriver, nanos: i64, wall: i64) {
    let wall = WallTime(wall * MILLISECOND);
    driver.time = driver.time.max(wall);
    driver
        .store
        .advance_by(driver.time, TimeStep::new(Duration::from_nanos(nanos.cast_unsigned()), Some(wall)));
}

fn require_ttl(driver: &StoreDriver, key: &str, millis: i64) -> Verdict {
    let reply = driver.query(&encoded(Command::TimeToLive { key: key.as_bytes(), in_seconds: false }));
    require_equal(format!("the time to live of `{key}`"), Reply::decode(&reply), Ok(Reply::Integer(millis)))
}

/// Only absolute deadlines follow the wall clock, also back and through a restore, and no expired key returns.
pub(super) fn steps_of_the_wall_clock(random: &mut Random) -> Verdict {
    let driver = &mut StoreDriver::new(pick(random, &[Store::with_limits, Store::legacy])(Limits::DEFAULT));
    let start = driver.time.0 / MILLISECOND;
    driver.run(set(b"before the upgrade", Expiry::After(20)));
    step(driver, 1 + random.below(999_999) as i64, start);
    driver.run(set(b"relative", Expiry::After(10)));
    driver.run(set(b"absolute", Expiry::At(start + 2 * HOUR)));
    driver.run(set(b"expired", Expiry::At(start + 2)));
    // So many keys expire before that one that its entry may remain.
    let backlog = pick(random, &[0, 0, 0, 1_024]);
    for key in draw_keys(random, backlog, 8) {
        driver.run(set(&key, Expiry::At(start + 1)));
    }

    step(driver, 0, start + HOUR);
    require_ttl(driver, "relative", 10)?;
    require_ttl(driver, "absolute", HOUR)?;
    let mut snapshot = Vec::new();
    driver.store.snapshot(&mut snapshot);
    driver.store = Store::new();
    require(driver.store.restore(&snapshot).is_ok(), "a snapshot with two clocks is refused")?;
    driver.store.rewind(Duration::from_secs(3_600));

    step(driver, 0, start);
    require_ttl(driver, "expired", -2)?;
    driver.run(set(b"new", Expiry::At(start + 500)));
    require_ttl(driver, "new", 500)?;
    driver.delete(b"new");
    step(driver, 10 * MILLISECOND - 1, start);
    require_ttl(driver, "absolute", 2 * HOUR)?;
    require(driver.store.len() == 3, "a relative deadline passes early")?;
    step(driver, MILLISECOND + 1, start);
    require_ttl(driver, "relative", -2)?;
    require_ttl(driver, "before the upgrade", 20)?;
    step(driver, 0, start + HOUR);
    require_ttl(driver, "before the upgrade", 8)
}

/// A deadline needs an agreed time if it is absolute, or if the group counts no elapsed time yet.
pub(super) fn need_of_agreement(random: &mut Random) -> Verdict {
    let (mut store, version) = (Store::new(), pick(random, &[4, 5]));
    store.set_version(version);
    for (expiry, needs) in [(Expiry::Never, false), (Expiry::After(5), version < 5), (Expiry::At(5), true)] {
        for command in
            [set(b"key", expiry), Command::Expire { key: b"key", expiry, condition: ExpireIf::Always }]
        {
            let found = [encoded(command), transaction(None, &[Command::Count, command])]
                .map(|bytes| store.needs_agreed_time(&bytes));
            require_equal(format!("whether {command:?} needs an agreed time"), found, [needs; 2])?;
        }
    }
    Ok(())
}
