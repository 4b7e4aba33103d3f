//! Commands, replies and patterns in forms that the clients of a cluster do not send.

use super::driver::{StoreDriver, encoded, pick, require, require_equal};
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::random::Random;
use seedfast_kv::resp::{Limits, Parser, ask, table, translate};
use seedfast_kv::{Command, Condition, Error, ExpireIf, Expiry, Reply, ScanCursor, Store};
use seedfast_scenarios::client::commands::CommandScope;
use seedfast_scenarios::oracles::Verdict;

/// A command or a reply that ends early is malformed, and such a command changes nothing.
pub(super) fn truncated(random: &mut Random) -> Verdict {
    let scope = CommandScope { prefix: "k", keys: 6, longest: 4_000, large_percent: 0, wild: true };
    let mut driver = StoreDriver::new(Store::new());
    driver.store.set_version(4);
    for fresh in 0..30 {
        let command = match fresh % 3 {
            0 => scope.draw(random, fresh).payload,
            1 => scope.on_all_keys(random, fresh, true).payload,
            _ => scope.comparing(random, fresh).payload,
        };
        let digest = driver.store.digest();
        for front in (0..command.len().min(80)).map(|len| &command[..len]) {
            for reply in [driver.query(front), driver.apply(front)] {
                require_equal(
                    format_args!("the reply to {front:?}"),
                    Reply::decode(&reply),
                    Ok(Reply::Error(Error::Malformed)),
                )?;
            }
        }
        require_equal("the digest after malformed commands", driver.store.digest(), digest)?;
        let reply = driver.apply(&command);
        require(
            (0..reply.len().min(80)).all(|len| Reply::decode(&reply[..len]).is_err()),
            "a part of a reply is decoded",
        )?;
    }
    Ok(())
}

/// A command with a deadline or a comparison means the same after its way through RESP.
pub(super) fn through_resp(random: &mut Random) -> Verdict {
    use Condition::{IfAbsent, IfDigestEqual, IfDigestNotEqual, IfEqual, IfNotEqual};
    use ExpireIf::{Always, Earlier, Later, Persistent, Volatile, VolatileAndEarlier};
    let (key, value) = (pick(random, &[&b"key"[..], b"{tag}key", b"{}", b"{"]), &[b'a'; 16][..]);
    let time = 1 + random.below(1 << 40) as i64;
    let expiry = pick(random, &[Expiry::After(time), Expiry::At(time)]);
    let condition =
        pick(random, &[IfEqual(value), IfNotEqual(value), IfDigestEqual(value), IfDigestNotEqual(value)]);
    for command in [
        Command::Set { key, value, condition: IfAbsent, return_old: false, expiry },
        Command::Set { key, value, condition, return_old: true, expiry: Expiry::Keep },
        Command::DeleteIf { key, condition },
        Command::Expire {
            key,
            expiry,
            condition: pick(random, &[Always, Earlier, Later, Persistent, Volatile, VolatileAndEarlier]),
        },
        Command::Expire { key, expiry: Expiry::Never, condition: Volatile },
        Command::TimeToLive { key, in_seconds: time % 2 == 0 },
        Command::Scan { cursor: ScanCursor::new(0), count: 3, pattern: key, kind: Some(b"list") },
        Command::Type { key },
        Command::Count,
        Command::Flush,
    ] {
        let (mut request, mut translated) = (Vec::new(), Vec::new());
        ask::request(&command, &mut request);
        if let Ok((Some(args), _)) = Parser::new(Limits::DEFAULT).next(&request)
            && let Some(spec) = table::find(args.get(0))
        {
            let refusal = translate::translate(spec.verb, args, &mut Vec::new(), &mut translated).err();
            require_equal(format_args!("the refusal of {command:?}"), refusal, None)?;
        }
        require_equal("a translated command", Command::decode(&translated), Ok(command))?;
    }
    Ok(())
}

/// Negated and unclosed classes and escapes select the keys that they do in Redis.
pub(super) fn odd_patterns(random: &mut Random) -> Verdict {
    let driver = StoreDriver::with_keys(&["", "a", "*", "]"].map(Vec::from), b"");
    let (pattern, key) =
        pick(random, &[("", ""), ("[^a*]", "]"), ("[a", "a"), ("[b-a]", "a"), ("\\*", "*"), ("[\\]]", "]")]);
    let reply = driver.query(&encoded(Command::Keys { pattern: pattern.as_bytes() }));
    require_equal(
        format_args!("the keys that match {pattern}"),
        Reply::decode(&reply),
        Ok(Reply::List(vec![Some(key.as_bytes())])),
    )
}
