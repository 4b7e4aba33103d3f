//! A file with a maximum size behaves like a full device: the kernel shortens the write that crosses the limit, and
//! refuses the next one. The limit applies to the whole process, so this file contains a single test.

mod common;

use common::{Temporary, carry_out, read, write};
use seedfast_core::outbox::Outbox;
use seedfast_core::runtime::Runtime;
use seedfast_core::storage::{Completion, Failure};
use seedfast_runtime_real::{IoBackend, Options, run};
use std::process::Command;

/// Set in the process that runs under the limit.
const LIMITED: &str = "SEEDFAST_TEST_LIMITED_DEVICE";

#[test]
fn a_short_write_is_continued_and_a_full_device_is_reported() {
    if let Ok(device) = std::env::var(LIMITED) {
        return limited(device);
    }
    let file = Temporary::device("limited", 1 << 20);
    let me = std::env::current_exe().expect("this test");
    // 512 blocks of 1024 bytes. The signal that the kernel sends with the error is ignored, as in a server.
    let script = "trap '' XFSZ; ulimit -f 512; exec \"$0\" --exact --nocapture \"$1\"";
    let name = "a_short_write_is_continued_and_a_full_device_is_reported";
    let output = Command::new("bash")
        .args(["-c", script])
        .arg(me)
        .arg(name)
        .env(LIMITED, file.name())
        .output()
        .expect("bash is everywhere");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

fn limited(device: String) {
    let variants = |base: Options| [base.clone(), base.clone().direct(false), base.write_through(true)];
    for options in
        [Options::new(), Options::new().backend(IoBackend::Portable)].into_iter().flat_map(variants)
    {
        let device = device.clone();
        run(options, move |runtime| async move {
            let mut device = runtime.device(&device).await.expect("it was made");
            let mut out = Outbox::new(false);

            // The write crosses the limit at 512 KiB: its first 8 KiB fit, the others do not.
            let at = (512 << 10) - 8192;
            let result = carry_out(&mut device, &mut out, vec![write(at, 7, 16384)]).await;
            assert_eq!(result, Completion::Failed(Failure::NoSpace));
            assert!(read(&mut device, at, 8192).await.iter().all(|byte| *byte == 7), "the part that fitted");
            let beyond = carry_out(&mut device, &mut out, vec![write(600 << 10, 7, 4096)]).await;
            assert_eq!(beyond, Completion::Failed(Failure::NoSpace));
            // A full device has not failed: a write that fits still becomes durable.
            let result = carry_out(&mut device, &mut out, vec![write(at, 9, 8192)]).await;
            assert_eq!(result, Completion::Done);
            assert!(read(&mut device, at, 8192).await.iter().all(|byte| *byte == 9));
        })
        .expect("a runtime");
    }
}
