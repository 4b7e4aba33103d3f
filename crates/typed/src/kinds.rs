//! Finds the kind of a message that wraps an enum, such as `struct { term, body }`.

use serde::ser::{self, Impossible, Serialize, Serializer};
use std::fmt;

/// Returns the variant of the first enum in a value. Of a list or a map, only the first entry counts.
pub fn first_variant(value: &impl Serialize) -> Option<u32> {
    value.serialize(VariantSearch::<false>).err()?.0
}

/// Returns a number for that variant together with those that it wraps, as in `Client(Put(..))`.
pub fn nested_variants(value: &(impl Serialize + ?Sized)) -> Option<u32> {
    value.serialize(VariantSearch::<true>).err()?.0
}

/// A serializer that writes nothing, and ends with an error at the first enum.
struct VariantSearch<const NESTED: bool>;

/// The end of a search; `None` if the value has failed to serialize.
#[derive(Debug)]
struct FoundVariant(Option<u32>);

type SearchStep<T = ()> = Result<T, FoundVariant>;

/// Searches this many further parts of a value.
struct PartsSearch<const NESTED: bool>(usize);

impl fmt::Display for FoundVariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the search has ended")
    }
}

impl std::error::Error for FoundVariant {}

impl ser::Error for FoundVariant {
    fn custom<T>(_: T) -> Self {
        FoundVariant(None)
    }
}

/// Defines methods that ignore their arguments.
macro_rules! constant {
    ($result:ty = $value:expr; $($method:ident($($argument:ty),*))*) => {$(
        #[inline]
        fn $method(self, $(_: $argument),*) -> SearchStep<$result> {
            Ok($value)
        }
    )*};
}

impl<const NESTED: bool> Serializer for VariantSearch<NESTED> {
    type Ok = ();
    type Error = FoundVariant;
    type SerializeSeq = PartsSearch<NESTED>;
    type SerializeMap = PartsSearch<NESTED>;
    type SerializeTuple = PartsSearch<NESTED>;
    type SerializeTupleStruct = PartsSearch<NESTED>;
    type SerializeStruct = PartsSearch<NESTED>;
    type SerializeTupleVariant = Impossible<(), FoundVariant>;
    type SerializeStructVariant = Impossible<(), FoundVariant>;

    constant! {
        () = ();
        serialize_unit() serialize_none() serialize_unit_struct(&str) serialize_bool(bool) serialize_char(char)
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_f32(f32) serialize_f64(f64) serialize_str(&str) serialize_bytes(&[u8])
    }
    constant! { PartsSearch<NESTED> = PartsSearch(1); serialize_seq(Option<usize>) }
    constant! { PartsSearch<NESTED> = PartsSearch(2); serialize_map(Option<usize>) }
    constant! {
        PartsSearch<NESTED> = PartsSearch(usize::MAX);
        serialize_tuple(usize) serialize_tuple_struct(&str, usize) serialize_struct(&str, usize)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> SearchStep {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> SearchStep {
        value.serialize(self)
    }

    fn serialize_unit_variant(self, _: &str, index: u32, _: &str) -> SearchStep {
        Err(FoundVariant(Some(index)))
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &str,
        index: u32,
        _: &str,
        value: &T,
    ) -> SearchStep {
        let inner = if NESTED { nested_variants(value) } else { None };
        Err(FoundVariant(Some(inner.map_or(index, |inner| inner.wrapping_add(1).rotate_left(8) ^ index))))
    }

    fn serialize_tuple_variant(
        self,
        _: &str,
        index: u32,
        _: &str,
        _: usize,
    ) -> SearchStep<Self::SerializeTupleVariant> {
        Err(FoundVariant(Some(index)))
    }

    fn serialize_struct_variant(
        self,
        _: &str,
        index: u32,
        _: &str,
        _: usize,
    ) -> SearchStep<Self::SerializeStructVariant> {
        Err(FoundVariant(Some(index)))
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

macro_rules! search_parts {
    ($($name:ident { $($method:ident($($key:ty)?))* })*) => {$(
        impl<const NESTED: bool> ser::$name for PartsSearch<NESTED> {
            type Ok = ();
            type Error = FoundVariant;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $(_: $key,)? part: &T) -> SearchStep {
                let Some(rest) = self.0.checked_sub(1) else { return Ok(()) };
                self.0 = rest;
                part.serialize(VariantSearch::<NESTED>)
            })*

            fn end(self) -> SearchStep {
                Ok(())
            }
        }
    )*};
}

search_parts! {
    SerializeSeq { serialize_element() }
    SerializeMap { serialize_key() serialize_value() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeStruct { serialize_field(&str) }
}
