//! Encodes a command as a client's request: the inverse of [`translate`](super::translate).

use super::write::{ReplyWriter, RespVersion};
use crate::command::{Command, Condition};
use crate::expiry::{ExpireIf, Expiry};
use crate::integer::Decimal;
use alloc::vec::Vec;

/// Appends an array of byte strings.
pub fn words(words: &[&[u8]], out: &mut Vec<u8>) {
    // A request has the same form as a reply that is an array of byte strings.
    let mut out = ReplyWriter::new(out, RespVersion::Resp2);
    out.array(words.len());
    words.iter().for_each(|word| out.bulk(word));
}

/// Appends the request that a node translates into `command`. An incomplete pair of a multi-set is left out. A
/// transaction becomes several requests, `MULTI` to `EXEC`, each with its own reply. It watches no keys, because a
/// `WATCH` must have its reply before `MULTI` is sent.
pub fn request(command: &Command<'_>, out: &mut Vec<u8>) {
    let number = |value: i64| Decimal::new(value);
    match *command {
        Command::Get { key } => words(&[b"GET", key], out),
        Command::Set { key, value, condition, return_old, expiry } => {
            let condition = &options(condition)[..];
            let get: &[&[u8]] = if return_old { &[b"GET"] } else { &[] };
            let mut set =
                |expiry: &[&[u8]]| words(&[&[b"SET", key, value], condition, get, expiry].concat(), out);
            match expiry {
                Expiry::Never => set(&[]),
                Expiry::Keep => set(&[b"KEEPTTL"]),
                Expiry::After(time) => set(&[b"PX", number(time).as_bytes()]),
                Expiry::At(time) => set(&[b"PXAT", number(time).as_bytes()]),
            }
        }
        Command::Expire { key, expiry, condition } => {
            let condition: &[&[u8]] = match condition {
                ExpireIf::Always => &[],
                ExpireIf::Persistent => &[b"NX"],
                ExpireIf::Volatile => &[b"XX"],
                ExpireIf::Later => &[b"GT"],
                ExpireIf::Earlier => &[b"LT"],
                ExpireIf::VolatileAndEarlier => &[b"XX", b"LT"],
            };
            let (name, time): (&[u8], _) = match expiry {
                // RESP has no conditions for these two.
                Expiry::Never => return words(&[b"PERSIST", key], out),
                Expiry::Keep => return words(&[b"EXISTS", key], out),
                Expiry::After(time) => (b"PEXPIRE", time),
                Expiry::At(time) => (b"PEXPIREAT", time),
            };
            words(&[&[name, key, number(time).as_bytes()], condition].concat(), out);
        }
        Command::TimeToLive { key, in_seconds: true } => words(&[b"TTL", key], out),
        Command::TimeToLive { key, in_seconds: false } => words(&[b"PTTL", key], out),
        Command::Delete { keys } => several(&[b"DEL"], keys.iter(), out),
        Command::Exists { keys } => several(&[b"EXISTS"], keys.iter(), out),
        Command::IncrementBy { key, by } => words(&[b"INCRBY", key, number(by).as_bytes()], out),
        Command::Append { key, suffix } => words(&[b"APPEND", key, suffix], out),
        Command::StringLength { key } => words(&[b"STRLEN", key], out),
        Command::PushRight { key, elements } => several(&[b"RPUSH", key], elements.iter(), out),
        Command::ListRange { key, start, stop } => {
            words(&[b"LRANGE", key, number(start).as_bytes(), number(stop).as_bytes()], out);
        }
        Command::ListLength { key } => words(&[b"LLEN", key], out),
        Command::MultiGet { keys } => several(&[b"MGET"], keys.iter(), out),
        Command::MultiSet { pairs } => {
            several(&[b"MSET"], pairs.pairs().flat_map(|(key, value)| [key, value]), out);
        }
        Command::Scan { cursor, count, pattern, kind } => {
            let (cursor, count) = (number(cursor.number().cast_signed()), number(count.into()));
            let options = [&b"SCAN"[..], cursor.as_bytes(), b"MATCH", pattern, b"COUNT", count.as_bytes()];
            several(&options, kind.into_iter().flat_map(|kind| [b"TYPE", kind]), out);
        }
        Command::Keys { pattern } => words(&[b"KEYS", pattern], out),
        Command::Flush => words(&[b"FLUSHALL"], out),
        Command::Count => words(&[b"DBSIZE"], out),
        // Without a comparison the request has to be invalid too, and must not remove the key.
        Command::DeleteIf { key, condition: Condition::Always } => words(&[b"DELEX", key, b""], out),
        Command::DeleteIf { key, condition } => {
            several(&[b"DELEX", key], options(condition).into_iter(), out)
        }
        Command::Digest { key } => words(&[b"DIGEST", key], out),
        Command::Take { key } => words(&[b"GETDEL", key], out),
        Command::Type { key } => words(&[b"TYPE", key], out),
        // Any key will do, because the revision is that of the whole store.
        Command::Revision => words(&[b"WATCH", b""], out),
        Command::Transaction { commands, .. } => {
            words(&[b"MULTI"], out);
            commands
                .iter()
                .filter_map(|part| Command::decode(part).ok())
                .for_each(|part| request(&part, out));
            words(&[b"EXEC"], out);
        }
    }
}

