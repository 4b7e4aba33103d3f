//! Encodes a value as postcard does, and notes which bytes each of its fields has.

use seedfast_typed::append_encoded;
use serde::ser::{self, Serialize, Serializer};
use std::any::type_name;
use std::fmt::Error;
use std::ops::Range;

/// The type of a field and its name. An element has the name of its collection. Labels are only compared with each
/// other, so no run depends on their spelling.
pub(super) type FieldLabel = (&'static str, &'static str);

/// What serde states about a field.
#[derive(Clone, Copy)]
pub(super) enum FieldShape {
    /// A struct, a tuple, an array or a unit.
    Fixed,
    /// An integer, a boolean or a float, as its bits. `append` encodes the lowest bits of another one.
    Number {
        value: u128,
        bits: u32,
        append: fn(u128, &mut Vec<u8>),
    },
    Optional,
    Variant,
    /// A sequence, a string or a map, with the number of fields of each entry.
    List {
        entry_fields: usize,
    },
}

/// A value or any part of it.
pub(super) struct EncodedField {
    pub(super) label: FieldLabel,
    pub(super) shape: FieldShape,
    pub(super) span: Range<usize>,
    parent: Option<usize>,
}

#[derive(Default)]
pub(super) struct FieldTable {
    pub(super) bytes: Vec<u8>,
    /// Each precedes its own fields, so the first is the whole value.
    pub(super) fields: Vec<EncodedField>,
    /// The field that is being encoded.
    current: Option<usize>,
}

type Encoded<T = ()> = Result<T, Error>;

impl FieldTable {
    /// Returns `None` if postcard cannot encode the value.
    pub(super) fn of<T: Serialize>(value: &T) -> Option<Self> {
        let mut table = FieldTable::default();
        table.add(Some(""), value).ok()?;
        Some(table)
    }

    pub(super) fn bytes_of(&self, field: &EncodedField) -> &[u8] {
        &self.bytes[field.span.clone()]
    }

    /// Returns the bytes of the fields that are directly within one.
    pub(super) fn parts(&self, index: usize) -> Vec<&[u8]> {
        let parts = self.fields[index..].iter().filter(|field| field.parent == Some(index));
        parts.map(|field| self.bytes_of(field)).collect()
    }

    fn add<T: Serialize + ?Sized>(&mut self, name: Option<&'static str>, value: &T) -> Encoded {
        let index = self.fields.len();
        let parent = self.current.replace(index);
        let name = name.or(parent.map(|parent| self.fields[parent].label.1)).unwrap_or_default();
        let label = (type_name::<T>().trim_start_matches('&'), name);
        let start = self.bytes.len();
        self.fields.push(EncodedField { label, shape: FieldShape::Fixed, span: start..start, parent });
        value.serialize(&mut *self)?;
        self.fields[index].span.end = self.bytes.len();
        self.current = parent;
        Ok(())
    }

    /// States the shape of the current field, and encodes what precedes its parts.
    fn begin(&mut self, shape: FieldShape, header: impl Serialize) -> Encoded<&mut Self> {
        self.fields[self.current.ok_or(Error)?].shape = shape;
        append_encoded(&header, &mut self.bytes);
        Ok(self)
    }
}

/// Defines the methods for numbers, from the conversions to their bits and back.
macro_rules! numbers {
    ($($method:ident($type:ty, $bits:expr, $to_bits:expr, $from_bits:expr))*) => {$(
        fn $method(self, number: $type) -> Encoded {
            let append = |bits: u128, bytes: &mut Vec<u8>| append_encoded(&$from_bits(bits), bytes);
            let value = $to_bits(number).into();
            self.begin(FieldShape::Number { value, bits: $bits, append }, number).map(drop)
        }
    )*};
    ($($method:ident($type:ty))*) => {
        numbers! { $($method($type, <$type>::BITS, |number| number as u128, |bits| bits as $type))* }
    };
}

impl Serializer for &mut FieldTable {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeMap = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    numbers! {
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
    }
    numbers! {
        serialize_bool(bool, 1, u8::from, |bits| bits & 1 == 1)
        serialize_f32(f32, 32, f32::to_bits, |bits| f32::from_bits(bits as u32))
        serialize_f64(f64, 64, f64::to_bits, |bits| f64::from_bits(bits as u64))
    }

    fn serialize_char(self, value: char) -> Encoded {
        self.serialize_str(value.encode_utf8(&mut [0; 4]))
    }

    fn serialize_str(self, value: &str) -> Encoded {
        self.collect_seq(value.as_bytes())
    }

    fn serialize_bytes(self, value: &[u8]) -> Encoded {
        self.collect_seq(value)
    }

    fn serialize_none(self) -> Encoded {
        self.begin(FieldShape::Optional, false).map(drop)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Encoded {
        self.begin(FieldShape::Optional, true)?.add(None, value)
    }

    fn serialize_unit(self) -> Encoded {
        Ok(())
    }

    fn serialize_unit_struct(self, _: &str) -> Encoded {
        Ok(())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Encoded {
        value.serialize(self)
    }

    fn serialize_unit_variant(self, _: &str, index: u32, _: &str) -> Encoded {
        self.begin(FieldShape::Variant, index).map(drop)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        index: u32,
        _: &str,
        value: &T,
    ) -> Encoded {
        self.begin(FieldShape::Variant, index)?.add(None, value)
    }

    fn serialize_tuple_variant(self, _: &str, index: u32, _: &str, _: usize) -> Encoded<Self> {
        self.begin(FieldShape::Variant, index)
    }

    fn serialize_struct_variant(self, _: &str, index: u32, _: &str, _: usize) -> Encoded<Self> {
        self.begin(FieldShape::Variant, index)
    }

    fn serialize_seq(self, length: Option<usize>) -> Encoded<Self> {
        self.begin(FieldShape::List { entry_fields: 1 }, length.ok_or(Error)?)
    }

    fn serialize_map(self, length: Option<usize>) -> Encoded<Self> {
        self.begin(FieldShape::List { entry_fields: 2 }, length.ok_or(Error)?)
    }

    fn serialize_tuple(self, _: usize) -> Encoded<Self> {
        Ok(self)
    }

    fn serialize_tuple_struct(self, _: &str, _: usize) -> Encoded<Self> {
        Ok(self)
    }

    fn serialize_struct(self, _: &str, _: usize) -> Encoded<Self> {
        Ok(self)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

macro_rules! add_parts {
    ($($name:ident { $($method:ident($($key:ident)?))* })*) => {$(
        impl ser::$name for &mut FieldTable {
            type Ok = ();
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($key: &'static str,)? part: &T) -> Encoded {
                self.add(None$(.or(Some($key)))?, part)
            })*

            fn end(self) -> Encoded {
                Ok(())
            }
        }
    )*};
}

add_parts! {
    SerializeSeq { serialize_element() }
    SerializeMap { serialize_key() serialize_value() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeStruct { serialize_field(name) }
    SerializeStructVariant { serialize_field(name) }
}
