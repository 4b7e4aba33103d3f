//! What a store retains of its history: revisions for `WATCH`, a clock, a digest that distinguishes states, and no
//! memory of replaced values.

use super::driver::{
    MILLISECOND, StoreDriver, draw_keys, encoded, pick, require, require_equal, transaction,
};
use super::format::group_of;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::random::Random;
use seedfast_kv::{Command, Limits, Store};
use seedfast_scenarios::oracles::Verdict;
use seedfast_sim::BTreeMap;

/// Checks that every kind of change aborts the watches before it and no others, also after a flush or a restart.
pub(super) fn watches(random: &mut Random) -> Verdict {
    let changes: [fn(&mut StoreDriver, &[u8]); 5] = [
        |driver, key| driver.set(key, b""),
        |driver, key| driver.delete(key),
        |driver, key| driver.expire(key, 0),
        |driver, _| driver.advance(MILLISECOND),
        |driver, _| driver.run(Command::Flush),
    ];
    for change in changes {
        let keys = draw_keys(random, 5, 8);
        let (absent, present, key) = (&keys[0], &keys[1..], &keys[1]);
        let mut driver =
            StoreDriver::new(pick(random, &[Store::with_limits, Store::legacy])(Limits::DEFAULT));
        present.iter().for_each(|key| driver.set(key, b""));
        driver.expire(key, 1);
        let since = driver.revision();
        driver.judge_watch("an unchanged key", since, key, false)?;
        change(&mut driver, key);
        driver.judge_watch("a key since its change", driver.revision(), key, false)?;
        if random.below(2) == 0 {
            driver.run(Command::Flush);
        }
        if random.below(2) == 0 {
            driver.restart()?;
        }
        driver.judge_watch("a changed key", since, key, true)?;
        if present.iter().all(|key| group_of(key) != group_of(absent)) {
            driver.judge_watch("a key that never existed", since, absent, false)?;
        }
    }
    Ok(())
}

/// Checks that a read waits for a slot exactly if that slot changes its reply.
pub(super) fn reads_near_a_deadline(random: &mut Random) -> Verdict {
    let (keys, millis) = (draw_keys(random, 2, 8), 1 + random.below(3) as i64);
    let mut driver = StoreDriver::with_keys(&keys, b"");
    driver.expire(&keys[0], millis);
    let mut queries = Vec::new();
    for key in &keys {
        let reads = [Command::Get { key }, Command::TimeToLive { key, in_seconds: false }, Command::Count];
        queries.extend(reads.into_iter().flat_map(|read| [encoded(read), transaction(None, &[read])]));
        queries.push(transaction(Some((driver.revision(), key)), &[]));
    }
    for nanos in [0, millis * MILLISECOND - 1, millis * MILLISECOND] {
        let mut later = driver.clone();
        later.advance(nanos);
        for query in &queries {
            require_equal(
                format_args!("whether {:?} waits for a slot", Command::decode(query)),
                driver.store.is_outdated(later.time, Some(query)),
                driver.query(query) != later.query(query),
            )?;
        }
    }
    Ok(())
}

/// Checks that a legacy store has no history until its migration, which changes no other store.
pub(super) fn migration(random: &mut Random) -> Verdict {
    let key = random.next().to_le_bytes();
    let mut legacy = StoreDriver::new(Store::legacy(Limits::DEFAULT));
    let empty = legacy.store.digest();
    legacy.set(&key, b"");
    legacy.judge_watch("a key without revisions", 0, &key, true)?;
    legacy.delete(&key);
    require_equal("the digest of an emptied legacy store", legacy.store.digest(), empty)?;
    legacy.store.migrate();
    legacy.set(&key, b"");
    require_equal("the revision after a migration and a change", legacy.revision(), 1)?;
    for mut store in [legacy.store, Store::new()] {
        let before = (store.is_legacy(), store.digest());
        store.migrate();
        require((store.is_legacy(), store.digest()) == before, "a migration changes a store with revisions")?;
    }
    Ok(())
}

/// Checks that states which differ in one detail have different digests.
pub(super) fn digests(random: &mut Random) -> Verdict {
    let value = vec![b'v'; 2 + random.below(4_000) as usize];
    let mut other = value.clone();
    other[random.below(value.len() as u64) as usize] ^= 1 << random.below(8);
    let changes: [&dyn Fn(&mut StoreDriver); 14] = [
        &|_| {},
        &|driver| driver.advance(1),
        &|driver| driver.set(b"a", b""),
        &|driver| driver.set(b"c", &value),
        &|driver| driver.set(b"c", &other),
        &|driver| driver.set(b"d", &value),
        &|driver| driver.push(b"c", &[&value]),
        &|driver| driver.push(b"c", &[&other]),
        &|driver| driver.push(b"c", &[&value[..1], &value[1..]]),
        &|driver| driver.push(b"c", &[&value, &other]),
        &|driver| driver.push(b"c", &[&other, &value]),
        &|driver| driver.expire(b"a", 1),
        &|driver| driver.expire(b"a", 2),
        &|driver| driver.delete(b"a"),
    ];
    let mut base = StoreDriver::with_keys(&[b"a".into(), b"b".into()], b"");
    // The clock is part of the state only while a key has a deadline.
    base.expire(b"b", 1);
    let mut seen = BTreeMap::new();
    changes.iter().enumerate().try_for_each(|(index, change)| {
        let mut driver = base.clone();
        change(&mut driver);
        let first = *seen.entry(driver.store.digest()).or_insert(index);
        require(first == index, &format!("the different states {first} and {index} have the same digest"))
    })
}

/// Replaces a string by ever shorter ones. The audit bounds the memory that each retains.
pub(super) fn shrinking_string(random: &mut Random) -> Verdict {
    let (mut driver, value) = (StoreDriver::new(Store::new()), vec![b'v'; 64 + random.below(100) as usize]);
    (0..=value.len()).rev().try_for_each(|length| {
        driver.set(b"key", &value[..length]);
        require(driver.store.audit(), "a store fails its audit after a string has become shorter")
    })
}
