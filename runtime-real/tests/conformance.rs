//! The conformance suite of all runtimes on this machine: each role runs on its own thread, over loopback and files.

mod common;

use common::free_addresses;
use seedfast_conformance::host::LEAST_CAPACITY;
use seedfast_conformance::{
    Case, CaseResult, Host, Participant, RoleKind, Site, cases, device_cases, run_all,
};
use seedfast_core::id::{ClusterId, NodeId};
use seedfast_core::runtime::Runtime;
use seedfast_core::time::Duration;
use seedfast_runtime_real::device::create;
use seedfast_runtime_real::{IoBackend, Options, RealRuntime, run};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};

/// Runs cases on this machine with these options. Devices are created in a directory for each case.
struct Loopback {
    options: Options,
    /// Prefix of the path of each device.
    prefix: &'static str,
    /// What takes the place of the loopback address.
    host: String,
    name: &'static str,
}

const LOOPBACK: &str = "127.0.0.1";
/// Maximum duration of a case.
const LONG: std::time::Duration = std::time::Duration::from_secs(60);

impl Loopback {
    fn site(&self, directory: &std::path::Path, case: &Case<RealRuntime>) -> Vec<Site> {
        let machines = case.roles.iter().filter(|role| role.place == RoleKind::Machine).count();
        let numbers = (0..machines).map(|number| NodeId(number as u8));
        let addresses =
            || free_addresses(machines).into_iter().map(|free| free.replace(LOOPBACK, &self.host));
        let (members, services): (Vec<_>, Vec<_>) =
            (numbers.zip(addresses()).collect(), addresses().collect());
        let devices = |me: usize, role: &Participant<RealRuntime>| {
            let paths = (0..2).map(|which| directory.join(format!("{me}-{which}")));
            let paths = paths.filter(|_| role.place == RoleKind::Machine);
            paths
                .map(|path| {
                    create(&path, LEAST_CAPACITY).expect("room for devices");
                    format!("{}{}", self.prefix, path.display())
                })
                .collect()
        };
        let site = |(me, role)| Site {
            me: NodeId(me as u8),
            incarnation: 1,
            cluster: ClusterId(0x5eed),
            members: members.clone(),
            services: services.clone(),
            devices: devices(me, role),
        };
        case.roles.iter().enumerate().map(site).collect()
    }
}

fn run_role(
    role: &Participant<RealRuntime>,
    site: &Site,
    options: &Options,
    running: &Arc<AtomicUsize>,
) -> CaseResult {
    for (index, part) in role.incarnations.iter().enumerate() {
        let (part, last) = (*part, index + 1 == role.incarnations.len());
        let site = Site { incarnation: index as u32 + 1, ..site.clone() };
        let running = running.clone();
        let ended = run(options.clone(), move |runtime| async move {
            let verdict = part(runtime.clone(), site).await;
            if last {
                running.fetch_sub(1, Ordering::SeqCst);
                // A role that has failed does not wait, or its error would be hidden behind the timeout.
                while verdict.is_ok() && running.load(Ordering::SeqCst) > 0 {
                    runtime.sleep(runtime.now().monotonic + Duration::from_millis(1)).await;
                }
            }
            verdict
        });
        ended.map_err(|why| why.to_string())??;
    }
    Ok(())
}

/// Decrements the number of running roles if the thread panics, so that no other role waits for it.
struct Leaving(Arc<AtomicUsize>);

impl Drop for Leaving {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.fetch_sub(1, Ordering::SeqCst);
        }
    }
}

impl Host for Loopback {
    type Runtime = RealRuntime;

