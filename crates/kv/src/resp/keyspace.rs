//! The arguments of the commands on all keys: `SCAN`, `KEYS`, `FLUSHALL` and `FLUSHDB`.

use super::parse::Args;
use super::table::CommandName;
use super::translate::{SYNTAX, number};
use crate::command::Command;
use crate::cursor::ScanCursor;

/// The number of keys that a `SCAN` without `COUNT` examines.
const DEFAULT_COUNT: u32 = 10;

/// Parses one of these commands, as for a cluster of one group.
pub(crate) fn command(verb: CommandName, args: Args<'_>) -> Result<Command<'_>, &'static str> {
    let is_mode = |word: &[u8]| word.eq_ignore_ascii_case(b"SYNC") || word.eq_ignore_ascii_case(b"ASYNC");
    match verb {
        CommandName::Scan => scan(args),
        CommandName::Keys => Ok(Command::Keys { pattern: args.get(1) }),
        CommandName::FlushAll | CommandName::FlushDb if args.len() <= 2 && args.from(1).all(is_mode) => {
            Ok(Command::Flush)
        }
        _ => Err(SYNTAX),
    }
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`, the options in any order. The last of a kind counts.
fn scan(args: Args<'_>) -> Result<Command<'_>, &'static str> {
    let cursor = ScanCursor::new(cursor(args.get(1)).ok_or("ERR invalid cursor")?);
    let (mut count, mut pattern, mut kind) = (DEFAULT_COUNT, &b"*"[..], None);
    let mut options = args.from(2);
    while let Some(option) = options.next() {
        let value = options.next().ok_or(SYNTAX)?;
        if option.eq_ignore_ascii_case(b"COUNT") {
            count = match number(value)? {
                ..1 => return Err(SYNTAX),
                count => u32::try_from(count).unwrap_or(u32::MAX),
            };
        } else if option.eq_ignore_ascii_case(b"MATCH") {
            pattern = value;
        } else if option.eq_ignore_ascii_case(b"TYPE") {
            kind = Some(value);
        } else {
            return Err(SYNTAX);
        }
    }
    Ok(Command::Scan { cursor, count, pattern, kind })
}

/// Parses a cursor as Redis does with `strtoul`, which accepts a sign, leading zeros and the empty string.
fn cursor(word: &[u8]) -> Option<u64> {
    let unsigned = |digits: &[u8]| core::str::from_utf8(digits).ok()?.parse::<u64>().ok();
    match word {
        [] => Some(0),
        [b'-', b'0'..=b'9', ..] => unsigned(&word[1..]).map(u64::wrapping_neg),
        _ => unsigned(word),
    }
}
