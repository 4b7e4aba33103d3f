//! The shipped server, whole: the `main` of `seedfast-kv` formats and serves three replicas, with simulated rings.
//!
//! The oracles of the protocol judge the observations of the replicas. The clients judge linearizability and liveness.

use seedfast_core::{Incarnation, ObservationKind};
use seedfast_host::prelude::*;
use seedfast_scenarios::deadlines::Deadlines;
use seedfast_scenarios::oracles::{By, Judge, ProtocolStep};
use seedfast_scenarios::{paxos_scene, workload};
use seedfast_sim::{NoTrace, RunRequest, Schedule, Seen, Violation};
use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpStream, ToSocketAddrs};

const MEMBERS: &str = "0=kv-0:7101/6379,1=kv-1:7101/6379,2=kv-2:7101/6379";

fn connect(address: &str) -> io::Result<TcpStream> {
    let address = address.to_socket_addrs()?.next().ok_or(io::ErrorKind::NotFound)?;
    let stream = TcpStream::connect_timeout(&address, Duration::from_millis(500))?;
    stream.set_read_timeout(Some(Duration::from_secs(1)))?;
    stream.set_write_timeout(Some(Duration::from_secs(1)))?;
    Ok(stream)
}

/// Why a command has no reply.
#[derive(Debug, PartialEq, Eq)]
enum NoReply {
    NotExecuted,
    InDoubt,
}

/// A client of the Redis protocol that follows redirections.
#[derive(Default)]
struct RedisClient {
    connection: Option<BufReader<TcpStream>>,
    leader: Option<String>,
}

/// Reads a reply and appends the numbers in it. Returns the text of an error.
fn read_reply(from: &mut impl BufRead, numbers: &mut Vec<u64>) -> io::Result<Option<String>> {
    let mut line = String::new();
    from.read_line(&mut line)?;
    match line
        .strip_suffix("\r\n")
        .and_then(|line| line.split_at_checked(1))
        .ok_or(io::ErrorKind::UnexpectedEof)?
    {
        ("-", error) => return Ok(Some(error.to_owned())),
        ("$", length) if length != "-1" => {
            let mut value = vec![0; length.parse::<usize>().unwrap() + 2];
            from.read_exact(&mut value)?;
            numbers.push(str::from_utf8(&value).unwrap().trim_end().parse().unwrap());
        }
        ("*", count) => {
            (0..count.parse().unwrap()).try_for_each(|_: u32| read_reply(from, numbers).map(drop))?
        }
        _ => {}
    }
    Ok(None)
}

impl RedisClient {
    fn command(&mut self, words: &[&str]) -> Result<Vec<u64>, NoReply> {
        let address = self.leader.take().unwrap_or_else(|| "kv:6379".into());
        let connection = self.connection.take().map_or_else(|| connect(&address).map(BufReader::new), Ok);
        let mut connection = connection.map_err(|_| NoReply::NotExecuted)?;
        let arguments: String = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
        let sent = connection.get_mut().write_all(format!("*{}\r\n{arguments}", words.len()).as_bytes());
        let mut numbers = Vec::new();
        let Some(error) =
            sent.and_then(|()| read_reply(&mut connection, &mut numbers)).map_err(|_| NoReply::InDoubt)?
        else {
            self.connection = Some(connection);
            return Ok(numbers);
        };
        match error.split(' ').collect::<Vec<_>>()[..] {
            ["MOVED", _, leader] => self.leader = Some(leader.to_owned()),
            ["CLUSTERDOWN" | "BUSY", ..] => {}
            ["UNKNOWN", ..] => return Err(NoReply::InDoubt),
            _ => panic!("the reply to {} is {error}", words[0]),
        }
        Err(NoReply::NotExecuted)
    }

    fn update(&mut self, pending: record::PendingUpdate, words: &[&str]) {
        match self.command(words) {
            Ok(_) => pending.ok(),
            Err(NoReply::NotExecuted) => pending.failed(),
            Err(NoReply::InDoubt) => {}
        }
    }

    fn read(&mut self, pending: record::PendingObservation, words: &[&str]) -> bool {
        self.command(words).map(|numbers| pending.ok(numbers)).is_ok()
    }
}

fn number(variable: &str) -> u64 {
    std::env::var(variable).unwrap().parse().unwrap()
}

fn sleep(millis: u64) {
    std::thread::sleep(Duration::from_millis(millis));
}

