//! Judges the objects of a dry run together. The dry run of one object does not see the others.

use std::collections::BTreeMap;

use rialto_rest::client::{Error, RestClient};
use rialto_types::api::WriteResponse;
use rialto_types::api::access_review::AccessGain;
use rialto_types::api::plan::PlanRequest;
use rialto_types::error::{Code, Problem};
use rialto_types::object::Key;

use super::Deletion;
use crate::commands::documents::LoadedResource;

/// What the control plane predicts for the whole change. Empty if it made no prediction.
#[derive(Debug, Default)]
pub(crate) struct Preview {
    warnings: BTreeMap<Key, Vec<String>>,
    gains: Vec<AccessGain>,
    /// Why an object cannot be deleted, even after the other changes.
    in_use: Option<Box<Problem>>,
}

impl Preview {
    /// If the request fails, the dry runs of the single objects report why.
    pub(crate) async fn fetch(
        client: &RestClient,
        found: &[LoadedResource],
        deletions: &[Deletion],
    ) -> Self {
        if found.len() + deletions.len() < 2 {
            return Self::default();
        }
        let apply = found.iter().map(LoadedResource::document).collect();
        let delete = deletions.iter().map(|it| it.key.clone()).collect();
        match client.plan(&PlanRequest { apply, delete, over: None }).await {
            Ok(plan) => Self {
                warnings: plan.objects.into_iter().map(|it| (it.key, it.warnings)).collect(),
                gains: plan.impact.gains,
                in_use: None,
            },
            Err(Error::Refused(problem)) if problem.code == Code::InUse => {
                Self { in_use: Some(problem), ..Self::default() }
            }
            Err(_) => Self::default(),
        }
    }

    /// Replaces an object's warnings. The first object gets the gains of the whole change.
    pub(super) fn correct(&mut self, key: &Key, written: &mut WriteResponse) {
        if let Some(warnings) = self.warnings.remove(key) {
            (written.warnings, written.gains) = (warnings, std::mem::take(&mut self.gains));
        }
    }

    /// Whether this refusal of a delete also holds for the whole change.
    pub(super) fn is_refused(&self, problem: &Problem) -> bool {
        self.in_use.as_ref().is_some_and(|it| it.subject == problem.subject)
    }
}
