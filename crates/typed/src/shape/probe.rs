//! A deserializer that follows a path into a type, and reports what the type asks for at its end.
//!
//! The report travels as the error, so the value is never completed. A variant, and a field of a derived struct, are
//! reached directly. An element of a tuple is reached only after those before it, for which the probe invents samples.

use super::ShapeKind;
use seedfast_boundary::random::Random;
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error, IgnoredAny, IntoDeserializer, MapAccess, SeqAccess,
    VariantAccess, Visitor,
};
use std::any::type_name;
use std::cell::RefCell;
use std::fmt;

/// Maximum number of levels of a sample. The first variant of an enum may be recursive.
const MAX_SAMPLE_LEVELS: usize = 16;
/// Number of attempts that reach the fields of structs without samples for the earlier ones.
pub(super) const KEYED_ATTEMPTS: usize = 30;
/// Types such as UUIDs, keys and signatures accept only bytes of one length.
const SAMPLE_LENGTHS: [usize; 5] = [0, 16, 32, 64, 20];
const SAMPLE_STRINGS: [&str; 3] = ["1", "", "a:1"];

#[derive(Clone, Copy)]
pub(super) enum ProbeStep {
    /// Enters the field, element or variant with this index.
    Part(usize),
    /// Ends the probe with the field or variant that this name selects.
    Select(&'static str),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct ProbedPart {
    pub(super) kind: ShapeKind,
    /// The name of a struct or an enum.
    pub(super) name: &'static str,
    /// The type of its visitor, which differs between modules and between type arguments.
    pub(super) identity: Option<&'static str>,
    /// The names of the parts, or else their number.
    pub(super) names: &'static [&'static str],
    pub(super) count: usize,
}

impl ProbedPart {
    fn new(kind: ShapeKind, count: usize) -> Self {
        ProbedPart { kind, name: "", identity: None, names: &[], count }
    }

    fn of<V>(self, name: &'static str) -> Self {
        ProbedPart { name, identity: (!name.is_empty()).then(type_name::<V>), ..self }
    }
}

#[derive(Debug, PartialEq)]
pub(super) enum ProbeEnd {
    Found(ProbedPart),
    /// The discriminant of the identifier that a name was read as.
    Selected(String),
    /// The type has refused a sample, or has no such part.
    Refused,
}

impl fmt::Display for ProbeEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the probe of a type has ended")
    }
}

impl std::error::Error for ProbeEnd {}

impl Error for ProbeEnd {
    fn custom<T: fmt::Display>(_: T) -> Self {
        ProbeEnd::Refused
    }
}

#[derive(Clone, Copy)]
pub(super) struct ShapeProbe<'a> {
    /// The rest of the path; `None` within a sample.
    path: Option<&'a [ProbeStep]>,
    sample_levels: usize,
    /// It selects the samples.
    attempt: usize,
    random: &'a RefCell<Random>,
}

/// The parts of one container.
struct ProbedParts<'a> {
    /// The step into the container; `None` within a sample.
    step: Option<ProbeStep>,
    /// The probe for the part that the step enters.
    inner: ShapeProbe<'a>,
    next: usize,
    count: usize,
    is_struct: bool,
}

impl<'a> ShapeProbe<'a> {
    pub(super) fn new(path: &'a [ProbeStep], attempt: usize, random: &'a RefCell<Random>) -> Self {
        ShapeProbe { path: Some(path), sample_levels: 0, attempt, random }
    }

    /// Reports `part` if the path ends here, and otherwise enters it.
    fn enter(self, part: ProbedPart) -> Result<ProbedParts<'a>, ProbeEnd> {
        let (step, inner) = match self.path {
            Some([]) => return Err(ProbeEnd::Found(part)),
            Some([step, rest @ ..]) => (Some(*step), ShapeProbe { path: Some(rest), ..self }),
            None if self.sample_levels == MAX_SAMPLE_LEVELS => return Err(ProbeEnd::Refused),
            None => (None, ShapeProbe { sample_levels: self.sample_levels + 1, ..self }),
        };
        let is_empty_sample = step.is_none() && part.kind == ShapeKind::List;
        let count = if is_empty_sample { 0 } else { part.count };
        Ok(ProbedParts { step, inner, next: 0, count, is_struct: part.kind == ShapeKind::Struct })
    }
}

