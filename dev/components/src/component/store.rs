//! Tests the key-value store against a model, and the contract of [`ChunkedMachine`]: a snapshot that is written in
//! pieces while commands continue holds the state at its beginning, and a store that is restored from it, with any
//! division into pieces, equals the one that wrote it.
//!
//! Random commands on a few keys reach neither the bounds on a store's work nor invalid snapshots. A run therefore ends
//! with cases that each draw a state for one rule.

mod chunks;
mod deadlines;
mod driver;
mod encodings;
mod format;
mod freeing;
mod history;
mod limits;
mod listing;
mod relations;
mod transactions;
mod work;

use super::{ComponentResult, EffectCounts, Numbers, broken};
use driver::{MILLISECOND, StoreDriver, encoded, pick};
use seedfast_core::WallTime;
use seedfast_core::machine::{Chunk, ChunkedMachine};
use seedfast_core::random::{Random, mix};
use seedfast_kv::command::watched;
use seedfast_kv::{Command, Condition, ExpireIf, Expiry, Limits, Store};
use seedfast_scenarios::client::commands::CommandScope;
use seedfast_scenarios::oracles::Verdict;
use seedfast_scenarios::oracles::model::StoreModel;
use seedfast_sim::{Violation, WALL_EPOCH};

/// The name of the invariant in a verdict.
const STORE: &str = "store";
/// The longest suffix of an append. Digests of strings are computed in blocks of 1 KiB.
const SUFFIX: u64 = 1_500;

/// The limit of keys in plans with low limits.
const EDGE_KEY: usize = 8;

/// The cases that all run if the plan has `small-cases`.
const SMALL_CASES: [fn(&mut Random) -> Verdict; 20] = [
    chunks::changes_between_chunks,
    chunks::skipped_keys,
    encodings::odd_patterns,
    encodings::through_resp,
    encodings::truncated,
    format::versions,
    freeing::flush_during_a_snapshot,
    freeing::mass_expiry,
    history::digests,
    history::migration,
    history::reads_near_a_deadline,
    history::shrinking_string,
    history::watches,
    limits::estimates,
    limits::growth_of_overwrites,
    listing::page_of_a_count,
    listing::shared_position,
    transactions::failing_parts,
    deadlines::steps_of_the_wall_clock,
    deadlines::need_of_agreement,
];
/// The cases that take as long as the rest of a run. `large-case` selects one, counting from 1, so new ones go last.
const LARGE_CASES: [fn(&mut Random) -> Verdict; 7] = [
    freeing::flush_of_large_values,
    freeing::flush_of_many_keys,
    listing::budget_of_a_transaction,
    listing::page_of_a_long_pattern,
    listing::page_of_long_keys,
    listing::page_of_many_keys,
    work::limit,
];

pub(super) fn numbers(seed: u64) -> Numbers {
    let bits = mix(seed ^ u64::from_le_bytes(*b"a store."));
    let total = [1 << 30, 1 << 30, 4_000, 20_000][(bits & 3) as usize];
    // The revision of an old store passes 2^32 during the test.
    let revision = if bits >> 2 & 1 == 0 { 0 } else { (1 << 32) - 50 };
    [
        ("all-keys-percent", [0, 3, 10, 25][(bits >> 3 & 3) as usize]),
        ("commands", 300 + (bits >> 8) % 700),
        ("edge-percent", [5, 30][(bits >> 5 & 1) as usize]),
        ("exact-percent", 8),
        ("comparisons", 200),
        ("small-cases", 1),
        ("large-case", (mix(bits) % (LARGE_CASES.len() as u64 + 2)).saturating_sub(1)),
        ("legacy", u64::from(bits >> 60 < 5)),
        ("value", [0, 24 + (bits >> 48) % 40][(bits >> 6 & 1) as usize]),
        ("keys", [3, 12, 60][(bits >> 24) as usize % 3]),
        ("longest", 200 + (bits >> 32) % 5_000),
        ("revision", revision),
        ("total", total),
    ]
    .map(|(name, number)| (name.to_owned(), number))
    .into()
}

/// A snapshot in progress.
struct OpenSnapshot {
    /// The encoding of the state at the moment of the freeze.
    expected: Vec<u8>,
    digest: u64,
    written: Vec<u8>,
}

struct Test {
    random: Random,
    /// The draws of the [`relations`], which leave the commands of a seed as they are.
    probing: Random,
    legacy: Option<relations::LegacyPair>,
    time: WallTime,
    limits: Limits,
    store: Store,
    model: StoreModel,
    frozen: Option<OpenSnapshot>,
    refused: u64,
    restored: u64,
}

