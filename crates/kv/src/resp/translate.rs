//! Translates a client's request into a command for the replicas.

use super::keyspace;
use super::parse::Args;
use super::slot::slot_of;
use super::table::CommandName;
use crate::blocks::Blocks;
use crate::command::{Command, Condition};
use crate::condition::DIGEST_LEN;
use crate::expiry::{ExpireIf, Expiry};
use crate::integer;
use alloc::borrow::Cow;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use seedfast_core::codec::{Reader, Write};

/// Properties of a translated command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Translation {
    /// The slot of the first key, which determines the group.
    pub slot: u16,
    /// Whether the command can change anything.
    pub write: bool,
    /// Whether the reply contains stored values, so that it may be large even if the command is short.
    pub reads: bool,
    /// The form of the reply.
    pub form: ReplyForm,
}

/// The RESP form of a reply, for commands whose replies have another form in Redis than most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReplyForm {
    /// The form that belongs to the reply's own type.
    #[default]
    Plain,
    /// 1 if the key was set, otherwise 0: `SETNX`.
    Flag,
    /// A simple string instead of a byte string: `TYPE`.
    Line,
    /// OK instead of the store's revision, which the connection stores for the transaction: `WATCH`.
    Watch,
    /// The first item, which is a cursor, and an array of the others: `SCAN`.
    Page,
    /// An array, or an error that advises `SCAN`: `KEYS`.
    Keys,
    /// An integer, or an error of its own for a list: `DELEX`.
    ConditionalDelete,
}

const NOT_AN_INTEGER: &str = "ERR value is not an integer or out of range";
/// The longest time to live in milliseconds. Its sum with any timestamp fits into a deadline.
const LONGEST_TTL: i64 = i64::MAX - i64::MAX / 1_000_000;
pub(super) const SYNTAX: &str = "ERR syntax error";
const UNSUPPORTED_OPTION: &str = "ERR Unsupported option: use NX, XX, GT or LT";

/// The error for a time that is out of range.
macro_rules! invalid_time {
    ($command:literal) => {
        concat!("ERR invalid expire time in '", $command, "' command")
    };
}

/// How an argument states a time: milliseconds for each unit, and the variant for their number.
type TimeFormat = (i64, fn(i64) -> Expiry);
const EX: TimeFormat = (1_000, Expiry::After);
const PX: TimeFormat = (1, Expiry::After);
const EXAT: TimeFormat = (1_000, Expiry::At);
const PXAT: TimeFormat = (1, Expiry::At);

