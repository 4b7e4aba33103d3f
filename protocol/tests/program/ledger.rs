//! Stores, broadcasts and lists values of `T`. Several types stand for several builds of one program.

use seedfast_protocol::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fmt::Debug;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum First {
    Deposit(u64),
    Withdraw(u64),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Swapped {
    Withdraw(u64),
    Deposit(u64),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Extended {
    #[serde(alias = "Deposit")]
    Credit(u64),
    Withdraw(u64),
    Interest,
}

pub(crate) struct Ledger<T> {
    log: TypedLog<T>,
    all: Option<Vec<T>>,
}

pub(crate) fn ledger<T: Serialize + DeserializeOwned + Debug + 'static>() -> Protocol<Ledger<T>> {
    Protocol::new("tally", 3, |_| Ledger { log: TypedLog::default(), all: None })
}

impl<T: Serialize + DeserializeOwned + Debug> TypedProcess for Ledger<T> {
    type Message = T;

    fn start(&mut self, start: &Start, cx: &mut Context<'_, Self>) {
        self.log.open(start, DeviceId(0), cx.out);
    }

    fn receive(&mut self, _: NodeId, value: T, _: &mut Context<'_, Self>) {
        _ = self.log.append(value);
    }

    fn input(&mut self, input: Input, cx: &mut Context<'_, Self>) {
        if let Some(event) = self.log.input(&input, cx.out) {
            self.all.get_or_insert_default().extend(event.records);
        }
    }
}

impl<T: Serialize + DeserializeOwned + Debug + 'static> TypedService for Ledger<T> {
    type Request = Option<T>;
    type Response = Option<String>;

    fn request(&mut self, value: Option<T>, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        if let Some(value) = value.filter(|_| self.all.is_some()) {
            cx.broadcast(&value);
            self.receive(cx.node, value, cx);
        }
        cx.respond(reply, &self.all.as_ref().map(|all| format!("{all:?}")));
    }

    fn disposition(all: &Option<String>) -> Disposition {
        if all.is_some() { Disposition::Completed } else { Disposition::Redirect(None) }
    }
}
