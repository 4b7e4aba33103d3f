//! A load generator for a server, on one thread: a number of clients, each with one or a few requests in flight.
//!
//! ```text
//! load --to HOST:PORT [--protocol resp|etcd|raft] [--get] [--clients N] [--connections N] [--depth N] [--value BYTES]
//!      [--keys N] [--millis N] [--busy] [--ca PEM]
//! ```
//! Each client has its own connection. If there are fewer connections than clients, the clients share them, like the
//! tasks of a program with a small connection pool. With `--ca` they use TLS, and trust that authority.
//!
//! It prints one JSON object: responses per second, latencies in microseconds at the client, and the CPU time of the
//! load generator per response. All protocols use the same I/O code, so that the client's cost is comparable.

mod etcd;
mod raft;
mod resp;

use seedfast_core::Duration;
use seedfast_core::runtime::{Runtime, Stream};
use seedfast_runtime_real::{Options, RealRuntime};
use seedfast_server::access::Access;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::rc::Rc;

/// A client's side of a protocol.
trait Protocol {
    /// Appends the bytes to send when the stream is opened.
    fn greet(&mut self, out: &mut Vec<u8>);
    /// Appends a request that reads a key, or writes it if there is a value.
    fn ask(&mut self, key: u64, value: Option<&[u8]>, out: &mut Vec<u8>);
    /// Parses responses at the front of `bytes`, counts them, and appends required protocol replies to `out`. Returns
    /// the number of bytes parsed.
    fn receive(&mut self, bytes: &[u8], received: &mut Received, out: &mut Vec<u8>) -> usize;
}

/// Counts of received responses.
#[derive(Clone, Copy, Default)]
struct Received {
    /// All responses.
    answers: u64,
    /// Error responses.
    errors: u64,
}

#[derive(Clone)]
struct Settings {
    to: String,
    access: Access,
    protocol: String,
    get: bool,
    clients: usize,
    connections: usize,
    depth: usize,
    value: usize,
    keys: u64,
    millis: u64,
    busy: bool,
}

#[derive(Default)]
struct Tally {
    /// Latencies in nanoseconds of the responses during the measurement.
    latencies: Vec<u32>,
    errors: u64,
    ready: usize,
    broken: Option<String>,
    /// Start and end of the measurement in monotonic nanoseconds.
    window: (u64, u64),
}

/// Duration of the warm-up in milliseconds, whose responses are not counted.
const WARMING: u64 = 500;

fn main() {
    let settings = settings();
    let options = Options::new().busy_poll(settings.busy);
    let result = seedfast_runtime_real::run(options, move |runtime| measure(runtime, settings));
    match result {
        Ok(Ok(line)) => println!("{line}"),
        Ok(Err(why)) => fail(&why),
        Err(why) => fail(&why.to_string()),
    }
}

fn fail(why: &str) -> ! {
    eprintln!("load: {why}");
    std::process::exit(2)
}

fn settings() -> Settings {
    let mut settings = Settings {
        to: String::new(),
        access: Access::default(),
        protocol: "resp".into(),
        get: false,
        clients: 64,
        connections: usize::MAX,
        depth: 1,
        value: 256,
        keys: 10_000,
        millis: 3000,
        busy: false,
    };
    let mut words = std::env::args().skip(1);
    let number = |words: &mut dyn Iterator<Item = String>| {
        words.next().and_then(|word| word.parse::<u64>().ok()).unwrap_or_else(|| fail("a number is missing"))
    };
    while let Some(word) = words.next() {
        match word.as_str() {
            "--to" => settings.to = words.next().unwrap_or_default(),
            "--protocol" => settings.protocol = words.next().unwrap_or_default(),
            "--ca" => {
                let file = words.next().unwrap_or_default();
                settings.access =
                    Access::from_files(Some(file.as_ref()), None).unwrap_or_else(|why| fail(&why));
            }
            "--get" => settings.get = true,
            "--clients" => settings.clients = number(&mut words).max(1) as usize,
            "--connections" => settings.connections = number(&mut words) as usize,
            "--depth" => settings.depth = number(&mut words) as usize,
            "--value" => settings.value = number(&mut words) as usize,
            "--keys" => settings.keys = number(&mut words),
            "--millis" => settings.millis = number(&mut words),
            "--busy" => settings.busy = true,
            other => fail(&format!("{other} is not an option")),
        }
    }
    settings
}

