//! The text of a value in reports: its `Debug`, completed by what only serde reveals.
//!
//! `Debug` prints bytes like any other numbers, and a list of indices must not be mistaken for text.

use serde::ser::{self, Serialize, Serializer};
use std::fmt::{self, Debug};

/// Maximum number of texts that are shown of one value. Each takes a pass over its description.
const MAX_TEXTS: usize = 64;
/// Number of printable bytes in a row that count as text among other bytes. A hash seldom has so many.
const MIN_RUN: usize = 8;

/// Returns the `Debug` of a value, with bytes in quotes if they contain text.
pub fn describe_value(value: &(impl Serialize + Debug)) -> String {
    ValueSurvey::of(value).with_texts(format!("{value:?}"))
}

/// Does the same, and begins with the variant of the first enum in the value: `Vote in Call { id: 7, body: Vote }`.
pub(crate) fn describe_with_variant(value: &(impl Serialize + Debug)) -> String {
    let survey = ValueSurvey::of(value);
    let text = survey.with_texts(format!("{value:?}"));
    // Serde may have another name for the variant than the reader's code has.
    match survey.variant.filter(|name| !text.starts_with(name) && text.contains(name)) {
        Some(name) => format!("{name} in {text}"),
        None => text,
    }
}

/// A serializer that writes nothing.
#[derive(Default)]
struct ValueSurvey {
    variant: Option<&'static str>,
    /// The bytes since the last list, tuple or struct has begun or ended.
    bytes: Vec<u8>,
    texts: Vec<Vec<u8>>,
}

type Surveyed<T = ()> = Result<T, fmt::Error>;

impl ValueSurvey {
    fn of(value: &impl Serialize) -> Self {
        let mut survey = ValueSurvey::default();
        // The parts after an error keep their `Debug`.
        _ = value.serialize(&mut survey);
        survey
    }

    fn with_texts(&self, description: String) -> String {
        self.texts.iter().fold(description, |description, bytes| {
            description.replacen(&format!("{bytes:?}"), &format!("\"{}\"", bytes.escape_ascii()), 1)
        })
    }

    fn end_bytes(&mut self) {
        let bytes = std::mem::take(&mut self.bytes);
        let runs = bytes.split(|byte| !byte.is_ascii_graphic() && !byte.is_ascii_whitespace());
        // Text often follows a binary header.
        let is_text = runs.map(<[u8]>::len).any(|run| run >= bytes.len().clamp(2, MIN_RUN));
        if is_text && self.texts.len() < MAX_TEXTS {
            self.texts.push(bytes);
        }
    }

    fn begin(&mut self, variant: Option<&'static str>) -> Surveyed<&mut Self> {
        self.variant = self.variant.or(variant);
        self.bytes.clear();
        Ok(self)
    }
}

macro_rules! ignore {
    ($($method:ident($($argument:ty)?))*) => {$(
        fn $method(self, $(_: $argument)?) -> Surveyed {
            Ok(())
        }
    )*};
}

macro_rules! begin {
    ($($method:ident($($argument:ty),*))*) => {$(
        fn $method(self, $(_: $argument),*) -> Surveyed<Self> {
            self.begin(None)
        }
    )*};
}

impl Serializer for &mut ValueSurvey {
    type Ok = ();
    type Error = fmt::Error;
    type SerializeSeq = Self;
    type SerializeMap = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeStructVariant = Self;

    ignore! {
        serialize_unit() serialize_none() serialize_unit_struct(&str) serialize_bool(bool) serialize_char(char)
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_f32(f32) serialize_f64(f64) serialize_str(&str)
    }
    begin! {
        serialize_seq(Option<usize>) serialize_map(Option<usize>) serialize_tuple(usize)
        serialize_tuple_struct(&str, usize) serialize_struct(&str, usize)
    }

    fn serialize_u8(self, byte: u8) -> Surveyed {
        self.bytes.push(byte);
        Ok(())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Surveyed {
        self.bytes = bytes.to_vec();
        self.end_bytes();
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Surveyed {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Surveyed {
        value.serialize(self)
    }

    fn serialize_unit_variant(self, _: &str, _: u32, name: &'static str) -> Surveyed {
        self.begin(Some(name)).map(drop)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        _: u32,
        name: &'static str,
        value: &T,
    ) -> Surveyed {
        value.serialize(self.begin(Some(name))?)
    }

    fn serialize_tuple_variant(self, _: &str, _: u32, name: &'static str, _: usize) -> Surveyed<Self> {
        self.begin(Some(name))
    }

    fn serialize_struct_variant(self, _: &str, _: u32, name: &'static str, _: usize) -> Surveyed<Self> {
        self.begin(Some(name))
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

macro_rules! survey_parts {
    ($($name:ident { $($method:ident($($key:ty)?))* })*) => {$(
        impl ser::$name for &mut ValueSurvey {
            type Ok = ();
            type Error = fmt::Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $(_: $key,)? part: &T) -> Surveyed {
                part.serialize(&mut **self)
            })*

            fn end(self) -> Surveyed {
                self.end_bytes();
                Ok(())
            }
        }
    )*};
}

survey_parts! {
    SerializeSeq { serialize_element() }
    SerializeMap { serialize_key() serialize_value() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeStruct { serialize_field(&str) }
    SerializeTupleVariant { serialize_field() }
    SerializeStructVariant { serialize_field(&str) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bytes_that_contain_text_are_quoted() {
        let value = (7_u8, b"\0GET /a\r\n".to_vec(), vec![104_u64, 105], vec![0_u8, 1, 65], *b"ok");
        assert_eq!(describe_value(&value), r#"(7, "\x00GET /a\r\n", [104, 105], [0, 1, 65], "ok")"#);
    }

    #[test]
    fn the_first_variant_is_named_once() {
        assert_eq!(describe_with_variant(&(7, Ok::<_, ()>(Err::<(), _>(1)))), "Ok in (7, Ok(Err(1)))");
        assert_eq!(describe_with_variant(&Ok::<_, ()>(1)), "Ok(1)");
        assert_eq!(describe_with_variant(&(7, 8)), "(7, 8)");
    }
}
