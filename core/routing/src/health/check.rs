//! The state machine of the agent's active health check for one endpoint.
//!
//! The owner sends a probe on [`HealthCheckEvent::Probe`] and reports the result with
//! `handle_passed` or `handle_failed`. The owner also times the probe, because only it knows how
//! long it was itself kept waiting.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use rialto_types::local::EndpointHealth;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Config {
    /// From the start of one probe to the start of the next.
    pub interval: Duration,
    /// Consecutive successes that make an unhealthy endpoint healthy.
    pub rise: u32,
    /// Consecutive failures that make a healthy endpoint unhealthy.
    pub fall: u32,
}

/// An action or notification for the owner of a health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HealthCheckEvent {
    Probe,
    Changed(EndpointHealth),
}

#[derive(Debug, Clone)]
pub struct ActiveHealthCheck {
    config: Config,
    health: EndpointHealth,
    state: ProbeState,
    /// Consecutive results that contradict `health`.
    streak: u32,
    events: VecDeque<HealthCheckEvent>,
}

#[derive(Debug, Clone, Copy)]
enum ProbeState {
    Waiting { until: Instant },
    Probing { since: Instant },
}

impl ActiveHealthCheck {
    /// Creates a health check whose first probe is due at `first`, so that the owner can stagger
    /// many checks.
    pub fn new(config: Config, first: Instant) -> Self {
        Self {
            config,
            health: EndpointHealth::Unknown,
            state: ProbeState::Waiting { until: first },
            streak: 0,
            events: VecDeque::new(),
        }
    }

    pub fn health(&self) -> EndpointHealth {
        self.health
    }

    pub fn handle_passed(&mut self, now: Instant) {
        self.record_result(EndpointHealth::Healthy, now);
    }

    pub fn handle_failed(&mut self, now: Instant) {
        self.record_result(EndpointHealth::Unhealthy, now);
    }

    /// When the next probe is due; `None` while one is running.
    pub fn poll_timeout(&self) -> Option<Instant> {
        match self.state {
            ProbeState::Waiting { until } => Some(until),
            ProbeState::Probing { .. } => None,
        }
    }

    pub fn handle_timeout(&mut self, now: Instant) {
        if self.poll_timeout().is_some_and(|due| due <= now) {
            self.state = ProbeState::Probing { since: now };
            self.events.push_back(HealthCheckEvent::Probe);
        }
    }

    pub fn poll_event(&mut self) -> Option<HealthCheckEvent> {
        self.events.pop_front()
    }

    fn record_result(&mut self, result: EndpointHealth, now: Instant) {
        let ProbeState::Probing { since } = self.state else { return };
        self.state = ProbeState::Waiting { until: (since + self.config.interval).max(now) };
        if result == self.health {
            self.streak = 0;
            return;
        }
        self.streak += 1;
        // From Unknown, the first result decides.
        let needed = match self.health {
            EndpointHealth::Unknown => 1,
            EndpointHealth::Unhealthy => self.config.rise,
            EndpointHealth::Healthy => self.config.fall,
        };
        if self.streak >= needed {
            self.health = result;
            self.streak = 0;
            self.events.push_back(HealthCheckEvent::Changed(result));
        }
    }
}
