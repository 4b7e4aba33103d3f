//! The speed of simulated programs on one core, with turmoil beside it. `cargo xtask bench --only host` runs this.

use axum::{Router, body::Body, http::Request, routing::get};
use hyper_util::rt::TokioIo;
use seedfast_host::prelude::*;
use std::hint::black_box;
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::time::Instant;
use tokio::io::{AsyncRead, AsyncWrite};

fn service() -> Router {
    Router::new().route("/", get(async || "hello"))
}

fn count() -> u64 {
    std::env::var("COUNT").unwrap().parse().unwrap()
}

#[tokio::main(flavor = "current_thread")]
async fn server() {
    axum::serve(tokio::net::TcpListener::bind("0.0.0.0:80").await.unwrap(), service()).await.unwrap();
}

/// Makes requests one after another. reqwest cannot use the sockets of turmoil, so both simulators get this client.
async fn request(stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, count: u64) {
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    for _ in 0..count {
        sender.ready().await.unwrap();
        let response = sender.send_request(Request::new(Body::empty())).await.unwrap();
        assert_eq!(axum::body::to_bytes(Body::new(response.into_body()), 9).await.unwrap(), "hello");
    }
}

#[tokio::main(flavor = "current_thread")]
async fn hyper_client() {
    request(tokio::net::TcpStream::connect("10.0.0.1:80").await.unwrap(), count()).await;
}

#[tokio::main(flavor = "current_thread")]
async fn reqwest_client() {
    let client = reqwest::Client::new();
    for _ in 0..count() {
        assert_eq!(client.get("http://server/").send().await.unwrap().text().await.unwrap(), "hello");
    }
}

#[tokio::main]
async fn threaded_server() {
    axum::serve(tokio::net::TcpListener::bind("0.0.0.0:80").await.unwrap(), service()).await.unwrap();
}

#[tokio::main(flavor = "current_thread")]
async fn retrying_client() {
    let client = reqwest::Client::builder().timeout(Duration::from_millis(500)).build().unwrap();
    for _ in 0..100 {
        while client.get("http://server/").send().await.is_err() {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

fn read_clock() {
    (0..count()).for_each(|_| _ = black_box(Instant::now()));
}

fn write_and_read() {
    let (mut near, mut far) = UnixStream::pair().unwrap();
    for _ in 0..count() {
        near.write_all(&[1; 100]).and_then(|()| far.read_exact(&mut [0; 100])).unwrap();
    }
}

/// Exchanges bytes between two threads, while `IDLE` others wait: for a socket, for a futex, or for time.
fn round_trips<const IDLE: usize>() {
    for number in 0..IDLE {
        std::thread::spawn(move || match number % 3 {
            0 => _ = UnixStream::pair().unwrap().0.read_exact(&mut [0]),
            1 => std::thread::park(),
            _ => std::thread::sleep(Duration::from_secs(3_600)),
        });
    }
    let (mut near, far) = UnixStream::pair().unwrap();
    std::thread::spawn(
        move || while (&far).read_exact(&mut [0]).and_then(|()| (&far).write_all(&[1])).is_ok() {},
    );
    for _ in 0..count() {
        near.write_all(&[1]).and_then(|()| near.read_exact(&mut [0])).unwrap();
    }
}

/// Returns the seconds that one of `count` operations takes, in each of `worlds` worlds.
fn seedfast(worlds: u64, count: u64, client: fn()) -> f64 {
    let cluster = Cluster::new().faults([]).programs("server", 1, server).clients("client", 1, client);
    let cluster = cluster.env("COUNT", count.to_string()).settle(Duration::from_secs(3_600));
    seconds_of_a_seed(&cluster, worlds) / count as f64
}

fn under_faults(cluster: Cluster) -> f64 {
    seconds_of_a_seed(
        &cluster.programs("server", 1, threaded_server).clients("client", 1, retrying_client),
        300,
    )
}

fn seconds_of_a_seed(cluster: &Cluster, worlds: u64) -> f64 {
    let mut world = Default::default();
    let start = Instant::now();
    for seed in 0..worlds {
        let mut trace = seedfast_host::world::NoTrace;
        let outcome = seedfast::execute::execute(&mut world, cluster, seed, &cluster.plan(seed), &mut trace);
        assert_eq!(outcome.unwrap().broken, None);
    }
    start.elapsed().as_secs_f64() / worlds as f64
}

struct TurmoilListener(turmoil::net::TcpListener);

impl axum::serve::Listener for TurmoilListener {
    type Io = turmoil::net::TcpStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        self.0.accept().await.unwrap()
    }

    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

fn turmoil(worlds: u64, count: u64) -> f64 {
    let start = Instant::now();
    for _ in 0..worlds {
        // Without latency it needs the fewest ticks, which is its fastest setting.
        let mut builder = turmoil::Builder::new();
        let mut world = builder
            .simulation_duration(Duration::from_secs(3_600))
            .max_message_latency(Duration::ZERO)
            .build();
        world.host("server", || async {
            Ok(axum::serve(TurmoilListener(turmoil::net::TcpListener::bind("0.0.0.0:80").await?), service())
                .await?)
        });
        world.client("client", async move {
            request(turmoil::net::TcpStream::connect("server:80").await?, count).await;
            Ok(())
        });
        world.run().unwrap();
    }
    start.elapsed().as_secs_f64() / (worlds * count) as f64
}

fn main() {
    // The first run of a process scans its code, which belongs to none of the figures.
    seedfast(1, 1, hyper_client);
    turmoil(1, 1);
    let figures = [
        ("host.requests_per_s", 1.0 / seedfast(1, 30_000, hyper_client)),
        ("host.reqwest_requests_per_s", 1.0 / seedfast(1, 30_000, reqwest_client)),
        ("turmoil.requests_per_s", 1.0 / turmoil(1, 30_000)),
        ("host.worlds_per_s", 1.0 / seedfast(1_000, 1, hyper_client)),
        ("turmoil.worlds_per_s", 1.0 / turmoil(1_000, 1)),
        ("host.seed_us", 1e6 * under_faults(Cluster::new())),
        ("host.unpreempted_seed_us", 1e6 * under_faults(Cluster::new().faults(FaultFamily::DEFAULT))),
        ("host.clock_read_ns", 1e9 * seedfast(1, 20_000_000, read_clock)),
        ("host.write_and_read_ns", 1e9 * seedfast(1, 2_000_000, write_and_read)),
        ("host.round_trip_ns", 1e9 * seedfast(1, 500_000, round_trips::<0>)),
        ("host.crowded_round_trip_ns", 1e9 * seedfast(1, 500_000, round_trips::<500>)),
    ];
    for (name, value) in figures {
        println!("{{\"{name}\": {value:.1}}}");
    }
}
