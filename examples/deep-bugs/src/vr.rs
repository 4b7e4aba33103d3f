//! Viewstamped Replication for three nodes. The log is in memory; only the view number is on the disk.

use crate::registers::{RegisterMap, RegisterRequest, RegisterResponse};
use seedfast_protocol::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Default, PartialEq)]
pub enum VrBug {
    #[default]
    None,
    /// Recovery ignores the stored view, so a node returns to a view that it promised to leave.
    ForgetsView,
    /// A node that learns of a newer view cuts its log to the commit point before the new state has come.
    TransferTruncates,
    /// Every recovery has the same nonce, so answers to an earlier one count.
    ReusedNonce,
    /// A late `StartView` of the current view replaces the log again.
    LateStartView,
}

pub const BUGS: [(&str, VrBug); 4] = [
    ("transfer-truncates", VrBug::TransferTruncates),
    ("late-start-view", VrBug::LateStartView),
    ("reused-nonce", VrBug::ReusedNonce),
    ("forgets-view", VrBug::ForgetsView),
];

#[derive(Debug, Serialize, Deserialize)]
pub enum VrMessage {
    Prepare { view: u64, op: usize, value: RegisterRequest, commit: usize },
    PrepareOk { view: u64, op: usize },
    Commit { view: u64, op: usize, commit: usize },
    StartViewChange { view: u64 },
    DoViewChange { view: u64, normal: u64, log: Vec<RegisterRequest> },
    StartView { view: u64, log: Vec<RegisterRequest>, commit: usize },
    GetState { view: u64 },
    NewState { view: u64, log: Vec<RegisterRequest>, commit: usize },
    Recovery { nonce: u64 },
    Recovered { nonce: u64, view: u64, log: Vec<RegisterRequest> },
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum VrStatus {
    #[default]
    Booting,
    Normal,
    Changing,
    Recovering,
}

const SUSPECT: TimerId = TimerId(0);
const TICK: TimerId = TimerId(1);

#[derive(Default)]
pub struct VrReplica {
    bug: VrBug,
    wal: TypedLog<u64, ()>,
    status: VrStatus,
    view: u64,
    stored_view: u64,
    /// The last view in which the status was normal.
    normal: u64,
    log: Vec<RegisterRequest>,
    commit: usize,
    store: RegisterMap,
    offer: Option<(u64, Vec<RegisterRequest>)>,
    nonce: u64,
    answers: [Option<(u64, Vec<RegisterRequest>)>; 3],
    waiting: Vec<(usize, ReplyTo)>,
}

type VrTurn<'a, 'b> = &'a mut Context<'b, VrReplica>;

fn primary(view: u64) -> NodeId {
    NodeId((view % 3) as u8)
}

impl VrReplica {
    pub fn new(bug: VrBug) -> Self {
        VrReplica { bug, ..VrReplica::default() }
    }

    pub fn is_recovering(&self) -> bool {
        matches!(self.status, VrStatus::Booting | VrStatus::Recovering)
    }

    fn leads(&self, cx: VrTurn) -> bool {
        self.status == VrStatus::Normal && primary(self.view) == cx.node
    }

    fn trust(cx: VrTurn) {
        let timeout = Duration::from_millis(400 + cx.random.below(200));
        cx.set_timer(SUSPECT, timeout);
    }

    fn apply(&mut self, commit: usize, cx: VrTurn) {
        while self.commit < commit.min(self.log.len()) {
            self.commit += 1;
            let request = self.log[self.commit - 1];
            cx.log(format_args!("applies {request:?} at index {}", self.commit));
            let response = self.store.apply(request);
            for (_, reply) in self.waiting.extract_if(.., |waiting| waiting.0 == self.commit) {
                cx.respond(reply, &response);
            }
        }
    }

    fn install(&mut self, view: u64, log: Vec<RegisterRequest>, cx: VrTurn) {
        assert!(log.starts_with(&self.log[..self.commit]), "a committed operation is replaced");
        (self.status, self.view, self.normal, self.log, self.offer) =
            (VrStatus::Normal, view, view, log, None);
        self.waiting.clear();
        Self::trust(cx);
    }

    fn acknowledge(&mut self, commit: usize, cx: VrTurn) {
        cx.send(primary(self.view), &VrMessage::PrepareOk { view: self.view, op: self.log.len() });
        self.apply(commit, cx);
    }

    fn change(&mut self, view: u64, cx: VrTurn) {
        (self.status, self.view, self.offer) = (VrStatus::Changing, view, None);
        self.waiting.clear();
        self.wal.append(view).expect("there is room");
        Self::trust(cx);
    }

    /// Takes the next step of a view change, once its number is durable.
    fn proceed(&mut self, cx: VrTurn) {
        let view = self.view;
        if self.status != VrStatus::Changing || self.stored_view < view {
            return;
        }
        if primary(view) != cx.node {
            cx.send(
                primary(view),
                &VrMessage::DoViewChange { view, normal: self.normal, log: self.log.clone() },
            );
        } else if let Some((normal, log)) = self.offer.take() {
            let is_better = (normal, log.len()) > (self.normal, self.log.len());
            self.install(view, if is_better { log } else { self.log.clone() }, cx);
            cx.log(format_args!("{} leads view {view}", view % 3));
            return cx.broadcast(&VrMessage::StartView { view, log: self.log.clone(), commit: self.commit });
        }
        cx.broadcast(&VrMessage::StartViewChange { view });
    }

