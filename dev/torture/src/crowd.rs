//! Clients that exhaust a server's resources: they request large values and read no response, send incomplete requests,
//! fill the store with tiny entries, or make the server store large replies for their sessions.

use super::RespConnection;
use super::cluster::{ReplicaPorts, TIMEOUT};
use seedfast_core::SessionId;
use seedfast_core::client::{Request, Response, Status, Verb};
use seedfast_kv::Command;
use seedfast_kv::native::frame::{put_request, take_answer};
use seedfast_kv::resp::answer::RespValue;
use seedfast_kv::resp::ask;
use seedfast_server::access::BlockingStream;
use std::io::{self, Read};
use std::net::TcpStream;
use std::time::{Duration, Instant};

/// Timeout of one request.
const ATTEMPT: Duration = Duration::from_secs(5);
/// Connections that read nothing: their number, the requests of each, and the length of the requested value in bytes.
const UNREAD: (usize, usize, usize) = (20, 300, 200_000);
/// Incomplete requests: their number, and the length that each announces in bytes.
const HALF_SENT: (usize, usize) = (200, 4 << 20);
/// The number of arguments of one byte in the other incomplete requests. They fit the limit, and are slow to parse.
const TINY_ARGUMENTS: usize = 280_000;
/// Tiny entries: the number that one command adds, and the maximum number of commands.
const TINY: (u32, u32) = (2_000, 1_000);
/// Sessions with stored replies: their number, the replies of each, and the length of a reply in bytes.
const KEPT: (usize, u64, usize) = (8, 64, 1 << 20);

fn connect(port: u16) -> io::Result<BlockingStream> {
    let stream = TcpStream::connect_timeout(&([127, 0, 0, 1], port).into(), ATTEMPT)?;
    stream.set_read_timeout(Some(ATTEMPT))?;
    stream.set_write_timeout(Some(Duration::from_millis(200)))?;
    Ok(BlockingStream::Plain(stream))
}

/// Opens connections that request a large value repeatedly and read no response. They last until the caller drops them.
pub(super) fn unread(replica: &ReplicaPorts) -> io::Result<Vec<BlockingStream>> {
    let (connections, times, length) = UNREAD;
    let until = Instant::now() + ATTEMPT;
    RespConnection::open(replica.resp, until)?.words(&[b"SET", b"large", &vec![b'x'; length]], until)?;
    let mut request = Vec::new();
    (0..times).for_each(|_| ask::words(&[b"GET", b"large"], &mut request));
    let stream = || -> io::Result<BlockingStream> {
        let mut stream = connect(replica.resp)?;
        stream.send(&request)?;
        Ok(stream)
    };
    (0..connections).map(|_| stream()).collect()
}

/// Opens connections that each send a request without its last bytes. The server may reject and close some of them,
/// which is correct too.
pub(super) fn half_sent(replica: &ReplicaPorts) -> io::Result<Vec<BlockingStream>> {
    let (connections, length) = HALF_SENT;
    let mut large = format!("*3\r\n$3\r\nSET\r\n$4\r\nhalf\r\n${length}\r\n").into_bytes();
    large.resize(large.len() + length - 10, b'x');
    let many = format!("*{}\r\n{}", TINY_ARGUMENTS + 1, "$1\r\nx\r\n".repeat(TINY_ARGUMENTS)).into_bytes();
    let streams = [&large, &many].into_iter().cycle().take(connections).map(|request| {
        let mut stream = connect(replica.resp)?;
        let _ = stream.send(request);
        Ok(stream)
    });
    streams.collect()
}

/// Fills the store with entries of eight bytes, and removes them again. A full store may reject commands that add
/// entries, but must execute those that remove them.
///
/// # Errors
/// An entry could not be removed in time; the text contains the number of entries.
pub(super) fn tiny_entries(replicas: &[ReplicaPorts]) -> Result<(), String> {
    let key = |number: u32| format!("{number:07}").into_bytes();
    let (each, most) = TINY;
    let mut filled = 0;
    while filled < most {
        let keys: Vec<Vec<u8>> = (filled * each..(filled + 1) * each).map(key).collect();
        let mut words: Vec<&[u8]> = vec![b"MSET"];
        keys.iter().for_each(|key| words.extend([&key[..], b"1"]));
        filled += 1;
        match execute(replicas, &words) {
            Some(RespValue::Error(_)) | None => break,
            Some(_) => {}
        }
    }
    for part in 0..filled {
        let keys: Vec<Vec<u8>> = (part * each..(part + 1) * each).map(key).collect();
        let mut words: Vec<&[u8]> = vec![b"DEL"];
        words.extend(keys.iter().map(|key| &key[..]));
        if !matches!(execute(replicas, &words), Some(RespValue::Integer(_))) {
            return Err(format!(
                "a store full of {} tiny entries removed none of them within {} s",
                filled * each,
                TIMEOUT.as_secs()
            ));
        }
    }
    Ok(())
}

