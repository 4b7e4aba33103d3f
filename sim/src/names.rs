//! Enums whose variants are names of the engine, beside one variant for any other name.
//!
//! Reports print such a name as it is, so a user's name may look like one of ours. It is never equal to one. Files store
//! it as `user(NAME)` if it would otherwise be read back as another value.

/// Defines such an enum. A variant under `prefixed` holds a whole name that begins with its prefix.
macro_rules! name_enum {
    (
        $(#[$doc:meta])*
        pub enum $name:ident {
            fixed { $($(#[$fixed_doc:meta])* $fixed:ident = $text:literal,)* }
            $(prefixed { $($(#[$prefixed_doc:meta])* $prefixed:ident = $prefix:literal,)* })?
            $(#[$other_doc:meta])*
            other $other:ident
        }
    ) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum $name {
            $($(#[$fixed_doc])* $fixed,)*
            $($($(#[$prefixed_doc])* $prefixed(String),)*)?
            $(#[$other_doc])*
            $other(String),
        }

        impl $name {
            /// Returns the name as reports print it.
            #[inline]
            pub const fn as_str(&self) -> &str {
                match self {
                    $(Self::$fixed => $text,)*
                    $($(Self::$prefixed(name) => name.as_str(),)*)?
                    Self::$other(name) => name.as_str(),
                }
            }

            /// Whether the engine has a variant for it.
            #[inline]
            pub fn is_built_in(&self) -> bool {
                !matches!(self, Self::$other(_))
            }

            /// Reads a name of a stored file.
            pub fn of_stored(stored: &str) -> Self {
                match stored {
                    $($text => Self::$fixed,)*
                    $($(_ if stored.starts_with($prefix) => Self::$prefixed(stored.to_owned()),)*)?
                    _ => {
                        let marked = $crate::names::unmarked(stored).filter(|name| Self::needs_mark(name));
                        Self::$other(marked.unwrap_or(stored).to_owned())
                    }
                }
            }

            fn needs_mark(mut name: &str) -> bool {
                while let Some(inner) = $crate::names::unmarked(name) {
                    name = inner;
                }
                Self::of_stored(name).is_built_in()
            }
        }

        impl core::fmt::Display for $name {
            fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl Ord for $name {
            #[inline]
            fn cmp(&self, other: &Self) -> core::cmp::Ordering {
                (self.as_str(), self.is_built_in()).cmp(&(other.as_str(), other.is_built_in()))
            }
        }

        impl PartialOrd for $name {
            #[inline]
            fn partial_cmp(&self, other: &Self) -> Option<core::cmp::Ordering> {
                Some(self.cmp(other))
            }
        }

        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                match self {
                    Self::$other(name) if Self::needs_mark(name) => to.serialize_str(&$crate::names::marked(name)),
                    _ => to.serialize_str(self.as_str()),
                }
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                <String as serde::Deserialize>::deserialize(from).map(|stored| Self::of_stored(&stored))
            }
        }
    };
}

pub(crate) use name_enum;

pub(crate) fn marked(name: &str) -> String {
    format!("user({name})")
}

pub(crate) fn unmarked(stored: &str) -> Option<&str> {
    stored.strip_prefix("user(")?.strip_suffix(')')
}
