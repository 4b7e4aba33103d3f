//! Processes of the binary on loopback, and a minimal client for them.

#![allow(dead_code, reason = "each test program uses a part of it")]

use seedfast_testkit::skip;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU16, AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// Maximum time to wait for an event, which normally occurs much earlier.
const PATIENCE: Duration = Duration::from_secs(60);

/// Returns the binary. Where the kernel refuses `io_uring`, it leaves out all tests of this program instead.
pub(crate) fn program() -> Command {
    skip::all_without_io_uring();
    Command::new(env!("CARGO_BIN_EXE_seedfast-kv"))
}

/// Runs the program to its end.
pub(crate) fn run(args: &[&str]) -> Outcome {
    let output = program().args(args).stdin(Stdio::null()).output();
    let Output { status, stdout, stderr } = output.expect("the program starts");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    Outcome { code: status.code().expect("it ends by itself"), out: text(stdout), error: text(stderr) }
}

/// Runs the program with these words, in which each `{}` is replaced by the next one of `paths`.
pub(crate) fn command(words: &str, paths: &[&str]) -> Outcome {
    let mut paths = paths.iter().copied();
    let filled = |word| if word == "{}" { paths.next().expect("a path for each place") } else { word };
    run(&words.split_whitespace().map(filled).collect::<Vec<_>>())
}

/// The exit code and the output of the program.
pub(crate) struct Outcome {
    pub(crate) code: i32,
    pub(crate) out: String,
    pub(crate) error: String,
}

impl Outcome {
    /// Returns standard output and standard error together.
    pub(crate) fn all(&self) -> String {
        format!("{}{}", self.out, self.error)
    }

    /// Asserts that the program ended with this exit code.
    #[track_caller]
    pub(crate) fn ended(self, code: i32) -> Self {
        assert_eq!(self.code, code, "{}", self.all());
        self
    }

    /// Asserts that the output contains `sentence`.
    #[track_caller]
    pub(crate) fn with(self, sentence: &str) -> Self {
        assert_contains(&self.all(), &[sentence]);
        self
    }
}

/// A directory that is removed when the test ends.
pub(crate) struct Temporary(pub(crate) PathBuf);

impl Temporary {
    pub(crate) fn new() -> Self {
        // No directory may exist yet when the program ends, because nothing would remove it.
        skip::all_without_io_uring();
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let name = format!("kv-{}-{}", std::process::id(), NUMBER.fetch_add(1, Ordering::Relaxed));
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        fs::create_dir_all(&path).expect("a directory can be made");
        Temporary(path)
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    /// Writes a file and returns its path.
    pub(crate) fn file(&self, name: &str, bytes: &[u8]) -> String {
        fs::write(self.0.join(name), bytes).expect("it can be written");
        self.path(name)
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Returns all files below `directory` with their contents.
pub(crate) fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            found.extend(contents(&path));
        } else {
            let bytes = fs::read(&path).expect("it can be read");
            found.insert(path, bytes);
        }
    }
    found
}

/// Returns `count` ports of loopback that were free a moment ago and that the kernel does not assign to outgoing
/// connections. The three ports after each are left for the native clients of further groups.
pub(crate) fn free_ports(count: usize) -> Vec<u16> {
    static TAKEN: AtomicU16 = AtomicU16::new(0);
    let ports = std::iter::from_fn(|| {
        let number = (std::process::id() % 250) * 40 + u32::from(TAKEN.fetch_add(4, Ordering::Relaxed));
        Some(22_000 + (number % 10_000) as u16)
    });
    ports.filter(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()).take(count).collect()
}

/// Calls `ask` repeatedly until it returns a value.
#[track_caller]
pub(crate) fn until<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + PATIENCE;
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        assert!(Instant::now() < end, "timeout while waiting for: {what}");
        thread::sleep(Duration::from_millis(20));
    }
}