/// Translates a request and appends the encoded command to `out`. `verb` must be that of the request's name, and must
/// accept its number of arguments. `scratch` is overwritten.
///
/// # Errors
/// The error message for the client, if the arguments are invalid. Nothing was appended then.
///
/// # Panics
/// If `verb` is a command that the node handles without the replicas.
#[inline]
pub fn translate(
    verb: CommandName,
    args: Args<'_>,
    scratch: &mut Vec<u8>,
    out: &mut Vec<u8>,
) -> Result<Translation, &'static str> {
    // A command without a key gets here only if one group serves all slots, so any slot will do.
    let key = match verb {
        CommandName::DbSize => b"",
        CommandName::Scan | CommandName::Keys | CommandName::FlushAll | CommandName::FlushDb => {
            return Ok(encode_keyspace(&keyspace::command(verb, args)?, 0, out));
        }
        _ => args.get(1),
    };
    let command = match verb {
        CommandName::Get => Command::Get { key },
        CommandName::SetNx => {
            let condition = Condition::IfAbsent;
            Command::Set { key, value: args.get(2), condition, return_old: false, expiry: Expiry::Never }
        }
        CommandName::GetSet => {
            let condition = Condition::Always;
            Command::Set { key, value: args.get(2), condition, return_old: true, expiry: Expiry::Never }
        }
        CommandName::DelEx if args.len() == 2 => Command::Delete { keys: row(args.from(1), scratch) },
        CommandName::DelEx => delete_if(args)?,
        CommandName::Digest => Command::Digest { key },
        CommandName::GetDel => Command::Take { key },
        CommandName::Type => Command::Type { key },
        CommandName::Watch => Command::Revision,
        CommandName::Set => set(args)?,
        CommandName::SetEx => set_expiring(args, EX, invalid_time!("setex"))?,
        CommandName::PSetEx => set_expiring(args, PX, invalid_time!("psetex"))?,
        CommandName::Expire => expire(args, EX, invalid_time!("expire"))?,
        CommandName::PExpire => expire(args, PX, invalid_time!("pexpire"))?,
        CommandName::ExpireAt => expire(args, EXAT, invalid_time!("expireat"))?,
        CommandName::PExpireAt => expire(args, PXAT, invalid_time!("pexpireat"))?,
        CommandName::Persist => Command::Expire { key, expiry: Expiry::Never, condition: ExpireIf::Volatile },
        CommandName::Ttl => Command::TimeToLive { key, in_seconds: true },
        CommandName::PTtl => Command::TimeToLive { key, in_seconds: false },
        CommandName::Incr => Command::IncrementBy { key, by: 1 },
        CommandName::Decr => Command::IncrementBy { key, by: -1 },
        CommandName::IncrBy => Command::IncrementBy { key, by: number(args.get(2))? },
        CommandName::DecrBy => {
            let by = number(args.get(2))?.checked_neg().ok_or("ERR decrement would overflow")?;
            Command::IncrementBy { key, by }
        }
        CommandName::Append => Command::Append { key, suffix: args.get(2) },
        CommandName::StrLen => Command::StringLength { key },
        CommandName::Mget => Command::MultiGet { keys: row(args.from(1), scratch) },
        CommandName::Mset => {
            if args.len().is_multiple_of(2) {
                return Err("ERR wrong number of arguments for 'mset' command");
            }
            Command::MultiSet { pairs: row(args.from(1), scratch) }
        }
        CommandName::Del | CommandName::Unlink => Command::Delete { keys: row(args.from(1), scratch) },
        CommandName::Exists => Command::Exists { keys: row(args.from(1), scratch) },
        CommandName::RPush => Command::PushRight { key, elements: row(args.from(2), scratch) },
        CommandName::LRange => {
            Command::ListRange { key, start: number(args.get(2))?, stop: number(args.get(3))? }
        }
        CommandName::LLen => Command::ListLength { key },
        CommandName::DbSize => Command::Count,
        local => panic!("{local:?} is answered without the replicas"),
    };
    command.encode(out);
    let form = match verb {
        CommandName::SetNx => ReplyForm::Flag,
        CommandName::Type => ReplyForm::Line,
        CommandName::DelEx => ReplyForm::ConditionalDelete,
        CommandName::Watch => ReplyForm::Watch,
        _ => ReplyForm::Plain,
    };
    let reads = matches!(
        command,
        Command::Get { .. }
            | Command::Take { .. }
            | Command::Set { return_old: true, .. }
            | Command::MultiGet { .. }
            | Command::ListRange { .. }
    );
    Ok(Translation { slot: slot_of(key), write: !command.is_read_only(), reads, form })
}

/// Appends a command on all keys of the group that serves `slot`.
pub(crate) fn encode_keyspace(command: &Command<'_>, slot: u16, out: &mut Vec<u8>) -> Translation {
    command.encode(out);
    let form = match command {
        Command::Scan { .. } => ReplyForm::Page,
        Command::Keys { .. } => ReplyForm::Keys,
        _ => ReplyForm::Plain,
    };
    Translation { slot, write: !command.is_read_only(), reads: command.is_read_only(), form }
}

/// Returns the arguments as a list of blocks in `scratch`, without a new allocation.
fn row<'a, 'b>(words: impl ExactSizeIterator<Item = &'b [u8]>, scratch: &'a mut Vec<u8>) -> Blocks<'a> {
    scratch.clear();
    scratch.u32(words.len() as u32);
    words.for_each(|word| scratch.block(word));
    Blocks::decode(&mut Reader::new(scratch)).expect("it was encoded just now")
}

pub(super) fn number(word: &[u8]) -> Result<i64, &'static str> {
    integer::parse(word).ok_or(NOT_AN_INTEGER)
}

/// Parses a time whose number is at least `least`.
fn time(
    word: &[u8],
    (unit, expiry): TimeFormat,
    least: i64,
    invalid: &'static str,
) -> Result<Expiry, &'static str> {
    let millis =
        Some(number(word)?).filter(|number| *number >= least).and_then(|number| number.checked_mul(unit));
    millis.map(expiry).filter(|expiry| !matches!(expiry, Expiry::After(LONGEST_TTL..))).ok_or(invalid)
}

/// `SETEX key seconds value`, and `PSETEX`.
fn set_expiring<'a>(
    args: Args<'a>,
    format: TimeFormat,
    invalid: &'static str,
) -> Result<Command<'a>, &'static str> {
    let (key, value, expiry) = (args.get(1), args.get(3), time(args.get(2), format, 1, invalid)?);
    Ok(Command::Set { key, value, condition: Condition::Always, return_old: false, expiry })
}

/// Returns the reply for an error of [`translate`], which for an unknown option names it as Redis does.
pub(crate) fn message(error: &'static str, args: Args<'_>) -> Cow<'static, str> {
    if error != UNSUPPORTED_OPTION {
        return error.into();
    }
    let option = args.from(3).find(|option| expire_option(option).is_none()).unwrap_or_default();
    format!("ERR Unsupported option {}", String::from_utf8_lossy(&option[..option.len().min(128)])).into()
}

