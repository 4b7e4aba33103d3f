//! Turns the binary form of PostgreSQL's built-in types into the text that the server prints for them.

use super::time;
use crate::wire::text::{SHORT_BINARY, as_text, escaped, float};
use crate::wire::{WireCursor, sql};
use seedfast_campaign::mask_data;
use std::net::IpAddr;

/// Maximum depth of arrays, records and ranges. Each level may double the quotes.
const DEEPEST: usize = 5;
/// PostgreSQL's own limit.
const MOST_DIMENSIONS: usize = 6;
/// Maximum number of zeros that the exponent or the scale of a `numeric` adds to its digits.
const MOST_ZEROS: usize = 1000;

/// The name of each type, its number in `pg_type`, and that of its arrays.
const TYPES: &[(&str, usize, usize)] = &[
    ("bool", 16, 1000),
    ("bytea", 17, 1001),
    ("char", 18, 1002),
    ("name", 19, 1003),
    ("int8", 20, 1016),
    ("int2", 21, 1005),
    ("int4", 23, 1007),
    ("text", 25, 1009),
    ("oid", 26, 1028),
    ("tid", 27, 1010),
    ("xid", 28, 1011),
    ("cid", 29, 1012),
    ("json", 114, 199),
    ("xml", 142, 143),
    ("point", 600, 1017),
    ("lseg", 601, 1018),
    ("path", 602, 1019),
    ("box", 603, 1020),
    ("polygon", 604, 1027),
    ("line", 628, 629),
    ("cidr", 650, 651),
    ("float4", 700, 1021),
    ("float8", 701, 1022),
    ("circle", 718, 719),
    ("macaddr8", 774, 775),
    ("money", 790, 791),
    ("macaddr", 829, 1040),
    ("inet", 869, 1041),
    ("bpchar", 1042, 1014),
    ("varchar", 1043, 1015),
    ("date", 1082, 1182),
    ("time", 1083, 1183),
    ("timestamp", 1114, 1115),
    ("timestamptz", 1184, 1185),
    ("interval", 1186, 1187),
    ("timetz", 1266, 1270),
    ("bit", 1560, 1561),
    ("varbit", 1562, 1563),
    ("numeric", 1700, 1231),
    ("refcursor", 1790, 2201),
    ("regclass", 2205, 2210),
    ("regtype", 2206, 2211),
    ("record", 2249, 2287),
    ("uuid", 2950, 2951),
    ("pg_lsn", 3220, 3221),
    ("jsonb", 3802, 3807),
    ("int4range", 3904, 3905),
    ("numrange", 3906, 3907),
    ("tsrange", 3908, 3909),
    ("tstzrange", 3910, 3911),
    ("daterange", 3912, 3913),
    ("int8range", 3926, 3927),
    ("jsonpath", 4072, 4073),
    ("int4multirange", 4451, 6150),
    ("nummultirange", 4532, 6151),
    ("tsmultirange", 4533, 6152),
    ("tstzmultirange", 4534, 6153),
    ("datemultirange", 4535, 6155),
    ("int8multirange", 4536, 6157),
    ("xid8", 5069, 271),
];

fn type_name(oid: usize) -> Option<&'static str> {
    const UNTYPED_LITERAL: usize = 705;
    const VOID: usize = 2278;
    match TYPES.iter().find(|(_, own, array)| oid == *own || oid == *array) {
        Some((name, own, _)) => Some(if oid == *own { name } else { "array" }),
        None => matches!(oid, UNTYPED_LITERAL | VOID).then_some("text"),
    }
}

/// Returns a binary value as a literal. The type 0 is one that neither side has stated.
pub(in crate::wire) fn literal(oid: usize, bytes: &[u8]) -> String {
    let Some((name, text)) = type_name(oid).and_then(|name| Some((name, decoded(name, bytes, 0)?))) else {
        return sql::unknown(Some(oid).filter(|oid| *oid != 0), bytes);
    };
    match name {
        "bool" => (text == "t").to_string(),
        "int2" | "int4" | "int8" | "oid" | "float4" | "float8" | "numeric"
            if text.ends_with(|c: char| c.is_ascii_digit()) =>
        {
            text
        }
        _ => sql::literal(text.as_bytes()),
    }
}

/// Reads a value after its length. The inner `None` is NULL.
pub(super) fn nullable<'a>(from: &mut WireCursor<'a>) -> Option<Option<&'a [u8]>> {
    match signed(from, 4)? {
        -1 => Some(None),
        length => from.take(length.try_into().ok()?).map(Some),
    }
}

fn signed(from: &mut WireCursor<'_>, width: usize) -> Option<i64> {
    let (first, rest) = from.take(width)?.split_first()?;
    Some(rest.iter().fold(i64::from(*first as i8), |number, byte| number << 8 | i64::from(*byte)))
}

