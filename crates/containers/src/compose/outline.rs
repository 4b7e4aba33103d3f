//! A YAML file as it is written, for `init`, which looks for services and variables in the files of Compose and of CI.

use super::yaml::{YamlNode, YamlValue, parse};
use serde_json::Value;

/// Returns the first document, with each scalar as a string. It is null if the text is not valid YAML.
pub fn outline(text: &str) -> Value {
    parse("", text).unwrap_or_default().first().map_or(Value::Null, convert)
}

fn convert(node: &YamlNode) -> Value {
    match &node.value {
        YamlValue::Null => Value::Null,
        YamlValue::Text(text) => text.as_str().into(),
        YamlValue::List(elements) => elements.iter().map(convert).collect(),
        YamlValue::Map(entries) => entries.iter().map(|entry| (entry.key.clone(), convert(entry))).collect(),
    }
}