/// Waits until a condition holds.
#[track_caller]
pub(crate) fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    until(what, || holds().then_some(()));
}

/// Asserts that `text` contains each of `parts`.
#[track_caller]
pub(crate) fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in: {text}");
    }
}

/// Sends a signal by its name.
pub(crate) fn signal(child: &Child, name: &str) {
    let sent = Command::new("kill").args([&format!("-{name}"), &child.id().to_string()]).status();
    assert!(sent.expect("`kill` is there").success());
}

/// Waits for the end of a process and returns its exit code.
#[track_caller]
pub(crate) fn ended(child: &mut Child) -> Option<i32> {
    until("the end of the process", || child.try_wait().expect("it is a child process")).code()
}

/// A client of RESP2.
pub(crate) struct Resp {
    stream: BufReader<TcpStream>,
}

impl Resp {
    pub(crate) fn connect(port: u16) -> io::Result<Resp> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_read_timeout(Some(PATIENCE))?;
        Ok(Resp { stream: BufReader::new(stream) })
    }

    pub(crate) fn send(&mut self, words: &[&str]) -> io::Result<()> {
        let mut bytes = format!("*{}\r\n", words.len());
        for word in words {
            bytes.push_str(&format!("${}\r\n{word}\r\n", word.len()));
        }
        self.stream.get_mut().write_all(bytes.as_bytes())
    }

    /// Reads the next reply. Errors begin with a minus, and each element of an array is on its own line.
    pub(crate) fn reply(&mut self) -> io::Result<String> {
        let mut line = String::new();
        if self.stream.read_line(&mut line)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let (kind, rest) = line.trim_end().split_at(1);
        Ok(match kind {
            "$" | "*" if rest == "-1" => "(nil)".into(),
            "$" => {
                let mut bytes = vec![0; rest.parse::<usize>().expect("a length") + 2];
                self.stream.read_exact(&mut bytes)?;
                String::from_utf8_lossy(&bytes[..bytes.len() - 2]).into_owned()
            }
            "*" => {
                let count: usize = rest.parse().expect("a count");
                let elements: io::Result<Vec<String>> = (0..count).map(|_| self.reply()).collect();
                elements?.join("\n")
            }
            "-" => line.trim_end().into(),
            _ => rest.into(),
        })
    }

    pub(crate) fn ask(&mut self, words: &[&str]) -> io::Result<String> {
        self.send(words)?;
        self.reply()
    }
}

/// Sends one command on a new connection and returns the reply.
pub(crate) fn ask(port: u16, words: &[&str]) -> io::Result<String> {
    Resp::connect(port)?.ask(words)
}

/// Whether a reply means that the command has to be sent to another leader.
pub(crate) fn is_elsewhere(reply: &str) -> bool {
    ["-MOVED", "-CLUSTERDOWN", "-UNKNOWN"].iter().any(|word| reply.starts_with(word))
}

/// Returns a command of the store as native clients send it.
pub(crate) fn encoded(command: &seedfast_kv::Command<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    command.encode(&mut bytes);
    bytes
}

/// Sends an HTTP request and returns the status line and the body of the response.
pub(crate) fn get(port: u16, path: &str) -> io::Result<(String, String)> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(PATIENCE))?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n")?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
    Ok((head.lines().next().unwrap_or_default().into(), body.into()))
}

/// A replica of a [`Cluster`].
pub(crate) struct Node {
    pub(crate) id: u8,
    pub(crate) clients: u16,
    pub(crate) native: u16,
    pub(crate) metrics: u16,
    pub(crate) data: String,
    pub(crate) child: Option<Child>,
}

impl Node {
    /// Describes a replica that does not run, and returns it with its entry in `--cluster`. The first of the four
    /// `ports` is that for its peers.
    pub(crate) fn new(id: u8, ports: &[u16], directory: &Temporary) -> (Node, String) {
        let data = directory.path(&id.to_string());
        let node = Node { id, clients: ports[1], native: ports[2], metrics: ports[3], data, child: None };
        (node, format!("{id}=127.0.0.1:{}/{}", ports[0], ports[1]))
    }
}