/// Sends a command to each replica in turn until one executes it; `None` if none does in time. The commands must be
/// idempotent, because they are retried.
fn execute(replicas: &[ReplicaPorts], words: &[&[u8]]) -> Option<RespValue> {
    let until = Instant::now() + TIMEOUT;
    while Instant::now() < until {
        for replica in replicas {
            let soon = Instant::now() + ATTEMPT;
            let answer = RespConnection::open(replica.resp, soon).and_then(|mut to| to.words(words, soon));
            match answer {
                Ok(RespValue::Error(text)) if !text.starts_with("OOM") => {}
                Ok(answer) => return Some(answer),
                Err(_) => {}
            }
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    None
}

/// Opens native sessions that read a large list through the log and acknowledge none of the replies, so that the
/// replicas have to store these.
pub(super) fn stored_replies(replica: &ReplicaPorts) -> io::Result<()> {
    let (sessions, replies, length) = KEPT;
    let until = Instant::now() + ATTEMPT;
    let mut resp = RespConnection::open(replica.resp, until)?;
    resp.words(&[b"DEL", b"kept"], until)?;
    let element = vec![b'x'; 100_000];
    for _ in 0..length / element.len() {
        resp.words(&[b"RPUSH", b"kept", &element], until)?;
    }
    let mut payload = Vec::new();
    Command::ListRange { key: b"kept", start: 0, stop: -1 }.encode(&mut payload);
    for _ in 0..sessions {
        let (_, session) = native(replica, Verb::OpenSession, SessionId::NONE, 1, &[])?;
        for sequence in 1..=replies {
            let (status, _) = native(replica, Verb::Command, session, sequence, &payload)?;
            if status != Status::Done {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// Sends one request of the native protocol on a new connection, acknowledging no earlier reply.
fn native(
    replica: &ReplicaPorts,
    verb: Verb,
    session: SessionId,
    sequence: u64,
    payload: &[u8],
) -> io::Result<(Status, SessionId)> {
    let (mut request, mut frame) = (Vec::new(), Vec::new());
    Request { verb, acknowledged_below: 1, payload }.encode(&mut request);
    put_request(&mut frame, session, sequence, &request);
    let mut stream = connect(replica.native)?;
    stream.send(&frame)?;
    let answer = next(&mut stream, &mut Vec::new())?;
    let Response { status, session, .. } =
        Response::decode(&answer).map_err(|_| io::ErrorKind::InvalidData)?;
    Ok((status, session))
}

/// Reads the next response. The caller waits for each response before it sends another request, so this is the one to
/// its last request.
fn next(stream: &mut BlockingStream, received: &mut Vec<u8>) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; 64 << 10];
    loop {
        if let Some(answer) = take_answer(received).map_err(|_| io::ErrorKind::InvalidData)? {
            return Ok(answer.to_vec());
        }
        match stream.read(&mut bytes)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            count => received.extend_from_slice(&bytes[..count]),
        }
    }
}

/// Reads a large value from the leader several times on one native connection, each time after the previous response.
///
/// # Errors
/// A response did not arrive in time; the text gives the cause.
pub(super) fn large_answers(replica: &ReplicaPorts) -> Result<(), String> {
    let until = Instant::now() + ATTEMPT;
    let value = vec![b'x'; 100_000];
    let set = RespConnection::open(replica.resp, until)
        .and_then(|mut to| to.words(&[b"SET", b"large", &value], until));
    if !matches!(set, Ok(RespValue::Line(_))) {
        // It has lost leadership; this check needs a leader.
        return Ok(());
    }
    let (mut payload, mut request) = (Vec::new(), Vec::new());
    Command::Get { key: b"large" }.encode(&mut payload);
    Request { verb: Verb::Query, acknowledged_below: 1, payload: &payload }.encode(&mut request);
    let ask = || -> io::Result<()> {
        let (mut stream, mut received) = (connect(replica.native)?, Vec::new());
        for sequence in 1..=5 {
            let mut frame = Vec::new();
            put_request(&mut frame, SessionId::NONE, sequence, &request);
            stream.send(&frame)?;
            next(&mut stream, &mut received)?;
        }
        Ok(())
    };
    ask().map_err(|why| format!("a native connection got no further response after a large one: {why}"))
}
