//! A gateway on axum, and a store on tonic with a journal. The bug: the store takes a retry for another payment.
//!
//! `docs/simulating/services.md` uses this file as the library of a crate, so it imports nothing from beside it.

use axum::extract::{Path, Request, State};
use axum::routing::{get, post};
use axum::{Router, http::StatusCode};
use std::sync::Arc;
use std::time::Duration;
use tokio::fs::{self, File};
use tokio::io::AsyncWriteExt;
use tokio::sync::Mutex;
use tonic::transport::{Channel, Endpoint, Server};
use tonic_prost::ProstCodec;

/// The result of a `main` or of a call.
pub type LedgerResult<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

const JOURNAL: &str = "/data/journal";
const COPY: &str = "/data/copy";
const CALL_TIMEOUT: Duration = Duration::from_millis(300);
const ATTEMPTS: usize = 4;

/// The request and the response of both methods. It is written by hand, so that the build needs no `protoc`.
#[derive(Clone, PartialEq, prost::Message)]
struct Payments {
    #[prost(string, repeated, tag = "1")]
    ids: Vec<String>,
}

struct PaymentJournal {
    file: File,
    ids: Vec<String>,
}

impl PaymentJournal {
    async fn open() -> std::io::Result<Self> {
        drop(File::options().create(true).append(true).open(JOURNAL).await?);
        let bytes = fs::read(JOURNAL).await?;
        // After a failed sync, Linux still shows records that it will never write. A copy makes them durable.
        let mut file = File::create(COPY).await?;
        file.write_all(&bytes).await?;
        file.flush().await?;
        file.sync_data().await?;
        fs::rename(COPY, JOURNAL).await?;
        File::open("/data").await?.sync_all().await?;
        let text = String::from_utf8_lossy(&bytes);
        // A torn record lacks its semicolon.
        let ids = text.lines().filter_map(|record| Some(record.split_once(';')?.0.to_owned())).collect();
        Ok(PaymentJournal { file, ids })
    }

    async fn pay(&mut self, id: String) -> std::io::Result<()> {
        self.file.write_all(format!("\n{id};").as_bytes()).await?;
        self.file.flush().await?;
        self.file.sync_data().await?;
        self.ids.push(id);
        Ok(())
    }
}

async fn execute(journal: Arc<Mutex<PaymentJournal>>, method: String, request: Payments) -> Payments {
    let mut journal = journal.lock().await;
    if method == "List" {
        return Payments { ids: journal.ids.clone() };
    }
    for id in request.ids {
        if let Err(error) = journal.pay(id).await {
            eprintln!("cannot write {JOURNAL}: {error}");
            std::process::exit(1);
        }
    }
    Payments::default()
}

/// Runs the store.
#[tokio::main]
pub async fn store() -> LedgerResult {
    let journal = Arc::new(Mutex::new(PaymentJournal::open().await?));
    // This stands for the code that tonic generates.
    let handle = async |State(journal): State<Arc<Mutex<PaymentJournal>>>,
                        Path(method): Path<String>,
                        request: Request| {
        let service = tower::service_fn(move |request: tonic::Request<Payments>| {
            // A call that its client cancels must not stop between the file and the memory.
            let task = tokio::spawn(execute(journal.clone(), method.clone(), request.into_inner()));
            async {
                task.await.map(tonic::Response::new).map_err(|error| tonic::Status::from_error(error.into()))
            }
        });
        tonic::server::Grpc::new(ProstCodec::default()).unary(service, request).await
    };
    let routes = Router::new().route("/ledger.Store/{method}", post(handle)).with_state(journal);
    Ok(Server::builder().add_routes(routes.into()).serve("0.0.0.0:9000".parse()?).await?)
}

async fn call(store: Channel, method: &str, ids: Vec<String>) -> LedgerResult<Payments> {
    let mut client = tonic::client::Grpc::new(store);
    client.ready().await?;
    let path = format!("/ledger.Store/{method}").try_into()?;
    let response = client.unary(tonic::Request::new(Payments { ids }), path, ProstCodec::default()).await?;
    Ok(response.into_inner())
}

async fn call_with_retries(store: Channel, method: &str, ids: Vec<String>) -> Result<String, StatusCode> {
    for _ in 0..ATTEMPTS {
        let attempt = tokio::time::timeout(CALL_TIMEOUT, call(store.clone(), method, ids.clone()));
        if let Ok(Ok(payments)) = attempt.await {
            return Ok(payments.ids.join("\n"));
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Err(StatusCode::BAD_GATEWAY)
}

/// Runs a gateway.
#[tokio::main]
pub async fn gateway() -> LedgerResult {
    let store = Endpoint::from_static("http://store:9000").connect_timeout(CALL_TIMEOUT).connect_lazy();
    let app = Router::new()
        .route("/pay/{id}", post(|State(store), Path(id)| call_with_retries(store, "Pay", vec![id])))
        .route("/payments", get(|State(store)| call_with_retries(store, "List", Vec::new())))
        .with_state(store);
    Ok(axum::serve(tokio::net::TcpListener::bind("0.0.0.0:8080").await?, app).await?)
}