/// Replicas as processes, which are killed on drop.
pub(crate) struct Cluster {
    /// The value of `--cluster`. If it is empty, replicas take theirs from their data directories.
    pub(crate) list: String,
    pub(crate) nodes: Vec<Node>,
    pub(crate) directory: Temporary,
    /// Additional arguments for every replica.
    pub(crate) more: Vec<String>,
}

impl Cluster {
    /// Formats `count` replicas and starts them.
    pub(crate) fn start(count: u8) -> Cluster {
        let mut cluster = Cluster::formatted(count);
        cluster.serve_all();
        cluster
    }

    /// Formats `count` replicas.
    pub(crate) fn formatted(count: u8) -> Cluster {
        Cluster::formatted_with(count, &[])
    }

    /// Formats `count` replicas with more flags.
    pub(crate) fn formatted_with(count: u8, more: &[&str]) -> Cluster {
        let cluster = Cluster::unformatted(count);
        (0..count.into()).for_each(|index| cluster.format(index, "16MiB", more));
        cluster
    }

    /// Chooses the addresses and the data directories of `count` replicas.
    pub(crate) fn unformatted(count: u8) -> Cluster {
        let directory = Temporary::new();
        let ports = free_ports(usize::from(count) * 4);
        let nodes = ports.chunks(4).zip(1..).map(|(ports, id)| Node::new(id, ports, &directory));
        let (nodes, entries): (_, Vec<_>) = nodes.unzip();
        Cluster { list: entries.join(","), nodes, directory, more: Vec::new() }
    }

    /// Formats a replica with a journal of `size`.
    pub(crate) fn format(&self, index: usize, size: &str, more: &[&str]) {
        let (id, data) = (self.nodes[index].id.to_string(), &self.nodes[index].data);
        let args = ["format", "--id", &id, "--cluster", &self.list, "--data", data, "--size", size];
        run(&[&args[..], more].concat()).ended(0);
    }

    /// Removes the data directory of a replica.
    pub(crate) fn erase(&self, index: usize) {
        fs::remove_dir_all(&self.nodes[index].data).expect("it is there");
    }

    pub(crate) fn serve_all(&mut self) {
        (0..self.nodes.len()).for_each(|index| self.serve(index));
    }

    /// Starts a replica.
    pub(crate) fn serve(&mut self, index: usize) {
        let Node { id, native, metrics, data, .. } = &self.nodes[index];
        let (native, metrics) = (format!("127.0.0.1:{native}"), format!("127.0.0.1:{metrics}"));
        let log = fs::File::create(self.directory.0.join(format!("{id}.log"))).expect("a log");
        let child = program()
            .args(["serve", "--data", data])
            .args(["--id", &id.to_string(), "--cluster", &self.list].iter().filter(|_| !self.list.is_empty()))
            .args(["--native", &native, "--metrics", &metrics])
            .args(&self.more)
            .stdin(Stdio::null())
            .stderr(log)
            .spawn();
        self.nodes[index].child = Some(child.expect("the program starts"));
    }

    /// Kills a replica and starts it again.
    pub(crate) fn restart(&mut self, index: usize) {
        self.kill(index);
        self.serve(index);
    }

    /// Returns the log of a replica since its last start.
    pub(crate) fn log(&self, index: usize) -> String {
        let name = format!("{}.log", self.nodes[index].id);
        fs::read_to_string(self.directory.0.join(name)).unwrap_or_default()
    }

    /// Waits until the log of a replica contains `what`, and returns the log.
    #[track_caller]
    pub(crate) fn wait_for_log(&self, index: usize, what: &str) -> String {
        until(what, || Some(self.log(index)).filter(|log| log.contains(what)))
    }

