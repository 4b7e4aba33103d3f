//! The rules that order the actions of an operator, or that strike just before the final read.

use super::{FaultRule, RuleBook};
use seedfast_sim::Nanos;
use seedfast_sim::strike::{OperatorAction, StrikeEffect};

/// The time of a rule that waits for the end of the clients.
const END: Nanos = Nanos::MAX;

impl FaultRule {
    /// Creates a rule for programs that orders `stop`, `start`, `restart`, `upgrade`, `wipe`, or a command that a server
    /// defines. At a [fixed time](Self::at), the first four concern all of its targets.
    pub fn action(name: impl Into<String>) -> Self {
        let name: String = name.into();
        match name.as_str() {
            "wipe" => Self::of_effect(StrikeEffect::Wipe { lasts: 0 }).at_most(1),
            _ => Self::of_effect(StrikeEffect::Action { action: name.into(), lasts: None }),
        }
    }

    /// Injects its fault once, when the faults and the clients of a cluster have ended and before the final state is read.
    pub fn at_end(self) -> Self {
        FaultRule { at: Some(END), ..self }
    }

    #[doc(hidden)]
    pub fn is_last(&self) -> bool {
        self.at == Some(END)
    }

    #[doc(hidden)]
    pub fn operator_action(&self) -> Option<&OperatorAction> {
        if let Some(StrikeEffect::Action { action, .. }) = &self.effect { Some(action) } else { None }
    }

    #[doc(hidden)]
    pub fn is_of_operator(&self) -> bool {
        self.is_last() || matches!(self.effect, Some(StrikeEffect::Action { .. } | StrikeEffect::Wipe { .. }))
    }

    fn is_step(&self) -> bool {
        self.at.is_some() && self.every.is_none()
    }

    pub(super) fn acts_on_all(&self) -> bool {
        match self.operator_action() {
            Some(OperatorAction::Upgrade) => self.every.is_none(),
            Some(OperatorAction::Stop | OperatorAction::Start | OperatorAction::Restart) => self.is_step(),
            _ => false,
        }
    }

    /// Returns its fixed effect with a drawn duration. Only a step of a script can stop a program for good.
    pub(super) fn effect_for(&self, drawn: Nanos) -> Option<StrikeEffect> {
        let mut effect = self.effect.clone()?;
        if let StrikeEffect::Action { action: OperatorAction::Stop, lasts } = &mut effect {
            *lasts = (self.lasts.is_some() || !self.is_step()).then_some(drawn);
        }
        Some(effect)
    }

    pub(super) fn operator_mistake(&self, has_programs: bool) -> Option<&'static str> {
        if self.is_of_operator() && !has_programs {
            return Some("has an action or waits for the final read, which only programs have");
        }
        if self.is_last() && (self.every.is_some() || self.trigger.is_some()) {
            return Some("is injected once at the end: remove its `every` or `when`");
        }
        let is_instant = self.operator_action().is_some_and(|action| *action != OperatorAction::Stop);
        (is_instant && self.lasts.is_some()).then_some("has an action without a duration: remove `lasts`")
    }
}

impl RuleBook {
    /// Whether a rule may order an action on a server.
    pub fn orders(&self, action: &OperatorAction, program: &str, instance: u8) -> bool {
        let is_target =
            |on: &String| on == program || *on == format!("{program}-{instance}") || self.role(on).is_some();
        let mut rules = self.rules.iter().filter(|(_, rule)| rule.operator_action() == Some(action));
        rules.any(|(_, rule)| rule.on.is_empty() || rule.on.iter().any(is_target))
    }
}
