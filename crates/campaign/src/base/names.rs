//! Names with a static lifetime that are read from files, because the names of scenarios are `&'static str` everywhere.

use serde::{Deserialize, Deserializer};
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

/// A name with a static lifetime. Without this alias, serde would borrow it from the text that it reads.
pub(crate) type Name = &'static str;

/// Returns the same name with a static lifetime. Each name is leaked only once, so the leaked memory is bounded by the
/// number of different names.
pub fn kept(name: &str) -> &'static str {
    static KEPT: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut all = KEPT.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = all.get(name) {
        return known;
    }
    let new: &'static str = Box::leak(name.to_owned().into_boxed_str());
    all.insert(new);
    new
}

/// Deserialises one name.
pub(crate) fn one<'de, D: Deserializer<'de>>(from: D) -> Result<&'static str, D::Error> {
    String::deserialize(from).map(|name| kept(&name))
}

/// Deserialises two names.
pub(crate) fn two<'de, D: Deserializer<'de>>(from: D) -> Result<[&'static str; 2], D::Error> {
    <[String; 2]>::deserialize(from).map(|names| names.map(|name| kept(&name)))
}

/// Serialises numbers of 128 bits as text, because few JSON readers preserve all of their bits.
pub(crate) mod hexadecimal {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<S: Serializer>(number: &u128, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&format!("{number:032x}"))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<u128, D::Error> {
        u128::from_str_radix(&String::deserialize(from)?, 16).map_err(D::Error::custom)
    }
}
