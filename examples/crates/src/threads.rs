//! Crates that are built from atomic instructions and spin loops, under preemption: rayon and moka.

use rayon::prelude::*;
use seedfast_host::prelude::*;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

const THREADS: u32 = 3;
const KEYS: u32 = 6;

pub(crate) fn pool() -> Cluster {
    Cluster::new().clients("sums", 1, || {
        for round in 0..4 {
            let sums: Vec<u32> = (0..8).into_par_iter().map(|n| (0..=n).into_par_iter().sum()).collect();
            assert_eq!(sums, [0, 1, 3, 6, 10, 15, 21, 28]);
            std::thread::sleep(Duration::from_millis(round));
        }
    })
}

pub(crate) fn cache() -> Cluster {
    Cluster::new().clients("cache", 1, || {
        let (cache, loads) = (moka::sync::Cache::new(100), AtomicU32::new(0));
        let count = |key: u32| {
            cache.get_with(key, || loads.fetch_add(1, Relaxed));
            cache.entry(KEYS).and_upsert_with(|entry| entry.map_or(0, |entry| entry.into_value()) + 1);
        };
        std::thread::scope(|scope| (0..THREADS).for_each(|_| _ = scope.spawn(|| (0..KEYS).for_each(count))));
        assert_eq!(loads.load(Relaxed), KEYS, "each key is loaded once");
        assert_eq!(cache.get(&KEYS), Some(THREADS * KEYS), "no increment is lost");
    })
}
