//! Background tasks that always have work, beside a task that must not wait for all of them.

use seedfast_core::Duration;
use seedfast_core::runtime::Runtime;
use seedfast_runtime_real::{Options, run};
use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::Poll;

const TASKS: usize = 50;
/// The least time that each poll takes, so that at most three begin in a slice. A busy machine only makes that fewer.
const POLL: Duration = Duration::from_millis(4);

#[test]
fn busy_background_tasks_take_turns_and_delay_an_alarm_by_one_slice() {
    let counted = run(Options::new(), |runtime| async move {
        let polled = Rc::new(RefCell::new(Vec::new()));
        for task in 0..TASKS {
            let (host, polled) = (runtime.clone(), polled.clone());
            runtime.spawn_background(poll_fn(move |cx| {
                let until = host.now().monotonic + POLL;
                while host.now().monotonic < until {}
                polled.borrow_mut().push(task);
                cx.waker().wake_by_ref();
                Poll::Pending
            }));
        }
        let mut most_between = 0;
        while polled.borrow().len() < 2 * TASKS {
            let before = polled.borrow().len();
            runtime.sleep(runtime.now().monotonic + Duration::from_millis(1)).await;
            most_between = most_between.max(polled.borrow().len() - before);
        }
        (most_between, polled.take())
    });
    let (most_between, polled) = counted.expect("the runtime starts");
    // The slice in which the alarm is set can have just begun, and the next one begins before the woken task runs.
    assert!(most_between <= 6, "{most_between} polls delayed one alarm");
    assert!(polled.iter().copied().eq((0..TASKS).cycle().take(polled.len())), "{polled:?}");
}
