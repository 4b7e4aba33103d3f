//! Recognises the exchanges of HTTP/1 that a program makes as a client, so that judges can see their results.

/// The length of `HTTP/1.1 200`.
const STATUS_LINE: usize = 12;

/// The last request on a connection, until the status of its response has been read.
#[derive(Default)]
pub(super) struct HttpExchange {
    /// The method and the target; empty if no response is expected.
    request: Vec<u8>,
    response: Vec<u8>,
}

impl HttpExchange {
    pub(super) fn written(&mut self, bytes: &[u8]) {
        if !bytes.first().is_some_and(u8::is_ascii_uppercase) {
            return;
        }
        if let Some(end) = bytes.iter().take(2_048).position(|byte| *byte == b'\r')
            && let Some(request) = bytes[..end.saturating_sub(1)].strip_suffix(b" HTTP/1.")
        {
            self.request.clear();
            self.request.extend_from_slice(request);
            self.response.clear();
        }
    }

    /// Calls `report` with the status and the request when the status has been read.
    pub(super) fn read(&mut self, bytes: &[u8], report: impl FnOnce(&[u8], &[u8])) {
        if self.request.is_empty() {
            return;
        }
        self.response.extend_from_slice(&bytes[..bytes.len().min(STATUS_LINE - self.response.len())]);
        if self.response.len() == STATUS_LINE {
            if self.response.starts_with(b"HTTP/1.") {
                report(&self.response[9..], &self.request);
            }
            self.request.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_status_that_arrives_in_pieces_is_reported_once() {
        let (mut exchange, mut reports) = (super::HttpExchange::default(), Vec::new());
        exchange.written(b"POST /orders HTTP/1.1\r\nhost: shop\r\n\r\n");
        exchange.written(b"A body\r\n");
        for piece in ["HTTP/1.", "1 503 Service Unavailable\r\n", "HTTP/1.1 200 OK\r\n"] {
            exchange.read(piece.as_bytes(), |status, request| reports.push([status, request].join(&b' ')));
        }
        assert_eq!(reports, [b"503 POST /orders"]);
    }
}
