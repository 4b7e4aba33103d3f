//! The codings gzip (RFC 1952) and deflate (RFC 1950 and 1951), of bodies and of gRPC's messages.

use super::WireCursor;
use super::text::{beginning, described, escaped};
use miniz_oxide::inflate::stream::{InflateState, inflate};
use miniz_oxide::{DataFormat, MZError, MZFlush, MZStatus};

/// Maximum number of bytes to which one body or message is decompressed.
pub(super) const MOST_INFLATED: usize = 1 << 20;

enum InflateStop {
    Limit,
    Truncated,
    Damaged,
}

fn inflate_into(
    plain: &mut Vec<u8>,
    from: &mut WireCursor<'_>,
    format: DataFormat,
) -> Result<(), InflateStop> {
    let mut state = InflateState::new_boxed(format);
    let mut buffer = [0; 4096];
    loop {
        let step = inflate(&mut state, from.rest, &mut buffer, MZFlush::None);
        from.take_up_to(step.bytes_consumed);
        plain.extend_from_slice(&buffer[..step.bytes_written]);
        match step.status {
            _ if plain.len() > MOST_INFLATED => return Err(InflateStop::Limit),
            Ok(MZStatus::StreamEnd) => return Ok(()),
            Ok(_) if step.bytes_consumed + step.bytes_written > 0 => {}
            Ok(_) | Err(MZError::Buf) => return Err(InflateStop::Truncated),
            Err(_) => return Err(InflateStop::Damaged),
        }
    }
}

/// Skips what follows the magic number of a member.
fn skip_gzip_header(from: &mut WireCursor<'_>) -> Option<()> {
    let flags = from.take(7)?[0];
    let [has_checksum, has_extra, has_name, has_comment] = [2, 4, 8, 16].map(|flag| flags & flag != 0);
    let extra = if has_extra { from.little_endian(2)? } else { 0 };
    from.take(extra as usize)?;
    for _ in 0..u8::from(has_name) + u8::from(has_comment) {
        from.until(0)?;
    }
    from.take(2 * usize::from(has_checksum)).map(|_| ())
}

fn crc32(bytes: &[u8]) -> u32 {
    const POLYNOMIAL: u32 = 0xedb8_8320;
    let shift = |crc: u32, _| (crc >> 1) ^ (POLYNOMIAL * (crc & 1));
    !bytes.iter().fold(!0, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), shift))
}

fn gunzip_into(plain: &mut Vec<u8>, from: &mut WireCursor<'_>) -> Result<(), InflateStop> {
    while !from.rest.is_empty() {
        let start = plain.len();
        if !b"\x1f\x8b\x08".starts_with(from.take_up_to(3)) {
            return Err(InflateStop::Damaged);
        }
        skip_gzip_header(from).ok_or(InflateStop::Truncated)?;
        inflate_into(plain, from, DataFormat::Raw)?;
        let member = &plain[start..];
        let trailer = from.little_endian(8).ok_or(InflateStop::Truncated)?;
        if trailer != (member.len() as u64) << 32 | u64::from(crc32(member)) {
            return Err(InflateStop::Damaged);
        }
    }
    Ok(())
}

/// Returns what `show` makes of the decompressed data or, if that cannot be had whole, a text that states why.
pub(super) fn decompressed(bytes: &[u8], coding: &str, show: impl Fn(&[u8]) -> String) -> String {
    let mut plain = Vec::new();
    let from = &mut WireCursor::new(bytes);
    // Some servers leave out the header of zlib, which names the method 8 and is a multiple of 31.
    let is_zlib = bytes
        .first_chunk()
        .is_some_and(|header| header[0] & 15 == 8 && u16::from_be_bytes(*header).is_multiple_of(31));
    let result = match &*coding.to_ascii_lowercase() {
        "" | "identity" => return show(bytes),
        "gzip" | "x-gzip" => gunzip_into(&mut plain, from),
        "deflate" => inflate_into(&mut plain, from, if is_zlib { DataFormat::Zlib } else { DataFormat::Raw }),
        _ => return described(bytes, coding),
    };
    let why = match result {
        Ok(()) => return show(&plain),
        Err(InflateStop::Damaged) => return described(bytes, &format!("damaged {coding}")),
        Err(InflateStop::Limit) => format!("holds more than {} MiB", MOST_INFLATED >> 20),
        Err(InflateStop::Truncated) => "ends early".into(),
    };
    format!("{} .. (cut: the {coding} {why})", escaped(beginning(&plain)))
}
