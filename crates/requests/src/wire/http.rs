//! HTTP/1.0 and HTTP/1.1 (RFC 9112).

use super::fields::HttpFields;
use super::{WireCursor, WireExchange, WireMessage, printable};

#[derive(Default)]
struct HttpContent {
    fields: HttpFields,
    body: Vec<u8>,
}

impl HttpContent {
    /// Reads headers or trailers.
    fn read_fields(&mut self, from: &mut WireCursor<'_>) -> Option<()> {
        while let line @ [_, ..] = from.until(b'\n')?.trim_ascii_end() {
            let mut value = WireCursor::new(line);
            // A line without a name continues the previous value, in an obsolete form.
            match (value.until(b':').filter(|_| !line[0].is_ascii_whitespace()), self.fields.0.last_mut()) {
                (Some(name), _) => self.fields.0.push((printable(name), printable(value.rest.trim_ascii()))),
                (None, Some((_, previous))) => *previous += &format!(" {}", printable(line.trim_ascii())),
                (None, None) => {}
            }
        }
        Some(())
    }

    /// Reads what follows the first line of a message. Returns `None` if that is incomplete.
    fn read(&mut self, from: &mut WireCursor<'_>, has_body: bool, default_length: usize) -> Option<()> {
        self.read_fields(from)?;
        if !has_body {
            return Some(());
        }
        if self
            .fields
            .get("transfer-encoding")
            .is_some_and(|list| list.to_ascii_lowercase().contains("chunked"))
        {
            return self.read_chunks(from);
        }
        let length = self.fields.get("content-length").and_then(|length| length.parse().ok());
        self.body.extend(from.take_up_to(length.unwrap_or(default_length)));
        length.is_none_or(|length| length == self.body.len()).then_some(())
    }

    fn read_chunks(&mut self, from: &mut WireCursor<'_>) -> Option<()> {
        while let length @ 1.. = usize::from_str_radix(from.line()?.split(';').next()?.trim(), 16).ok()? {
            self.body.extend(from.take_up_to(length));
            from.line()?;
        }
        self.read_fields(from)
    }
}

fn message(
    from: &mut WireCursor<'_>,
    start: usize,
    mut text: String,
    has_body: bool,
    default_length: usize,
) -> (WireMessage, HttpContent) {
    let mut content = HttpContent::default();
    let is_complete = content.read(from, has_body, default_length).is_some();
    text += &content.fields.with_body(&content.body);
    if !is_complete {
        from.take_up_to(usize::MAX);
        text += " (incomplete)";
    }
    (WireMessage { range: start..from.at, text }, content)
}

fn request(client: &mut WireCursor<'_>) -> Option<WireExchange> {
    let start = client.at;
    let mut ahead = *client;
    let line = std::iter::from_fn(|| ahead.until(b'\n'))
        .map(<[u8]>::trim_ascii_end)
        .find(|line| !line.is_empty())?;
    let text = line.strip_suffix(b" HTTP/1.1").or(line.strip_suffix(b" HTTP/1.0"))?;
    *client = ahead;
    let (request, content) = message(client, start, printable(text), true, 0);
    let mut words = text.split(|byte| *byte == b' ').map(printable);
    let typed = content.fields.request(&words.next()?, &words.next().unwrap_or_default(), &content.body);
    Some(WireExchange { request: Some(request), typed, ..WireExchange::default() })
}

fn is_upgrade(method: &str, status: u16) -> bool {
    status == 101 || (method == "CONNECT" && status / 100 == 2)
}

/// Returns the final response to a request, and its status.
fn response(server: &mut WireCursor<'_>, method: &str) -> Option<(WireMessage, u16)> {
    loop {
        let start = server.at;
        let status: u16 = server.line()?.strip_prefix("HTTP/1.")?.split(' ').nth(1)?.parse().ok()?;
        let has_body =
            !matches!(status, ..200 | 204 | 304) && method != "HEAD" && !is_upgrade(method, status);
        let (mut response, _) = message(server, start, status.to_string(), has_body, usize::MAX);
        if method == "GET" && response.text == "200" {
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
        let exchange = exchanges.push_mut(request);
        if let Some((response, status)) = response(&mut server, &exchange.typed.verb) {
            exchange.reply = Some(response);
            exchange.traits.status = Some(status);
            exchange.traits.is_error = status >= 500;
            exchange.traits.is_upgrade = is_upgrade(&exchange.typed.verb, status);
        }
        if exchange.traits.is_upgrade {
            break;
        }
    }
    // HTTP/2 begins a connection, or follows an upgrade.
    if exchanges.last().is_none_or(|last| last.traits.is_upgrade) {
        super::http2::decode(client, server, &mut exchanges);
    }
    (!exchanges.is_empty()).then_some(exchanges)
}
