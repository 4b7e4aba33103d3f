//! The bound on the work of a transaction (I58).

use super::driver::{StoreDriver, require, require_equal, transaction};
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::random::Random;
use seedfast_kv::limits::{FLUSH_BYTES, WORK_BYTES};
use seedfast_kv::{Command, Condition, Error, Expiry, Reply, Store};
use seedfast_scenarios::oracles::Verdict;

/// Each way to hash a string counts, whether the string is stored, in flight or written by the transaction.
pub(super) fn limit(random: &mut Random) -> Verdict {
    let (key, large) = (&b"key"[..], vec![b'x'; 200_000 + random.below(50_000) as usize]);
    let most = WORK_BYTES / large.len();
    let (empty, full) = (StoreDriver::new(Store::new()), StoreDriver::with_keys(&[key.into()], &large));
    let condition = Condition::IfDigestEqual(b"0123456789abcdef");
    let set = Command::Set { key, value: b"", condition, return_old: false, expiry: Expiry::Never };
    for part in [Command::Digest { key }, Command::DeleteIf { key, condition }, set] {
        for (count, is_refused) in [(most - 1, false), (most + 1, true)] {
            let mut parts = vec![part; count];
            let hashes = transaction(None, &parts);
            parts.insert(0, Command::Append { key, suffix: &large });
            let refused = [
                full.store.is_too_costly(&hashes, 0),
                empty.store.is_too_costly(&hashes, large.len()),
                empty.store.is_too_costly(&transaction(None, &parts), 0),
            ];
            require_equal(format!("the refusals of {count} times {part:?}"), refused, [is_refused; 3])?;
            require(!empty.store.is_too_costly(&hashes, 100), "hashes of short strings are refused")?;
        }
    }
    let reply = full.query(&transaction(None, &vec![Command::Digest { key }; most + 1]));
    require(Reply::decode(&reply) == Ok(Reply::Error(Error::TooLarge)), "a query exceeds the limit of work")?;

    let mut parts = vec![Command::Flush; WORK_BYTES / FLUSH_BYTES];
    require(
        !full.store.is_too_costly(&transaction(None, &parts), 0),
        "flushes within the limit are refused",
    )?;
    let append = Command::Append { key, suffix: b"x" };
    parts.insert(0, append);
    require(
        full.store.is_too_costly(&transaction(None, &parts), 0),
        "a flush or a changed value does not count",
    )?;
    let appends = transaction(None, &vec![append; most + 1]);
    require(!full.store.is_too_costly(&appends, usize::MAX), "a value counts for each change")
}
