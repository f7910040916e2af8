//! What this broker knows of another one's process, as a state machine without I/O.
//! `crate::peers` feeds it the events, and carries out its actions.

use std::time::Duration;

use ringlane_reactor::Instant;

/// The pause between two probes of a neighbour whose connection has just broken.
const FAST_PAUSE: Duration = Duration::from_millis(10);
const FAST_ATTEMPTS: u32 = 100;
/// The pause after those attempts, and for other brokers.
const SLOW_PAUSE: Duration = Duration::from_millis(250);

/// After this many attempts, all neighbours report an exit.
const RESERVE_ATTEMPTS: u32 = 30;

/// A broker that stays unreachable is logged after this time, and then at the interval.
const WARNING_DELAY: Duration = Duration::from_secs(5);
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// One registration of a watched broker.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Peer {
    pub(crate) epoch: i64,
    pub(crate) state: State,
    /// Failed probes since the last open one.
    attempts: u32,
    warn_at: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum State {
    /// The first probe is being opened.
    Connecting,
    /// The probe is open.
    Reachable,
    /// The first probes have timed out. It may only be slow to accept, so a shutdown waits for it.
    Slow,
    /// A connection has failed, so the broker may have, too.
    Suspected,
    /// Its exit was reported to the controller.
    Reported,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Event {
    /// The probe has opened.
    Opened,
    /// The open probe has ended.
    Closed,
    /// A probe got no response.
    TimedOut,
    /// Its host has refused a probe.
    Refused,
    /// A probe has failed in another way.
    Failed,
    /// Another connection was silent for as long as a probe may be.
    Silent,
    /// The controller has got the report, or has fenced the broker already.
    Reported,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Action {
    /// Tell all shards that the broker may have failed.
    Suspect,
    /// Tell them that it works.
    Clear,
    /// Report its exit, if it is this broker's turn and a witness agrees.
    Report { is_overdue: bool },
    /// Log that it cannot be reached.
    Warn,
    /// Open the next probe after this pause.
    Probe(Duration),
}

impl State {
    pub(crate) fn is_unreachable(self) -> bool {
        !matches!(self, Self::Connecting | Self::Reachable)
    }

    pub(crate) fn is_suspected(self) -> bool {
        matches!(self, Self::Suspected | Self::Reported)
    }

    fn after(self, event: Event) -> Self {
        match (self, event) {
            (_, Event::Opened) => Self::Reachable,
            // An open probe is the better evidence.
            (Self::Reachable, Event::Silent) => Self::Reachable,
            (Self::Reported, _) | (Self::Suspected, Event::Reported) => Self::Reported,
            (_, Event::Reported) | (Self::Suspected, Event::TimedOut) => self,
            (_, Event::TimedOut) => Self::Slow,
            (_, Event::Closed | Event::Refused | Event::Failed | Event::Silent) => Self::Suspected,
        }
    }
}

impl Peer {
    pub(crate) fn new(epoch: i64, now: Instant) -> Self {
        Self { epoch, state: State::Connecting, attempts: 0, warn_at: now + WARNING_DELAY }
    }

    /// Returns whether to go on watching. A live broker is watched at least until it is reachable.
    pub(crate) fn is_wanted(&self, is_neighbour: bool, is_live: bool) -> bool {
        is_neighbour || is_live && self.state != State::Reachable
    }

    /// Takes an event, and returns what to do in order. Only a neighbour's exit is reported.
    pub(crate) fn handle(&mut self, event: Event, is_neighbour: bool, now: Instant) -> Vec<Action> {
        let before = self.state;
        self.state = before.after(event);
        let mut actions = Vec::new();
        if self.state.is_suspected() && !before.is_suspected() {
            actions.push(Action::Suspect);
        }
        match event {
            // Also an earlier registration may still be suspected.
            Event::Opened => actions.push(Action::Clear),
            Event::Closed => {
                (self.attempts, self.warn_at) = (0, now + WARNING_DELAY);
                actions.push(Action::Probe(Duration::ZERO));
            }
            Event::TimedOut | Event::Refused | Event::Failed => {
                let is_urgent =
                    is_neighbour && self.attempts < FAST_ATTEMPTS && before != State::Reported;
                if is_urgent && event == Event::Refused {
                    actions.push(Action::Report { is_overdue: self.attempts >= RESERVE_ATTEMPTS });
                }
                if now >= self.warn_at {
                    self.warn_at = now + WARNING_INTERVAL;
                    actions.push(Action::Warn);
                }
                self.attempts = self.attempts.saturating_add(1);
                actions.push(Action::Probe(if is_urgent { FAST_PAUSE } else { SLOW_PAUSE }));
            }
            Event::Silent | Event::Reported => {}
        }
        actions
    }
}

#[cfg(test)]
mod tests {
    use super::Action::{Clear, Probe, Report, Suspect, Warn};
    use super::State::{Connecting, Reachable, Reported, Slow, Suspected};
    use super::*;

    const FAST: Action = Probe(FAST_PAUSE);
    const SLOW: Action = Probe(SLOW_PAUSE);
    const AT_ONCE: Action = Probe(Duration::ZERO);
    const REPORT: Action = Report { is_overdue: false };

    #[test]
    fn every_state_takes_every_event() {
        let (all, now) = ([Connecting, Reachable, Slow, Suspected, Reported], Instant::default());
        let unsuspected = &all[..3];
        let table: [(Event, &[State], State, &[Action]); 21] = [
            (Event::Opened, &all, Reachable, &[Clear]),
            (Event::Closed, unsuspected, Suspected, &[Suspect, AT_ONCE]),
            (Event::Closed, &[Suspected], Suspected, &[AT_ONCE]),
            (Event::Closed, &[Reported], Reported, &[AT_ONCE]),
            (Event::TimedOut, unsuspected, Slow, &[FAST]),
            (Event::TimedOut, &[Suspected], Suspected, &[FAST]),
            (Event::TimedOut, &[Reported], Reported, &[SLOW]),
            (Event::Refused, unsuspected, Suspected, &[Suspect, REPORT, FAST]),
            (Event::Refused, &[Suspected], Suspected, &[REPORT, FAST]),
            (Event::Refused, &[Reported], Reported, &[SLOW]),
            (Event::Failed, unsuspected, Suspected, &[Suspect, FAST]),
            (Event::Failed, &[Suspected], Suspected, &[FAST]),
            (Event::Failed, &[Reported], Reported, &[SLOW]),
            (Event::Silent, &[Connecting, Slow], Suspected, &[Suspect]),
            (Event::Silent, &[Reachable], Reachable, &[]),
            (Event::Silent, &[Suspected], Suspected, &[]),
            (Event::Silent, &[Reported], Reported, &[]),
            (Event::Reported, &[Connecting], Connecting, &[]),
            (Event::Reported, &[Reachable], Reachable, &[]),
            (Event::Reported, &[Slow], Slow, &[]),
            (Event::Reported, &[Suspected, Reported], Reported, &[]),
        ];
        assert_eq!(table.iter().map(|row| row.1.len()).sum::<usize>(), 7 * all.len());
        for (event, states, next, actions) in table {
            for &state in states {
                let mut peer = Peer { state, ..Peer::new(1, now) };
                assert_eq!(peer.handle(event, true, now), actions, "{event:?} in {state:?}");
                assert_eq!(peer.state, next, "{event:?} in {state:?}");
            }
        }
    }

    #[test]
    fn refusals_are_urgent_at_first_and_only_for_a_neighbour() {
        let now = Instant::default();
        let mut peer = Peer::new(1, now);
        assert_eq!(peer.handle(Event::Refused, false, now), [Suspect, SLOW]);
        for attempt in 1..FAST_ATTEMPTS {
            let report = Report { is_overdue: attempt >= RESERVE_ATTEMPTS };
            assert_eq!(peer.handle(Event::Refused, true, now), [report, FAST]);
        }
        let later = now + WARNING_DELAY;
        assert_eq!(peer.handle(Event::Refused, true, later), [Warn, SLOW]);
        assert_eq!(peer.handle(Event::Refused, true, later), [SLOW]);
        assert!(peer.is_wanted(false, true) && !peer.is_wanted(false, false));
        peer.handle(Event::Opened, true, later);
        assert!(peer.is_wanted(true, true) && !peer.is_wanted(false, true));
        peer.handle(Event::Closed, true, later);
        assert_eq!(peer.handle(Event::Refused, true, later), [REPORT, FAST]);
    }
}
