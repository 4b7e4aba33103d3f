//! The codings gzip (RFC 1952) and deflate (RFC 1950 and 1951), of bodies and of gRPC's messages.

use super::text::{beginning, described, escaped};
use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use std::io::{ErrorKind, Read};

/// Maximum number of bytes to which one body or message is decompressed.
pub(super) const MOST_INFLATED: usize = 1 << 20;

/// Returns what `show` makes of the decompressed data or, if that cannot be had whole, a text that states why.
pub(super) fn decompressed(bytes: &[u8], coding: &str, show: impl Fn(&[u8]) -> String) -> String {
    // Some servers leave out the header of zlib, which names the method 8 and is a multiple of 31.
    let is_zlib = bytes
        .first_chunk()
        .is_some_and(|header| header[0] & 15 == 8 && u16::from_be_bytes(*header).is_multiple_of(31));
    let decoder: &mut dyn Read = match &*coding.to_ascii_lowercase() {
        "" | "identity" => return show(bytes),
        // A response without a body may still name a coding.
        "gzip" | "x-gzip" if bytes.is_empty() => return show(bytes),
        "gzip" | "x-gzip" => &mut MultiGzDecoder::new(bytes),
        "deflate" if is_zlib => &mut ZlibDecoder::new(bytes),
        "deflate" => &mut DeflateDecoder::new(bytes),
        _ => return described(bytes, coding),
    };
    let mut plain = Vec::new();
    let why = match decoder.take(MOST_INFLATED as u64 + 1).read_to_end(&mut plain) {
        Ok(length) if length <= MOST_INFLATED => return show(&plain),
        Ok(_) => format!("holds more than {} MiB", MOST_INFLATED >> 20),
        Err(error) if error.kind() == ErrorKind::UnexpectedEof && !plain.is_empty() => "ends early".into(),
        Err(_) => return described(bytes, &format!("damaged {coding}")),
    };
    format!("{} .. (cut: the {coding} {why})", escaped(beginning(&plain)))
}
