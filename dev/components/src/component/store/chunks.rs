//! Snapshots in chunks of a few bytes, so that commands meet the walk at every offset of an entry.

use super::driver::{MILLISECOND, StoreDriver, draw_keys, require, require_equal};
use seedfast_core::machine::{Chunk, ChunkedMachine};
use seedfast_core::random::Random;
use seedfast_kv::{Command, Limits, Store};
use seedfast_scenarios::oracles::Verdict;

/// Checks that no change reaches a frozen state, and that chunks are full as long as no new key has to be skipped.
pub(super) fn changes_between_chunks(random: &mut Random) -> Verdict {
    for store in [Store::new(), Store::legacy(Limits::DEFAULT)] {
        let (keys, mut driver) = (draw_keys(random, 4, 8), StoreDriver::new(store));
        keys.iter().for_each(|key| driver.set(key, &key[..random.below(9) as usize]));
        let (expected, mut written) = (driver.snapshot(), Vec::new());
        let most = 1 + random.below(5) as usize;
        driver.store.freeze();
        for piece in expected.chunks(most) {
            let key = &keys[random.below(4) as usize];
            match random.below(100) {
                0 => driver.run(Command::Flush),
                1..5 => driver.expire(key, 1),
                5..15 => driver.advance(MILLISECOND),
                15..35 => driver.delete(key),
                35..55 => driver.push(key, &[key]),
                _ => driver.set(key, b"changed"),
            }
            let start = written.len();
            let is_last = driver.store.chunk(most, &mut written) == Chunk::Last;
            require_equal("a chunk of a snapshot", &written[start..], piece)?;
            require_equal("whether a chunk is the last one", is_last, written.len() == expected.len())?;
        }
    }
    Ok(())
}

/// Checks that the size of a chunk also bounds the number of keys that it skips because they are newer than the freeze.
pub(super) fn skipped_keys(random: &mut Random) -> Verdict {
    let mut driver = StoreDriver::new(Store::new());
    let most = driver.snapshot().len() + random.below(50) as usize;
    driver.store.freeze();
    draw_keys(random, most, 8).iter().for_each(|key| driver.set(key, b""));
    require(
        driver.store.chunk(most, &mut Vec::new()) == Chunk::More,
        "a chunk skips more keys than it has bytes",
    )
}
