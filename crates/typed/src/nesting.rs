//! Bounds the work of decoding a value. Postcard has no limits, so a few bytes could exhaust a node's memory with a
//! recursive type, or keep it busy with a list of 2^60 units.

use crate::stack::GrowingStack;
use serde::de::{
    Deserialize, DeserializeSeed, Deserializer, EnumAccess, Error, MapAccess, SeqAccess, VariantAccess,
    Visitor,
};
use std::cell::Cell;
use std::fmt;

/// Why the decoding of a value was given up.
#[derive(Clone, Copy)]
pub(crate) enum DecodingRefusal {
    Levels,
    Elements,
    Memory,
}

/// Decodes a value of at most this many levels and elements. An error comes with the refusal that has caused it, if any.
pub(crate) fn bounded<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
    levels: usize,
    elements: usize,
) -> Result<T, (D::Error, Option<DecodingRefusal>)> {
    let shared = SharedBudget { elements: elements.into(), refusal: None.into(), stack: GrowingStack::new() };
    let value = T::deserialize(AtDepth(deserializer, DecodingBudget { levels, shared: &shared }));
    value.map_err(|error| (error, shared.refusal.get()))
}

/// What all parts of a value take together.
struct SharedBudget {
    elements: Cell<usize>,
    refusal: Cell<Option<DecodingRefusal>>,
    stack: GrowingStack,
}

/// What the rest of a value may take.
#[derive(Clone, Copy)]
struct DecodingBudget<'a> {
    levels: usize,
    shared: &'a SharedBudget,
}

impl DecodingBudget<'_> {
    #[inline]
    fn descend<E: Error>(self) -> Result<Self, E> {
        let levels = self.levels.checked_sub(1).ok_or_else(|| self.refuse(DecodingRefusal::Levels))?;
        Ok(DecodingBudget { levels, ..self })
    }

    #[inline]
    fn take_element<E: Error>(self) -> Result<Self, E> {
        let elements = &self.shared.elements;
        elements.set(elements.get().checked_sub(1).ok_or_else(|| self.refuse(DecodingRefusal::Elements))?);
        Ok(self)
    }

    #[cold]
    fn refuse<E: Error>(self, refusal: DecodingRefusal) -> E {
        // A type may ignore the error, and continue with its next element.
        self.shared.elements.set(0);
        self.shared.refusal.update(|first| first.or(Some(refusal)));
        E::custom("the value is too complex")
    }
}

/// Any part of serde's machinery, with its budget. Each method passes the budget on to the parts that it is given.
struct AtDepth<'a, T>(T, DecodingBudget<'a>);

/// Forwards the methods whose last argument is a visitor, which is one level deeper.
macro_rules! descend {
    ($($method:ident($($name:ident: $type:ty),*))*) => {$(
        #[inline]
        fn $method<V: Visitor<'de>>(self, $($name: $type,)* visitor: V) -> Result<V::Value, Self::Error> {
            // Only this rare path has a closure, which would keep the usual one from being inlined.
            let budget = self.1;
            if budget.shared.stack.is_used_up() {
                let result = budget.shared.stack.continue_on_next(move || self.$method($($name,)* visitor));
                return result.unwrap_or_else(|| Err(budget.refuse(DecodingRefusal::Memory)));
            }
            self.0.$method($($name,)* AtDepth(visitor, self.1.descend()?))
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

impl<'de, D: Deserializer<'de>> Deserializer<'de> for AtDepth<'_, D> {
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

impl<'de, V: Visitor<'de>> Visitor<'de> for AtDepth<'_, V> {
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

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for AtDepth<'_, S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        self.0.deserialize(AtDepth(deserializer, self.1))
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for AtDepth<'_, A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.0.next_element_seed(AtDepth(seed, self.1.take_element()?))
    }

    fn size_hint(&self) -> Option<usize> {
        self.0.size_hint()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for AtDepth<'_, A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.0.next_key_seed(AtDepth(seed, self.1.take_element()?))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.0.next_value_seed(AtDepth(seed, self.1))
    }
}

impl<'de, 'a, A: EnumAccess<'de>> EnumAccess<'de> for AtDepth<'a, A> {
    type Error = A::Error;
    type Variant = AtDepth<'a, A::Variant>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self::Variant), A::Error> {
        let (index, variant) = self.0.variant_seed(seed)?;
        Ok((index, AtDepth(variant, self.1)))
    }
}

impl<'de, A: VariantAccess<'de>> VariantAccess<'de> for AtDepth<'_, A> {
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
    use crate::encoding::{DecodeFailure, REQUEST_LEVELS, decode_body};
    use crate::stack::Nesting;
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
            for limit in [REQUEST_LEVELS, Nesting::Deep.message_levels()] {
                let decode = |depth| decode_body::<Tree>(&[level.repeat(depth), vec![0]].concat(), limit);
                assert!(Nesting::Deep.enter(|| decode(limit / 4).is_ok()), "{level:?}");
                assert_eq!(decode(500_000).err(), Some(DecodeFailure::TooDeep));
            }
        }
    }

    #[test]
    fn elements_without_bytes_are_bounded() {
        let length = [[0x80; 8].as_slice(), &[0x10]].concat();
        assert_eq!(decode_body::<Vec<()>>(&length, 9), Err(DecodeFailure::TooComplex));
        assert_eq!(decode_body::<BTreeMap<(), ()>>(&length, 9), Err(DecodeFailure::TooComplex));
        assert_eq!(decode_body(&[100], 9), Ok(vec![(); 100]));
    }
}
