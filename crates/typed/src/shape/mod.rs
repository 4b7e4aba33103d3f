//! The shapes of types: what postcard stores of them, together with the names that it leaves out.
//!
//! Postcard encodes by position, so the bytes of one type often decode as another. Comparing shapes detects that
//! before any value is read. `trace` finds a shape with the deserializer of `probe`, and `compare` judges two of them.
//!
//! Files and connections carry shapes as text, with one line for each part:
//!
//! ```text
//! records: enum
//!   Deposit: u64
//!   Move|Transfer: struct
//!     to: string
//! ```

mod compare;
mod probe;
#[cfg(test)]
mod tests;
mod trace;

use serde::de::DeserializeOwned;
use std::fmt;
use std::str::FromStr;

/// Maximum number of levels of a shape.
const MAX_LEVELS: usize = 48;

/// How a value is encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ShapeKind {
    Bool,
    /// An integer of this many bits.
    Unsigned(u8),
    Signed(u8),
    Float(u8),
    Char,
    String,
    Option,
    /// A sequence, or a map, which is a sequence of pairs.
    List,
    /// The fields of a struct or a tuple. A unit has none.
    Struct,
    Enum,
    /// The type that encloses this part, beyond this many options, lists and enums.
    Recursive(u8),
    Untraceable,
}

/// A type, or a part of one.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ShapePart {
    /// The name of the field or variant and its aliases, separated by `|`, and then that of its type in parentheses. Either
    /// may be missing.
    name: String,
    kind: ShapeKind,
    parts: Vec<ShapePart>,
}

/// The shapes of some types, each under its role, such as `records`. A role may have several, from several builds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TypeShapes(Vec<ShapePart>);

impl TypeShapes {
    /// Adds the shape of `T`.
    #[must_use]
    pub fn with<T: DeserializeOwned>(mut self, role: &str) -> Self {
        self.0.push(ShapePart {
            name: role.to_owned(),
            ..trace::trace(&|probe| T::deserialize(probe).map(drop))
        });
        self
    }

    /// Adds other shapes, with `suffix` after their roles.
    pub fn extend(&mut self, other: TypeShapes, suffix: &str) {
        self.0.extend(other.0.into_iter().map(|root| ShapePart { name: root.name + suffix, ..root }));
    }

    /// Whether the first byte of a value is no kind, because it belongs to a field, or to what surrounds an enum.
    pub fn hides_its_kind(&self) -> bool {
        fn may_have_enum(part: &ShapePart) -> bool {
            matches!(part.kind, ShapeKind::Enum | ShapeKind::Untraceable)
                || part.parts.iter().any(may_have_enum)
        }
        self.0.iter().any(|root| match root.kind {
            ShapeKind::Enum => false,
            ShapeKind::Struct => !root.parts.is_empty(),
            _ => may_have_enum(root),
        })
    }

    /// Returns the place of the first part whose shape is unknown.
    pub fn untraceable(&self) -> Option<String> {
        fn find(part: &ShapePart, parent: &str) -> Option<String> {
            let place = part.place_in(parent);
            match part.kind {
                ShapeKind::Untraceable => Some(place),
                _ => part.parts.iter().find_map(|inner| find(inner, &place)),
            }
        }
        self.0.iter().find_map(|root| find(root, ""))
    }
}

impl ShapePart {
    fn leaf(kind: ShapeKind) -> Self {
        ShapePart { name: "()".to_owned(), kind, parts: Vec::new() }
    }

    fn own_name(&self) -> &str {
        self.name.split('(').next().unwrap_or_default()
    }

    fn type_name(&self) -> &str {
        self.name[self.own_name().len()..].trim_matches(['(', ')'])
    }

    /// Returns its name in a sentence.
    fn label(&self) -> &str {
        if self.is_named() { self.own_name() } else { &self.name }
    }

    fn is_named(&self) -> bool {
        !self.name.starts_with('(')
    }

    /// Returns the names on the way to this part, such as `records.Move.to`.
    fn place_in(&self, parent: &str) -> String {
        match parent {
            "" => self.name.clone(),
            _ if self.is_named() => format!("{parent}.{}", self.own_name()),
            _ => parent.to_owned(),
        }
    }

    fn write(&self, level: usize, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}{}: {}", "  ".repeat(level), self.name, self.kind)?;
        self.parts.iter().try_for_each(|part| part.write(level + 1, f))
    }
}

impl fmt::Display for TypeShapes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|root| root.write(0, f))
    }
}

impl FromStr for TypeShapes {
    type Err = String;

    /// Ignores empty lines, and comments that begin with `#`.
    fn from_str(text: &str) -> Result<Self, String> {
        let mut roots = Vec::new();
        for (line, number) in text.trim_start_matches('\u{feff}').lines().zip(1..) {
            if !line.trim().is_empty() && !line.starts_with('#') {
                add_line(&mut roots, line).ok_or_else(|| format!("line {number} is no part of a shape"))?;
            }
        }
        Ok(TypeShapes(roots))
    }
}

fn add_line(mut siblings: &mut Vec<ShapePart>, line: &str) -> Option<()> {
    let content = line.trim_start_matches("  ");
    let level = (line.len() - content.len()) / 2;
    // Another indentation would turn a part into a role of its own, which is never compared.
    if level > 2 * MAX_LEVELS || content.starts_with(char::is_whitespace) {
        return None;
    }
    for _ in 0..level {
        siblings = &mut siblings.last_mut()?.parts;
    }
    let (name, kind) = content.trim_end().rsplit_once(": ")?;
    siblings.push(ShapePart { name: name.to_owned(), ..ShapePart::leaf(ShapeKind::parse(kind)?) });
    Some(())
}

impl ShapeKind {
    fn parse(text: &str) -> Option<Self> {
        use ShapeKind::*;
        let number = text.trim_start_matches(|letter: char| !letter.is_ascii_digit()).parse().unwrap_or(0);
        let numbered = [Unsigned, Signed, Float, Recursive].map(|kind| kind(number));
        let plain = [Bool, Char, String, Option, List, Struct, Enum, Untraceable];
        numbered.into_iter().chain(plain).find(|kind| kind.to_string() == text)
    }
}

impl fmt::Display for ShapeKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ShapeKind::Bool => f.write_str("bool"),
            ShapeKind::Unsigned(bits) => write!(f, "u{bits}"),
            ShapeKind::Signed(bits) => write!(f, "i{bits}"),
            ShapeKind::Float(bits) => write!(f, "f{bits}"),
            ShapeKind::Char => f.write_str("char"),
            ShapeKind::String => f.write_str("string"),
            ShapeKind::Option => f.write_str("option"),
            ShapeKind::List => f.write_str("list"),
            ShapeKind::Struct => f.write_str("struct"),
            ShapeKind::Enum => f.write_str("enum"),
            ShapeKind::Recursive(levels) => write!(f, "recursive {levels}"),
            ShapeKind::Untraceable => f.write_str("untraceable"),
        }
    }
}
