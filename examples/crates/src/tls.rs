//! An echo over TLS with rustls, and one over QUIC with quinn.

use crate::Result;
use rustls::pki_types::PrivateKeyDer;
use rustls::{ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection, StreamOwned};
use seedfast_host::prelude::*;
use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

const MESSAGE: [u8; 3_000] = [7; _];
const EXCHANGES: usize = 3;
const PATIENCE: Duration = Duration::from_secs(2);

/// Returns an Ed25519 key in PKCS #8. It is fixed, so that a seed means the same run in every process.
fn key() -> PrivateKeyDer<'static> {
    let header = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];
    PrivateKeyDer::Pkcs8([&header[..], &[7; 32]].concat().into())
}

fn certificate() -> Result<Vec<u8>> {
    let mut parameters = rcgen::CertificateParams::new(["echo".to_owned()])?;
    parameters.not_before = rcgen::date_time_ymd(2030, 1, 1);
    Ok(parameters.self_signed(&rcgen::KeyPair::try_from(&key())?)?.der().to_vec())
}

fn roots() -> Result<Arc<RootCertStore>> {
    let mut roots = RootCertStore::empty();
    roots.add(fs::read("echo.der")?.into())?;
    Ok(roots.into())
}

fn cluster(server: fn() -> Result, client: fn() -> Result) -> Cluster {
    let certificate = certificate().expect("the key is valid");
    let cluster = Cluster::new().date("2030-06-01").faults_for(Duration::from_secs(3));
    cluster
        .programs("echo", 1, server)
        .file("echo.der", &*certificate)
        .clients("client", 1, client)
        .file("echo.der", certificate)
}

pub(crate) fn over_tcp() -> Cluster {
    cluster(tcp_server, tcp_client)
}

pub(crate) fn over_quic() -> Cluster {
    cluster(quic_server, quic_client)
}

/// Repeats an exchange until enough have succeeded.
fn repeat(exchange: impl Fn() -> Result<Vec<u8>>) -> Result {
    let mut left = EXCHANGES;
    while left > 0 {
        match exchange() {
            Ok(echo) => {
                assert_eq!(echo, MESSAGE);
                left -= 1;
            }
            Err(error) => println!("retrying after: {error}"),
        }
        std::thread::sleep(Duration::from_secs(1));
    }
    Ok(())
}

#[allow(deprecated, reason = "`builder` is what most programs call, and selects the default provider")]
fn tcp_server() -> Result {
    let settings = ServerConfig::builder().with_no_client_auth();
    let settings = Arc::new(settings.with_single_cert(vec![fs::read("echo.der")?.into()], key())?);
    for stream in TcpListener::bind("0.0.0.0:8443")?.incoming() {
        let (mut stream, mut message) =
            (StreamOwned::new(ServerConnection::new(settings.clone())?, stream?), [0; MESSAGE.len()]);
        std::thread::spawn(move || stream.read_exact(&mut message).and_then(|()| stream.write_all(&message)));
    }
    Ok(())
}

#[allow(deprecated, reason = "as for the server")]
fn tcp_client() -> Result {
    let settings = Arc::new(ClientConfig::builder().with_root_certificates(roots()?).with_no_client_auth());
    repeat(|| {
        let (socket, mut echo) = (TcpStream::connect("echo:8443")?, vec![0; MESSAGE.len()]);
        socket.set_read_timeout(Some(PATIENCE))?;
        let mut stream =
            StreamOwned::new(ClientConnection::new(settings.clone(), "echo".try_into()?)?, socket);
        stream.write_all(&MESSAGE)?;
        stream.read_exact(&mut echo)?;
        Ok(echo)
    })
}

#[tokio::main]
async fn quic_server() -> Result {
    let settings = quinn::ServerConfig::with_single_cert(vec![fs::read("echo.der")?.into()], key())?;
    let endpoint = quinn::Endpoint::server(settings, "[::]:8443".parse()?)?;
    while let Some(incoming) = endpoint.accept().await {
        tokio::spawn(async {
            let connection = incoming.await?;
            let (mut sender, mut receiver) = connection.accept_bi().await?;
            sender.write_all(&receiver.read_to_end(MESSAGE.len()).await?).await?;
            sender.finish()?;
            Result::Ok(connection.closed().await)
        });
    }
    Ok(())
}

fn quic_client() -> Result {
    let (runtime, settings) =
        (tokio::runtime::Runtime::new()?, quinn::ClientConfig::with_root_certificates(roots()?)?);
    let exchange = async || {
        let address = tokio::net::lookup_host("echo:8443").await?.next().ok_or("no address")?;
        let connection = quinn::Endpoint::client("0.0.0.0:0".parse()?)?
            .connect_with(settings.clone(), address, "echo")?
            .await?;
        let (mut sender, mut receiver) = connection.open_bi().await?;
        sender.write_all(&MESSAGE).await?;
        sender.finish()?;
        Ok(receiver.read_to_end(MESSAGE.len()).await?)
    };
    repeat(|| runtime.block_on(async { tokio::time::timeout(PATIENCE, exchange()).await? }))
}
