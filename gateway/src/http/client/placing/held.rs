//! What may hold a request back before it is sent: a fault on demand, and the policies of an
//! endpoint in the own cluster.

use rialto_core::authorize;
use rialto_core::breaker::Room;
use rialto_core::choose;
use rialto_core::fault::{self, Drawn, End};
use rialto_types::error::Code;
use rialto_wire::identity;
use tokio::time::{Instant, sleep_until};

use super::{Ended, Placing};
use crate::http::admission::{self, Denied};
use crate::http::alarm::Alarm;
use crate::http::answer::Answer;
use crate::http::exchange::Request;
use crate::http::side::{Sink, Source};
use crate::shared::{Chosen, Target};
use crate::tunnel::header::{Mode, Refusal, RefusalCode};

impl Placing<'_> {
    /// What is wrong with this request on demand.
    pub(super) async fn disturb(
        &mut self,
        chosen: &Chosen,
        request: &mut Request<'_, impl Source>,
        client: &mut impl Sink,
        alarm: &mut Alarm<'_>,
    ) -> Result<(), Ended> {
        let (snapshot, service) = (&self.tables.snapshot, self.dialler.service);
        let (caller, now) = (self.flow.caller(), identity::now());
        let drawn = fault::drawn(snapshot, service, &chosen.backend, caller, now, rand::random());
        let Some(Drawn { delay, end }) = drawn else { return Ok(()) };
        if !delay.is_zero() {
            let held = self.hold("fault", alarm.until(Instant::now() + delay), request, client);
            match Box::pin(held).await {
                // That is the fault's doing, and counts as a failure.
                Err(Ended::ClientGone) => return Err(Ended::Reset),
                held => held?,
            }
        }
        match end {
            None => Ok(()),
            Some(End::Reset | End::Lost) => Err(Ended::Reset),
            Some(End::Answer { status, text }) => {
                let answer = Answer::new(Code::FaultOnDemand, "fault", text);
                Err(Ended::Answer(Answer { status, ..answer }))
            }
        }
    }

    /// Whoever connects to the endpoint enforces. Inside, another cluster may have room.
    pub(super) async fn admit(
        &mut self,
        chosen: &mut Chosen,
        request: &mut Request<'_, impl Source>,
        client: &mut impl Sink,
    ) -> Result<Result<(), Refusal>, Ended> {
        let (tables, call) = (self.tables, admission::metered(self.flow, self.head));
        let verdict = authorize::authorize(&tables.snapshot, call.caller, &call.operation);
        if let Some(refusal) = verdict.refusal(call.caller) {
            return Err(Ended::answer(refusal.code, verdict.reason.label(), refusal.text));
        }
        // Once for all attempts: the backend stays the same.
        if self.entered.as_ref().is_some_and(|entered| !entered.has_left()) {
            return Ok(Ok(()));
        }
        let room = match admission::ask_room(tables, &call).map_err(Ended::Answer)? {
            Room::Taken(room) => room,
            Room::Pending(pending) => {
                let held = self.hold("pending", admission::wait(pending), request, client);
                let room = Box::pin(held).await?.map_err(Ended::Answer)?;
                if let Err(refusal) = self.choose_anew(chosen) {
                    return Ok(Err(refusal));
                }
                room
            }
        };
        match admission::enter_request(self.entered.is_some(), tables, &call, room) {
            Ok(entered) => self.entered = Some(entered),
            Err(Denied::Answered(answer)) => return Err(Ended::Answer(answer)),
            Err(Denied::AtCapacity(refusal)) => return Ok(Err(refusal)),
        }
        Ok(Ok(()))
    }

    /// Endpoints may have come, gone or been ejected while the request waited.
    fn choose_anew(&self, chosen: &mut Chosen) -> Result<(), Refusal> {
        let shared = &self.http.shared;
        let (tables, tried) = (shared.tables(), self.attempts.tried());
        match shared.choose(&tables, &self.ask(), tried) {
            // The route has changed; the room that it took is of the backend before.
            Ok(fresh) if fresh.backend != chosen.backend => {}
            Ok(fresh) if matches!(fresh.target, Target::Local(_)) => *chosen = fresh,
            // It keeps the place that it waited for, unless no endpoint is left here.
            Ok(_) | Err(_) => {
                let open = self.flow.header(Mode::Http, chosen);
                let endpoint = shared.choose_endpoint(&tables, &open, tried, self.draw);
                let lost = |it: choose::Refusal| Refusal::new(RefusalCode::NoEndpoint, it.text);
                chosen.target = Target::Local(endpoint.map_err(lost)?);
            }
        }
        Ok(())
    }

    /// Waits for as long as the request has time and its client wants an answer.
    async fn hold<T>(
        &self,
        reason: &'static str,
        until: impl Future<Output = T>,
        request: &mut Request<'_, impl Source>,
        client: &mut impl Sink,
    ) -> Result<T, Ended> {
        let deadline = self.terms.deadline;
        tokio::select! {
            biased;
            () = request.given_up(client) => Err(Ended::ClientGone),
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                let text = "a TrafficPolicy has the request wait longer than its route or caller \
                            allows; `rialto describe service` shows it";
                Err(Ended::answer(Code::UpstreamTimeout, reason, text))
            }
            done = until => Ok(done),
        }
    }
}