async fn measure(runtime: RealRuntime, settings: Settings) -> Result<String, String> {
    let tally = Rc::new(RefCell::new(Tally { window: (u64::MAX, u64::MAX), ..Tally::default() }));
    let connections = settings.connections.clamp(1, settings.clients);
    for number in 0..connections {
        let (host, mut settings, tally) = (runtime.clone(), settings.clone(), tally.clone());
        let sharing = (settings.clients - number).div_ceil(connections);
        settings.depth *= sharing;
        runtime.spawn(async move {
            let number = number as u64;
            let ended = match settings.protocol.as_str() {
                "resp" => client(&host, &settings, &tally, number, resp::Resp).await,
                "etcd" => client(&host, &settings, &tally, number, etcd::Etcd::new(&settings.to)).await,
                "raft" => client(&host, &settings, &tally, number, raft::RaftWire::default()).await,
                other => Err(format!("{other} is not a protocol: use resp, etcd or raft")),
            };
            tally.borrow_mut().broken = ended.err();
        });
    }
    let pause = |millis| runtime.sleep(runtime.now().monotonic + Duration::from_millis(millis));
    while tally.borrow().ready < connections {
        if let Some(why) = tally.borrow_mut().broken.take() {
            return Err(why);
        }
        pause(10).await;
    }
    pause(WARMING).await;
    let begin = runtime.now().monotonic.as_nanos();
    tally.borrow_mut().window = (begin, begin + settings.millis * 1_000_000);
    let cpu = cpu_nanos();
    pause(settings.millis).await;
    let cpu = cpu_nanos() - cpu;
    let mut tally = tally.borrow_mut();
    if let Some(why) = tally.broken.take() {
        return Err(why);
    }
    tally.latencies.sort_unstable();
    let count = tally.latencies.len();
    if count == 0 {
        return Err("there was no response".into());
    }
    let micros = |permille: usize| f64::from(tally.latencies[(count - 1) * permille / 1000]) / 1000.0;
    Ok(format!(
        "{{\"per_s\": {}, \"p50_us\": {:.1}, \"p99_us\": {:.1}, \"answers\": {count}, \"errors\": {}, \"load_us\": {:.2}}}",
        count as u64 * 1000 / settings.millis,
        micros(500),
        micros(990),
        tally.errors,
        cpu as f64 / 1000.0 / count as f64,
    ))
}

/// Returns the CPU time of this thread so far.
fn cpu_nanos() -> u64 {
    let stat = std::fs::read_to_string("/proc/self/schedstat").unwrap_or_default();
    stat.split(' ').next().and_then(|field| field.parse().ok()).unwrap_or(0)
}

async fn client(
    runtime: &RealRuntime,
    settings: &Settings,
    tally: &RefCell<Tally>,
    number: u64,
    mut protocol: impl Protocol,
) -> Result<(), String> {
    let socket = runtime.connect(&settings.to).await.map_err(|why| why.to_string())?;
    let mut stream = settings.access.secure(socket, &settings.to)?;
    tally.borrow_mut().ready += 1;
    let value = vec![b'v'; settings.value];
    let value = (!settings.get).then_some(&value[..]);
    // Each client goes through the keys from a different starting point.
    let mut key = number.wrapping_mul(7919) % settings.keys;
    let (mut input, mut output) = (Vec::new(), Vec::new());
    let mut asked = VecDeque::with_capacity(settings.depth);
    protocol.greet(&mut output);
    loop {
        let now = runtime.now().monotonic.as_nanos();
        while asked.len() < settings.depth {
            protocol.ask(key, value, &mut output);
            key = (key + 1) % settings.keys;
            asked.push_back(now);
        }
        if !output.is_empty() {
            stream.write(&mut output);
        }
        let count = poll_fn(|cx| stream.poll_read(cx, &mut input, 64 << 10)).await;
        if count.map_err(|why| why.to_string())? == 0 {
            return Err("the server closed a stream".into());
        }
        let mut received = Received::default();
        let used = protocol.receive(&input, &mut received, &mut output);
        input.drain(..used);
        let now = runtime.now().monotonic.as_nanos();
        let mut tally = tally.borrow_mut();
        tally.errors += received.errors;
        let counts = tally.window.0 <= now && now < tally.window.1;
        for asked in asked.drain(..received.answers as usize) {
            if counts {
                tally.latencies.push(u32::try_from(now - asked).unwrap_or(u32::MAX));
            }
        }
    }
}
