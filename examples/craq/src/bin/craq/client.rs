//! A client that tries the members in turn until one serves its request.

use crate::CraqResult;
use crate::deployment::CraqDeployment;
use example_craq::messages::{CraqRequest, CraqResponse, MAX_OBJECT};
use seedfast_core::runtime::race::{Either, race};
use seedfast_core::runtime::{Runtime, Stream, read, write_all};
use seedfast_core::{BufferMut, Duration, NodeId, SessionId};
use seedfast_kv::native::frame;
use seedfast_runtime_real::Options;
use seedfast_typed::PendingRequests;

/// Time after which no further member is tried.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(20);
/// Time to wait for one member. It allows for the removal of a failed successor.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// Sends a request to one member or to any, and prints the result.
pub(crate) fn call(deployment: &CraqDeployment, only: Option<NodeId>, request: CraqRequest) -> CraqResult {
    let members = deployment.config().member_ids().filter(|member| only.is_none_or(|only| only == *member));
    let addresses: Vec<_> =
        members.filter_map(|member| deployment.client_address(member)).map(str::to_owned).collect();
    if addresses.is_empty() {
        return Err("--from names no member: `craq status` lists them".into());
    }
    match seedfast_runtime_real::run(Options::new(), |runtime| try_members(runtime, addresses, request))? {
        CraqResponse::Written => {}
        CraqResponse::Value(value) => println!("{}", value.ok_or("the key has no value")?),
        CraqResponse::Status(table) => println!("{table}"),
        CraqResponse::Refused => Err("no member served the request: check that the nodes run")?,
        CraqResponse::InDoubt => Err("the write was not confirmed, and may still take effect")?,
        CraqResponse::Invalid => Err(format!("a key and its value may have {MAX_OBJECT} bytes together"))?,
    }
    Ok(())
}

async fn try_members(runtime: impl Runtime, addresses: Vec<String>, request: CraqRequest) -> CraqResponse {
    let deadline = runtime.now().monotonic + TOTAL_TIMEOUT;
    // A random first member spreads the reads over the chain.
    let addresses = addresses.iter().cycle().skip(runtime.entropy()[0].into());
    for address in addresses.take_while(|_| runtime.now().monotonic < deadline) {
        if let Some(Ok(stream)) = with_timeout(&runtime, runtime.connect(address)).await {
            match with_timeout(&runtime, exchange(stream, &request)).await.flatten() {
                None if matches!(request, CraqRequest::Write(..)) => return CraqResponse::InDoubt,
                None | Some(CraqResponse::Refused) => {}
                Some(response) => return response,
            }
        }
        runtime.sleep(runtime.now().monotonic + RETRY_DELAY).await;
    }
    CraqResponse::Refused
}

/// Sends a request and returns its response, or `None` if the stream breaks.
async fn exchange(mut stream: impl Stream, request: &CraqRequest) -> Option<CraqResponse> {
    let mut requests = PendingRequests::default();
    let (sequence, bytes) = requests.begin(request, (), BufferMut::new());
    let mut framed = Vec::new();
    frame::put_request(&mut framed, SessionId::NONE, sequence, &bytes);
    write_all(&mut stream, &framed).await.ok()?;

    let mut received = Vec::new();
    while read(&mut stream, &mut received, MAX_OBJECT).await.ok()? > 0 {
        if let Some(bytes) = frame::take_answer(&mut received).ok()? {
            return requests.finish(&bytes).map(|((), response)| response);
        }
    }
    None
}

async fn with_timeout<T>(runtime: &impl Runtime, future: impl Future<Output = T>) -> Option<T> {
    match race(runtime, future, runtime.sleep(runtime.now().monotonic + MEMBER_TIMEOUT)).await {
        Either::First(output) => Some(output),
        Either::Second(()) => None,
    }
}
