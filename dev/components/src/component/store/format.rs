//! Writes snapshots of every version as [`seedfast_kv::snapshot`] documents them, and forges invalid ones.
//!
//! A wrong digest would hide a missing check of any other field. Forgeries therefore end before the digest: a store has
//! to refuse a chunk as soon as it cannot be part of a snapshot.

use super::driver::{MILLISECOND, StoreDriver, draw_keys, pick, require, require_equal};
use super::limits::one_byte_below;
use seedfast_core::checksum::xxh3_64;
use seedfast_core::codec::Write;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::random::Random;
use seedfast_kv::{Limits, Store};
use seedfast_scenarios::oracles::Verdict;
use seedfast_sim::sorting::SharedSort;

/// The number of groups of keys for which a store records the last removal.
const GROUPS: u16 = 1_024;
/// The version without revisions, and the first one with numbers in LEB128.
const LEGACY: u8 = 2;
const COMPACT: u8 = 5;
/// The bits of an entry's first byte.
const LIST: u8 = 1;
const VOLATILE: u8 = 2;

pub(super) fn group_of(key: &[u8]) -> u16 {
    xxh3_64(key) as u16 % GROUPS
}

/// An entry of a snapshot.
#[derive(Clone, Default)]
struct EntryFields {
    kind: u8,
    /// The type is wide enough for a number that overflows the decoder's.
    revision: u128,
    key: Vec<u8>,
    /// The string, or the elements of the list.
    values: Vec<Vec<u8>>,
    deadline: i64,
}

/// A snapshot without its digest.
#[derive(Clone, Default)]
struct SnapshotFields {
    version: u8,
    revision: u64,
    removals: Vec<(u16, u64)>,
    clock: i64,
    entries: Vec<EntryFields>,
    /// Whether numbers in LEB128 end with a superfluous zero.
    is_padded: bool,
}

impl SnapshotFields {
    /// Draws a small store whose snapshot has this version. Lengths and revisions are near those at which LEB128 grows.
    fn draw(random: &mut Random, version: u8) -> (Self, StoreDriver) {
        let is_legacy = version == LEGACY || version >= COMPACT;
        let mut driver =
            StoreDriver::new(if is_legacy { Store::legacy(Limits::DEFAULT) } else { Store::new() });
        let mut fields = SnapshotFields { version, clock: driver.time.0, ..Self::default() };
        let length = pick(random, &[8, 127, 128]);
        let keys = draw_keys(random, 3, length);
        if version != LEGACY {
            driver.store.migrate();
            driver.store.set_revision((1 << pick(random, &[7, 14, 35, 63])) - random.below(8));
            driver.set(&keys[0], b"");
            driver.delete(&keys[0]);
            fields.removals.push((group_of(&keys[0]), driver.revision()));
        }
        for (index, key) in keys.into_iter().enumerate() {
            let mut value = || vec![b'v'; pick(random, &[0, 1, 20, 127, 128, 129])];
            let mut entry = EntryFields { key, values: vec![value()], ..EntryFields::default() };
            if index == 1 {
                entry.kind = LIST;
                entry.values.push(value());
                driver.push(&entry.key, &[&entry.values[0], &entry.values[1]]);
            } else {
                driver.set(&entry.key, &entry.values[0]);
            }
            if fields.has_clock() && (index == 0 || random.below(2) == 0) {
                driver.expire(&entry.key, 5);
                (entry.kind, entry.deadline) = (entry.kind | VOLATILE, fields.clock / MILLISECOND + 5);
            }
            fields.entries.push(EntryFields { revision: driver.revision().into(), ..entry });
        }
        fields.entries.shared_sort_by_key(|entry| xxh3_64(&entry.key));
        (SnapshotFields { revision: driver.revision(), ..fields }, driver)
    }

    fn has_clock(&self) -> bool {
        matches!(self.version, 4 | 6)
    }

    /// Appends a number of an entry, which has `width` bytes unless the version is compact.
    fn number(&self, out: &mut Vec<u8>, number: u128, width: usize) {
        if self.version < COMPACT {
            return out.bytes(&number.to_le_bytes()[..width]);
        }
        let last = number.max(1).ilog2() / 7 + u32::from(self.is_padded);
        out.extend(
            (0..=last).map(|digit| (number >> (7 * digit)) as u8 & 0x7f | u8::from(digit < last) << 7),
        );
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = vec![self.version];
        out.u64(self.entries.len() as u64);
        if self.version != LEGACY {
            out.u64(self.revision);
            out.u32(self.removals.len() as u32);
            for (group, revision) in &self.removals {
                out.u16(*group);
                out.u64(*revision);
            }
        }
        if self.has_clock() {
            out.u64(self.clock.cast_unsigned());
        }
        for EntryFields { kind, revision, key, values, deadline } in &self.entries {
            let is_list = kind & LIST != 0;
            out.u8(*kind);
            if self.version != LEGACY {
                self.number(&mut out, *revision, 8);
            }
            self.number(&mut out, key.len() as u128, 4);
            out.bytes(key);
            self.number(&mut out, if is_list { values.len() } else { values[0].len() } as u128, 4);
            if kind & VOLATILE != 0 {
                out.u64(deadline.cast_unsigned());
            }
            values.iter().for_each(|value| if is_list { out.block(value) } else { out.bytes(value) });
        }
        out
    }

