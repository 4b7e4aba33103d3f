//! Expiry and flushes of more keys than one slot frees (`docs/operating/commands.md`). The keys are gone at once, the
//! work of a slot is bounded, and an idle leader proposes slots until all memory is free.

use super::driver::{MILLISECOND, StoreDriver, draw_keys, encoded, pick, require, require_equal};
use seedfast_core::WallTime;
use seedfast_core::machine::{Chunk, ChunkedMachine};
use seedfast_core::random::Random;
use seedfast_kv::{Command, Limits, Store};
use seedfast_scenarios::client::commands::CommandScope;
use seedfast_scenarios::oracles::Verdict;

/// The number of expired keys that a slot frees.
const EXPIRED_KEYS: usize = 1_024;
/// The number of flushed keys that a slot frees, and the size of their values at which it stops earlier.
const FLUSHED_KEYS: usize = 8_192;
const FLUSHED_BYTES: usize = 16 << 20;

/// Checks that commands cannot distinguish expired keys that are not freed yet from absent ones.
pub(super) fn mass_expiry(random: &mut Random) -> Verdict {
    let scope = CommandScope { prefix: "k", keys: 90, longest: 100, large_percent: 0, wild: true };
    let count = EXPIRED_KEYS + 1 + random.below(40) as usize;
    let oldest = draw_keys(random, count, 8);
    let mut driver = StoreDriver::with_keys(&oldest, b"");
    // With an earlier deadline these are freed first. With the same one, no key is past its deadline.
    let lead = random.below(2) as i64;
    oldest.iter().for_each(|key| driver.expire(key, 2 - lead));
    let named: Vec<Vec<u8>> = (0..scope.keys).map(|number| format!("k{number}").into_bytes()).collect();
    for key in &named {
        driver.set(key, b"7");
        driver.expire(key, 2);
    }
    let (since, left) = (driver.revision(), driver.store.len() - EXPIRED_KEYS);
    require(!driver.has_work(), "a store requests a slot before a key expires")?;
    driver.advance(2 * MILLISECOND);
    if random.below(2) == 0 {
        driver.restart()?;
    }
    named.iter().try_for_each(|key| driver.judge_watch("an expired key", since, key, true))?;
    require_equal("expired keys after one slot", driver.store.len(), left)?;
    let is_reported = driver.store.is_outdated(WallTime(0), None);
    require(is_reported, "a leader whose clock is behind does not free expired keys")?;

    let mut freed = StoreDriver { store: Store::new(), time: driver.time };
    for driver in [&mut driver, &mut freed] {
        driver.set(b"later", b"");
        driver.expire(b"later", 1);
    }
    require_equal("expired keys after a new deadline", driver.store.len() - 1, left - 1)?;
    for fresh in 0..200 {
        let listing = encoded(Command::Keys { pattern: b"*" });
        let bytes = if fresh % 50 == 0 { listing } else { scope.small(random, fresh).payload };
        let command = Command::decode(&bytes);
        if !matches!(command, Ok(Command::Count | Command::Revision)) {
            let what = format_args!("the reply to {command:?} among expired keys");
            require_equal(what, driver.apply(&bytes), freed.apply(&bytes))?;
        }
    }
    driver.advance(1);
    require_equal("the size after a mass expiry", driver.store.bytes(), freed.store.bytes())?;
    require(driver.store.audit() && !driver.has_work(), "expired keys are not freed completely")
}

/// Flushes a store, and checks the number of further slots that it requests.
fn judge_flush(mut driver: StoreDriver, slots: usize) -> Verdict {
    driver.run(Command::Flush);
    require(driver.store.is_empty() && driver.store.bytes() == 0, "a flush leaves keys")?;
    for _ in 0..slots {
        require(driver.has_work(), "a slot frees more flushed keys than it may")?;
        driver.advance(1);
    }
    require(!driver.has_work(), "a slot frees fewer flushed keys than it has to")?;
    driver.restart()
}

pub(super) fn flush_of_many_keys(random: &mut Random) -> Verdict {
    judge_flush(StoreDriver::with_keys(&draw_keys(random, FLUSHED_KEYS - 1, 8), b""), 0)?;
    judge_flush(StoreDriver::with_keys(&draw_keys(random, 2 * FLUSHED_KEYS + 1, 8), b""), 2)
}

pub(super) fn flush_of_large_values(random: &mut Random) -> Verdict {
    let value = vec![b'v'; Limits::DEFAULT.value];
    judge_flush(StoreDriver::with_keys(&draw_keys(random, FLUSHED_BYTES / value.len() + 1, 8), &value), 1)
}

/// Checks that flushed keys which a snapshot needs are left to later slots, however the freeze ends.
pub(super) fn flush_during_a_snapshot(random: &mut Random) -> Verdict {
    let mut driver = StoreDriver::with_keys(&draw_keys(random, 4, 8), b"");
    driver.store.freeze();
    driver.run(Command::Flush);
    require(!driver.has_work(), "a store requests a slot to free keys that a snapshot needs")?;
    let complete = |store: &mut Store| while store.chunk(100, &mut Vec::new()) == Chunk::More {};
    pick(random, &[Store::thaw, Store::freeze, complete])(&mut driver.store);
    require(driver.has_work(), "the end of a freeze does not leave its flushed keys to later slots")?;
    driver.advance(1);
    require(!driver.has_work(), "the flushed keys of a snapshot are not freed")
}
