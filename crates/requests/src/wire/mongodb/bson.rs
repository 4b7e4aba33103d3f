//! Reads BSON (bsonspec.org, version 1.1), and formats it as MongoDB's shell does.

use crate::wire::WireCursor;
use crate::wire::text::{LONGEST_TEXT, bounded, described, escaped, float};
use seedfast_campaign::is_secret_field;

/// Maximum depth of the documents that are read.
const MAX_DEPTH: usize = 24;
/// The subtypes of binary data that are formatted specially.
const UUID: u8 = 4;
const SENSITIVE: u8 = 8;

pub(super) enum BsonValue {
    String(String),
    Document(BsonDocument),
    Array(Vec<BsonValue>),
    /// Any other value, already formatted.
    Scalar(String),
}

#[derive(Default)]
pub(super) struct BsonDocument(pub(super) Vec<(String, BsonValue)>);

/// Returns what follows a length that counts its own four bytes.
pub(super) fn sized<'a>(from: &mut WireCursor<'a>) -> Option<WireCursor<'a>> {
    let length = (from.little_endian(4)? as usize).checked_sub(4)?;
    from.take(length).map(WireCursor::new)
}

fn string(from: &mut WireCursor<'_>) -> Option<String> {
    let length = from.little_endian(4)? as usize;
    from.take(length)?.strip_suffix(b"\0").map(escaped)
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Formats a decimal128 of IEEE 754 with a binary coefficient.
fn decimal(bits: u128) -> String {
    const COEFFICIENT_BITS: u32 = 113;
    const BIAS: i32 = 6176;
    let sign = if bits >> 127 == 1 { "-" } else { "" };
    let coefficient = bits & ((1 << COEFFICIENT_BITS) - 1);
    let exponent = ((bits >> COEFFICIENT_BITS) & 0x3fff) as i32 - BIAS;
    match ((bits >> 122) & 0x1f, exponent) {
        (0x1f, _) => "NaN".to_owned(),
        (0x1e, _) => format!("{sign}Infinity"),
        // The coefficient exceeds 34 digits, which stands for zero.
        (0x18.., _) => format!("{sign}0"),
        (_, 0) => format!("{sign}{coefficient}"),
        (_, -34..0) => {
            let places = exponent.unsigned_abs();
            let unit = 10_u128.pow(places);
            format!("{sign}{}.{:0width$}", coefficient / unit, coefficient % unit, width = places as usize)
        }
        _ => format!("{sign}{coefficient}E{exponent}"),
    }
}

/// Joins as many parts as can be shown.
fn listed(parts: impl Iterator<Item = String>) -> String {
    let mut text = String::new();
    for part in parts {
        text.extend([if text.is_empty() { "" } else { ", " }, &part]);
        if text.len() > LONGEST_TEXT {
            break;
        }
    }
    bounded(text)
}

impl BsonValue {
    fn read(kind: u8, from: &mut WireCursor<'_>, depth: usize) -> Option<Self> {
        Some(Self::Scalar(match kind {
            0x01 => float(f64::from_bits(from.little_endian(8)?)),
            0x02 | 0x0d | 0x0e => return string(from).map(Self::String),
            0x03 | 0x04 if depth == MAX_DEPTH => described(sized(from)?.rest, "BSON"),
            0x03 => return BsonDocument::read(from, depth + 1).map(Self::Document),
            0x04 => {
                let elements = BsonDocument::read(from, depth + 1)?.0;
                return Some(Self::Array(elements.into_iter().map(|(_, value)| value).collect()));
            }
            0x05 => {
                let length = from.little_endian(4)? as usize;
                match (from.byte()?, from.take(length)?) {
                    (UUID, bytes) if length == 16 => format!("UUID({})", hexadecimal(bytes)),
                    (SENSITIVE, _) => "***".to_owned(),
                    (_, bytes) => format!("Binary({})", escaped(bytes)),
                }
            }
            0x06 | 0x0a => "null".to_owned(),
            0x07 => hexadecimal(from.take(12)?),
            0x08 => (from.byte()? != 0).to_string(),
            0x09 => format!("Date({})", from.little_endian(8)? as i64),
            0x0b => format!("/{}/{}", escaped(from.until(0)?), escaped(from.until(0)?)),
            0x0c => format!("DBPointer({}, {})", string(from)?, hexadecimal(from.take(12)?)),
            0x0f => return string(&mut sized(from)?).map(Self::String),
            0x10 => (from.little_endian(4)? as i32).to_string(),
            0x11 => {
                let increment = from.little_endian(4)?;
                format!("Timestamp({}, {increment})", from.little_endian(4)?)
            }
            0x12 => (from.little_endian(8)? as i64).to_string(),
            0x13 => decimal(u128::from_le_bytes(from.take(16)?.try_into().ok()?)),
            0x7f => "MaxKey".to_owned(),
            0xff => "MinKey".to_owned(),
            _ => return None,
        }))
    }

    pub(super) fn text(&self) -> String {
        match self {
            Self::String(text) => format!("\"{text}\""),
            Self::Document(document) => document.text(),
            Self::Array(values) => format!("[{}]", listed(values.iter().map(Self::text))),
            Self::Scalar(text) => text.clone(),
        }
    }

    fn has_nested(&self, names: &[&str]) -> bool {
        match self {
            Self::Document(document) => document.has_nested(names),
            Self::Array(values) => values.iter().any(|value| value.has_nested(names)),
            Self::String(_) | Self::Scalar(_) => false,
        }
    }
}

impl BsonDocument {
    pub(super) fn read(from: &mut WireCursor<'_>, depth: usize) -> Option<Self> {
        let mut body = sized(from)?;
        let mut fields = Vec::new();
        while let kind @ 1.. = body.byte()? {
            fields.push((escaped(body.until(0)?), BsonValue::read(kind, &mut body, depth)?));
        }
        Some(BsonDocument(fields))
    }

    pub(super) fn get(&self, name: &str) -> Option<&BsonValue> {
        self.0.iter().find(|(own, _)| own == name).map(|(_, value)| value)
    }

    pub(super) fn remove(&mut self, name: &str) -> Option<BsonValue> {
        let index = self.0.iter().position(|(own, _)| own == name)?;
        Some(self.0.remove(index).1)
    }

    /// Whether a field at any depth has one of these names.
    pub(super) fn has_nested(&self, names: &[&str]) -> bool {
        self.0.iter().any(|(name, value)| names.contains(&name.as_str()) || value.has_nested(names))
    }

    pub(super) fn text(&self) -> String {
        let field = |(name, value): &(String, BsonValue)| {
            let text = value.text();
            let is_secret = is_secret_field(name, text.trim_matches('"'));
            format!("{name}: {}", if is_secret { "***" } else { &text })
        };
        format!("{{{}}}", listed(self.0.iter().map(field)))
    }
}