/// Returns the words that state a condition.
fn options(condition: Condition<'_>) -> Vec<&[u8]> {
    let name: &[u8] = match condition {
        Condition::Always => return Vec::new(),
        Condition::IfAbsent => b"NX",
        Condition::IfPresent => b"XX",
        Condition::IfEqual(_) => b"IFEQ",
        Condition::IfNotEqual(_) => b"IFNE",
        Condition::IfDigestEqual(_) => b"IFDEQ",
        Condition::IfDigestNotEqual(_) => b"IFDNE",
    };
    [name].into_iter().chain(condition.operand()).collect()
}

fn several<'a>(first: &[&'a [u8]], rest: impl Iterator<Item = &'a [u8]>, out: &mut Vec<u8>) {
    words(&first.iter().copied().chain(rest).collect::<Vec<_>>(), out);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blocks::Blocks;
    use crate::resp::{Limits, Parser, table, translate};

    #[test]
    fn a_node_decodes_every_command_correctly() {
        let (key, value) = (&b"k\r\n$1"[..], &b""[..]);
        let several = [key, value, b"-7", b"x"];
        let blocks = || Blocks::from(&several[..]);
        let set =
            |condition, return_old| Command::Set { key, value, condition, return_old, expiry: Expiry::Never };
        let commands = [
            Command::Get { key },
            set(Condition::Always, false),
            set(Condition::Always, true),
            set(Condition::IfAbsent, false),
            set(Condition::IfPresent, true),
            set(Condition::IfEqual(b"GET"), true),
            set(Condition::IfNotEqual(b"NX"), false),
            set(Condition::IfDigestEqual(&[b'a'; 16]), true),
            Command::DeleteIf { key, condition: Condition::IfDigestNotEqual(&[b'0'; 16]) },
            Command::Digest { key },
            Command::Delete { keys: blocks() },
            Command::Exists { keys: blocks() },
            Command::IncrementBy { key, by: i64::MIN },
            Command::Append { key, suffix: value },
            Command::StringLength { key },
            Command::PushRight { key, elements: blocks() },
            Command::ListRange { key, start: -3, stop: i64::MAX },
            Command::ListLength { key },
            Command::MultiGet { keys: blocks() },
            Command::MultiSet { pairs: blocks() },
            Command::Count,
            Command::Take { key },
            Command::Type { key },
            Command::Revision,
            Command::Scan {
                cursor: crate::ScanCursor::new(1 << 52),
                count: 3,
                pattern: key,
                kind: Some(value),
            },
            Command::Keys { pattern: key },
            Command::Flush,
        ];
        for command in commands {
            let (mut bytes, mut encoded) = (Vec::new(), Vec::new());
            request(&command, &mut bytes);
            command.encode(&mut encoded);
            let (mut scratch, mut out) = (Vec::new(), Vec::new());
            let mut parser = Parser::new(Limits::DEFAULT);
            let (args, taken) = parser.next(&bytes).expect("it is a request");
            assert_eq!(taken, bytes.len());
            let args = args.expect("it is whole");
            let verb = table::find(args.get(0)).expect("a node knows it").verb;
            translate::translate(verb, args, &mut scratch, &mut out).expect("it makes sense");
            assert_eq!(out, encoded, "{command:?}");
        }
    }
}
