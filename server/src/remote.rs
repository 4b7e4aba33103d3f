//! Requests of the operator's tools to a running cluster, and the commands `leader move` and `status`.

use crate::cli::{AnyReplica, LeaderCommand};
use crate::exit_error::ExitError;
use crate::roster::StatusDocument;
use seedfast_kv::resp::answer::{RespValue, take};
use seedfast_kv::resp::ask;
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

/// Maximum time to connect to a replica, and to wait for its reply.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Lets the leader hand over, and prints the result.
///
/// # Errors
/// The leader cannot be reached, or no other replica took over.
pub(crate) fn move_leader(LeaderCommand::Move { at, to }: LeaderCommand) -> Result<(), ExitError> {
    let id = to.map(|to| to.0.to_string());
    let words: Vec<&str> = ["TRANSFER"].into_iter().chain(id.as_deref()).collect();
    print_line!("{}", operate(&leader(&at)?, &words)?);
    Ok(())
}

/// Prints the status document of a replica.
pub(crate) fn print_status(at: &AnyReplica) -> Result<(), ExitError> {
    print_line!("{}", operate(&at.server.to_string(), &["JSON"])?);
    Ok(())
}

/// Returns the status of the replica at `address`.
pub(crate) fn status(address: &str) -> Result<StatusDocument, ExitError> {
    serde_json::from_str(&operate(address, &["JSON"])?).map_err(|_| not_a_replica(address))
}

/// Returns the address of the leader, or the given one if no leader is known there.
pub(crate) fn leader(at: &AnyReplica) -> Result<String, ExitError> {
    let address = at.server.to_string();
    // A follower redirects every read to the leader.
    if let RespValue::Error(error) = request(&address, &[b"EXISTS", b""])?
        && let ["MOVED", _, leader] = error.split(' ').collect::<Vec<_>>()[..]
    {
        return Ok(leader.to_owned());
    }
    Ok(address)
}

/// Sends a subcommand of `SEEDFAST`, and returns the text of its reply.
pub(crate) fn operate(address: &str, words: &[&str]) -> Result<String, ExitError> {
    let words: Vec<&[u8]> = ["SEEDFAST"].iter().chain(words).map(|word| word.as_bytes()).collect();
    match request(address, &words)? {
        RespValue::Bytes(text) => Ok(String::from_utf8_lossy(&text).into_owned()),
        RespValue::Error(why) => {
            Err(ExitError::wrong(format!("{address}: {}", why.trim_start_matches("ERR "))))
        }
        _ => Err(not_a_replica(address)),
    }
}

pub(crate) fn not_a_replica(address: &str) -> ExitError {
    ExitError::usage(format!("{address} is not a replica of seedfast-kv: check --server"))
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