fn double(from: &mut WireCursor<'_>) -> Option<String> {
    Some(float(f64::from_bits(signed(from, 8)? as u64)))
}

fn joined(count: usize, mut element: impl FnMut() -> Option<String>) -> Option<String> {
    Some((0..count).map(|_| element()).collect::<Option<Vec<_>>>()?.join(","))
}

fn points(from: &mut WireCursor<'_>, count: usize) -> Option<String> {
    joined(count, || Some(format!("({},{})", double(from)?, double(from)?)))
}

fn hex(bytes: &[u8], separator: &str) -> String {
    Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))).join(separator)
}

fn string(from: &mut WireCursor<'_>) -> String {
    let bytes = from.take_up_to(usize::MAX);
    str::from_utf8(bytes).map_or_else(|_| escaped(bytes), str::to_owned)
}

/// Returns `None` unless the bytes are exactly one value of the type.
fn decoded(name: &str, bytes: &[u8], depth: usize) -> Option<String> {
    let from = &mut WireCursor::new(bytes);
    let text = match name {
        _ if depth > DEEPEST => return None,
        "bool" => String::from(if from.byte()? == 0 { "f" } else { "t" }),
        "int2" => signed(from, 2)?.to_string(),
        "int4" => signed(from, 4)?.to_string(),
        "int8" => signed(from, 8)?.to_string(),
        "oid" | "xid" | "cid" | "regclass" | "regtype" => from.big_endian(4)?.to_string(),
        "xid8" => (signed(from, 8)? as u64).to_string(),
        "float4" => float(f32::from_bits(from.big_endian(4)? as u32)),
        "float8" => double(from)?,
        "numeric" => numeric(from)?,
        // The place of the point depends on the server's locale.
        "money" => format!("{} minor units", signed(from, 8)?),
        "char" | "name" | "text" | "json" | "xml" | "bpchar" | "varchar" | "refcursor" => string(from),
        "jsonb" | "jsonpath" => from.byte().filter(|version| *version == 1).map(|_| string(from))?,
        "bytea" => bytea(from.take_up_to(usize::MAX)),
        "uuid" => {
            let bytes = from.take(16)?;
            [0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex(&bytes[part], "")).join("-")
        }
        "date" => time::date(signed(from, 4)? as i32),
        "time" => time::time_of_day(signed(from, 8)?)?,
        "timetz" => time::time_of_day(signed(from, 8)?)? + &time::zone(signed(from, 4)?),
        "timestamp" => time::timestamp(signed(from, 8)?, ""),
        "timestamptz" => time::timestamp(signed(from, 8)?, "+00"),
        "interval" => time::interval(signed(from, 8)?, signed(from, 4)? as i32, signed(from, 4)? as i32),
        "inet" | "cidr" => address(from, name == "cidr")?,
        "macaddr" => hex(from.take(6)?, ":"),
        "macaddr8" => hex(from.take(8)?, ":"),
        "bit" | "varbit" => {
            let length = from.big_endian(4)?;
            String::from_iter(from.take(length.div_ceil(8))?.iter().map(|byte| format!("{byte:08b}")))
                [..length]
                .into()
        }
        "tid" => format!("({},{})", from.big_endian(4)?, from.big_endian(2)?),
        "pg_lsn" => format!("{:X}/{:X}", from.big_endian(4)?, from.big_endian(4)?),
        "point" => points(from, 1)?,
        "box" => points(from, 2)?,
        "lseg" => format!("[{}]", points(from, 2)?),
        "line" => format!("{{{}}}", joined(3, || double(from))?),
        "circle" => format!("<{},{}>", points(from, 1)?, double(from)?),
        "path" | "polygon" => {
            let [open, close] = if name == "path" && from.byte()? == 0 { ['[', ']'] } else { ['(', ')'] };
            let count = from.big_endian(4)?;
            format!("{open}{}{close}", points(from, count)?)
        }
        "array" => array(from, depth)?,
        "record" => format!(
            "({})",
            joined(from.big_endian(4)?, || member(type_name(from.big_endian(4)?)?, from, depth, "()"))?
        ),
        _ if let Some(prefix) = name.strip_suffix("multirange") => {
            let name = format!("{prefix}range");
            format!("{{{}}}", joined(from.big_endian(4)?, || decoded(&name, nullable(from)??, depth))?)
        }
        _ => range(name.strip_suffix("range")?, from, depth)?,
    };
    from.rest.is_empty().then_some(text)
}

/// Uses hexadecimal only where it hides neither words that a story could follow nor a secret from masking.
fn bytea(bytes: &[u8]) -> String {
    let text = escaped(bytes);
    let is_plain = as_text(bytes).is_some() && !text.contains('\\');
    if !is_plain && bytes.len() <= SHORT_BINARY && mask_data(&text) == text {
        format!("\\x{}", hex(bytes, ""))
    } else {
        text
    }
}

