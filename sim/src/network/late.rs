//! Messages that are very late, for [`StrikeEffect::Late`](crate::strike::StrikeEffect::Late).

use crate::context::{MessageInTransit, QueuedEvent, WorldContext};
use crate::draw::KeyedDraws;
use crate::effects::Effect;
use crate::schedule::Nanos;
use crate::strike::triggers::LateSelection;
use crate::trace::fate;

/// The part of a message's draws that decides whether it is late. Its link uses lower ones.
const DRAWS: u64 = 16;

#[derive(Clone, Copy)]
pub(crate) struct LateDelivery {
    pub(crate) messages: LateSelection,
    pub(crate) delay: Nanos,
    /// The time before which all of them arrive, so that none disturbs a recovery.
    pub(crate) until: Nanos,
}

impl LateDelivery {
    /// Returns when a message that is due `at` arrives, if it is late.
    pub(super) fn arrival(&self, at: Nanos, draws: KeyedDraws) -> Option<Nanos> {
        let draws = draws.part(DRAWS);
        let late = at + draws.between(1, 1, self.delay);
        (draws.chance(0, self.messages.share) && late < self.until).then_some(late)
    }

    /// Queues a message for its `late` arrival.
    pub(super) fn send(&self, message: MessageInTransit, at: Nanos, late: Nanos, cx: &mut WorldContext) {
        cx.effects.count(Effect::Late);
        let mut flags = MessageInTransit::LATE;
        if self.messages.is_copy {
            flags |= MessageInTransit::COPY;
            cx.trace.fate(fate::IN_TRANSIT | fate::DUPLICATED, at, late);
            cx.timeline
                .push(at, QueuedEvent::Deliver(MessageInTransit { frame: message.frame.clone(), ..message }));
        } else {
            cx.trace.fate(fate::IN_TRANSIT | fate::HELD_BACK, late, 0);
        }
        cx.timeline.push(late, QueuedEvent::Deliver(MessageInTransit { flags, ..message }));
    }
}
