//! Translates the replies of the replicas to RESP.

use super::translate::ReplyForm;
use super::write::ReplyWriter;
use crate::reply::{Error, Reply};
use alloc::vec::Vec;
use seedfast_core::codec::{Malformed, Reader};

/// The tags of a list and of a transaction's replies in [`crate::reply`]. Both are written directly from their
/// encoding, without collecting them first.
const LIST: u8 = 4;
const SEVERAL: u8 = 7;
/// The tag of a byte string, the most frequent reply.
const BYTES: u8 = 3;

const TOO_MANY_KEYS: &str =
    "ERR KEYS exceeds its limit of keys, of matching work or of the reply's size: use SCAN";
const PAGE_TOO_LARGE: &str = "ERR SCAN exceeds its limit of matching work or of the reply's size: use a shorter \
                              pattern, outside a transaction";

/// Writes the encoded reply of a replica.
///
/// # Errors
/// [`Malformed`] if `encoded` is not a valid reply. Nothing was written then.
#[inline]
pub fn write(encoded: &[u8], form: ReplyForm, out: &mut ReplyWriter<'_>) -> Result<(), Malformed> {
    match encoded {
        [BYTES, block @ ..] if form == ReplyForm::Plain => {
            let mut fields = Reader::new(block);
            let bytes = fields.block()?;
            fields.end()?;
            out.bulk(bytes);
            return Ok(());
        }
        [LIST, items @ ..] => return write_list(items, form, out),
        _ => {}
    }
    match (Reply::decode(encoded)?, form) {
        (Reply::Ok, ReplyForm::Flag) => out.integer(1),
        (Reply::NotSwapped, ReplyForm::Flag) => out.integer(0),
        (Reply::Integer(_), ReplyForm::Watch) => out.ok(),
        (Reply::Error(Error::TooLarge), ReplyForm::Keys) => out.error(TOO_MANY_KEYS),
        (Reply::Error(Error::TooLarge), ReplyForm::Page) => out.error(PAGE_TOO_LARGE),
        (Reply::Error(Error::WrongType), ReplyForm::ConditionalDelete) => {
            out.error("ERR Key should be of string type if conditions are specified");
        }
        (Reply::Bytes(name), ReplyForm::Line) => {
            out.simple(core::str::from_utf8(name).map_err(|_| Malformed)?)
        }
        (reply, _) => write_plain(&reply, out)?,
    }
    Ok(())
}

/// Writes the replies of several groups to one command as one reply: the first error, the items of all lists, or OK.
///
/// # Errors
/// [`Malformed`] if one of them is not a valid reply. Nothing was written then.
pub(crate) fn write_merged<'a>(
    replies: impl Iterator<Item = &'a [u8]>,
    form: ReplyForm,
    out: &mut ReplyWriter<'_>,
) -> Result<(), Malformed> {
    let mut keys = Vec::new();
    for encoded in replies {
        match Reply::decode(encoded)? {
            Reply::List(items) => keys.extend(items.into_iter().flatten()),
            Reply::Ok => {}
            _ => return write(encoded, form, out),
        }
    }
    if form == ReplyForm::Keys {
        out.array(keys.len());
        keys.into_iter().for_each(|key| out.bulk(key));
    } else {
        out.ok();
    }
    Ok(())
}

/// One reply of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TransactionReply {
    /// The next reply of the replicas, written in this form.
    Replicas(ReplyForm),
    /// A reply that is already encoded for the client.
    Written(Vec<u8>),
}

/// Writes the encoded reply of a replica to a transaction with these parts.
///
/// # Errors
/// [`Malformed`] if it is not a valid reply. The output is then incomplete and must be discarded.
pub fn write_transaction(
    encoded: &[u8],
    parts: &[TransactionReply],
    out: &mut ReplyWriter<'_>,
) -> Result<(), Malformed> {
    let [SEVERAL, replies @ ..] = encoded else {
        if let Reply::Error(error @ (Error::Full | Error::TooLarge)) = Reply::decode(encoded)? {
            write_refused_transaction(error, out);
            return Ok(());
        }
        return write(encoded, ReplyForm::Plain, out);
    };
    let mut fields = Reader::new(replies);
    let asked = parts.iter().filter(|part| matches!(part, TransactionReply::Replicas(_))).count();
    if fields.u32()? as usize != asked {
        return Err(Malformed);
    }
    out.array(parts.len());
    for part in parts {
        match part {
            TransactionReply::Replicas(form) => write(fields.block()?, *form, out)?,
            TransactionReply::Written(bytes) => out.written(bytes),
        }
    }
    fields.end()
}

