//! The steps that a node reports to a specification, and their encoding.
//!
//! A step is an observation of the kind [`STEP`]: the name of its type and then its value, both in postcard. The name is
//! the one that serde uses, so it depends neither on the compiler nor on the module of the type.

use crate::encoding::{PostcardError, append_encoded};
use crate::prepared::PreparedOutput;
use crate::{Context, TypedProcess};
use seedfast_boundary::{Buffer, ObservationKind, Outbox};
use serde::de::{DeserializeOwned, Visitor};
use serde::{Deserializer, Serialize, forward_to_deserialize_any};
use std::fmt::Debug;

/// The kind of the observation that carries a step.
pub const STEP: ObservationKind = ObservationKind(250);

impl<P: TypedProcess> Context<'_, P> {
    /// Reports a step of the algorithm to the specification that takes steps of this type. In production `step` is not
    /// called.
    ///
    /// It may come before or after the message or the write that it announces: a crash that keeps any effect of a turn
    /// keeps all of its steps.
    pub fn step<T: Serialize + DeserializeOwned + Debug>(&mut self, step: impl FnOnce() -> T) {
        if let Some(prepared) = PreparedOutput::step(step, self.out) {
            prepared.send(self.out);
        }
    }
}

pub(crate) fn encode_step<T: Serialize + DeserializeOwned + Debug>(step: &T, out: &mut Outbox) -> Buffer {
    let mut bytes = out.buffer();
    append_encoded(&step_type_name::<T>(), &mut bytes);
    append_encoded(step, &mut bytes);
    bytes.freeze()
}

/// Splits an encoded step into the name of its type and its value.
pub fn split_step(bytes: &[u8]) -> Option<(&str, &[u8])> {
    postcard::take_from_bytes(bytes).ok()
}

/// Decodes the value of a step. Returns `None` unless the bytes are exactly one value of this type.
pub fn decode_step<T: DeserializeOwned>(value: &[u8]) -> Option<T> {
    let (step, rest) = postcard::take_from_bytes(value).ok()?;
    rest.is_empty().then_some(step)
}

/// Returns the name that serde has for an enum or a struct. It is empty for other types, such as tuples.
pub fn step_type_name<T: DeserializeOwned>() -> &'static str {
    TypeNames::of::<T>().name
}

/// Returns the names that serde has for the variants of an enum, by their numbers. Other types have none.
pub fn step_variants<T: DeserializeOwned>() -> &'static [&'static str] {
    TypeNames::of::<T>().variants
}

/// Returns the number of the variant of a step's value, if its type is an enum.
pub fn variant_of_step(value: &[u8]) -> Option<usize> {
    postcard::take_from_bytes::<u32>(value).ok().map(|(number, _)| number as usize)
}

/// A deserializer that stores the names of the type that is asked for, and fails.
#[derive(Default)]
struct TypeNames {
    name: &'static str,
    variants: &'static [&'static str],
}

impl TypeNames {
    fn of<T: DeserializeOwned>() -> Self {
        let mut names = TypeNames::default();
        _ = T::deserialize(&mut names);
        names
    }
}

/// Defines the methods that get a name, each with the types of its further arguments.
macro_rules! fail_with_name {
    ($($method:ident($($argument:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(self, name: &'static str, $(_: $argument,)* _: V) -> Result<V::Value, PostcardError> {
            self.name = name;
            Err(PostcardError::UnsupportedDeserAny)
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut TypeNames {
    type Error = PostcardError;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, PostcardError> {
        Err(PostcardError::UnsupportedDeserAny)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        _: V,
    ) -> Result<V::Value, PostcardError> {
        *self = TypeNames { name, variants };
        Err(PostcardError::UnsupportedDeserAny)
    }

    fail_with_name! {
        deserialize_struct(&'static [&'static str])
        deserialize_tuple_struct(usize)
        deserialize_newtype_struct()
        deserialize_unit_struct()
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf
        option unit seq tuple map identifier ignored_any
    }
}
