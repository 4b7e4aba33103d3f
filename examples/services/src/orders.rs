//! `tokio::fs`, and a graceful shutdown. The bug: the file of an order is synced, but not its directory.

use crate::{Fallible, http_client, is_fixed, sleep};
use axum::extract::Path;
use axum::http::StatusCode;
use axum::{Router, routing::put};
use tokio::fs::{self, File};
use tokio::io::AsyncWriteExt;
use tokio::signal::unix::{SignalKind, signal};

async fn store(order: &str, text: &str) -> std::io::Result<()> {
    // A request that is repeated while the first one still runs must not share its temporary file.
    static TEMPORARY: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
    let temporary = format!("/data/{}.tmp", TEMPORARY.fetch_add(1, std::sync::atomic::Ordering::Relaxed));
    let mut file = File::create(&temporary).await?;
    file.write_all(text.as_bytes()).await?;
    // tokio writes in the background, and `sync_all` does not report an error of that write.
    file.flush().await?;
    file.sync_all().await?;
    fs::rename(temporary, format!("/data/{order}")).await?;
    if is_fixed() {
        File::open("/data").await?.sync_all().await?;
    }
    Ok(())
}

/// Runs the server.
#[tokio::main]
pub async fn main() -> Fallible {
    let write = async |Path(order): Path<String>, text: String| {
        store(&order, &text).await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)
    };
    let read = async |Path(order): Path<String>| {
        fs::read(format!("/data/{order}")).await.map_err(|_| StatusCode::NOT_FOUND)
    };
    let (app, mut terminate) =
        (Router::new().route("/{order}", put(write).get(read)), signal(SignalKind::terminate())?);
    let server = axum::serve(tokio::net::TcpListener::bind("0.0.0.0:80").await?, app);
    Ok(server.with_graceful_shutdown(async move { terminate.recv().await.unwrap_or_default() }).await?)
}

/// Places ten orders.
#[tokio::main(flavor = "current_thread")]
pub async fn customer() {
    let client = http_client(1_000);
    for order in 0..10 {
        let response =
            client.put(format!("http://orders/{order}")).body(format!("order {order}")).send().await;
        if response.is_ok_and(|response| response.status().is_success()) {
            println!("confirmed order {order}");
        }
        sleep(300).await;
    }
}

/// Prints the orders that the server has.
#[tokio::main(flavor = "current_thread")]
pub async fn audit() -> Fallible {
    let client = http_client(5_000);
    for order in 0..10 {
        println!("stored {}", client.get(format!("http://orders/{order}")).send().await?.text().await?);
    }
    Ok(())
}
