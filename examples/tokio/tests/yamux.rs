//! What the scenario `ends` finds in tokio-yamux, without Seedfast.

use futures_util::StreamExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_yamux::{Config, Session};

#[tokio::test]
async fn a_substream_ends_cleanly_when_its_connection_is_cut() {
    let (client_end, mut left) = tokio::io::duplex(1 << 16);
    let (mut right, server_end) = tokio::io::duplex(1 << 16);
    let wire = tokio::spawn(async move { tokio::io::copy_bidirectional(&mut left, &mut right).await });
    let mut client = Session::new_client(client_end, Config::default());
    let mut server = Session::new_server(server_end, Config::default());
    let mut sending = client.open_stream().unwrap();
    tokio::spawn(async move { while let Some(Ok(_)) = client.next().await {} });
    sending.write_all(b"first half").await.unwrap();
    let mut receiving = server.next().await.unwrap().unwrap();
    tokio::spawn(async move { while let Some(Ok(_)) = server.next().await {} });
    receiving.read_exact(&mut [0; 10]).await.unwrap();

    wire.abort();
    assert_eq!(receiving.read(&mut [0; 10]).await.unwrap(), 0);
    // The sender closes its substream only now.
    drop(sending);
}
