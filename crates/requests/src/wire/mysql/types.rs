//! The values of MySQL's parameters and rows.

use super::{NULL_OR_FILE, encoded_bytes};
use crate::wire::text::float;
use crate::wire::{WireCursor, sql};

/// The numbers of `enum_field_types`.
const DECIMAL: u8 = 0;
const TINY: u8 = 1;
const SHORT: u8 = 2;
const LONG: u8 = 3;
const FLOAT: u8 = 4;
const DOUBLE: u8 = 5;
const NULL: u8 = 6;
const TIMESTAMP: u8 = 7;
const LONGLONG: u8 = 8;
const INT24: u8 = 9;
const DATE: u8 = 10;
const TIME: u8 = 11;
const DATETIME: u8 = 12;
const YEAR: u8 = 13;
const VARCHAR: u8 = 15;
const BIT: u8 = 16;
const VECTOR: u8 = 242;
/// From this to `STRING` follow the decimals, enumerations, sets and blobs, which are all sent as strings.
const JSON: u8 = 245;
const STRING: u8 = 254;
const GEOMETRY: u8 = 255;

/// The number of a type, and whether it is unsigned.
pub(super) type MysqlType = (u8, bool);

/// Reads hours, minutes, seconds and microseconds. A sender leaves out the zeros at the end.
fn clock(days: u64, from: &mut WireCursor<'_>) -> String {
    let [hours, minutes, seconds, micros] = [1, 1, 1, 4].map(|width| from.little_endian(width).unwrap_or(0));
    let seconds = ((days * 24 + hours) * 60 + minutes) * 60 + seconds;
    sql::clock(u128::from(seconds) * 1_000_000 + u128::from(micros))
}

/// Decodes a value that follows its length, if its type is known and has that length.
fn of_length(kind: u8, bytes: &[u8]) -> Option<String> {
    let mut from = WireCursor::new(bytes);
    Some(match (kind, bytes.len()) {
        (DECIMAL | VARCHAR | JSON..=STRING, _) => sql::literal(bytes),
        (DATE | DATETIME | TIMESTAMP, 0 | 4 | 7 | 11 | 13) => {
            let [year, month, day] = [2, 1, 1].map(|width| from.little_endian(width).unwrap_or(0));
            let mut time = format!(" {}", clock(0, &mut from));
            if let Some(minutes_east) = from.little_endian(2).map(|bits| bits as i16) {
                let minutes = minutes_east.unsigned_abs();
                time += &format!(
                    "{}{:02}:{:02}",
                    if minutes_east < 0 { '-' } else { '+' },
                    minutes / 60,
                    minutes % 60
                );
            }
            format!("'{year:04}-{month:02}-{day:02}{}'", if kind == DATE { "" } else { &time })
        }
        (TIME, 0 | 8 | 12) => {
            let [sign, days] = [1, 4].map(|width| from.little_endian(width).unwrap_or(0));
            format!("'{}{}'", if sign == 0 { "" } else { "-" }, clock(days, &mut from))
        }
        (BIT, 1..=8) => format!("b'{:b}'", from.big_endian(bytes.len())?),
        _ => return None,
    })
}

pub(in crate::wire) fn binary(from: &mut WireCursor<'_>, (kind, is_unsigned): MysqlType) -> Option<String> {
    let width = match kind {
        TINY => 1,
        SHORT | YEAR => 2,
        LONG | INT24 => 4,
        LONGLONG => 8,
        FLOAT => return Some(float(f32::from_bits(from.little_endian(4)? as u32))),
        DOUBLE => return Some(float(f64::from_bits(from.little_endian(8)?))),
        NULL => return Some("NULL".into()),
        _ => {
            let bytes = encoded_bytes(from)?;
            return Some(of_length(kind, bytes).unwrap_or_else(|| sql::unknown(Some(kind.into()), bytes)));
        }
    };
    let bits = from.little_endian(width)?;
    let unused = 64 - 8 * width;
    Some(if is_unsigned { bits.to_string() } else { ((bits << unused) as i64 >> unused).to_string() })
}

pub(super) fn is_set(bitmap: &[u8], bit: usize) -> bool {
    bitmap.get(bit / 8).is_some_and(|byte| byte >> (bit % 8) & 1 == 1)
}

/// Returns `None` unless the packet has exactly one value of each type.
pub(super) fn row(mut from: WireCursor<'_>, types: &[MysqlType], is_binary: bool) -> Option<Vec<String>> {
    // The bitmap of a binary row follows one byte and two unused bits.
    const FIRST_BIT: usize = 10;
    let nulls = from.take(if is_binary { (FIRST_BIT + types.len()).div_ceil(8) } else { 0 })?;
    let value = |(index, kind): (usize, &MysqlType)| match is_binary {
        true if is_set(nulls, FIRST_BIT + index) => Some("NULL".into()),
        false if from.rest.starts_with(&[NULL_OR_FILE]) => from.byte().map(|_| "NULL".into()),
        // These three have no form as text.
        false if !matches!(kind.0, BIT | VECTOR | GEOMETRY) => encoded_bytes(&mut from).map(sql::literal),
        _ => binary(&mut from, *kind),
    };
    types.iter().enumerate().map(value).collect::<Option<_>>().filter(|_| from.rest.is_empty())
}