pub(super) fn test(numbers: &Numbers, seed: u64) -> ComponentResult {
    let mut entropy = [0; 32];
    entropy[..8].copy_from_slice(&seed.to_le_bytes());
    let mut limits = Limits { total: numbers["total"] as usize, ..Limits::DEFAULT };
    if numbers["value"] > 0 {
        // Every integer has to fit.
        let value = numbers["value"].clamp(20, 1 << 16) as usize;
        limits = Limits { key: EDGE_KEY, value, list: 3 * value, reply: 2 * value, ..limits };
    }
    let longest = (numbers["longest"] as usize).max(100);
    let scope =
        CommandScope { prefix: "k", keys: numbers["keys"].max(1), longest, large_percent: 5, wild: true };
    let mut test = Test {
        random: Random::new(&entropy),
        probing: Random::new(&entropy.map(|byte| !byte)),
        legacy: (numbers["legacy"] > 0).then(relations::LegacyPair::new),
        time: WallTime(WALL_EPOCH),
        limits,
        store: Store::with_limits(limits),
        model: StoreModel::default(),
        frozen: None,
        refused: 0,
        restored: 0,
    };
    test.store.set_revision(numbers["revision"]);
    test.model.revision = numbers["revision"];
    let (on_all_keys, edges) = (numbers["all-keys-percent"], numbers["edge-percent"]);
    let exact = numbers["exact-percent"];
    for fresh in 0..numbers["commands"] {
        let command = if on_all_keys > 0 && test.random.below(100) < on_all_keys {
            scope.on_all_keys(&mut test.random, fresh, true).payload
        } else if edges > 0 && test.random.below(100) < edges {
            test.edge(&scope, fresh)
        } else if test.random.below(8) == 0 {
            test.append(scope.keys)
        } else {
            scope.draw(&mut test.random, fresh).payload
        };
        if exact > 0 && test.probing.below(100) < exact {
            let tie = test.tie(scope.keys);
            test.execute(&tie)?;
            let driver = StoreDriver { store: test.store.clone(), time: test.time };
            limits::judge_edges(&driver, &command)?;
            limits::judge_edges(&driver, &test.tie(scope.keys))?;
        }
        test.execute(&command)?;
        test.write_snapshot()?;
    }
    if !test.store.audit() {
        return Err(broken(STORE, "the incremental digest differs from the digest of the contents"));
    }
    transactions::near_the_limit(&mut Random::new(&entropy), numbers["comparisons"])?;
    let small = SMALL_CASES.iter().filter(|_| numbers["small-cases"] > 0);
    let large = numbers["large-case"].checked_sub(1).and_then(|index| LARGE_CASES.get(index as usize));
    // Each has its own draws, so that a failure remains when a plan is shrunk to fewer commands.
    small.chain(large).try_for_each(|case| case(&mut Random::new(&entropy)))?;
    Ok(EffectCounts::from([
        ("store.commands", numbers["commands"]),
        ("store.refused", test.refused),
        ("store.restored", test.restored),
    ]))
}

impl Test {
    /// Draws an append whose result may cross a block of the digest.
    fn append(&mut self, keys: u64) -> Vec<u8> {
        let key = format!("k{}", self.random.below(keys) / 3 * 3);
        let suffix = vec![b'a' + self.random.below(26) as u8; self.random.below(SUFFIX) as usize];
        let mut payload = Vec::new();
        Command::Append { key: key.as_bytes(), suffix: &suffix }.encode(&mut payload);
        payload
    }

    /// Draws a command whose key or value is about as long as the limit, or that watches keys since a recent revision.
    fn edge(&mut self, scope: &CommandScope<'_>, fresh: u64) -> Vec<u8> {
        let random = &mut self.random;
        let key = vec![b'e'; EDGE_KEY + 1 - random.below(4) as usize];
        let value =
            vec![b'1'; (self.limits.value.min(300) + 1 - random.below(3) as usize) >> random.below(2)];
        let (key, value) = (key.as_slice(), value.as_slice());
        let watches = [(); 2].map(|()| {
            let (mut block, since) = (Vec::new(), self.model.revision.saturating_sub(random.below(12)));
            watched(since, format!("k{}", random.below(scope.keys)).as_bytes(), &mut block);
            block
        });
        let (mut payload, part) = (Vec::new(), scope.small(random, fresh).payload);
        let (pair, keys, watches, parts) =
            ([key, value], [key; 2], watches.each_ref().map(Vec::as_slice), [part.as_slice()]);
        let command = match random.below(12) {
            0 => Command::Set {
                key,
                value,
                condition: Condition::Always,
                return_old: false,
                expiry: Expiry::Never,
            },
            1 => Command::Append { key, suffix: value },
            2..=3 => Command::PushRight { key, elements: pair[1..].into() },
            4 => Command::MultiSet { pairs: pair[..].into() },
            5 => Command::IncrementBy { key, by: i64::MAX },
            6 => Command::MultiGet { keys: keys[..].into() },
            7 => Command::ListRange { key, start: 0, stop: -1 },
            8 => Command::Delete { keys: keys[..].into() },
            _ => Command::Transaction { watched: watches[..].into(), commands: parts[..].into() },
        };
        command.encode(&mut payload);
        payload
    }

