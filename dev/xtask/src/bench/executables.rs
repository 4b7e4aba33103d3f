//! What servers of the distribution cost in the simulator, beside the same commands on the real kernel.
//!
//! Each figure is a difference in the processor time of all processes between a small and a large amount of work, so
//! that it includes no start.

use super::figures::Figures;
use crate::campaign::Binary;
use crate::newcomer::ExpectedVerdict;
use crate::shell::time_of_descendants;
use crate::{TaskResult, cannot, dist, executables, shell};
use std::fs::Permissions;
use std::io;
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::process::{Child, Stdio};

pub(super) const FIGURES: &str = "executables";
const PATH: &str =
    "/usr/lib/postgresql/17/bin:/usr/lib/postgresql/16/bin:/usr/lib/postgresql/15/bin:/usr/bin:/bin";
/// The user of the real servers if this is root, as which PostgreSQL does not run.
const UNPRIVILEGED: u32 = 65_534;

/// Shell commands that use only loopback, which the simulator routes between its nodes.
struct ServerLoad {
    name: &'static str,
    servers: Vec<String>,
    /// It succeeds once the servers work.
    probe: String,
    /// It performs `$N` operations.
    load: String,
    operations: u32,
}

fn redis(port: u16) -> ServerLoad {
    ServerLoad {
        name: "redis",
        servers: vec![format!(
            "exec redis-server --bind 127.0.0.1 --port {port} --protected-mode no --appendonly yes"
        )],
        probe: format!("redis-cli -p {port} ping"),
        load: format!("redis-benchmark -p {port} -q -c 1 -t set -n $N"),
        operations: 30_000,
    }
}

