//! axum and reqwest. The bug: a customer repeats a request that timed out, and the shop charges it again.

use crate::{Fallible, http_client, is_fixed, sleep};
use axum::extract::{Path, State};
use axum::{Router, routing::post};
use std::collections::HashSet;
use std::sync::{Arc, Mutex};

async fn pay(State(paid): State<Arc<Mutex<HashSet<String>>>>, Path(order): Path<String>) {
    let is_new = paid.lock().unwrap().insert(order.clone());
    antithesis_sdk::assert_sometimes!(!is_new, "a payment is repeated");
    if is_new || !is_fixed() {
        println!("charged for {order}");
    }
}

/// Runs the shop.
#[tokio::main]
pub async fn main() -> Fallible {
    antithesis_sdk::antithesis_init();
    let app = Router::new().route("/pay/{order}", post(pay)).with_state(Arc::default());
    Ok(axum::serve(tokio::net::TcpListener::bind("0.0.0.0:8080").await?, app).await?)
}

/// Pays for twenty orders.
#[tokio::main]
pub async fn customer() -> Fallible {
    let (client, name) = (http_client(500), std::env::var("HOSTNAME")?);
    for order in 0..20 {
        while client.post(format!("http://shop:8080/pay/{name}-{order}")).send().await.is_err() {
            sleep(100).await;
        }
        sleep(200).await;
    }
    Ok(())
}