fn expire_option(option: &[u8]) -> Option<usize> {
    [b"NX", b"XX", b"GT", b"LT"].iter().position(|name| option.eq_ignore_ascii_case(*name))
}

/// `EXPIRE key seconds [NX | XX | GT | LT]`, and the same in other formats.
fn expire<'a>(
    args: Args<'a>,
    format: TimeFormat,
    invalid: &'static str,
) -> Result<Command<'a>, &'static str> {
    let mut given = [false; 4];
    for option in args.from(3) {
        given[expire_option(option).ok_or(UNSUPPORTED_OPTION)?] = true;
    }
    let condition = match given {
        [false, false, false, false] => ExpireIf::Always,
        [true, false, false, false] => ExpireIf::Persistent,
        [true, ..] => return Err("ERR NX and XX, GT or LT options at the same time are not compatible"),
        [_, _, true, true] => return Err("ERR GT and LT options at the same time are not compatible"),
        [_, _, true, false] => ExpireIf::Later,
        [_, true, _, false] => ExpireIf::Volatile,
        [_, false, _, true] => ExpireIf::Earlier,
        [_, true, _, true] => ExpireIf::VolatileAndEarlier,
    };
    Ok(Command::Expire { key: args.get(1), expiry: time(args.get(2), format, i64::MIN, invalid)?, condition })
}

/// Returns the comparison that an option names.
fn comparison<'a>(option: &[u8]) -> Option<fn(&'a [u8]) -> Condition<'a>> {
    let index = ["IFEQ", "IFNE", "IFDEQ", "IFDNE"]
        .iter()
        .position(|name| option.eq_ignore_ascii_case(name.as_bytes()))?;
    Some(
        [Condition::IfEqual, Condition::IfNotEqual, Condition::IfDigestEqual, Condition::IfDigestNotEqual]
            [index],
    )
}

/// Checks the length of a digest. As in Redis, other characters than hexadecimal digits merely match no string.
fn checked(condition: Condition<'_>) -> Result<Condition<'_>, &'static str> {
    match condition {
        Condition::IfDigestEqual(digest) | Condition::IfDigestNotEqual(digest)
            if digest.len() != DIGEST_LEN =>
        {
            Err("ERR must be exactly 16 hexadecimal characters")
        }
        _ => Ok(condition),
    }
}

/// `DELEX key IFEQ value`, and the other comparisons.
fn delete_if(args: Args<'_>) -> Result<Command<'_>, &'static str> {
    if args.len() != 4 {
        return Err("ERR wrong number of arguments for 'delex' command");
    }
    let compare = comparison(args.get(2)).ok_or("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")?;
    Ok(Command::DeleteIf { key: args.get(1), condition: checked(compare(args.get(3)))? })
}

/// `SET key value [NX | XX | IFEQ old | ...] [GET] [EX seconds | ... | KEEPTTL]`, the options in any order.
fn set(args: Args<'_>) -> Result<Command<'_>, &'static str> {
    let (mut condition, mut return_old) = (Condition::Always, false);
    let formats =
        [("EX", Some(EX)), ("PX", Some(PX)), ("EXAT", Some(EXAT)), ("PXAT", Some(PXAT)), ("KEEPTTL", None)];
    let (mut named, mut expiry) = (None, Ok(Expiry::Never));
    let mut options = args.from(3);
    while let Some(option) = options.next() {
        let is = |name: &str| option.eq_ignore_ascii_case(name.as_bytes());
        let wanted = if is("NX") {
            Condition::IfAbsent
        } else if is("XX") {
            Condition::IfPresent
        } else if let Some(compare) = comparison(option) {
            compare(options.next().ok_or(SYNTAX)?)
        } else if is("GET") {
            return_old = true;
            continue;
        } else if let Some((name, format)) = formats.into_iter().find(|(name, _)| is(name)) {
            if named.replace(name).is_some_and(|earlier| earlier != name) {
                return Err(SYNTAX);
            }
            // As in Redis, a later error of syntax takes precedence over an invalid time.
            expiry = match format {
                Some(format) => time(options.next().ok_or(SYNTAX)?, format, 1, invalid_time!("set")),
                None => Ok(Expiry::Keep),
            };
            continue;
        } else {
            return Err(SYNTAX);
        };
        // As in Redis, a repeated condition is accepted with its last operand, and two different ones are an error.
        if condition != Condition::Always && condition.code() != wanted.code() {
            return Err(SYNTAX);
        }
        condition = wanted;
    }
    let expiry = expiry?;
    Ok(Command::Set {
        key: args.get(1),
        value: args.get(2),
        condition: checked(condition)?,
        return_old,
        expiry,
    })
}