    /// Draws a command whose indexes are near the ends of a list, or whose deadline equals the time or the old one.
    fn tie(&mut self, keys: u64) -> Vec<u8> {
        let (random, now) = (&mut self.probing, self.time.0 / MILLISECOND);
        let key = format!("k{}", random.below(keys));
        let (key, [start, stop]) = (key.as_bytes(), [(); 2].map(|()| random.below(11) as i64 - 5));
        let next_second = Expiry::At((now / 1_000 + 1) * 1_000);
        let expiry = pick(random, &[Expiry::After(0), Expiry::Keep, next_second]);
        let expire = Command::Expire { key, expiry, condition: pick(random, &ExpireIf::ALL) };
        encoded(pick(random, &[expire, Command::ListRange { key, start, stop }]))
    }

    fn execute(&mut self, command: &[u8]) -> std::result::Result<(), Violation> {
        let (before, mut reply) = (self.store.bytes(), Vec::new());
        // Commands of one slot have the same timestamp.
        self.time.0 += (self.random.below(2) * self.random.below(40_000_000)) as i64;
        self.model.advance(self.time);
        self.store.apply(self.time, command, &mut reply);
        let (after, named) = (self.store.bytes(), || Command::decode(command));
        self.refused += u64::from(reply.first() == Some(&6));
        if let Err(right) = self.model.execute(command, &reply) {
            let what = format!("the reply to {:?} was {reply:?}, but the correct one is {right:?}", named());
            return Err(broken(STORE, what));
        }
        if after != self.model.bytes() {
            let (command, right) = (named(), self.model.bytes());
            let what = format!("the store has {after} bytes after {command:?}, but {right} are correct");
            return Err(broken(STORE, what));
        }
        if after > self.limits.total && after > before {
            let what = format!(
                "{:?} made the store {after} bytes large, above its limit {}",
                named(),
                self.limits.total
            );
            return Err(broken(STORE, what));
        }
        relations::judge_limits(&self.store, self.time, command, &reply)?;
        let later = WallTime(self.time.0 + 1_000_000 * self.probing.below(40) as i64);
        relations::judge_query(&self.store, &self.model, later, command, &reply)?;
        self.legacy.as_mut().map_or(Ok(()), |pair| pair.execute(self.time, command, &mut self.probing))
    }

    /// Sometimes begins a snapshot, and continues the one in progress.
    fn write_snapshot(&mut self) -> std::result::Result<(), Violation> {
        let Some(mut frozen) = self.frozen.take() else {
            if self.random.below(12) == 0 {
                let mut expected = Vec::new();
                self.store.clone().snapshot(&mut expected);
                self.store.freeze();
                let digest = self.store.digest();
                self.frozen = Some(OpenSnapshot { expected, digest, written: Vec::new() });
            }
            return Ok(());
        };
        if self.random.below(60) == 0 {
            self.store.thaw();
            return Ok(());
        }
        let most = 1 + self.random.below(self.random.clone().below(600) + 40) as usize;
        if self.store.chunk(most, &mut frozen.written) == Chunk::More {
            self.frozen = Some(frozen);
            return Ok(());
        }
        if frozen.written != frozen.expected {
            return Err(broken(
                STORE,
                "a snapshot written during commands differs from the state at its beginning",
            ));
        }
        self.restore(&frozen)
    }

    /// Restores the snapshot from randomly divided pieces, and continues with the restored store if it has the current
    /// state.
    fn restore(&mut self, frozen: &OpenSnapshot) -> std::result::Result<(), Violation> {
        let mut other = Store::with_limits(self.limits);
        other.restore_begin();
        let mut rest = frozen.written.as_slice();
        while !rest.is_empty() {
            let (piece, behind) = rest.split_at((1 + self.random.below(700) as usize).min(rest.len()));
            other.restore_chunk(piece).map_err(|_| broken(STORE, "a store refuses its own snapshot"))?;
            rest = behind;
        }
        other.restore_end().map_err(|_| broken(STORE, "a store reports its own snapshot as incomplete"))?;
        if other.digest() != frozen.digest || !other.audit() {
            return Err(broken(STORE, "a store restored from a snapshot has a different state"));
        }
        relations::judge_damage(&mut other, &frozen.written, &mut self.probing)?;
        self.restored += 1;
        if other.digest() == self.store.digest() {
            self.store = other;
        }
        Ok(())
    }
}