    /// Returns the lowest limits that permit the entries, whose size is `total`.
    fn limits(&self, total: usize) -> Limits {
        let mut limits = Limits { key: 0, value: 0, list: 0, reply: 0, total };
        for EntryFields { kind, key, values, .. } in &self.entries {
            limits.key = limits.key.max(key.len());
            limits.value = values.iter().map(Vec::len).fold(limits.value, usize::max);
            if kind & LIST != 0 {
                limits.list = limits.list.max(values.iter().map(|value| 4 + value.len()).sum());
            }
        }
        limits
    }
}

/// A defect, the first version that can have it, and the edit that causes it.
type SnapshotForgery = (&'static str, u8, fn(&mut SnapshotFields));

const FORGERIES: [SnapshotForgery; 13] = [
    ("an unknown version", LEGACY, |fields| fields.version = u8::MAX),
    ("an unknown type", LEGACY, |fields| fields.entries[2].kind |= 4),
    ("keys out of order", LEGACY, |fields| fields.entries.swap(1, 2)),
    ("a repeated key", LEGACY, |fields| fields.entries[2] = fields.entries[1].clone()),
    ("an empty list", LEGACY, |fields| (fields.entries[2].kind, fields.entries[2].values) = (LIST, vec![])),
    ("an entry from the future", 3, |fields| fields.entries[2].revision = (fields.revision + 1).into()),
    ("a removal from the future", 3, |fields| fields.removals[0].1 = fields.revision + 1),
    ("an unknown group", 3, |fields| fields.removals[0].0 = GROUPS),
    ("a repeated group", 3, |fields| fields.removals.push(fields.removals[0])),
    ("groups out of order", 3, |fields| fields.removals = vec![(1, 1), (0, 1)]),
    ("a deadline that never comes", 4, |fields| {
        fields.entries[2].kind |= VOLATILE;
        fields.entries[2].deadline = i64::MAX;
    }),
    ("a number above 64 bits", COMPACT, |fields| fields.entries[2].revision += 1 << 64),
    ("a padded number", COMPACT, |fields| fields.is_padded = true),
];

/// Begins a restore, and returns whether the store takes all of `bytes` in chunks of a random size.
fn takes(store: &mut Store, bytes: &[u8], random: &mut Random) -> bool {
    store.restore_begin();
    bytes.chunks(pick(random, &[1, 3, 10, 50, usize::MAX])).all(|chunk| store.restore_chunk(chunk).is_ok())
}

pub(super) fn versions(random: &mut Random) -> Verdict {
    (LEGACY..=6).try_for_each(|version| judge_version(random, version))
}

fn judge_version(random: &mut Random, version: u8) -> Verdict {
    let (fields, mut driver) = SnapshotFields::draw(random, version);
    let digest = driver.store.digest();
    let sealed = |fields: &SnapshotFields| [fields.encode(), digest.to_le_bytes().into()].concat();
    let snapshot = sealed(&fields);
    require_equal("the encoding of a snapshot", &driver.snapshot(), &snapshot)?;

    let limits = fields.limits(driver.store.bytes());
    let mut store = Store::with_limits(limits);
    let is_taken = takes(&mut store, &snapshot, random) && store.restore_check().is_ok();
    require(is_taken && store.restore_end().is_ok(), "a snapshot that just fits the limits is refused")?;
    require_equal("the digest of a restored store", store.digest(), digest)?;
    for (lower, _) in one_byte_below(limits) {
        let is_taken = takes(&mut Store::with_limits(lower), &snapshot, random);
        require(!is_taken, "a snapshot that exceeds a limit is restored")?;
    }

    let store = &mut driver.store;
    let mut judge_refusal = |defect: &str, bytes: &[u8]| {
        let is_aborted = !takes(store, bytes, random) && store.restore_chunk(&[]).is_err();
        require(
            is_aborted && store.restore_end().is_err() && store.digest() == digest,
            &format!("{defect} does not abort the restore of a snapshot of version {version}"),
        )
    };
    for (defect, _, forge) in FORGERIES.iter().filter(|(_, first, _)| version >= *first) {
        let mut forged = fields.clone();
        forge(&mut forged);
        judge_refusal(defect, &forged.encode())?;
    }
    if version != LEGACY && !fields.has_clock() {
        // The digest is right, because it includes the clock only if a key has a deadline.
        let forged = SnapshotFields { version: version + 1, ..fields.clone() };
        judge_refusal("a clock without deadlines", &sealed(&forged))?;
        // The count alone has to be refused, or a store would buffer gigabytes.
        let forged = SnapshotFields { removals: vec![(0, 0); usize::from(GROUPS) + 1], ..fields };
        judge_refusal("an excess of removals", &forged.encode()[..100])?;
    }
    Ok(())
}
