//! Requests as they are typed: in the form of a derived `Debug`, in RON, or in JSON.

use serde::de::{Deserialize, DeserializeOwned, Deserializer};

/// A value, and a field that its type does not have. Serde skips such a field, and the user would send another request
/// than the intended one.
struct ParsedRequest<T> {
    value: T,
    ignored: Option<String>,
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for ParsedRequest<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut ignored = None;
        let value = serde_ignored::deserialize(deserializer, |path| ignored = Some(path.to_string()))?;
        Ok(ParsedRequest { value, ignored })
    }
}

/// Parses a request. The error lists the variants if the type is an enum.
pub(super) fn parse<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let complete = |parsed: ParsedRequest<T>| match parsed.ignored {
        Some(field) => Err(format!("`{text}` is not a request: it has no field `{field}`")),
        None => Ok(parsed.value),
    };
    let ron_error = match ron::from_str(&to_ron(text)) {
        Ok(parsed) => return complete(parsed),
        Err(error) => error,
    };
    let json_error = match serde_json::from_str(text) {
        Ok(parsed) => return complete(parsed),
        Err(error) => error,
    };
    let name = text.split(['(', '{']).next().unwrap_or_default().trim();
    let why = match ron_error.code {
        _ if text.trim_start().starts_with(['{', '"']) => json_error.to_string(),
        // This error lists the variants itself, also those of an inner enum.
        why @ ron::Error::NoSuchEnumVariant { .. } => {
            return Err(format!("`{text}` is not a request: {why}"));
        }
        ron::Error::SuggestRawIdentifier(_) | ron::Error::ExpectedIdentifier => {
            format!("the name of a variant or of a field is missing at column {}", ron_error.span.end.col)
        }
        ron::Error::TrailingCharacters if ron::from_str::<T>(name).is_ok() => {
            format!("write `{name}`, because a variant without fields has no parentheses or braces")
        }
        why => format!("{why} at column {}", ron_error.span.end.col),
    };
    // No variant has this name, so the parser reports those that exist.
    let variants = match ron::from_str::<T>("_").map_err(|error| error.code) {
        Err(ron::Error::NoSuchEnumVariant { expected, .. }) => {
            format!("; the requests are {}", expected.join(", "))
        }
        _ => String::new(),
    };
    Err(format!("`{text}` is not a request: {why}{variants}"))
}

/// Replaces the braces of structs by the parentheses that RON has there. Those of maps follow no name, and stay.
fn to_ron(text: &str) -> String {
    let mut ron = String::new();
    let mut closers = Vec::new();
    let mut quote = None;
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match (quote, character) {
            (Some(_), '\\') => ron.extend([character].into_iter().chain(characters.next())),
            (None, '{') => {
                let follows_name =
                    ron.trim_end().ends_with(|last: char| last.is_alphanumeric() || last == '_');
                ron.push(if follows_name { '(' } else { '{' });
                closers.push(if follows_name { ')' } else { '}' });
            }
            (None, '}') => ron.push(closers.pop().unwrap_or('}')),
            (None, '"' | '\'') => {
                quote = Some(character);
                ron.push(character);
            }
            _ => {
                quote = quote.filter(|quote| *quote != character);
                ron.push(character);
            }
        }
    }
    ron
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::{Deserialize, Serialize};
    use std::collections::BTreeMap;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Lease {
        owner: Option<char>,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Request {
        Status,
        Add(u128, i8),
        Put { key: String, leases: BTreeMap<u8, Lease> },
        All(Vec<Request>),
    }

    #[test]
    fn what_reports_print_is_parsed_and_so_are_ron_and_json() {
        let leases = [(1, Lease { owner: Some('"') }), (2, Lease { owner: None })].into();
        let put = Request::Put { key: "a { \" b { '\\\n\0\u{200b}é".into(), leases };
        let request = Request::All(vec![Request::Status, Request::Add(u128::MAX, -1), put]);
        let (ron, json) = (ron::to_string(&request).unwrap(), serde_json::to_string(&request).unwrap());
        for text in [format!("{request:?}"), format!("{request:#?}\r\n"), ron, json] {
            assert_eq!(parse(&text).as_ref(), Ok(&request));
        }
    }

    #[test]
    fn an_unknown_field_is_refused() {
        for text in ["Lease { ownr: Some('a') }", r#"{"ownr": "a"}"#] {
            assert!(parse::<Lease>(text).unwrap_err().ends_with("no field `ownr`"));
        }
    }

    #[test]
    fn parentheses_after_a_variant_without_fields_are_pointed_out() {
        for text in ["Status()", " Status {}", "Status( )", "Status(1)"] {
            let error = parse::<Request>(text).unwrap_err();
            assert!(
                error.contains("`Status`, because a variant without fields has no parentheses"),
                "{error}"
            );
        }
        let error = parse::<Request>("Add(1, 5)()").unwrap_err();
        assert!(error.contains("trailing characters"), "{error}");
    }

    #[test]
    fn a_wrong_request_lists_the_variants() {
        for text in ["", "status", "Add(1)", "Add(1, 300)", "Put { key: \"a", "}", "{\"Add\": 1}", "Status 1"]
        {
            let error = parse::<Request>(text).unwrap_err();
            assert!(error.contains("Status") && error.contains("All"), "{error}");
        }
    }
}
