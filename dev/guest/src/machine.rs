//! A guest that runs in QEMU, and the shell on its serial port.

use crate::disk::PowerSupply;
use crate::packages::kernel;
use crate::{GuestResult, GuestStop};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use std::{fs, thread};

/// The number of replicas that clients can reach. Replica `n` listens at port `7000 + n` of the guest.
pub(crate) const PORTS: usize = 4;
/// Maximum time for one step. Emulation is slow, and on a busy machine much slower still.
pub(crate) const PATIENCE: Duration = Duration::from_secs(300);
const GLANCE: Duration = Duration::from_millis(10);

/// How a guest is started.
pub(crate) struct GuestSetup {
    /// The directory of the kernel, and the one for the files of this run.
    pub(crate) packages: PathBuf,
    pub(crate) directory: PathBuf,
    pub(crate) processors: u8,
    /// The model of the processors, by its name in QEMU.
    pub(crate) model: &'static str,
    pub(crate) megabytes: u32,
    pub(crate) kernel_arguments: &'static str,
}

impl GuestSetup {
    pub(crate) fn image(&self) -> PathBuf {
        self.directory.join("image")
    }
}

/// A running guest. Dropping it kills QEMU.
pub(crate) struct Guest {
    qemu: Child,
    lines: mpsc::Receiver<String>,
    monitor: u16,
    pub(crate) power: Arc<PowerSupply>,
    /// The ports of this machine that lead to the replicas.
    pub(crate) ports: [u16; PORTS],
}

impl Guest {
    /// Boots a guest, or continues one that [`Guest::save`] has written to the file `saved`.
    pub(crate) fn start(
        setup: &GuestSetup,
        power: &Arc<PowerSupply>,
        saved: Option<&str>,
    ) -> GuestResult<Self> {
        let free: Vec<_> =
            (0..=PORTS).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<io::Result<_>>()?;
        let free: Vec<u16> =
            free.into_iter().map(|socket| Ok(socket.local_addr()?.port())).collect::<io::Result<_>>()?;
        let (ports, monitor) = (std::array::from_fn(|index| free[index]), free[PORTS]);
        let forward = |index| format!(",hostfwd=tcp:127.0.0.1:{}-10.0.2.15:{}", free[index], 7001 + index);
        let (console, into) = io::pipe()?;
        let mut qemu = Command::new("qemu-system-x86_64");
        // KVM can be opened on some machines on which it cannot run a guest, so it is never tried.
        qemu.args("-accel tcg -nodefaults -no-reboot -display none -serial stdio".split(' '))
            .args([
                "-cpu",
                setup.model,
                "-smp",
                &setup.processors.to_string(),
                "-m",
                &setup.megabytes.to_string(),
            ])
            // QEMU translates code again for each address at which it is loaded, so addresses are not randomised.
            .args([
                "-append",
                &format!(
                    "console=ttyS0 quiet panic=-1 no_timer_check mitigations=off norandmaps nokaslr {}",
                    setup.kernel_arguments
                ),
            ])
            .args(["-monitor", &format!("tcp:127.0.0.1:{monitor},server=on,wait=off")])
            .args(["-netdev", &format!("user,id=net{}", (0..PORTS).map(forward).collect::<String>())])
            // The second device gives each continuation of a saved guest its own random numbers.
            .args(["-device", "virtio-net-pci,netdev=net,romfile=", "-device", "vmgenid,guid=auto"])
            .args([
                Path::new("-kernel"),
                &kernel(&setup.packages).join("image"),
                Path::new("-initrd"),
                &setup.image(),
            ])
            .args(saved.into_iter().flat_map(|saved| ["-incoming".into(), format!("exec:cat {saved}")]))
            .current_dir(&setup.directory)
            .stdin(Stdio::piped())
            .stderr(into.try_clone()?)
            .stdout(into);
        let mut log =
            fs::File::options().create(true).append(true).open(setup.directory.join("console.log"))?;
        let (sender, lines) = mpsc::channel();
        let mut guest = Guest { qemu: { qemu }.spawn()?, lines, monitor, power: power.clone(), ports };
        thread::spawn(move || {
            for line in BufReader::new(console).split(b'\n').map_while(Result::ok) {
                let line = String::from_utf8_lossy(&line).trim_end().to_owned();
                let _ = (writeln!(log, "{line}"), sender.send(line));
            }
        });
        match saved {
            // Input that arrives before the guest's memory does would be lost.
            Some(_) => guest.await_monitor("info status", "running")?,
            None => drop(guest.await_status("the boot")?),
        }
        Ok(guest)
    }

