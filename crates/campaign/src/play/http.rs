//! The server of the page: one request for each connection, on loopback.
//!
//! The files of the page contain nothing about the scenario. Everything else is a `POST /api` that needs:
//!
//! - this server's address as `Host`, so that no other site reaches it under a name that resolves to loopback;
//! - the same address as `Origin`, so that no other page can send it;
//! - the token, so that no other user of the machine can. It is in the fragment of the printed address.

use crate::base::files;
use crate::base::user_error::UserError;
use std::hash::{BuildHasher, RandomState};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread;
use std::time::{Duration, Instant};

/// Maximum length of a request's head. Browsers send the cookies of all other servers on loopback too.
const MOST_HEAD_BYTES: usize = 32 << 10;
const MOST_BODY_BYTES: usize = 1 << 10;
/// Maximum number of connections that are served at once; further ones wait.
const MOST_CONNECTIONS: usize = 32;
/// Maximum time for a whole request to arrive, and for one write of the response.
const TIMEOUT: Duration = Duration::from_secs(5);

const HEADERS: &str = "Connection: close\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n\
    Cross-Origin-Resource-Policy: same-origin\r\n\
    Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
    img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'\r\n";

/// The status of a refused request, and the reason.
type HttpRefusal = (&'static str, &'static str);
const MALFORMED: HttpRefusal = ("400 Bad Request", "the request is malformed or incomplete");
const FOREIGN: HttpRefusal =
    ("403 Forbidden", "open the whole address that `play` printed, with the part after #");
const NOT_FOUND: HttpRefusal = ("404 Not Found", "there is no such page");
const TOO_LARGE: HttpRefusal = ("413 Content Too Large", "the request is too large");

/// A request of the page that has passed all checks.
pub(super) struct PageCall {
    pub(super) body: Vec<u8>,
    stream: TcpStream,
}

impl PageCall {
    pub(super) fn answer(self, json: &str) {
        respond(&self.stream, "200 OK", "application/json", json);
    }
}

/// Serves the files of the page until it is dropped, and passes its calls on.
pub(super) struct PageServer {
    gate: Arc<PageGate>,
    pub(super) calls: Receiver<PageCall>,
}

struct PageGate {
    address: SocketAddr,
    token: String,
    calls: SyncSender<PageCall>,
    is_closed: AtomicBool,
}

impl PageServer {
    /// Listens on `port`, or on a free port if it is 0.
    pub(super) fn start(port: u16) -> Result<Self, UserError> {
        let failed = |error| {
            UserError::new(format!(
                "cannot listen on 127.0.0.1:{port}: {}; choose another --port",
                files::plain(&error)
            ))
        };
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(failed)?;
        // The standard library draws this hash's key of 128 bits from the operating system's secure generator.
        let key = RandomState::new();
        let token = format!("{:016x}{:016x}", key.hash_one(0), key.hash_one(1));
        let (sender, calls) = mpsc::sync_channel(0);
        let address = listener.local_addr().map_err(failed)?;
        let gate = Arc::new(PageGate { address, token, calls: sender, is_closed: AtomicBool::new(false) });
        let server = PageServer { gate: Arc::clone(&gate), calls };
        thread::Builder::new()
            .name("play".to_owned())
            .spawn(move || gate.accept(&listener))
            .map_err(failed)?;
        Ok(server)
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}/#{}", self.gate.address, self.gate.token)
    }
}

impl Drop for PageServer {
    fn drop(&mut self) {
        self.gate.is_closed.store(true, Ordering::SeqCst);
        // This wakes the thread that waits in `accept`.
        let _ = TcpStream::connect_timeout(&self.gate.address, TIMEOUT);
    }
}

impl PageGate {
    /// Gives each connection a thread, because browsers open connections in advance and leave them idle.
    fn accept(self: Arc<Self>, listener: &TcpListener) {
        let mut threads: Vec<thread::JoinHandle<()>> = Vec::new();
        while !self.is_closed.load(Ordering::SeqCst) {
            threads.retain(|thread| !thread.is_finished());
            if threads.len() < MOST_CONNECTIONS
                && let Ok((stream, _)) = listener.accept()
            {
                let gate = Arc::clone(&self);
                threads.extend(thread::Builder::new().spawn(move || gate.serve(stream)));
            } else {
                thread::sleep(Duration::from_millis(20));
            }
        }
    }

