//! `SCAN` and `KEYS` at the limits of their work. Sessions store the replies of transactions, so all builds of
//! a version have to end a page at the same key.

use super::driver::{StoreDriver, draw_keys, encoded, pick, require, require_equal, transaction};
use super::limits::ITEM;
use seedfast_core::checksum::xxh3_64;
use seedfast_core::groups::MAX_GROUPS;
use seedfast_core::random::Random;
use seedfast_kv::limits::{KEYS_EXAMINED, PAGE_BYTES, PAGE_KEYS, PATTERN_STEPS};
use seedfast_kv::{Command, Error, Limits, Reply, ScanCursor};
use seedfast_scenarios::oracles::Verdict;
use seedfast_sim::BTreeMap;
use seedfast_sim::sorting::SharedSort;

/// The steps of matching after which a page ends.
const PAGE_STEPS: usize = PATTERN_STEPS / 16;
/// The bits of a cursor that are left for the position in a cluster with the most groups.
const POSITION_BITS: usize = 53 - MAX_GROUPS;
/// The offset of the number of groups in an encoded scan.
const GROUPS_OFFSET: usize = 9;

fn scan(cursor: u64, count: u32, pattern: &[u8]) -> Command<'_> {
    Command::Scan { cursor: ScanCursor::new(cursor), count, pattern, kind: None }
}

/// Returns the next cursor and the keys of a reply.
fn page(reply: &[u8]) -> Option<(u64, Vec<&[u8]>)> {
    let Ok(Reply::List(items)) = Reply::decode(reply) else { return None };
    let mut items = items.into_iter().flatten();
    Some((str::from_utf8(items.next()?).ok()?.parse().ok()?, items.collect()))
}

/// Checks that the first page leaves out exactly one of `keys`, which all match.
fn judge_page(what: &str, keys: &[Vec<u8>], count: u32, pattern: &[u8]) -> Verdict {
    let reply = StoreDriver::with_keys(keys, b"").query(&encoded(scan(0, count, pattern)));
    require_equal(what, page(&reply).map(|(_, listed)| listed.len()), Some(keys.len() - 1))
}

pub(super) fn page_of_a_count(random: &mut Random) -> Verdict {
    let count = 1 + random.below(20) as u32;
    judge_page("keys in a page", &draw_keys(random, count as usize + 1, 8), count, b"*")
}

pub(super) fn page_of_many_keys(random: &mut Random) -> Verdict {
    judge_page("keys in a page with the largest count", &draw_keys(random, PAGE_KEYS + 1, 8), u32::MAX, b"*")
}

pub(super) fn page_of_long_keys(random: &mut Random) -> Verdict {
    let size = pick(random, &[2_048, 4_096]);
    judge_page("long keys in a page", &draw_keys(random, PAGE_BYTES / size + 1, size - ITEM), u32::MAX, b"*")
}

pub(super) fn page_of_a_long_pattern(random: &mut Random) -> Verdict {
    // Each byte of the class is compared once for each key.
    let steps = pick(random, &[1 << 14, 1 << 16]);
    let pattern = format!("[{}]*", "k".repeat(steps - 2));
    let mut keys = draw_keys(random, PAGE_STEPS / steps + 1, 8);
    keys.iter_mut().for_each(|key| key.insert(0, b'k'));
    judge_page("keys in a page with a long pattern", &keys, u32::MAX, pattern.as_bytes())
}

/// Checks that the commands of a transaction share one budget of keys, of which a refused `KEYS` uses nothing.
pub(super) fn budget_of_a_transaction(random: &mut Random) -> Verdict {
    let count = pick(random, &[512, 1_024]);
    let mut driver = StoreDriver::with_keys(&draw_keys(random, count, 8), b"");
    let (all, one) = (Command::Keys { pattern: b"" }, scan(0, 1, b""));
    let all_but_last = vec![all; KEYS_EXAMINED / count - 1];
    for last in [&[all, one][..], &[one, all, one]] {
        let command = transaction(None, &[&all_but_last, last].concat());
        let reply = if random.below(2) == 0 { driver.query(&command) } else { driver.apply(&command) };
        let replies =
            if let Ok(Reply::Several(replies)) = Reply::decode(&reply) { replies } else { Vec::new() };
        let refused = (0..replies.len()).filter(|index| replies[*index] == Reply::Error(Error::TooLarge));
        require_equal(
            "the refused listings of a transaction",
            refused.collect(),
            vec![all_but_last.len() + 1],
        )?;
    }
    Ok(())
}

/// Checks that an iteration returns each key once although a cursor cannot distinguish two of them.
pub(super) fn shared_position(random: &mut Random) -> Verdict {
    let mut positions = BTreeMap::new();
    let twins = loop {
        let key = random.next().to_le_bytes();
        if let Some(other) = positions.insert(xxh3_64(&key) >> (64 - POSITION_BITS), key) {
            break [key, other];
        }
    };
    let others = positions.into_values().filter(|key| !twins.contains(key)).step_by(200);
    let mut keys: Vec<Vec<u8>> = others.chain(twins).map(Vec::from).collect();
    keys.shared_sort_by_key(|key| xxh3_64(key));
    let mut driver = StoreDriver::with_keys(&keys, b"");
    for (count, room) in [(1, 2), (9, 2), (9, 3)] {
        driver.set_limits(Limits { reply: room * (ITEM + 8), ..Limits::DEFAULT });
        let (mut cursor, mut listed) = (1 << POSITION_BITS, Vec::new());
        while cursor != 0 && listed.len() <= keys.len() {
            let mut query = encoded(scan(cursor, count, b"*"));
            query[GROUPS_OFFSET] = MAX_GROUPS as u8;
            let reply = driver.query(&query);
            let (next, found) = page(&reply).unwrap_or_default();
            require(!found.is_empty(), "a page lists no key although one fits")?;
            listed.extend(found.into_iter().map(<[u8]>::to_vec));
            cursor = next;
        }
        require_equal("the keys of an iteration", &listed, &keys)?;
    }
    Ok(())
}
