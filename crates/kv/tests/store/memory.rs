//! The memory that a store needs for each key is within the bound that `Limits::total` and `docs/operating/server.md` state.

use allocation_counter::measure;
use seedfast_core::WallTime;
use seedfast_core::machine::ChunkedMachine;
use seedfast_kv::{Command, Store};

/// With this number of keys the hash tables are less than half full, so that a key takes almost as much as it can.
const KEYS: usize = 245_000;

#[test]
fn a_key_takes_up_to_250_bytes_more_than_the_store_counts() {
    let mut store = Store::new();
    let taken = measure(|| {
        let mut reply = Vec::new();
        for number in 0..KEYS {
            reply.clear();
            store.execute(&Command::set(&number.to_le_bytes(), b"value"), &mut reply);
        }
    });
    // The allocator needs the rest: it rounds up the key and the value.
    let more = (taken.bytes_current as usize - store.bytes()) / KEYS;
    assert!((150..220).contains(&more), "{more} bytes for each key");
}

#[test]
fn the_slots_after_a_flush_free_its_entries_a_part_at_a_time() {
    let (mut store, mut slots) = (Store::new(), 0);
    let taken = measure(|| {
        (0..40_000_u32)
            .for_each(|key| store.execute(&Command::set(&key.to_le_bytes(), b"v"), &mut Vec::new()));
        store.execute(&Command::Flush, &mut Vec::new());
        // The leader proposes a slot for as long as this holds.
        while store.is_outdated(WallTime(slots), None) {
            slots += 1;
            store.advance(WallTime(slots));
        }
    });
    assert!((2..10).contains(&slots), "{slots} slots");
    assert!(taken.bytes_current < 64 << 10, "{} bytes are left", taken.bytes_current);
}
