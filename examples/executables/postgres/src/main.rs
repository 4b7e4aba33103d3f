//! Charges each order that a client sends as a line, and replies `confirmed`.
//!
//! The planted bug: after an error it repeats the transaction, although a commit whose reply was lost has taken effect.
//! With `--idempotent`, the transaction first claims the order's key.

use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_postgres::NoTls;

const DATABASE: &str = "host=postgres user=service dbname=postgres";

async fn charge(order: &str, is_idempotent: bool) -> Result<(), tokio_postgres::Error> {
    let (mut client, connection) = tokio_postgres::connect(DATABASE, NoTls).await?;
    tokio::spawn(connection);
    let transaction = client.transaction().await?;
    let claim = "INSERT INTO orders VALUES ($1) ON CONFLICT DO NOTHING";
    if !is_idempotent || transaction.execute(claim, &[&order]).await? == 1 {
        transaction.execute("INSERT INTO charges VALUES ($1)", &[&order]).await?;
    }
    transaction.commit().await
}

async fn serve(mut stream: TcpStream, is_idempotent: bool) -> std::io::Result<()> {
    let mut line = String::new();
    BufReader::new(&mut stream).read_line(&mut line).await?;
    let Some(order) = line.strip_suffix('\n') else { return Ok(()) };
    loop {
        match timeout(Duration::from_millis(500), charge(order, is_idempotent)).await {
            Ok(Ok(())) => return stream.write_all(b"confirmed\n").await,
            Ok(Err(error)) => println!("retrying {order}: {error}"),
            Err(_) => println!("retrying {order}: no reply"),
        }
        sleep(Duration::from_millis(300)).await;
    }
}

#[tokio::main]
async fn main() -> std::io::Result<()> {
    let is_idempotent = std::env::args().any(|argument| argument == "--idempotent");
    let listener = TcpListener::bind("0.0.0.0:7000").await?;
    loop {
        tokio::spawn(serve(listener.accept().await?.0, is_idempotent));
    }
}