fn work() {
    // Long values fill the log, so that replicas take snapshots and transfer them.
    let (mut client, padding) = (RedisClient::default(), " ".repeat(1 << number("PADDING_BITS")));
    for round in 0..number("ROUNDS") {
        let value = 10 * round + seedfast_host::instance() as u64;
        client.update(record::write("register", value), &["SET", "register", &format!("{value}{padding}")]);
        client.update(record::append("list", value), &["RPUSH", "list", &value.to_string()]);
        client.read(record::read("register"), &["GET", "register"]);
        client.read(record::list("list"), &["LRANGE", "list", "0", "-1"]);
        sleep(100);
    }
}

/// Returns the number of applied slots and the digest of a replica.
fn state(replica: u8) -> io::Result<[String; 2]> {
    let mut stream = connect(&format!("kv-{replica}:6379"))?;
    stream.write_all(b"INFO\r\nQUIT\r\n")?;
    let info = io::read_to_string(stream)?;
    let field = |name| info.lines().find(|line| line.contains(name)).map(str::to_owned);
    let state = field("paxos_applied:").zip(field("state_digest:"));
    state.map(Into::into).ok_or(io::ErrorKind::UnexpectedEof.into())
}

/// Reads everything that was acknowledged, and waits until all replicas have applied it.
fn audit() -> io::Result<()> {
    let mut client = RedisClient::default();
    while !(client.read(record::list("list"), &["LRANGE", "list", "0", "-1"])
        && client.read(record::read("register"), &["GET", "register"]))
    {
        sleep(200);
    }
    loop {
        let states: BTreeSet<_> =
            (0..3).filter_map(|replica| Some((replica, state(replica).ok()?))).collect();
        let distinct =
            |part: usize| states.iter().map(|(_, state)| &state[part]).collect::<BTreeSet<_>>().len();
        if states.len() == 3 && distinct(0) == 1 {
            assert_eq!(distinct(1), 1, "replicas that applied the same slots differ: {states:?}");
            return Ok(());
        }
        sleep(200);
    }
}

/// Returns the judge that `full-stack` applies to the steps of the protocol.
fn oracles() -> impl FnMut(Seen<'_>) -> Result<(), Violation> {
    // The judge never learns of the heal, so that its deadlines do not apply.
    let deadlines =
        Deadlines::of(&paxos_scene::config(3, &workload::calm()), &Schedule::default(), &workload::calm());
    let (mut judge, mut starts) = (Judge::new(3, deadlines, 0), [0; 3]);
    judge.clients_are_behind_streams();
    move |Seen { at, node, kind, bytes, .. }| {
        // A program may start several times within one incarnation of its machine.
        let Some(starts) = starts.get_mut(usize::from(node.0)) else { return Ok(()) };
        if kind == ObservationKind::LOG && bytes == b"[seedfast] started" {
            *starts += 1;
            judge.lifecycle(node, Incarnation(*starts), true);
        }
        match ProtocolStep::decode(kind, bytes) {
            Ok(Some(step)) => judge.see(By { at, node, incarnation: Incarnation(*starts) }, &step),
            _ => Ok(()),
        }
    }
}

fn shipped(format: &[&str]) -> Cluster {
    let data = ["--id", "{instance}", "--cluster", MEMBERS, "--data", "/data/kv"];
    Cluster::new()
        .named("shipped")
        .programs("kv", 3, seedfast_server::main)
        .setup([&["format", "--size", "16MiB"], &data[..], format].concat())
        .args([&["serve", "--insecure", "--observations", "/dev/observations"], &data[..]].concat())
        .observer(oracles)
        .clients("client", 2, work)
        .after_heal("audit", audit)
        .number("ROUNDS", 1..=60)
        .number("PADDING_BITS", 0..=17)
        .warm_up(Duration::from_secs(2))
        .faults_for(Duration::from_secs(6))
}

#[seedfast::test(seeds = 40)]
fn the_shipped_server_survives_every_fault() -> impl Scenario {
    shipped(&[])
}

/// No fault has destroyed these disks, so the oracles have to object.
#[test]
fn a_replica_that_lost_its_votes_is_reported() {
    let cluster = shipped(&["--replacement"]).faults([]);
    let outcome = cluster.executor().unwrap().execute(RunRequest::whole(1, &cluster.plan(1)), &mut NoTrace);
    assert_eq!(outcome.unwrap().outcome.broken.unwrap().violation.invariant, "I20");
}
