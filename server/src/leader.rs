//! `leader move`: finds the leader of a running cluster and lets it hand over.

use crate::cli::LeaderCommand;
use crate::exit_error::ExitError;
use seedfast_kv::resp::answer::{RespValue, take};
use seedfast_kv::resp::ask;
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

/// Maximum time to connect to a replica, and to wait for its reply.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Runs the command and prints its result.
///
/// # Errors
/// The leader cannot be reached, or no other replica took over.
pub(crate) fn run(LeaderCommand::Move { server, to }: LeaderCommand) -> Result<(), ExitError> {
    let mut address = server.to_string();
    // A follower redirects every read to the leader.
    if let RespValue::Error(error) = request(&address, &[b"EXISTS", b""])?
        && let ["MOVED", _, leader] = error.split(' ').collect::<Vec<_>>()[..]
    {
        address = leader.to_owned();
    }
    let id = to.map(|to| to.0.to_string());
    let words: Vec<&[u8]> =
        ["SEEDFAST", "TRANSFER"].into_iter().chain(id.as_deref()).map(str::as_bytes).collect();
    match request(&address, &words)? {
        RespValue::Bytes(text) => {
            print_line!("{}", String::from_utf8_lossy(&text));
            Ok(())
        }
        RespValue::Error(why) => {
            Err(ExitError::wrong(format!("{address}: {}", why.trim_start_matches("ERR "))))
        }
        _ => Err(ExitError::usage(format!("{address} is not a replica of seedfast-kv: check --server"))),
    }
}

fn request(address: &str, words: &[&[u8]]) -> Result<RespValue, ExitError> {
    exchange(address, words).map_err(|why| {
        ExitError::usage(format!(
            "{address} did not reply ({why}): check that it is the client address of a running replica"
        ))
    })
}

fn exchange(address: &str, words: &[&[u8]]) -> io::Result<RespValue> {
    let mut stream = Err(io::ErrorKind::AddrNotAvailable.into());
    for address in address.to_socket_addrs()? {
        stream = stream.or_else(|_: io::Error| TcpStream::connect_timeout(&address, TIMEOUT));
    }
    let (mut stream, mut bytes) = (stream?, Vec::new());
    stream.set_read_timeout(Some(TIMEOUT))?;
    ask::words(words, &mut bytes);
    stream.write_all(&bytes)?;
    bytes.clear();
    loop {
        let mut piece = [0; 512];
        match stream.read(&mut piece)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            length => bytes.extend_from_slice(&piece[..length]),
        }
        if let Some(reply) = take(&mut bytes).map_err(|_| io::ErrorKind::InvalidData)? {
            return Ok(reply);
        }
    }
}
