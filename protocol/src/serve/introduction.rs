//! What a node states about itself when a client asks, after the greeting and the password.
//!
//! `protocol/tests/fixtures/introduction-1` shows the text: a title, fields, an empty line, and the shapes of requests
//! and responses. Asking is optional. A node of 0.1.5 responds as to any malformed request.

use seedfast_boundary::ClusterId;
use seedfast_node::__private::cluster::Cluster;
use seedfast_node::__private::identity::field;
use seedfast_typed::__private::TypeShapes;

const TITLE: &str = "seedfast node, format 1\n";

#[derive(Clone, Debug)]
pub(crate) struct NodeIntroduction {
    pub(crate) cluster: ClusterId,
    pub(crate) name: Option<String>,
    pub(crate) members: Cluster,
    pub(crate) shapes: TypeShapes,
}

impl NodeIntroduction {
    pub(crate) fn encode(&self) -> String {
        let NodeIntroduction { cluster: ClusterId(cluster), name, members, shapes } = self;
        let name = name.as_ref().map(|name| format!("name: {name}\n")).unwrap_or_default();
        format!("{TITLE}cluster: {cluster:032x}\n{name}members: {members}\n\n{shapes}")
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let (fields, shapes) = str::from_utf8(bytes).ok()?.strip_prefix(TITLE)?.split_once("\n\n")?;
        Some(NodeIntroduction {
            cluster: ClusterId(u128::from_str_radix(field(fields, "cluster")?, 16).ok()?),
            name: field(fields, "name").map(str::to_owned),
            members: field(fields, "members")?.parse().ok()?,
            shapes: shapes.parse().ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_1_is_pinned() {
        let text = include_str!("../../tests/fixtures/introduction-1");
        assert_eq!(NodeIntroduction::decode(text.as_bytes()).unwrap().encode(), text);
    }
}
