//! Nodes on Tokio that echo their streams at port 7, and use a stream of their own as a client requests.

use seedfast_protocol::net::{StreamSegment, TcpListener, TcpStream};
use seedfast_protocol::{TokioHandle, TokioProcess};
use serde::{Deserialize, Serialize};
use std::error::Error;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum EchoCommand {
    /// Replaces the node's stream with one to this address.
    Connect(String),
    /// Sends this many bytes on that stream, and checks their echo.
    Exchange(usize),
}

pub(crate) struct EchoNode;

impl TokioProcess for EchoNode {
    type Message = StreamSegment;
    type Request = EchoCommand;
    type Response = Result<(), String>;

    async fn run(&self, node: TokioHandle<Self>) -> Result<(), Box<dyn Error>> {
        let listener = TcpListener::bind("0.0.0.0:7").await?;
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream));
            }
        });
        let mut stream = None;
        loop {
            let (command, reply) = node.next_request().await;
            let result = match command {
                EchoCommand::Connect(address) => {
                    TcpStream::connect(address).await.map(|new| stream = Some(new))
                }
                EchoCommand::Exchange(length) => exchange(stream.as_mut().ok_or("no stream")?, length).await,
            };
            reply.send(result.map_err(|error| error.to_string()));
        }
    }
}

async fn serve(mut stream: TcpStream) -> io::Result<()> {
    loop {
        let bytes = read(&mut stream).await?;
        write_all(&mut stream, &bytes).await?;
    }
}

async fn exchange(stream: &mut TcpStream, length: usize) -> io::Result<()> {
    let bytes: Vec<u8> = (0..length).map(|index| (index % 251) as u8).collect();
    for part in bytes.chunks(100_000) {
        write_all(stream, part).await?;
        let mut echo = Vec::new();
        while echo.len() < part.len() {
            echo.extend(read(stream).await?);
        }
        assert!(echo == part, "the echo differs");
    }
    Ok(())
}

// A binary has no development dependencies, and thus lacks Tokio's `io-util`.
async fn read(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut bytes = [0; 8192];
    let mut buffer = ReadBuf::new(&mut bytes);
    poll_fn(|cx| Pin::new(&mut *stream).poll_read(cx, &mut buffer)).await?;
    if buffer.filled().is_empty() {
        Err(ErrorKind::UnexpectedEof.into())
    } else {
        Ok(buffer.filled().to_vec())
    }
}

async fn write_all(stream: &mut TcpStream, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        let length = poll_fn(|cx| Pin::new(&mut *stream).poll_write(cx, bytes)).await?;
        bytes = &bytes[length..];
    }
    Ok(())
}