    /// Whether a message of the primary of `view` can be used. If this node is behind, it asks for the state.
    fn follows(&mut self, view: u64, cx: VrTurn) -> bool {
        if view == self.view && self.status == VrStatus::Normal {
            Self::trust(cx);
            return true;
        }
        if view >= self.view {
            if self.bug == VrBug::TransferTruncates {
                self.install(view, self.log[..self.commit].to_vec(), cx);
            }
            cx.send(primary(view), &VrMessage::GetState { view });
        }
        false
    }

    fn recover(&mut self, cx: VrTurn) {
        let Some(view) = self.answers.iter().flatten().map(|answer| answer.0).max() else { return };
        if self.answers.iter().flatten().count() < 2 {
            return;
        }
        let Some((_, log)) = self.answers[primary(view).0 as usize].clone().filter(|answer| answer.0 == view)
        else {
            return;
        };
        self.install(view, log, cx);
        cx.log(format_args!("recovers"));
        if self.bug == VrBug::ForgetsView {
            self.stored_view = self.stored_view.min(view);
        } else if self.stored_view > view {
            self.change(self.stored_view, cx);
        }
    }
}

impl TypedProcess for VrReplica {
    type Message = VrMessage;

    fn start(&mut self, start: &Start, cx: VrTurn) {
        self.wal.open(start, DeviceId(0), cx.out);
    }

    fn describe_state(&self) -> Option<String> {
        Some(format!(
            "{:?} in view {}, {} of {} committed",
            self.status,
            self.view,
            self.commit,
            self.log.len()
        ))
    }

    fn timer(&mut self, id: TimerId, cx: VrTurn) {
        if id == SUSPECT {
            if !self.leads(cx) {
                self.change(self.view + 1, cx);
            }
            return;
        }
        cx.set_timer(TICK, Duration::from_millis(100));
        if self.leads(cx) {
            cx.broadcast(&VrMessage::Commit { view: self.view, op: self.log.len(), commit: self.commit });
        } else if self.status == VrStatus::Recovering {
            cx.broadcast(&VrMessage::Recovery { nonce: self.nonce });
        } else {
            self.proceed(cx);
        }
    }

    fn receive(&mut self, from: NodeId, message: VrMessage, cx: VrTurn) {
        use VrMessage::*;
        let is_normal = self.status == VrStatus::Normal;
        match message {
            Recovered { nonce, view, log } if self.status == VrStatus::Recovering && nonce == self.nonce => {
                self.answers[from.0 as usize] = Some((view, log));
                self.recover(cx);
            }
            _ if matches!(self.status, VrStatus::Booting | VrStatus::Recovering) => {}
            Prepare { view, op, value, commit } => {
                if self.follows(view, cx) {
                    if op == self.log.len() + 1 {
                        self.log.push(value);
                    } else if op > self.log.len() {
                        return cx.send(from, &GetState { view });
                    }
                    self.acknowledge(commit, cx);
                }
            }
            Commit { view, op, commit } => {
                if self.follows(view, cx) {
                    if op > self.log.len() {
                        cx.send(from, &GetState { view });
                    } else if op > commit {
                        self.acknowledge(commit, cx);
                    } else {
                        self.apply(commit, cx);
                    }
                }
            }
            PrepareOk { view, op } if view == self.view && self.leads(cx) => self.apply(op, cx),
            StartViewChange { view } if view > self.view => self.change(view, cx),
            DoViewChange { view, normal, log } => {
                if view > self.view {
                    self.change(view, cx);
                }
                if view == self.view && self.status == VrStatus::Changing {
                    self.offer = Some((normal, log));
                    self.proceed(cx);
                }
            }
            StartView { view, log, commit } if view >= self.view => {
                let repeats = self.bug == VrBug::LateStartView && log.len() >= self.commit;
                if view > self.view || !is_normal || repeats {
                    self.install(view, log, cx);
                    self.acknowledge(commit, cx);
                }
            }
            GetState { view } if view == self.view && self.leads(cx) => {
                cx.send(from, &NewState { view, log: self.log.clone(), commit: self.commit })
            }
            NewState { view, log, commit } if view >= self.view => {
                if view > self.view || !is_normal || log.len() > self.log.len() {
                    self.install(view, log, cx);
                    self.acknowledge(commit, cx);
                }
            }
            Recovery { nonce } if is_normal => {
                let log = if self.leads(cx) { self.log.clone() } else { Vec::new() };
                cx.send(from, &Recovered { nonce, view: self.view, log });
            }
            _ => {}
        }
    }

    fn input(&mut self, input: Input, cx: VrTurn) {
        let Some(event) = self.wal.input(&input, cx.out) else { return };
        let Some(&view) = event.records.last() else { return self.wal.append(0).expect("there is room") };
        self.stored_view = view;
        if self.status != VrStatus::Booting {
            return self.proceed(cx);
        }
        cx.set_timer(TICK, Duration::from_millis(100));
        if event.is_recovery {
            self.status = VrStatus::Recovering;
            self.nonce = if self.bug == VrBug::ReusedNonce { 1 } else { cx.random.next() };
            cx.broadcast(&VrMessage::Recovery { nonce: self.nonce });
        } else {
            self.install(0, Vec::new(), cx);
        }
    }
}

impl TypedService for VrReplica {
    crate::registers::service!(RegisterRequest);

    fn request(&mut self, value: RegisterRequest, reply: ReplyTo, cx: VrTurn) {
        if !self.leads(cx) {
            return cx.respond(reply, &RegisterResponse::Refused(None));
        }
        self.log.push(value);
        self.waiting.push((self.log.len(), reply));
        cx.broadcast(&VrMessage::Prepare { view: self.view, op: self.log.len(), value, commit: self.commit });
    }
}
