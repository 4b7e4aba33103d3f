//! redis-rs against a small server on blocking threads. The bug: a seller counts with `GET` and `SET`, not `INCR`.

use crate::{Fallible, is_fixed, sleep};
use redis::AsyncCommands;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

/// The value of the only key.
static SOLD: AtomicU64 = AtomicU64::new(0);

fn serve(mut stream: &TcpStream) -> Fallible {
    let mut lines = BufReader::new(stream).lines();
    while let Some(header) = lines.next() {
        // Each word follows a line with its length.
        let count: usize = header?.trim_start_matches('*').parse()?;
        let words = lines.by_ref().take(2 * count).collect::<io::Result<Vec<_>>>()?;
        let reply = match words.iter().skip(1).step_by(2).map(String::as_str).collect::<Vec<_>>()[..] {
            ["GET", _] => format!("+{}\r\n", SOLD.load(SeqCst)),
            ["INCRBY", _, "1"] => format!(":{}\r\n", SOLD.fetch_add(1, SeqCst) + 1),
            ["SET", _, value] => {
                SOLD.store(value.parse()?, SeqCst);
                "+OK\r\n".to_owned()
            }
            _ => "-ERR unknown command\r\n".to_owned(),
        };
        stream.write_all(reply.as_bytes())?;
    }
    Ok(())
}

/// Runs the server, which keeps its counter in memory.
pub fn main() -> Fallible {
    for stream in TcpListener::bind("0.0.0.0:6379")?.incoming().flatten() {
        std::thread::spawn(move || serve(&stream));
    }
    Ok(())
}

/// Sells ten numbered tickets.
#[tokio::main]
pub async fn seller() -> Fallible {
    let config = redis::AsyncConnectionConfig::new().set_response_timeout(Some(Duration::from_secs(1)));
    let mut redis =
        redis::Client::open("redis://redis/")?.get_multiplexed_async_connection_with_config(&config).await?;
    for _ in 0..10 {
        let ticket: u64 = if is_fixed() {
            redis.incr("sold", 1).await?
        } else {
            let ticket = redis.get::<_, u64>("sold").await? + 1;
            redis.set::<_, _, ()>("sold", ticket).await?;
            ticket
        };
        println!("sold ticket {ticket}");
        sleep(100).await;
    }
    Ok(())
}