/// Implements the methods for values without parts. The sample is a function of the attempt.
macro_rules! scalars {
    ($($method:ident: $kind:expr, $visit:ident, $sample:expr;)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ProbeEnd> {
            self.enter(ProbedPart::new($kind, 0))?;
            visitor.$visit($sample(self.attempt))
        }
    )*};
}

/// Returns 1 or 0. Some types refuse zero, and others allow nothing else.
fn number<T: From<bool>>(attempt: usize) -> T {
    attempt.is_multiple_of(2).into()
}

fn string(attempt: usize) -> &'static str {
    SAMPLE_STRINGS[attempt % SAMPLE_STRINGS.len()]
}

impl<'de> Deserializer<'de> for ShapeProbe<'_> {
    type Error = ProbeEnd;

    scalars! {
        deserialize_bool: ShapeKind::Bool, visit_bool, number;
        deserialize_u8: ShapeKind::Unsigned(8), visit_u8, number;
        deserialize_u16: ShapeKind::Unsigned(16), visit_u16, number;
        deserialize_u32: ShapeKind::Unsigned(32), visit_u32, number;
        deserialize_u64: ShapeKind::Unsigned(64), visit_u64, number;
        deserialize_u128: ShapeKind::Unsigned(128), visit_u128, number;
        deserialize_i8: ShapeKind::Signed(8), visit_i8, number;
        deserialize_i16: ShapeKind::Signed(16), visit_i16, number;
        deserialize_i32: ShapeKind::Signed(32), visit_i32, number;
        deserialize_i64: ShapeKind::Signed(64), visit_i64, number;
        deserialize_i128: ShapeKind::Signed(128), visit_i128, number;
        deserialize_f32: ShapeKind::Float(32), visit_f32, number;
        deserialize_f64: ShapeKind::Float(64), visit_f64, number;
        deserialize_char: ShapeKind::Char, visit_char, |_| 'a';
        deserialize_str: ShapeKind::String, visit_borrowed_str, string;
        deserialize_string: ShapeKind::String, visit_borrowed_str, string;
    }

    // Postcard refuses these three as well.
    serde::forward_to_deserialize_any! { identifier ignored_any }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, ProbeEnd> {
        Err(ProbeEnd::Refused)
    }

    fn deserialize_bytes<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ProbeEnd> {
        // Bytes are encoded as a list of `u8`.
        self.enter(ProbedPart::new(ShapeKind::List, 1))?.inner.deserialize_u8(IgnoredAny)?;
        visitor.visit_borrowed_bytes(&[1; 64][..SAMPLE_LENGTHS[self.attempt % SAMPLE_LENGTHS.len()]])
    }

    fn deserialize_byte_buf<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ProbeEnd> {
        self.deserialize_bytes(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ProbeEnd> {
        let parts = self.enter(ProbedPart::new(ShapeKind::Option, 1))?;
        if parts.step.is_some() { visitor.visit_some(parts.inner) } else { visitor.visit_none() }
    }

    fn deserialize_unit<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ProbeEnd> {
        self.enter(ProbedPart::new(ShapeKind::Struct, 0))?;
        visitor.visit_unit()
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, ProbeEnd> {
        self.deserialize_unit(visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, ProbeEnd> {
        visitor.visit_newtype_struct(self.enter(ProbedPart::new(ShapeKind::Struct, 1).of::<V>(name))?.inner)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ProbeEnd> {
        visitor.visit_seq(self.enter(ProbedPart::new(ShapeKind::List, 1))?)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, ProbeEnd> {
        visitor.visit_map(self.enter(ProbedPart::new(ShapeKind::List, 2))?)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, ProbeEnd> {
        self.deserialize_tuple_struct("", length, visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, ProbeEnd> {
        visitor.visit_seq(self.enter(ProbedPart::new(ShapeKind::Struct, length).of::<V>(name))?)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ProbeEnd> {
        let parts = self
            .enter(ProbedPart { names, ..ProbedPart::new(ShapeKind::Struct, names.len()).of::<V>(name) })?;
        match parts.step {
            Some(ProbeStep::Select(_)) => visitor.visit_map(parts),
            // A derived struct takes the index of a field as a key. One written by hand may take only a sequence.
            Some(ProbeStep::Part(_)) if self.attempt < KEYED_ATTEMPTS => visitor.visit_map(parts),
            _ => visitor.visit_seq(parts),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ProbeEnd> {
        visitor.visit_enum(
            self.enter(ProbedPart { names, ..ProbedPart::new(ShapeKind::Enum, names.len()).of::<V>(name) })?,
        )
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

impl ProbedParts<'_> {
    /// Reads the identifier of the field or variant that the step enters.
    fn identifier<'de, S: DeserializeSeed<'de>>(&self, seed: S) -> Result<S::Value, ProbeEnd> {
        let index = match self.step {
            Some(ProbeStep::Select(name)) => {
                let identifier = seed.deserialize(IntoDeserializer::<ProbeEnd>::into_deserializer(name))?;
                return Err(ProbeEnd::Selected(format!("{:?}", std::mem::discriminant(&identifier))));
            }
            Some(ProbeStep::Part(index)) => index as u32,
            None => self.inner.random.borrow_mut().below(self.count.max(1) as u64) as u32,
        };
        seed.deserialize(index.into_deserializer())
    }
}

fn is_standard(name: &str) -> bool {
    let mut paths = name.split(['<', '(', '[', ' ']).filter_map(|path| path.split_once("::"));
    paths.all(|(root, _)| matches!(root, "core" | "alloc" | "std"))
}

impl<'de> SeqAccess<'de> for ProbedParts<'_> {
    type Error = ProbeEnd;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, ProbeEnd> {
        if self.next == self.count {
            return Ok(None);
        }
        let is_entered = matches!(self.step, Some(ProbeStep::Part(index)) if index == self.next);
        self.next += 1;
        // Where a panic cannot be caught, only types of the standard library get samples.

        if cfg!(panic = "abort") && !is_entered && !is_standard(type_name::<S::Value>()) {
            return Err(ProbeEnd::Refused);
        }
        seed.deserialize(ShapeProbe { path: self.inner.path.filter(|_| is_entered), ..self.inner }).map(Some)
    }
}

impl<'de> MapAccess<'de> for ProbedParts<'_> {
    type Error = ProbeEnd;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, ProbeEnd> {
        if !self.is_struct {
            return self.next_element_seed(seed);
        }
        self.next += 1;
        // A second key is asked for only if the field has swallowed the report.
        if self.next > 1 { Err(ProbeEnd::Refused) } else { self.identifier(seed).map(Some) }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, ProbeEnd> {
        match self.is_struct {
            true => seed.deserialize(self.inner),
            false => self.next_element_seed(seed)?.ok_or(ProbeEnd::Refused),
        }
    }
}

impl<'de, 'a> EnumAccess<'de> for ProbedParts<'a> {
    type Error = ProbeEnd;
    type Variant = ShapeProbe<'a>;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, ShapeProbe<'a>), ProbeEnd> {
        Ok((self.identifier(seed)?, self.inner))
    }
}

impl<'de> VariantAccess<'de> for ShapeProbe<'_> {
    type Error = ProbeEnd;

    fn unit_variant(self) -> Result<(), ProbeEnd> {
        self.deserialize_unit(IgnoredAny).map(drop)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, ProbeEnd> {
        seed.deserialize(self)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, ProbeEnd> {
        self.deserialize_tuple(length, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, ProbeEnd> {
        self.deserialize_struct("", names, visitor)
    }
}