    /// Waits until a replica has ended, and returns its exit code.
    #[track_caller]
    pub(crate) fn exit_code(&mut self, index: usize) -> Option<i32> {
        ended(self.nodes[index].child.as_mut().expect("it was started"))
    }

    /// Kills a replica with SIGKILL, as a crash would.
    pub(crate) fn kill(&mut self, index: usize) {
        let mut child = self.nodes[index].child.take().expect("it runs");
        child.kill().expect("it is a child process");
        child.wait().expect("it is a child process");
    }

    /// Terminates a replica with SIGTERM and returns its exit code.
    #[track_caller]
    pub(crate) fn terminate(&mut self, index: usize) -> Option<i32> {
        let mut child = self.nodes[index].child.take().expect("it runs");
        signal(&child, "TERM");
        ended(&mut child)
    }

    /// Waits until a replica executes commands and returns its index.
    #[track_caller]
    pub(crate) fn leader(&self) -> usize {
        let serves = |node: &Node| {
            node.child.is_some() && ask(node.clients, &["EXISTS", "nothing"]).is_ok_and(|reply| reply == "0")
        };
        until("a leader", || self.nodes.iter().position(serves))
    }

    /// Runs a command against the leader, and returns its outcome.
    pub(crate) fn tool(&self, words: &[&str]) -> Outcome {
        let server = format!("127.0.0.1:{}", self.nodes[self.leader()].clients);
        run(&[words, &["--server", &server]].concat())
    }

    /// Repeats a command until it succeeds, as an operator would after a change of the leader.
    pub(crate) fn succeed(&self, words: &[&str]) -> String {
        until(&words.join(" "), || Some(self.tool(words)).filter(|outcome| outcome.code == 0)).all()
    }

    /// Returns the reply of a replica to `INFO`, or nothing if it cannot be reached.
    pub(crate) fn info(&self, index: usize) -> String {
        ask(self.nodes[index].clients, &["INFO", "all"]).unwrap_or_default()
    }

    /// Waits until all replicas are connected to each other.
    pub(crate) fn wait_for_peers(&self) {
        let connected = format!("peers_connected:{}", self.nodes.len() - 1);
        wait_until("all peers", || (0..self.nodes.len()).all(|index| self.info(index).contains(&connected)));
    }

    /// Sends a command to all replicas until one executes it. A line or an integer keeps the sign of its type.
    #[track_caller]
    pub(crate) fn anywhere(&self, words: &[&str]) -> String {
        self.first_reply(words, |reply| !reply.starts_with('-'))
    }

    /// Like [`Cluster::anywhere`], until there is a reply that `counts`.
    #[track_caller]
    pub(crate) fn first_reply(&self, words: &[&str], counts: impl Fn(&str) -> bool) -> String {
        let ask = |node: &Node| {
            let mut resp = Resp::connect(node.clients).ok()?;
            resp.send(words).ok()?;
            let sign = *resp.stream.fill_buf().ok()?.first()?;
            let reply = resp.reply().ok()?;
            Some(if b"+:".contains(&sign) { format!("{}{reply}", char::from(sign)) } else { reply })
        };
        until(&words.join(" "), || self.nodes.iter().filter_map(ask).find(|reply| counts(reply)))
    }

    /// Sends a command to the leader, repeatedly if the leader changes, and returns the reply.
    #[track_caller]
    pub(crate) fn ask(&self, words: &[&str]) -> String {
        until("a reply", || {
            ask(self.nodes[self.leader()].clients, words).ok().filter(|reply| !is_elsewhere(reply))
        })
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for index in 0..self.nodes.len() {
            if let Some(mut child) = self.nodes[index].child.take() {
                let _ = child.kill();
                let _ = child.wait();
            }
            if thread::panicking() {
                eprintln!("log of replica {}:\n{}", self.nodes[index].id, self.log(index));
            }
        }
    }
}
