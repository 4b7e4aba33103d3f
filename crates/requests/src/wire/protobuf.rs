//! Protocol Buffers without a schema: `{1: "order-7", 2: {1: 30}}`.

use super::WireCursor;
use super::text::{as_text, bounded, escaped, float};
use seedfast_campaign::mask_data;

/// Maximum depth of nested messages. A deeper one is shown as bytes.
const DEEPEST: usize = 12;
const FIELD_NUMBERS: std::ops::Range<u64> = 1..1 << 29;
/// The magnitudes at which fixed bits are probably a float. Those of common integers lie far outside.
const USUAL_FLOATS: std::ops::Range<f64> = 1e-12..1e18;

enum ProtobufValue<'a> {
    Varint(u64),
    Fixed32(u32),
    Fixed64(u64),
    Bytes(&'a [u8]),
}

/// Reads an integer in its shortest form. A padded one is a sign that the bytes are no message.
fn varint(from: &mut WireCursor<'_>) -> Option<u64> {
    let length = from.rest.iter().take(10).position(|byte| *byte < 0x80)? + 1;
    let bytes = from.take(length).filter(|bytes| !matches!(bytes, [_, .., 0]))?;
    bytes.iter().rfold(0, |number, byte| number << 7 | u128::from(byte & 0x7f)).try_into().ok()
}

fn fields(bytes: &[u8]) -> Option<Vec<(u64, ProtobufValue<'_>)>> {
    let mut from = WireCursor::new(bytes);
    let mut fields = Vec::new();
    while !from.rest.is_empty() {
        let tag = varint(&mut from).filter(|tag| FIELD_NUMBERS.contains(&(tag >> 3)))?;
        let value = match tag & 7 {
            0 => ProtobufValue::Varint(varint(&mut from)?),
            1 => ProtobufValue::Fixed64(from.little_endian(8)?),
            2 => {
                let length = varint(&mut from)?;
                ProtobufValue::Bytes(from.take(length.try_into().ok()?)?)
            }
            5 => ProtobufValue::Fixed32(from.little_endian(4)? as u32),
            _ => return None,
        };
        fields.push((tag >> 3, value));
    }
    Some(fields)
}

/// Shows bits of fixed width in both readings, the likelier first.
fn fixed(integer: i64, number: impl Into<f64> + Copy + std::fmt::Debug) -> String {
    match integer {
        0 => "0".into(),
        _ if USUAL_FLOATS.contains(&number.into().abs()) => format!("{} (or {integer})", float(number)),
        _ => format!("{integer} (or {})", float(number)),
    }
}

fn string(bytes: &[u8]) -> String {
    let text = escaped(bytes);
    if !text.contains('"') {
        format!("\"{text}\"")
    } else if !text.contains('\'') {
        format!("'{text}'")
    } else {
        // The escapes would keep a secret from being masked later.
        format!("\"{}\"", mask_data(&text).replace('"', "\\\""))
    }
}

fn nested(bytes: &[u8], depth: usize) -> String {
    let Some(fields) = (depth < DEEPEST).then(|| fields(bytes)).flatten() else { return string(bytes) };
    let show = |(number, value)| {
        let text = match value {
            ProtobufValue::Varint(bits) if (bits as i64) < 0 => format!("{} (or {bits})", bits as i64),
            ProtobufValue::Varint(bits) => bits.to_string(),
            ProtobufValue::Fixed32(bits) => fixed((bits as i32).into(), f32::from_bits(bits)),
            ProtobufValue::Fixed64(bits) => fixed(bits as i64, f64::from_bits(bits)),
            // Many strings parse as a message by chance. But the tag of a string in field 1 is a line feed.
            ProtobufValue::Bytes(bytes) if as_text(bytes).is_some_and(|text| !text.starts_with('\n')) => {
                string(bytes)
            }
            ProtobufValue::Bytes(bytes) => nested(bytes, depth + 1),
        };
        format!("{number}: {text}")
    };
    format!("{{{}}}", Vec::from_iter(fields.into_iter().map(show)).join(", "))
}

/// Returns the fields of a message, or its bytes as a string if it is none.
pub(super) fn message(bytes: &[u8]) -> String {
    bounded(nested(bytes, 0))
}
