//! Bounds the nesting of a value while it is decoded. Postcard has no such limit, so a client could overflow a node's
//! stack with a request of a recursive type.

use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess,
    Visitor,
};
use std::fmt;

/// Maximum number of levels of a value, as in serde_json.
const MAX_DEPTH: usize = 128;

/// A value that is refused if it is nested too deeply.
pub(crate) struct Shallow<T>(pub(crate) T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Shallow<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(AtDepth(deserializer, 0)).map(Shallow)
    }
}

/// Any part of serde's machinery, with its level. Each method passes the level on to the parts that it is given.
struct AtDepth<T>(T, usize);

/// Forwards the methods whose last argument is a visitor, which is one level deeper.
macro_rules! descend {
    ($($method:ident($($name:ident: $type:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(self, $($name: $type,)* visitor: V) -> Result<V::Value, Self::Error> {
            if self.1 >= MAX_DEPTH {
                return Err(Error::custom("the value is nested too deeply"));
            }
            self.0.$method($($name,)* AtDepth(visitor, self.1 + 1))
        }
    )*};
}

/// Forwards the methods for values that contain no others.
macro_rules! forward {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Self::Error> {
            self.0.$method(visitor)
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for AtDepth<D> {
    type Error = D::Error;

    descend! {
        deserialize_option() deserialize_seq() deserialize_map() deserialize_tuple(length: usize)
        deserialize_unit_struct(name: &'static str)
        deserialize_newtype_struct(name: &'static str)
        deserialize_tuple_struct(name: &'static str, length: usize)
        deserialize_struct(name: &'static str, fields: &'static [&'static str])
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
    }

    // Postcard refuses the first three.
    forward! {
        deserialize_any deserialize_ignored_any deserialize_identifier
        deserialize_unit deserialize_bool deserialize_char deserialize_f32 deserialize_f64
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
        deserialize_str deserialize_string deserialize_bytes deserialize_byte_buf
    }

    fn is_human_readable(&self) -> bool {
        self.0.is_human_readable()
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for AtDepth<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    fn visit_unit<E: Error>(self) -> Result<V::Value, E> {
        self.0.visit_unit()
    }

    fn visit_none<E: Error>(self) -> Result<V::Value, E> {
        self.0.visit_none()
    }

    fn visit_some<D: Deserializer<'de>>(self, inner: D) -> Result<V::Value, D::Error> {
        self.0.visit_some(AtDepth(inner, self.1))
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, inner: D) -> Result<V::Value, D::Error> {
        self.0.visit_newtype_struct(AtDepth(inner, self.1))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, elements: A) -> Result<V::Value, A::Error> {
        self.0.visit_seq(AtDepth(elements, self.1))
    }

    fn visit_map<A: MapAccess<'de>>(self, entries: A) -> Result<V::Value, A::Error> {
        self.0.visit_map(AtDepth(entries, self.1))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, variant: A) -> Result<V::Value, A::Error> {
        self.0.visit_enum(AtDepth(variant, self.1))
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for AtDepth<S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        self.0.deserialize(AtDepth(deserializer, self.1))
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for AtDepth<A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.0.next_element_seed(AtDepth(seed, self.1))
    }

    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for AtDepth<A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.0.next_key_seed(AtDepth(seed, self.1))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.0.next_value_seed(AtDepth(seed, self.1))
    }
}

impl<'de, A: EnumAccess<'de>> EnumAccess<'de> for AtDepth<A> {
    type Error = A::Error;
    type Variant = AtDepth<A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self::Variant), A::Error> {
        let (index, variant) = self.0.variant_seed(seed)?;
        Ok((index, AtDepth(variant, self.1)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for AtDepth<A> {
    type Error = A::Error;

    descend! { tuple_variant(length: usize) struct_variant(fields: &'static [&'static str]) }

    fn unit_variant(self) -> Result<(), A::Error> {
        self.0.unit_variant()
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, A::Error> {
        self.0.newtype_variant_seed(AtDepth(seed, self.1))
    }
}

#[cfg(test)]
mod tests {
    use super::Shallow;
    use std::collections::BTreeMap;

    #[derive(Debug, serde::Deserialize)]
    #[expect(dead_code, reason = "it is only decoded")]
    enum Tree {
        Leaf,
        List(Vec<Tree>),
        Pair(u8, Option<Box<Tree>>),
        Named { children: BTreeMap<String, Tree> },
    }

    #[test]
    fn every_kind_of_recursion_is_bounded() {
        for level in [&[1, 1][..], &[2, 7, 1], &[3, 1, 0]] {
            let decodes = |depth| {
                postcard::from_bytes::<Shallow<Tree>>(&[level.repeat(depth), vec![0]].concat()).is_ok()
            };
            assert!(decodes(40) && !decodes(500_000), "{level:?}");
        }
    }
}