/// Decodes digits of base 10,000, the first of which has the exponent `weight`.
fn numeric(from: &mut WireCursor<'_>) -> Option<String> {
    let length = from.big_endian(2)?;
    let weight = signed(from, 2)?;
    let sign = from.big_endian(2)?;
    let scale = from.big_endian(2)?;
    let digits: Vec<usize> =
        (0..length).map(|_| from.big_endian(2).filter(|digit| *digit < 10_000)).collect::<Option<_>>()?;
    let sign = match sign {
        0 => "",
        0x4000 => "-",
        0xc000 => return Some("NaN".into()),
        0xd000 => return Some("Infinity".into()),
        0xf000 => return Some("-Infinity".into()),
        _ => return None,
    };
    if 4 * weight.max(0) as usize + scale > 4 * length + MOST_ZEROS {
        return None;
    }
    let digit = |index: i64| format!("{:04}", digits.get(index as usize).unwrap_or(&0));
    let whole = String::from_iter((0..=weight).map(digit));
    let fraction = String::from_iter((weight + 1..).take(scale.div_ceil(4)).map(digit));
    let point = if scale > 0 { "." } else { "" };
    Some(format!("{sign}{:0>1}{point}{}", whole.trim_start_matches('0'), &fraction[..scale]))
}

fn address(from: &mut WireCursor<'_>, is_network: bool) -> Option<String> {
    let [_family, bits, _is_cidr, length] = *from.take(4)?.first_chunk()?;
    let address = match length {
        4 => IpAddr::from(*from.take(4)?.first_chunk::<4>()?),
        16 => IpAddr::from(*from.take(16)?.first_chunk::<16>()?),
        _ => return None,
    };
    Some(if is_network || bits != 8 * length { format!("{address}/{bits}") } else { address.to_string() })
}

/// Reads a part of an array, a record or a range, and quotes it as the value within those `brackets` requires.
fn member(name: &str, from: &mut WireCursor<'_>, depth: usize, brackets: &str) -> Option<String> {
    let is_in_array = brackets == "{}";
    let Some(bytes) = nullable(from)? else {
        return Some(String::from(if is_in_array { "NULL" } else { "" }));
    };
    let text = decoded(name, bytes, depth + 1)?;
    let is_special = |c: char| c.is_ascii_whitespace() || "\"\\,".contains(c) || brackets.contains(c);
    if text.is_empty() || text.contains(is_special) || (is_in_array && text.eq_ignore_ascii_case("NULL")) {
        // The escapes would keep a secret from being masked later.
        let text =
            mask_data(&text).replace('\\', "\\\\").replace('"', if is_in_array { "\\\"" } else { "\"\"" });
        return Some(format!("\"{text}\""));
    }
    Some(text)
}

fn array(from: &mut WireCursor<'_>, depth: usize) -> Option<String> {
    let count = from.big_endian(4).filter(|count| *count <= MOST_DIMENSIONS)?;
    let _has_nulls = from.take(4)?;
    let name = type_name(from.big_endian(4)?)?;
    // The length and the first index of each dimension.
    let dimensions: Vec<_> =
        (0..count).map(|_| from.big_endian(4).zip(signed(from, 4))).collect::<Option<_>>()?;
    if dimensions.is_empty() || dimensions.iter().any(|(length, _)| *length == 0) {
        return Some("{}".into());
    }
    let total = dimensions.iter().try_fold(1, |total, (length, _)| length.checked_mul(total))?;
    let mut parts: Vec<_> = (0..total).map(|_| member(name, from, depth, "{}")).collect::<Option<_>>()?;
    for (length, _) in dimensions.iter().rev() {
        parts = parts.chunks(*length).map(|chunk| format!("{{{}}}", chunk.join(","))).collect();
    }
    if dimensions.iter().all(|(_, first)| *first == 1) {
        return parts.pop();
    }
    let bounds = dimensions.iter().map(|(length, first)| format!("[{first}:{}]", first + *length as i64 - 1));
    Some(format!("{}={}", String::from_iter(bounds), parts.pop()?))
}

fn range(prefix: &str, from: &mut WireCursor<'_>, depth: usize) -> Option<String> {
    let name = match prefix {
        "num" => "numeric",
        "ts" => "timestamp",
        "tstz" => "timestamptz",
        same => same,
    };
    let flags = from.byte()?;
    let [is_empty, includes_lower, includes_upper, lacks_lower, lacks_upper] =
        [1, 2, 4, 8, 16].map(|flag| flags & flag != 0);
    if is_empty {
        return Some("empty".into());
    }
    let mut bound =
        |is_absent| if is_absent { Some(String::new()) } else { member(name, from, depth, "()[]") };
    let open = if includes_lower { '[' } else { '(' };
    let close = if includes_upper { ']' } else { ')' };
    Some(format!("{open}{},{}{close}", bound(lacks_lower)?, bound(lacks_upper)?))
}