    fn await_status(&mut self, what: &str) -> GuestResult<(i32, String)> {
        let (deadline, mut output) = (Instant::now() + PATIENCE, String::new());
        while Instant::now() < deadline {
            self.power.check()?;
            match self.lines.recv_timeout(GLANCE) {
                Ok(line) => match line.strip_prefix("@@ ").and_then(|status| status.parse().ok()) {
                    Some(status) => return Ok((status, output.trim().to_owned())),
                    None => output.extend([&line, "\n"]),
                },
                Err(mpsc::RecvTimeoutError::Timeout) => {}
                Err(_) => return Err(GuestStop::Cannot(format!("the guest ended during {what}:\n{output}"))),
            }
        }
        Err(GuestStop::Violation(format!("{what} did not end within {PATIENCE:?}:\n{output}")))
    }

    /// Runs a line in the guest's shell, and returns its status and its output.
    pub(crate) fn shell(&mut self, line: &str) -> GuestResult<(i32, String)> {
        // If QEMU has ended, its output has the reason.
        let _ = writeln!(self.qemu.stdin.as_ref().expect("it is piped"), "{line}");
        self.await_status(&format!("`{line}`"))
    }

    /// Runs a line that has to succeed, and returns its output.
    pub(crate) fn run(&mut self, line: &str) -> GuestResult<String> {
        match self.shell(line)? {
            (0, output) => Ok(output),
            (status, output) => {
                Err(GuestStop::Violation(format!("`{line}` ended with status {status}:\n{output}")))
            }
        }
    }

    /// Repeats a command of QEMU's monitor until a response contains `expected`.
    fn await_monitor(&mut self, command: &str, expected: &str) -> GuestResult {
        let deadline = Instant::now() + PATIENCE;
        while Instant::now() < deadline && self.qemu.try_wait()?.is_none() {
            if self.ask_monitor(command).is_ok_and(|response| response.contains(expected)) {
                return Ok(());
            }
            thread::sleep(5 * GLANCE);
        }
        let output: Vec<String> = self.lines.try_iter().collect();
        Err(GuestStop::Cannot(format!(
            "QEMU's `{command}` never reported `{expected}`:\n{}",
            output.join("\n")
        )))
    }

    fn ask_monitor(&self, command: &str) -> io::Result<String> {
        let mut monitor = TcpStream::connect(("127.0.0.1", self.monitor))?;
        monitor.set_read_timeout(Some(PATIENCE))?;
        // The prompt that follows the empty line marks the end of the response.
        write!(monitor, "{command}\n\n")?;
        let lines = BufReader::new(&monitor).lines().map_while(Result::ok);
        let mut prompts = 0;
        let response = lines.take_while(|line| {
            prompts += usize::from(line.starts_with("(qemu)"));
            prompts < 2
        });
        Ok(response.collect())
    }

    /// Writes the state of the guest to a file in its directory. Continuing from it takes a tenth of a boot.
    pub(crate) fn save(mut self, name: &str) -> GuestResult {
        self.ask_monitor("migrate_set_parameter max-bandwidth 8G")?;
        self.ask_monitor(&format!("migrate \"exec:cat > {name}\""))?;
        self.await_monitor("info migrate", "completed")
    }

    /// Kills QEMU.
    pub(crate) fn stop(&mut self) {
        let _ = (self.qemu.kill(), self.qemu.wait());
    }
}

impl Drop for Guest {
    fn drop(&mut self) {
        self.stop();
    }
}
