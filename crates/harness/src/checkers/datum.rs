//! The keys and values of a history.

use seedfast_sim::sorting::SharedSort;
use std::fmt::{self, Write as _};

/// A value of JSON or EDN. A keyword is its name as text, and a set is a list. It is displayed as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Datum {
    /// `null` or `nil`, and also a field that is absent.
    #[default]
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// An integer.
    Int(i64),
    /// A number that is no `i64`, as JSON spells it. Checkers only test it for equality.
    Number(Box<str>),
    /// A string or keyword.
    Text(Box<str>),
    /// An array, vector or set.
    List(Box<[Datum]>),
    /// The entries of an object or map, sorted by key; see [`Datum::map`].
    Map(Box<[(Datum, Datum)]>),
}

/// Returns the name of a keyword. Some converters from EDN to JSON keep its colon.
pub fn keyword(value: &Datum) -> Option<&str> {
    value.as_text().map(|text| text.strip_prefix(':').unwrap_or(text))
}

impl Datum {
    /// Makes a list.
    pub fn list<T: Into<Datum>>(elements: impl IntoIterator<Item = T>) -> Datum {
        Datum::List(elements.into_iter().map(Into::into).collect())
    }

    /// Makes a map, which equals every other one with the same entries.
    pub fn map(mut entries: Vec<(Datum, Datum)>) -> Datum {
        entries.shared_sort();
        Datum::Map(entries.into())
    }

    /// Returns whether it is null.
    pub fn is_null(&self) -> bool {
        matches!(self, Datum::Null)
    }

    /// Returns the integer, if it is one.
    pub fn as_int(&self) -> Option<i64> {
        if let Datum::Int(number) = self { Some(*number) } else { None }
    }

    /// Returns the text, if it is a string or keyword.
    pub fn as_text(&self) -> Option<&str> {
        if let Datum::Text(text) = self { Some(text) } else { None }
    }

    /// Returns the elements, if it is a list.
    pub fn as_list(&self) -> Option<&[Datum]> {
        if let Datum::List(elements) = self { Some(elements) } else { None }
    }

    /// Returns a field, if it is a map that has it.
    pub fn get(&self, name: &str) -> Option<&Datum> {
        let Datum::Map(entries) = self else { return None };
        entries.iter().find(|(key, _)| key.as_text() == Some(name)).map(|(_, value)| value)
    }

    /// Returns its JSON for use in a sentence, without the middle if it is long.
    pub fn brief(&self) -> String {
        let characters: Vec<char> = self.to_string().chars().collect();
        if characters.len() <= 100 {
            return String::from_iter(characters);
        }
        let end = &characters[characters.len() - 50..];
        format!("{} .. {}", String::from_iter(&characters[..30]), String::from_iter(end))
    }
}

impl From<i64> for Datum {
    fn from(number: i64) -> Datum {
        Datum::Int(number)
    }
}

impl From<i32> for Datum {
    fn from(number: i32) -> Datum {
        Datum::Int(number.into())
    }
}

impl From<u64> for Datum {
    fn from(number: u64) -> Datum {
        i64::try_from(number).map_or_else(|_| Datum::Number(number.to_string().into()), Datum::Int)
    }
}

impl From<&str> for Datum {
    fn from(text: &str) -> Datum {
        Datum::Text(text.into())
    }
}

impl<T: Into<Datum>> From<Option<T>> for Datum {
    fn from(value: Option<T>) -> Datum {
        value.map_or(Datum::Null, Into::into)
    }
}

fn quote(text: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_char('"')?;
    for character in text.chars() {
        match character {
            '"' | '\\' => write!(f, "\\{character}")?,
            '\n' => f.write_str("\\n")?,
            _ if character.is_control() => write!(f, "\\u{:04x}", u32::from(character))?,
            _ => f.write_char(character)?,
        }
    }
    f.write_char('"')
}

impl fmt::Display for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |place| if place == 0 { "" } else { "," };
        match self {
            Datum::Null => f.write_str("null"),
            Datum::Bool(value) => write!(f, "{value}"),
            Datum::Int(number) => write!(f, "{number}"),
            Datum::Number(number) => f.write_str(number),
            Datum::Text(text) => quote(text, f),
            Datum::List(elements) => {
                f.write_char('[')?;
                for (place, element) in elements.iter().enumerate() {
                    write!(f, "{}{element}", comma(place))?;
                }
                f.write_char(']')
            }
            Datum::Map(entries) => {
                f.write_char('{')?;
                for (place, (key, value)) in entries.iter().enumerate() {
                    f.write_str(comma(place))?;
                    // The keys of JSON are strings. Escapes would double with each map that is the key of another.
                    match key {
                        Datum::Text(text) => quote(text, f)?,
                        _ => quote(&key.to_string().replace(['"', '\\'], "'"), f)?,
                    }
                    write!(f, ":{value}")?;
                }
                f.write_char('}')
            }
        }
    }
}
