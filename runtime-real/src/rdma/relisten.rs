//! Keeps a listener at its address while the device goes away and returns.

use crate::sys_rdma::{RdmaEvent, RdmaId};
use seedfast_boundary::Duration;
use seedfast_runtime::runtime::Runtime;
use std::io;

/// Passes every request of `listener` to `accept`, and never returns.
///
/// A listener's only other events are `DEVICE_REMOVAL`, after which its id must be destroyed (`rdma_get_cm_event(3)`),
/// and `ADDR_CHANGE`, after which its address belongs to another device. In both cases it gets no further requests, so
/// it is replaced: `listen` is called every `interval` until it succeeds.
pub(super) async fn serve<L>(
    runtime: impl Runtime,
    interval: Duration,
    mut listener: L,
    mut listen: impl FnMut() -> io::Result<L>,
    mut next_event: impl AsyncFnMut(&mut L) -> RdmaEvent,
    mut accept: impl FnMut(RdmaId, Vec<u8>),
) {
    loop {
        while let RdmaEvent::Request(request, greeting) = next_event(&mut listener).await {
            accept(request, greeting);
        }
        drop(listener);
        listener = loop {
            runtime.sleep(runtime.now().monotonic + interval).await;
            if let Ok(listener) = listen() {
                break listener;
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Options, run};
    use seedfast_runtime::runtime::race::race;
    use std::cell::Cell;
    use std::future::pending;
    use std::rc::Rc;

    #[test]
    fn a_listener_whose_device_was_removed_is_destroyed_and_opened_again() {
        let attempts = run(Options::new(), |runtime| async move {
            let (device, attempts, is_listening) = (Rc::new(()), Cell::new(0), Cell::new(false));
            let listen = || {
                assert_eq!(Rc::strong_count(&device), 1, "the old listener still holds the device");
                attempts.set(attempts.get() + 1);
                if attempts.get() < 3 {
                    Err(io::Error::from_raw_os_error(libc::ENODEV))
                } else {
                    Ok(device.clone())
                }
            };
            let next_event = async |_: &mut Rc<()>| {
                is_listening.set(attempts.get() > 0);
                if is_listening.get() { pending().await } else { RdmaEvent::Ended }
            };
            let interval = Duration::from_millis(1);
            let listening = async {
                while !is_listening.get() {
                    runtime.sleep(runtime.now().monotonic + interval).await;
                }
            };
            race(
                &runtime,
                serve(runtime.clone(), interval, device.clone(), listen, next_event, |_, _| {}),
                listening,
            )
            .await;
            attempts.get()
        });
        assert_eq!(attempts, Ok(3));
    }
}