    fn serve(&self, stream: TcpStream) {
        let mut reader =
            RequestReader { stream: &stream, bytes: Vec::new(), deadline: Instant::now() + TIMEOUT };
        match self.route(&mut reader) {
            Ok(PageRoute::File(media_type, text)) => respond(&stream, "200 OK", media_type, &text),
            Ok(PageRoute::Call(body)) => _ = self.calls.send(PageCall { body, stream }),
            // A browser would take a response on its idle connection for that of its next request.
            Err(_) if reader.bytes.is_empty() => {}
            Err((status, reason)) => respond(&stream, status, "text/plain", reason),
        }
    }

    fn route(&self, reader: &mut RequestReader<'_>) -> Result<PageRoute, HttpRefusal> {
        let head_length = reader.read_head()?;
        let head = String::from_utf8_lossy(&reader.bytes[..head_length]).into_owned();
        let is_own = |host: &&str| {
            ["127.0.0.1", "localhost"].iter().any(|name| *host == format!("{name}:{}", self.address.port()))
        };
        let host = header(&head, "host").filter(is_own).ok_or(FOREIGN)?;
        let mut words = head.split(' ');
        match (words.next(), words.next()) {
            (Some("GET"), Some(path)) => super::page::file(path)
                .map(|(media_type, text)| PageRoute::File(media_type, text))
                .ok_or(NOT_FOUND),
            (Some("POST"), Some("/api")) => {
                let origin = header(&head, "origin").and_then(|origin| origin.strip_prefix("http://"));
                if origin != Some(host)
                    || !header(&head, "seedfast-token").is_some_and(|token| self.is_token(token))
                {
                    return Err(FOREIGN);
                }
                let length =
                    header(&head, "content-length").and_then(|text| text.parse().ok()).ok_or(MALFORMED)?;
                reader.read_body(head_length, length).map(PageRoute::Call)
            }
            _ => Err(NOT_FOUND),
        }
    }

    /// Compares all bytes, so that the time does not reveal how many are right.
    fn is_token(&self, text: &str) -> bool {
        let difference =
            text.bytes().zip(self.token.bytes()).fold(0, |difference, (a, b)| difference | (a ^ b));
        text.len() == self.token.len() && difference == 0
    }
}

enum PageRoute {
    File(&'static str, String),
    Call(Vec<u8>),
}

/// Returns the value of a header that occurs exactly once.
fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    let fields = head.lines().skip(1).filter_map(|line| line.split_once(':'));
    let mut values =
        fields.filter(|(field, _)| field.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim());
    values.next().filter(|_| values.next().is_none())
}

struct RequestReader<'a> {
    stream: &'a TcpStream,
    bytes: Vec<u8>,
    deadline: Instant,
}

impl RequestReader<'_> {
    /// Reads the head and returns its length.
    fn read_head(&mut self) -> Result<usize, HttpRefusal> {
        loop {
            match self.bytes.windows(4).take(MOST_HEAD_BYTES - 3).position(|four| four == b"\r\n\r\n") {
                Some(end) => return Ok(end + 4),
                None if self.bytes.len() >= MOST_HEAD_BYTES => return Err(TOO_LARGE),
                None => self.read_more()?,
            }
        }
    }

    fn read_body(&mut self, start: usize, length: usize) -> Result<Vec<u8>, HttpRefusal> {
        if length > MOST_BODY_BYTES {
            return Err(TOO_LARGE);
        }
        while self.bytes.len() < start + length {
            self.read_more()?;
        }
        Ok(self.bytes[start..start + length].to_vec())
    }

    fn read_more(&mut self) -> Result<(), HttpRefusal> {
        let mut piece = [0; 4096];
        // A timeout of zero is an error, so nothing is read after the deadline.
        let left = self.deadline.saturating_duration_since(Instant::now());
        match self.stream.set_read_timeout(Some(left)).and_then(|()| self.stream.read(&mut piece)) {
            Ok(0) | Err(_) => return Err(MALFORMED),
            Ok(count) => self.bytes.extend_from_slice(&piece[..count]),
        }
        Ok(())
    }
}

/// Writes a response. Errors are ignored, because a page may be closed at any time.
fn respond(mut stream: &TcpStream, status: &str, media_type: &str, body: &str) {
    let length = body.len();
    let response = format!(
        "HTTP/1.1 {status}\r\nContent-Type: {media_type}; charset=utf-8\r\nContent-Length: {length}\r\n{HEADERS}\r\n{body}"
    );
    let _ = stream.set_write_timeout(Some(TIMEOUT)).and_then(|()| stream.write_all(response.as_bytes()));
    let _ = stream.shutdown(Shutdown::Write);
}
