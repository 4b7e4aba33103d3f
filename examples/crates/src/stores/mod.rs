//! One workload and one audit for every storage engine.
//!
//! Transaction `n` sets `head` to `n` and replaces two values. The state after `n` transactions is a function of `n`, so
//! a restart can check all of it. A judge checks that `head` never falls behind an acknowledgement.

mod engines;
mod sys_lmdb;

pub use engines::{Fjall, Lmdb, Okaywal, Redb, Sqlite};

use crate::Result;
use seedfast_host::prelude::*;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;

const KEYS: u64 = 12;
const COMMITS_PER_START: u64 = 25;

/// The keys and values of a transaction.
pub type Writes = [(String, Vec<u8>); 3];

/// A storage engine.
pub trait Engine: Sized + 'static {
    /// Opens or creates a store in a directory that exists.
    fn open(directory: &Path) -> Result<Self>;
    /// Returns when the writes are durable, atomically.
    fn commit(&mut self, writes: &Writes) -> Result;
    /// Reads a value.
    fn get(&mut self, key: &str) -> Result<Option<Vec<u8>>>;
}

/// Returns the writes of transaction `n`.
pub fn transaction(n: u64) -> Writes {
    let value = |length: u64| format!("<{n:06}>").repeat(length as usize).into_bytes();
    [
        (format!("k{}", n % KEYS), value(1 + n * 7 % 20)),
        (format!("k{}", (n + 5) % KEYS), value(1 + n * 131 % 700)),
        ("head".into(), n.to_string().into_bytes()),
    ]
}

/// Returns the number of the last transaction, and panics unless all values belong to it.
pub fn audit(store: &mut impl Engine) -> Result<u64> {
    let head: u64 = match store.get("head")? {
        Some(text) => String::from_utf8(text)?.parse()?,
        None => 0,
    };
    let expected: BTreeMap<_, _> = (head.saturating_sub(KEYS) + 1..=head).flat_map(transaction).collect();
    for key in (0..KEYS).map(|key| format!("k{key}")) {
        assert!(store.get(&key)?.as_ref() == expected.get(&key), "{key} is wrong after transaction {head}");
    }
    Ok(head)
}

fn write<E: Engine>(directory: &Path) -> Result {
    let mut store = E::open(directory)?;
    let head = audit(&mut store)?;
    println!("recovered {head}");
    for n in head + 1..=head + COMMITS_PER_START {
        store.commit(&transaction(n))?;
        println!("acknowledged {n}");
        std::thread::sleep(Duration::from_millis(n % 4 * 8));
    }
    loop {
        std::thread::park();
    }
}

/// Syncs all files and drops them from the page cache, which keeps the pages of a failed sync although the disk lacks them.
fn sync_and_evict(path: &Path) -> Result {
    if path.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| sync_and_evict(&entry?.path()))?;
    }
    let file = File::open(path)?;
    file.sync_all()?;
    Ok(rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed)?)
}

fn create_and_write<E: Engine>() -> Result {
    let (new, store) = (Path::new("/data/new"), Path::new("/data/store"));
    if !store.exists() {
        if new.exists() {
            fs::remove_dir_all(new)?;
        }
        fs::create_dir(new)?;
        drop(E::open(new)?);
        sync_and_evict(new)?;
        fs::rename(new, store)?;
    }
    sync_and_evict(Path::new("/data"))?;
    write::<E>(store)
}

fn judged(main: fn() -> Result) -> Cluster {
    Cluster::new().programs("store", 1, main).faults_for(Duration::from_millis(500)).always(
        "no acknowledged commit is lost",
        |log| {
            let number = |text: &str| text.parse::<u64>().expect("the program prints numbers");
            let Some(head) = log.lines().last().and_then(|line| line.after("recovered ")) else {
                return true;
            };
            log.values("acknowledged ").iter().all(|acknowledged| number(acknowledged) <= number(head))
        },
    )
}

/// Returns the scenario of a program that opens its store as the engine's own examples do.
pub fn plain<E: Engine>() -> Cluster {
    judged(|| write::<E>(Path::new("/data")))
}

/// Returns the scenario of a program that creates its store under another name, and recovers from the disk alone.
pub fn careful<E: Engine>() -> Cluster {
    judged(create_and_write::<E>)
}
