//! What the versions of HTTP share: which fields are shown, and how they describe a body.

use super::compression::decompressed;
use super::protobuf;
use super::request::TypedRequest;
use super::text::{as_text, escaped};
use seedfast_campaign::is_secret_header;

/// The beginnings of the names of the fields that say nothing about one request, or are shown in another form.
const OMITTED_FIELDS: &str = ": accept access-control allow authorization cache-control connection content- cookie \
    cross-origin date etag expect grpc-accept grpc-encoding grpc-message grpc-status grpc-timeout host http2-settings \
    keep-alive last-modified pragma proxy-auth referrer-policy sec- server set-cookie strict-transport trailer \
    transfer-encoding upgrade user-agent vary www-authenticate x-content-type x-forwarded x-frame x-powered-by x-xss \
    grpc-metadata-content-type";

/// The names and values of a message's headers and trailers, already printable.
#[derive(Default)]
pub(super) struct HttpFields(pub(super) Vec<(String, String)>);

impl HttpFields {
    fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, value)| &**value)
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.all(name).last()
    }

    /// Returns the request that has these fields.
    pub(super) fn request(&self, method: &str, target: &str, body: &[u8]) -> TypedRequest {
        let names = self.0.iter().map(|(name, _)| name.as_bytes());
        TypedRequest::of_target(method, target).with_data(names.chain([target.as_bytes(), body]))
    }

    /// Returns ` [name: value]` for each field that may matter.
    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        for (name, value) in &self.0 {
            let lower = name.to_ascii_lowercase();
            if lower != "te" && !OMITTED_FIELDS.split(' ').any(|start| lower.starts_with(start)) {
                let is_secret = is_secret_header(name.trim_end_matches("-bin"), value);
                text += &format!(" [{name}: {}]", if is_secret { "***" } else { value });
            }
        }
        text
    }

    /// Returns what follows the first line of a message: its body, and then the fields.
    pub(super) fn with_body(&self, body: &[u8]) -> String {
        if body.is_empty() {
            return self.text();
        }
        let codings = self.all("content-encoding").chain(self.all("transfer-encoding"));
        let codings = codings.flat_map(|list| list.split(',')).map(str::trim);
        let coding = Vec::from_iter(codings.filter(|name| !name.eq_ignore_ascii_case("chunked"))).join(", ");
        let media_type =
            self.get("content-type").and_then(|value| value.split(';').next()).unwrap_or_default();
        let show = |plain: &[u8]| match media_type {
            "application/proto" | "application/protobuf" | "application/x-protobuf" => {
                protobuf::message(plain)
            }
            _ => escaped(as_text(plain).map_or(plain, |text| text.trim_end_matches(['\r', '\n']).as_bytes())),
        };
        format!(" {}{}", decompressed(body, &coding, show), self.text())
    }
}
