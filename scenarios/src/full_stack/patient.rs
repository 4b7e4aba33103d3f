//! Clients that wait for the response to each write, however long it takes, and measure the time. A node may refuse a
//! write, but it must not leave one without a response: even a group without any room has to send a
//! refusal.

use super::server::resp_address;
use seedfast_core::runtime::clients::MAX_WAIT;
use seedfast_core::runtime::race::{Either, race};
use seedfast_core::runtime::{Runtime, Stream, read};
use seedfast_core::{Duration, Instant, NodeId};
use seedfast_kv::resp::answer::take;
use seedfast_kv::resp::ask;

/// The maximum length of a value, in bytes.
const LONGEST: usize = 3_000;
/// The time that a response takes in addition to the time for which a node holds back a request. It is shorter than the
/// heartbeat interval, so that a request that waits for the next timer is detected.
const SLACK: Duration = Duration::from_millis(10);

/// Sends writes to `node`, one after another and each to another key, until `until`.
///
/// # Errors
/// Describes in one sentence the write that had no response in time.
pub async fn run<R: Runtime>(runtime: R, number: u64, node: NodeId, until: Instant) -> Result<(), String> {
    let Ok(mut stream) = runtime.connect(&resp_address(node)).await else {
        return Err(format!("{node} accepts no connection, in a run without faults"));
    };
    let (mut received, mut out) = (Vec::new(), Vec::new());
    for key in 0_u64.. {
        let pause = Duration::from_micros(runtime.choose(50_000) as u64);
        runtime.sleep(runtime.now().monotonic + pause).await;
        let sent = runtime.now().monotonic;
        let late = sent + MAX_WAIT + SLACK;
        if late >= until {
            break;
        }
        let value = vec![b'.'; runtime.choose(LONGEST)];
        ask::words(&[b"SET", format!("patient-{number}-{key}").as_bytes(), &value], &mut out);
        stream.write(&mut out);
        let answered = async {
            while !matches!(take(&mut received), Ok(Some(_))) {
                if !read(&mut stream, &mut received, 4 << 10).await.is_ok_and(|count| count > 0) {
                    return false;
                }
            }
            true
        };
        match race(&runtime, answered, runtime.sleep(late)).await {
            Either::First(true) => {}
            Either::First(false) => {
                return Err(format!(
                    "{node} closed a connection instead of responding, in a run without faults"
                ));
            }
            Either::Second(()) => {
                return Err(format!(
                    "{node} did not respond to a write of {} bytes within {}, in a run without faults",
                    value.len(),
                    late.since(sent)
                ));
            }
        }
    }
    Ok(())
}
