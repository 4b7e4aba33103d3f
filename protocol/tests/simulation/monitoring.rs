//! Seeds call the methods for monitoring.

use crate::violations;
use seedfast_protocol::prelude::*;

/// It has metrics only once it has served a request.
struct Reporter {
    report: fn(&mut MetricSet),
    has_served: bool,
}

impl TypedProcess for Reporter {
    type Message = ();

    fn start(&mut self, _: &Start, _: &mut Context<'_, Self>) {}

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}

    fn report_metrics(&self, metrics: &mut MetricSet) {
        if self.has_served {
            metrics.gauge("lag", "", 1).label("peer", 1);
            (self.report)(metrics);
        }
    }
}

impl TypedService for Reporter {
    type Request = u64;
    type Response = ();

    fn request(&mut self, _: u64, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        self.has_served = true;
        cx.respond(reply, &());
    }
}

fn failure(report: fn(&mut MetricSet)) -> String {
    let protocol = Protocol::new("reporter", 1, move |_| Reporter { report, has_served: false })
        .clients(1, ClientWorkload::unchecked(|draw| draw.unique));
    violations(&protocol, 3).next().map(|violation| violation.what).unwrap_or_default()
}

#[test]
fn a_panic_or_an_invalid_metric_fails_a_seed() {
    assert_eq!(failure(|metrics| _ = metrics.gauge("lag", "", f64::NAN).label("peer", "\"")), "");
    for (what, part) in [
        (failure(|_| panic!("no leader")), "no leader"),
        (failure(|metrics| _ = metrics.gauge("raft-term", "", 1)), "`raft-term` has an invalid name"),
        (failure(|metrics| _ = metrics.gauge("lag", "", 1).label("__name__", 1)), "invalid name or label"),
        (failure(|metrics| _ = metrics.gauge("seedfast_ready", "", 1)), "the prefix of the host"),
        (failure(|metrics| _ = metrics.counter("lag", "", 1)), "both a counter and a gauge"),
        (failure(|metrics| _ = metrics.gauge("lag", "", 2).label("peer", 1)), "reported twice"),
        (
            failure(|metrics| (0..10_000).for_each(|key| _ = metrics.gauge("size", "", 1).label("key", key))),
            "`size{key=\"9999\"}` is beyond the limit",
        ),
    ] {
        assert!(what.contains(part), "{part}: {what}");
    }
}
