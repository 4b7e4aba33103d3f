//! Counts the levels of a value before it is encoded, as `nesting` does when it is decoded. So a node neither sends nor
//! stores what it could not read, and does not overflow its stack in the attempt.

use crate::stack::Nesting;
use serde::ser::{self, Serialize, Serializer};
use std::fmt::{self, Display};

/// Whether a value needs [`Nesting::Deep`], and this thread lacks that.
#[inline]
pub fn is_too_deep(value: &impl Serialize) -> bool {
    Nesting::current() == Nesting::Ordinary
        && value.serialize(LevelsLeft(Nesting::Ordinary.message_levels())) == Err(CountError::TooDeep)
}

/// A serializer that writes nothing.
#[derive(Clone, Copy)]
struct LevelsLeft(usize);

#[derive(Debug, PartialEq)]
enum CountError {
    TooDeep,
    /// The value has failed to serialize, which its encoding will report.
    Custom,
}

type Counted<T = ()> = Result<T, CountError>;

impl Display for CountError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the levels of the value cannot be counted")
    }
}

impl std::error::Error for CountError {}

impl ser::Error for CountError {
    fn custom<T>(_: T) -> Self {
        CountError::Custom
    }
}

impl LevelsLeft {
    #[inline]
    fn descend(self, levels: usize) -> Counted<Self> {
        self.0.checked_sub(levels).map(LevelsLeft).ok_or(CountError::TooDeep)
    }
}

/// Defines the methods for values without parts, which take this many levels.
macro_rules! leaves {
    ($levels:literal: $($method:ident($($argument:ty),*))*) => {$(
        #[inline]
        fn $method(self, $(_: $argument),*) -> Counted {
            self.descend($levels).map(drop)
        }
    )*};
}

/// Defines the methods for values with one part.
macro_rules! wrappers {
    ($($method:ident($($argument:ty),*))*) => {$(
        #[inline]
        fn $method<T: Serialize + ?Sized>(self, $(_: $argument,)* part: &T) -> Counted {
            part.serialize(self.descend(1)?)
        }
    )*};
}

/// Defines the methods that begin a value with any number of parts.
macro_rules! compounds {
    ($levels:literal: $($method:ident($($argument:ty),*))*) => {$(
        #[inline]
        fn $method(self, $(_: $argument),*) -> Counted<Self> {
            self.descend($levels)
        }
    )*};
}

impl Serializer for LevelsLeft {
    type Ok = ();
    type Error = CountError;
    type SerializeSeq = Self;
    type SerializeMap = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeStructVariant = Self;

    leaves! {
        0: serialize_unit() serialize_bool(bool) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8])
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_f32(f32) serialize_f64(f64)
    }
    leaves! { 1: serialize_none() serialize_unit_struct(&str) serialize_unit_variant(&str, u32, &str) }
    wrappers! { serialize_some() serialize_newtype_struct(&str) serialize_newtype_variant(&str, u32, &str) }
    compounds! {
        1: serialize_seq(Option<usize>) serialize_map(Option<usize>) serialize_tuple(usize)
        serialize_tuple_struct(&str, usize) serialize_struct(&str, usize)
    }
    // The enum is one level, and the fields of its variant are another.
    compounds! {
        2: serialize_tuple_variant(&str, u32, &str, usize) serialize_struct_variant(&str, u32, &str, usize)
    }

    fn collect_str<T: Display + ?Sized>(self, _: &T) -> Counted {
        Ok(())
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

/// Implements the traits for the parts of a value.
macro_rules! parts {
    ($($name:ident { $($method:ident($($key:ty)?))* })*) => {$(
        impl ser::$name for LevelsLeft {
            type Ok = ();
            type Error = CountError;

            $(#[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, $(_: $key,)? part: &T) -> Counted {
                part.serialize(*self)
            })*

            #[inline]
            fn end(self) -> Counted {
                Ok(())
            }
        }
    )*};
}

parts! {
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
    use crate::{StoredFailure, decode_stored, encode};
    use seedfast_boundary::BufferMut;
    use serde::{Deserialize, Serialize};
    use std::collections::BTreeMap;

    #[derive(Serialize, Deserialize)]
    struct Unit;

    #[derive(Serialize, Deserialize)]
    struct Newtype(Box<Tree>);

    #[derive(Serialize, Deserialize)]
    struct Pair(u8, Box<Tree>);

    #[derive(Serialize, Deserialize)]
    struct Named {
        rest: (u8, Box<Tree>),
    }

    #[derive(Serialize, Deserialize)]
    enum Tree {
        Leaf,
        Unit(Unit),
        Boxed(Box<Tree>),
        List(Vec<Tree>),
        Optional(u8, Option<Box<Tree>>),
        Map { children: BTreeMap<u8, Tree> },
        Newtype(Newtype),
        Pair(Pair),
        Named(Named),
    }

    #[test]
    fn a_value_is_too_deep_exactly_if_it_would_not_be_read_again() {
        let leaves: [fn() -> Tree; 4] =
            [|| Tree::Leaf, || Tree::Unit(Unit), || Tree::Optional(0, None), || Tree::List(Vec::new())];
        let wrappers: [fn(Tree) -> Tree; 6] = [
            |tree| Tree::List(vec![Tree::Leaf, tree]),
            |tree| Tree::Optional(0, Some(tree.into())),
            |tree| Tree::Map { children: [(0, tree)].into() },
            |tree| Tree::Newtype(Newtype(tree.into())),
            |tree| Tree::Pair(Pair(0, tree.into())),
            |tree| Tree::Named(Named { rest: (0, tree.into()) }),
        ];
        let read = |tree: &Tree| decode_stored::<Tree>(&encode(tree, BufferMut::new())).map(drop);
        Nesting::Ordinary.enter(|| {
            for (leaf, wrap) in leaves.into_iter().cycle().zip(wrappers) {
                let mut tree = (0..2040).fold(wrap(leaf()), |tree, _| Tree::Boxed(tree.into()));
                while !is_too_deep(&tree) {
                    assert_eq!(read(&tree), Ok(()));
                    tree = Tree::Boxed(tree.into());
                }
                assert_eq!(read(&tree), Err(StoredFailure::TooDeep));
                Nesting::Deep.enter(|| assert_eq!((is_too_deep(&tree), read(&tree)), (false, Ok(()))));
            }
        });
    }
}