    fn run(&mut self, case: &Case<RealRuntime>) -> CaseResult {
        let began = std::time::Instant::now();
        let directory = tempfile::TempDir::with_prefix(format!("seedfast-{}-", self.name));
        let directory = directory.expect("a temporary directory");
        let sites = self.site(directory.path(), case);
        let running = Arc::new(AtomicUsize::new(case.roles.len()));
        let (sender, receiver) = channel();
        for (role, site) in case.roles.iter().cloned().zip(sites) {
            let (options, running, sender) = (self.options.clone(), running.clone(), sender.clone());
            std::thread::spawn(move || {
                let leaving = Leaving(running.clone());
                let verdict = run_role(&role, &site, &options, &running);
                if verdict.is_err() {
                    // Its last part may not have started.
                    running.store(0, Ordering::SeqCst);
                }
                drop(leaving);
                let _ = sender.send(verdict.map_err(|why| format!("role {}: {why}", site.me)));
            });
        }
        drop(sender);
        let mut verdict = Ok(());
        for _ in &case.roles {
            match receiver.recv_timeout(LONG) {
                Ok(one) => verdict = verdict.and(one),
                Err(RecvTimeoutError::Disconnected) => verdict = verdict.and(Err("a role panicked".into())),
                // A role that has failed often leaves another one waiting, and its error is the cause.
                Err(RecvTimeoutError::Timeout) => return verdict.and(Err("it did not end in time".into())),
            }
        }
        println!("{}: {verdict:?} after {:.1?}", case.name, began.elapsed());
        verdict
    }
}

fn conform(name: &'static str, options: Options, prefix: &'static str) {
    let cases = cases();
    assert!(cases.len() > 10, "the suite has too few cases");
    seedfast_testkit::overlap::each(cases.iter(), |case| {
        let mut host = Loopback { options: options.clone(), prefix, host: LOOPBACK.into(), name };
        assert_eq!(host.run(case), Ok(()), "{}", case.name);
    });
}

#[test]
fn every_case_holds_with_the_default_options() {
    seedfast_testkit::needs_io_uring!();
    conform("usual", Options::new().backend(IoBackend::IoUring), "");
}

#[test]
fn every_case_holds_on_the_portable_back_end() {
    conform("portable", Options::new().backend(IoBackend::Portable), "");
}

#[test]
fn every_case_holds_with_the_features_of_an_older_kernel_and_a_small_ring() {
    let options = Options::new()
        .deferred(false)
        .multishot(false)
        .direct(false)
        .entries(8)
        .blocks(0)
        .files(0)
        .write_through(false);
    conform("older", options, "");
}

#[test]
fn every_case_holds_with_busy_polling_and_synchronous_writes() {
    conform("spinning", Options::new().busy_poll(true).write_through(true).files(8), "");
}

#[test]
fn every_case_holds_on_mapped_memory() {
    conform("mapped", Options::new(), "nvm:");
}

#[test]
#[ignore = "needs an RDMA device; `cargo xtask guest` runs it"]
fn every_case_holds_over_rdma() {
    let address = std::env::var("SEEDFAST_RDMA_ADDRESS").expect("it names the IP address of an RDMA device");
    // The buffers of TCP are not used, and an emulated processor takes long to prepare them for each case.
    let options = Options::new().receive_buffers(1).blocks(4);
    let verdicts =
        run_all(&mut Loopback { options, prefix: "", host: format!("rdma:{address}"), name: "rdma" });
    assert!(verdicts.len() > 10, "the suite has too few cases");
    let failed: Vec<_> = verdicts.iter().filter(|(_, verdict)| verdict.is_err()).collect();
    assert!(failed.is_empty(), "{} of {} cases failed: {failed:#?}", failed.len(), verdicts.len());
}

#[test]
#[ignore = "part of the other tests; `cargo xtask guest` runs it on media that this machine lacks"]
fn the_cases_of_devices_hold() {
    let prefix = if std::env::var_os("SEEDFAST_NVM").is_some() { "nvm:" } else { "" };
    let mut host = Loopback { options: Options::new(), prefix, host: LOOPBACK.into(), name: "devices" };
    device_cases().iter().for_each(|case| assert_eq!(host.run(case), Ok(()), "{}", case.name));
}
