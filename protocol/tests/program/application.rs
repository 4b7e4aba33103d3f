//! An application that embeds a node, and checks that its process is the same afterwards.

use crate::beacon::{Beacon, Order, beacon};
use seedfast_node::launcher::{PATIENCE, POLL_INTERVAL, poll};
use seedfast_protocol::{Client, NodeError, ServeOptions};
use std::process::ExitCode;
use std::{env, fs, panic, thread};
use tracing::subscriber::{NoSubscriber, set_global_default};

fn signals_and_limits() -> Vec<String> {
    let text =
        ["/proc/self/status", "/proc/self/limits"].map(|file| fs::read_to_string(file).unwrap()).concat();
    let is_setting =
        |line: &&str| ["SigBlk", "SigIgn", "SigCgt", "Max"].iter().any(|key| line.starts_with(key));
    text.lines().filter(is_setting).map(str::to_owned).collect()
}

fn count(directory: &str) -> usize {
    fs::read_dir(directory).unwrap().count()
}

/// Runs node 0 of the cluster in the last argument. Afterwards it installs a subscriber.
pub(crate) fn run() -> ExitCode {
    // The C library installs a handler of its own with the first thread.
    thread::spawn(|| ()).join().unwrap();
    panic::set_hook(Box::new(|info| println!("own hook: {info}")));
    let (settings, files) = (signals_and_limits(), count("/proc/self/fd"));
    fs::write("secret", "a long and right secret").unwrap();
    let options = ServeOptions::new("tally-data/node-0").record("recordings").peer_secret_file("secret");
    let node = beacon().start_node(&options.metrics("127.0.0.1:0")).unwrap();
    assert_eq!(node.status().unwrap().metrics["seedfast_recording"], 1.0);
    assert_eq!(signals_and_limits(), settings);

    let client = Client::<Beacon>::new("tally", &env::args().next_back().unwrap()).unwrap();
    client.with_timeout(PATIENCE).call(&Order::Panic).unwrap_err();
    assert_eq!(node.wait(), Err(NodeError::Panicked("node 0 panicked: as requested".into())));
    let is_clean = || (count("/proc/self/task") == 1 && count("/proc/self/fd") == files).then_some(());
    poll(PATIENCE, POLL_INTERVAL, is_clean).expect("no thread and no file remains");
    install_subscriber();
    ExitCode::SUCCESS
}

/// Starts node 0 with the arguments as its flags, and stops it again.
pub(crate) fn embed() -> ExitCode {
    let options = ServeOptions::new("tally-data/node-0").flags(env::args().skip(1));
    println!("{:?}", beacon().start_node(&options).map(|node| node.addresses()));
    ExitCode::SUCCESS
}

/// Sends one request to the cluster in the last argument.
#[cfg(feature = "tokio")]
pub(crate) fn call_on_tokio() -> ExitCode {
    let client = Client::<Beacon>::new("tally", &env::args().next_back().unwrap()).unwrap();
    let client = client.with_timeout(PATIENCE).into_tokio();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    println!("{:?}", runtime.block_on(client.call(&Order::Ignore(String::new()))));
    ExitCode::SUCCESS
}

pub(crate) fn install_subscriber() {
    set_global_default(NoSubscriber::new()).unwrap();
}