/// Writes the reply to an `EXEC` of which nothing was executed because of a limit. It begins like that of Redis.
pub(crate) fn write_refused_transaction(error: Error, out: &mut ReplyWriter<'_>) {
    out.error(format_args!("EXECABORT Transaction discarded because of: {}", words(error)));
}

fn write_plain(reply: &Reply<'_>, out: &mut ReplyWriter<'_>) -> Result<(), Malformed> {
    match *reply {
        Reply::Nil | Reply::NotSwapped => out.null(),
        Reply::Ok => out.ok(),
        Reply::Integer(number) => out.integer(number),
        Reply::Bytes(bytes) => out.bulk(bytes),
        Reply::Aborted => out.null_array(),
        Reply::List(_) | Reply::Several(_) => return Err(Malformed),
        Reply::Error(error) => out.error(words(error)),
    }
    Ok(())
}

fn write_list(encoded: &[u8], form: ReplyForm, out: &mut ReplyWriter<'_>) -> Result<(), Malformed> {
    let mut fields = Reader::new(encoded);
    let mut count = fields.u32()?;
    let mut walk = fields;
    for _ in 0..count {
        item(&mut walk)?;
    }
    walk.end()?;
    if form == ReplyForm::Page {
        let cursor = item(&mut fields)?.ok_or(Malformed)?;
        out.array(2);
        out.bulk(cursor);
        count -= 1;
    }
    out.array(count as usize);
    for _ in 0..count {
        match item(&mut fields)? {
            Some(bytes) => out.bulk(bytes),
            None => out.null(),
        }
    }
    Ok(())
}

#[inline]
fn item<'a>(fields: &mut Reader<'a>) -> Result<Option<&'a [u8]>, Malformed> {
    match fields.u8()? {
        0 => Ok(None),
        1 => Ok(Some(fields.block()?)),
        _ => Err(Malformed),
    }
}

/// Returns the error message for clients, which is that of Redis if it has the same error.
pub const fn words(error: Error) -> &'static str {
    match error {
        Error::WrongType => "WRONGTYPE Operation against a key holding the wrong kind of value",
        Error::NotAnInteger => "ERR value is not an integer or out of range",
        Error::Overflow => "ERR increment or decrement would overflow",
        Error::TooLarge => "ERR a key, a value or the answer is larger than this cluster allows",
        Error::Full => "OOM the store is full: nothing that makes it larger is carried out",
        Error::Malformed | Error::NotAQuery => {
            "ERR this node and its replicas disagree about the form of a command; nothing was carried out"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::RespVersion;
    use alloc::string::{String, ToString};
    use alloc::vec::Vec;
    use alloc::{format, vec};

    fn written(reply: &Reply<'_>, version: RespVersion) -> String {
        let (mut encoded, mut out) = (Vec::new(), Vec::new());
        reply.encode(&mut encoded);
        write(&encoded, ReplyForm::Plain, &mut ReplyWriter::new(&mut out, version)).expect("a whole reply");
        for end in 0..encoded.len() {
            let before = out.len();
            let short = write(&encoded[..end], ReplyForm::Plain, &mut ReplyWriter::new(&mut out, version));
            assert_eq!(short, Err(Malformed));
            assert_eq!(out.len(), before, "a part of a reply wrote something");
        }
        out.escape_ascii().to_string()
    }

    #[test]
    fn every_reply_has_its_form_in_both_versions() {
        let list = Reply::List(vec![Some(&b"a"[..]), None]);
        let cases = [
            (Reply::Nil, r"$-1\r\n", r"_\r\n"),
            (Reply::NotSwapped, r"$-1\r\n", r"_\r\n"),
            (Reply::Ok, r"+OK\r\n", r"+OK\r\n"),
            (Reply::Integer(-7), r":-7\r\n", r":-7\r\n"),
            (Reply::Bytes(b""), r"$0\r\n\r\n", r"$0\r\n\r\n"),
            (list, r"*2\r\n$1\r\na\r\n$-1\r\n", r"*2\r\n$1\r\na\r\n_\r\n"),
            (Reply::List(vec![]), r"*0\r\n", r"*0\r\n"),
            (Reply::Aborted, r"*-1\r\n", r"_\r\n"),
        ];
        for (reply, resp2, resp3) in cases {
            assert_eq!(written(&reply, RespVersion::Resp2), resp2);
            assert_eq!(written(&reply, RespVersion::Resp3), resp3);
        }
        for error in [Error::WrongType, Error::NotAnInteger, Error::Overflow, Error::TooLarge, Error::Full] {
            let expected = format!(r"-{}\r\n", words(error)).replace('\'', r"\'");
            assert_eq!(written(&Reply::Error(error), RespVersion::Resp2), expected);
        }
    }
}
