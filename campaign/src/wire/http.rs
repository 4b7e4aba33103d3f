//! HTTP/1.0 and HTTP/1.1 (RFC 9112).

use super::{WireCursor, WireExchange, WireMessage, printable};
use crate::base::secrets::is_secret_header;

/// The beginnings of the names of the fields that say nothing about one request.
const OMITTED_FIELDS: &str = "accept access-control allow authorization cache-control connection content- cookie \
    cross-origin date etag expect host http2-settings keep-alive last-modified pragma proxy-auth referrer-policy sec- \
    server set-cookie strict-transport trailer transfer-encoding upgrade user-agent vary www-authenticate \
    x-content-type x-forwarded x-frame x-powered-by x-xss";

/// Reads the fields and the body of a message, and appends them to its text. Returns `None` if it is incomplete.
fn read_message(
    from: &mut WireCursor<'_>,
    text: &mut String,
    has_body: bool,
    default_length: usize,
) -> Option<()> {
    let mut length = None;
    let mut is_chunked = false;
    let mut fields = String::new();
    while let Some((name, value)) = from.line()?.split_once(':') {
        let lower = name.to_ascii_lowercase();
        if lower == "content-length" {
            length = value.trim().parse().ok();
        }
        is_chunked |= lower == "transfer-encoding" && value.to_ascii_lowercase().contains("chunked");
        if !OMITTED_FIELDS.split(' ').any(|start| lower.starts_with(start)) {
            let value = if is_secret_header(name, value.trim()) { " ***" } else { value };
            fields += &format!(" [{name}:{value}]");
        }
    }
    let mut body = Vec::new();
    let end = match (has_body, is_chunked) {
        (false, _) => Some(()),
        (_, true) => read_chunks(from, &mut body),
        _ => {
            body.extend(from.take_up_to(length.unwrap_or(default_length)));
            length.is_none_or(|length| length == body.len()).then_some(())
        }
    };
    if !body.is_empty() {
        *text += &format!(" {}", printable(&body));
    }
    *text += &fields;
    end
}

fn read_chunks(from: &mut WireCursor<'_>, body: &mut Vec<u8>) -> Option<()> {
    while let length @ 1.. = usize::from_str_radix(from.line()?.split(';').next()?.trim(), 16).ok()? {
        body.extend(from.take_up_to(length));
        from.line()?;
    }
    while !from.line()?.is_empty() {}
    Some(())
}

fn message(
    from: &mut WireCursor<'_>,
    start: usize,
    mut text: String,
    has_body: bool,
    default_length: usize,
) -> WireMessage {
    if read_message(from, &mut text, has_body, default_length).is_none() {
        from.take_up_to(usize::MAX);
        text += " (incomplete)";
    }
    WireMessage { range: start..from.at, text }
}

fn request(client: &mut WireCursor<'_>) -> Option<WireMessage> {
    let start = client.at;
    let line = std::iter::from_fn(|| client.line()).find(|line| !line.is_empty())?;
    let text = line.strip_suffix(" HTTP/1.1").or(line.strip_suffix(" HTTP/1.0"))?;
    Some(message(client, start, text.to_owned(), true, 0))
}

/// Returns the final response to a request, and its status.
fn response(server: &mut WireCursor<'_>, request: &str) -> Option<(WireMessage, u16)> {
    loop {
        let start = server.at;
        let status: u16 = server.line()?.strip_prefix("HTTP/1.")?.split(' ').nth(1)?.parse().ok()?;
        let has_body = !matches!(status, ..200 | 204 | 304)
            && !request.starts_with("HEAD ")
            && !request.starts_with("CONNECT ");
        let mut response = message(server, start, status.to_string(), has_body, usize::MAX);
        if request.starts_with("GET ") && response.text == "200" {
            response.text += " (empty body)";
        }
        if status >= 200 || status == 101 {
            return Some((response, status));
        }
    }
}

pub(super) fn decode(mut client: WireCursor<'_>, mut server: WireCursor<'_>) -> Option<Vec<WireExchange>> {
    let mut exchanges = Vec::new();
    while let Some(request) = request(&mut client) {
        let exchange = exchanges.push_mut(WireExchange::default());
        if let Some((response, status)) = response(&mut server, &request.text) {
            exchange.reply = Some(response);
            exchange.traits.is_error = status >= 500;
            exchange.traits.is_upgrade = status == 101 || request.text.starts_with("CONNECT ");
        }
        exchange.request = Some(request);
    }
    (!exchanges.is_empty()).then_some(exchanges)
}
