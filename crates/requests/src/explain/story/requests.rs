//! The requests of clients as operations, for a run that has no history.

use super::exchanges::{StoryExchange, exchanges};
use seedfast_campaign::programs::{PlottedOperation, PlottedResult};
use seedfast_sim::BTreeSet;
use seedfast_sim::explanation::Explanation;

/// Returns the requests of the hosts that serve none themselves, as far as their protocols are understood.
pub(crate) fn client_requests(explanation: &Explanation) -> Vec<PlottedOperation> {
    let mut all = exchanges(explanation, &[]);
    all.retain(|exchange| {
        exchange.traits.is_error || !(exchange.traits.is_one_way || exchange.traits.is_routine)
    });
    let servers = all.iter().map(|exchange| exchange.nodes[1]).collect::<BTreeSet<_>>();
    let operation = |exchange: &StoryExchange<'_>| {
        let answered = exchange.completed().filter(|_| exchange.cancelled.is_none());
        let result = match answered {
            _ if exchange.request.length == 0 => PlottedResult::Failed,
            Some(_) if exchange.traits.is_error => PlottedResult::Failed,
            Some(_) => PlottedResult::Succeeded,
            None => PlottedResult::Unknown,
        };
        let given_up = exchange.cancelled.or(exchange.ends[0].map(|(moment, _)| moment));
        let refused = (result == PlottedResult::Failed).then_some(exchange.request.sent);
        Some(PlottedOperation {
            client: explanation.nodes.get(usize::from(exchange.nodes[0]))?.name.clone(),
            request: exchange.request.text.clone(),
            reply: answered.and(exchange.reply.as_ref()).map_or("no reply", |reply| &reply.text).to_owned(),
            began: exchange.request.sent.at,
            ended: answered.or(given_up).or(refused).map(|moment| moment.at),
            result,
        })
    };
    all.iter().filter(|exchange| !servers.contains(&exchange.nodes[0])).filter_map(operation).collect()
}