fn etcd(ports: &[u16]) -> ServerLoad {
    let url = |index: usize| format!("http://127.0.0.1:{}", ports[index]);
    let members = format!("e0={},e1={},e2={}", url(3), url(4), url(5));
    let member = |index| {
        let (clients, peers) = (url(index), url(index + 3));
        format!(
            "exec etcd --name e{index} --listen-client-urls {clients} --advertise-client-urls {clients} \
             --listen-peer-urls {peers} --initial-advertise-peer-urls {peers} --initial-cluster {members}"
        )
    };
    let put = format!(r#"curl -sf -o /dev/null -d '{{"key":"eA==","value":"eQ=="}}' {}/v3/kv/put"#, url(0));
    let load = format!("{put}\"?[1-$N]\"");
    ServerLoad { name: "etcd", servers: (0..3).map(member).collect(), probe: put, load, operations: 1_000 }
}

fn postgres(port: u16) -> ServerLoad {
    let database = format!("-h 127.0.0.1 -p {port} -U bench postgres");
    ServerLoad {
        name: "postgres",
        servers: vec![format!(
            "initdb -N -A trust -U bench --locale C data && echo host all all all trust >data/pg_hba.conf && \
             exec postgres -D data -h 127.0.0.1 -p {port} -k ''"
        )],
        probe: format!("pgbench -i -q {database}"),
        load: format!("pgbench -t $N {database}"),
        operations: 4_000,
    }
}

pub(super) fn measure(runs: u64, figures: &mut Figures) -> TaskResult {
    [executables::redis, executables::etcd, executables::postgres]
        .iter()
        .try_for_each(|install| install())?;
    executables::package("/usr/bin/curl", "curl", None)?;
    let binary = dist::simulator()?;
    let ports = unused_ports().or_else(|error| cannot(format!("no port is free: {error}")))?;
    let mut add = |name: &str, value| figures.add(&format!("{FIGURES}.{name}"), value);
    for _ in 0..runs {
        for load in [redis(ports[0]), etcd(&ports), postgres(ports[0])] {
            let client = |count| format!("N={count}; until {}; do sleep 1; done; {}", load.probe, load.load);
            let native = seconds_each(load.operations, |count| load.run_natively(&client(count)))?;
            let simulated =
                seconds_each(load.operations, |count| load.simulate(&binary, "", &client(count), 1))?;
            add(&format!("{}.native_us", load.name), native * 1e6);
            add(&format!("{}.ratio", load.name), simulated / native);
        }
        let etcd = etcd(&ports);
        let idle = seconds_each(2, |minutes| etcd.simulate(&binary, "", &format!("sleep {minutes}m"), 1))?;
        let boot = seconds_each(5, |seeds| etcd.simulate(&binary, "warm_up = '3s'", "true", seeds))?;
        let branch = seconds_each(40, |seeds| {
            etcd.simulate(&binary, "warm_up = '3s'\nboot_once = true", "true", seeds)
        })?;
        add("etcd.idle_minute_s", idle);
        add("etcd.boot_ms", boot * 1e3);
        add("etcd.branch_ratio", branch / boot);
    }
    Ok(())
}

fn unused_ports() -> io::Result<Vec<u16>> {
    let listeners = (0..6).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<io::Result<Vec<_>>>()?;
    listeners.iter().map(|listener| Ok(listener.local_addr()?.port())).collect()
}

/// Returns the processor time that one more unit of `work` takes, from a run with 1 and one with `units` more.
fn seconds_each(units: u32, work: impl Fn(u32) -> TaskResult) -> TaskResult<f64> {
    let start = time_of_descendants()?;
    let middle = work(1).and_then(|()| time_of_descendants())?;
    let end = work(1 + units).and_then(|()| time_of_descendants())?;
    Ok(((end - middle) - (middle - start)) / f64::from(units))
}

/// A real server, which is shut down when this is dropped.
struct NativeServer(Child);

impl Drop for NativeServer {
    fn drop(&mut self) {
        let _ =
            nix::sys::signal::kill(nix::unistd::Pid::from_raw(self.0.id() as i32), nix::sys::signal::SIGQUIT);
        let _ = self.0.wait();
    }
}

impl ServerLoad {
    /// Runs all processes on one core and on tmpfs, which is what costs the real kernel least.
    fn run_natively(&self, client: &str) -> TaskResult {
        let attempt = || -> io::Result<bool> {
            let place =
                tempfile::Builder::new().permissions(Permissions::from_mode(0o700)).tempdir_in("/dev/shm")?;
            let user = Some(place.path().metadata()?.uid()).filter(|user| *user != 0).unwrap_or(UNPRIVILEGED);
            std::os::unix::fs::chown(&place, Some(user), None)?;
            let start = |line: &String| {
                let mut command = shell::command("taskset");
                command.args(["-c", "0", "timeout", "300", "sh", "-c", line]).env_clear().env("PATH", PATH);
                command.uid(user).current_dir(&place).stdout(Stdio::null()).stderr(Stdio::null()).spawn()
            };
            let _servers = self
                .servers
                .iter()
                .map(|line| start(line).map(NativeServer))
                .collect::<io::Result<Vec<_>>>()?;
            Ok(start(&client.to_owned())?.wait()?.success())
        };
        match attempt() {
            Ok(true) => Ok(()),
            Ok(false) => cannot(format!("`{client}` failed against the real {}", self.name)),
            Err(error) => cannot(format!("the real {} cannot be started: {error}", self.name)),
        }
    }

    fn simulate(&self, binary: &Binary, settings: &str, client: &str, seeds: u32) -> TaskResult {
        let table = |name: &str, line: &str| format!("[{name}]\ncommand = {line:?}\nenv.PATH = '{PATH}'\n");
        // The figures for idle time and for booting have a client that sends nothing.
        let common = "faults = []\nsettle = '1h'\nallow_warnings = 'no-requests'";
        let mut text = format!("{common}\n{settings}\n{}", table("client.load", client));
        text.extend(
            self.servers.iter().enumerate().map(|(index, line)| table(&format!("server.s{index}"), line)),
        );
        let file = shell::target().join("xtask/bench.toml");
        shell::write(&file, text)?;
        let options = [
            "--seeds",
            &format!("0..{seeds}"),
            "--jobs",
            "1",
            "--rerun",
            "0",
            "--no-shrink",
            "--watchdog",
            "5m",
        ];
        ExpectedVerdict::HELD.of(binary.command().arg("run").arg(file).args(options)).map(drop)
    }
}
