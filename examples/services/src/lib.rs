//! Ordinary services. None of them depends on Seedfast, and tests run each `main` as it is.
//!
//! Each has a bug. Where it is planted, the variable `FIXED` selects the correct behaviour. The manual has the test and
//! the fix of the ledger.

pub mod leases;
pub mod ledger;
pub mod orders;
pub mod raft;
pub mod shop;
pub mod tickets;

/// The result of a `main`.
pub type Fallible<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

fn is_fixed() -> bool {
    std::env::var_os("FIXED").is_some()
}

async fn sleep(millis: u64) {
    tokio::time::sleep(std::time::Duration::from_millis(millis)).await;
}

/// Returns an HTTP client that gives up after this time.
fn http_client(millis: u64) -> reqwest::Client {
    reqwest::Client::builder()
        .timeout(std::time::Duration::from_millis(millis))
        .build()
        .expect("it needs no TLS")
}
