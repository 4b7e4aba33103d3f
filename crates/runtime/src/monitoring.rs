//! Monitoring over HTTP/1.1: `GET` or `HEAD` of `/livez`, `/readyz`, `/ready`, `/stoppable` or `/metrics`.
//!
//! Each connection serves one request. Any other request, and any request longer than 8 KiB, gets an error status.

use crate::runtime::{Stream, read, write_all};
use crate::transport::MeshCounters;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Write;

/// The maximum length of a request in bytes.
const LONGEST: usize = 8 << 10;

/// What the routes report. An error is the reason for the status 503, in one line.
pub trait MonitoringRoutes {
    /// Checks that clients should be sent to this node.
    fn check_ready(&self) -> Result<(), String>;
    /// Checks that this node is ready, and that its cluster can spare a node.
    fn check_stoppable(&self) -> Result<(), String>;
    /// Returns all metrics in Prometheus's text format.
    fn metrics_text(&self) -> String;
}

/// Replies to one request and closes the stream.
pub async fn serve_monitoring(routes: &dyn MonitoringRoutes, mut stream: impl Stream) {
    let mut request = Vec::new();
    let head = loop {
        if let Some(head) = complete_head(&request) {
            break Some(head);
        }
        if request.len() >= LONGEST {
            break None;
        }
        let most = LONGEST - request.len();
        match read(&mut stream, &mut request, most).await {
            // The client has closed the stream before its request was complete.
            Ok(0) | Err(_) => return,
            Ok(_) => {}
        }
    };
    let reply = match head {
        // Field values may have any bytes beyond ASCII (RFC 9112, section 2.2), and none is used here.
        Some(head) => answer(&String::from_utf8_lossy(head), routes),
        None => {
            HttpResponse::plain("431 Request Header Fields Too Large", "the request is longer than 8 KiB")
        }
    };
    let mut bytes = String::new();
    let _ = write!(
        bytes,
        "HTTP/1.1 {}\r\nContent-Type: {}\r\nContent-Length: {}\r\nCache-Control: no-store\r\n\
         Connection: close\r\n{}\r\n",
        reply.status,
        reply.kind,
        reply.body.len(),
        if reply.status.starts_with("405") { "Allow: GET, HEAD\r\n" } else { "" },
    );
    if !reply.head_only {
        bytes.push_str(&reply.body);
    }
    if write_all(&mut stream, bytes.as_bytes()).await.is_err() {
        return;
    }
    stream.close();
    // Closing a socket with unread bytes resets the connection, and the client could lose the reply.
    let mut rest = Vec::new();
    while rest.len() < LONGEST && matches!(read(&mut stream, &mut rest, LONGEST).await, Ok(1..)) {}
}

/// Returns the request line and the field lines, once the empty line after them has arrived. Empty lines before them are
/// ignored, and a line may end with a bare LF (RFC 9112, section 2.2).
fn complete_head(request: &[u8]) -> Option<&[u8]> {
    let head = &request[request.iter().position(|byte| !b"\r\n".contains(byte))?..];
    let end =
        (0..head.len()).find(|at| matches!(head[*at..], [b'\n', b'\n', ..] | [b'\n', b'\r', b'\n', ..]))?;
    Some(&head[..=end])
}

/// Returns the path of a target, which a proxy sends in absolute form (RFC 9112, section 3.2.2).
fn path_of(target: &str) -> &str {
    let target = target.split('?').next().unwrap_or_default();
    match target.split_once("://") {
        Some((scheme, rest)) if ["http", "https"].iter().any(|known| scheme.eq_ignore_ascii_case(known)) => {
            rest.find('/').map_or("/", |start| &rest[start..])
        }
        _ => target,
    }
}

struct HttpResponse {
    status: &'static str,
    kind: &'static str,
    body: String,
    head_only: bool,
}

const PLAIN: &str = "text/plain; charset=utf-8";

impl HttpResponse {
    fn plain(status: &'static str, text: &str) -> Self {
        HttpResponse { status, kind: PLAIN, body: [text, "\n"].concat(), head_only: false }
    }

    fn of_probe(result: Result<(), String>, state: &str) -> Self {
        match result {
            Ok(()) => Self::plain("200 OK", state),
            Err(why) => Self::plain("503 Service Unavailable", &["not ", state, ": ", &why].concat()),
        }
    }
}

fn answer(head: &str, routes: &dyn MonitoringRoutes) -> HttpResponse {
    let malformed = || HttpResponse::plain("400 Bad Request", "that is no HTTP/1.1 request");
    let mut lines = head.lines();
    let mut line = lines.next().unwrap_or_default().split(' ');
    let (Some(method), Some(target), Some(version), None) =
        (line.next(), line.next(), line.next(), line.next())
    else {
        return malformed();
    };
    // RFC 9112, section 3.2: a request of version 1.1 names its host, once; section 5.1: no blank before the colon.
    let mut hosts = 0;
    for line in lines {
        let Some((name, _)) = line.split_once(':') else { return malformed() };
        if name.is_empty() || name.contains([' ', '\t']) {
            return malformed();
        }
        hosts += usize::from(name.eq_ignore_ascii_case("host"));
    }
    // RFC 9110, section 2.5: a higher minor version is treated as the highest known one.
    match version.strip_prefix("HTTP/1.").map(str::as_bytes) {
        Some(b"0") if hosts == 0 => {}
        Some([b'0'..=b'9']) if hosts == 1 => {}
        Some([b'0'..=b'9']) => return malformed(),
        _ => return HttpResponse::plain("505 HTTP Version Not Supported", "only HTTP/1.1 is supported"),
    }
    if !["GET", "HEAD"].contains(&method) {
        return HttpResponse::plain("405 Method Not Allowed", "only GET and HEAD are answered here");
    }
    let reply = match path_of(target) {
        "/livez" => HttpResponse::plain("200 OK", "live"),
        "/ready" | "/readyz" => HttpResponse::of_probe(routes.check_ready(), "ready"),
        "/stoppable" => HttpResponse::of_probe(routes.check_stoppable(), "stoppable"),
        "/metrics" => HttpResponse {
            status: "200 OK",
            kind: "text/plain; version=0.0.4; charset=utf-8",
            body: routes.metrics_text(),
            head_only: false,
        },
        _ => {
            HttpResponse::plain("404 Not Found", "there are /livez, /readyz, /ready, /stoppable and /metrics")
        }
    };
    HttpResponse { head_only: method == "HEAD", ..reply }
}

/// Returns each counter of the transport with its name and description.
pub fn transport_counters(counts: &MeshCounters) -> [(&'static str, &'static str, u64); 6] {
    [
        ("peers_frames_sent", "Frames handed to streams to peers.", counts.sent),
        ("peers_frames_received", "Complete frames received from peers.", counts.received),
        (
            "peers_frames_dropped",
            "Frames dropped because the queue was full or no stream was open.",
            counts.dropped,
        ),
        (
            "peers_frames_oversized",
            "Frames dropped because they exceed the size limit, which is a bug.",
            counts.oversized,
        ),
        ("peers_links_opened", "Streams to peers that were opened and answered.", counts.links),
        ("peers_refused", "Streams from and to peers that ended because of invalid data.", counts.refused),
    ]
}
