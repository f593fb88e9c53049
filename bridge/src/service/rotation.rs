//! Rotates a CA or the sealing key. The rules are in `control::rotation` and `control::state`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rialto_control::rotation::RotationProgress;
use rialto_control::state::command::Action;
use rialto_control::state::rotation::{DomainCas, Reseal, RotationAction};
use rialto_control::state::{State, trust};
use rialto_operations::upgrade;
use rialto_rest::server::{ApiResult, RotationApi, WriteContext};
use rialto_types::api::rotation::{
    RotationPhase, RotationRequest, RotationStatus, RotationStep, SealKeyReplaced,
};
use rialto_types::error::{Chain, Code, Problem};
use rialto_types::id::{ClusterName, Role, SpiffeId, TrustDomain};
use rialto_wire::identity::bundle::TrustAnchor;
use rialto_wire::identity::{ExpectedPeer, Issuer, KeyRequest, TrustBundle, now, peer};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use super::write::write;
use crate::authority::{SealKey, random_bytes};
use crate::node::Node;
use crate::problem::missing_ca;
use crate::trust::{self as trusted, domain_of};

#[derive(Debug)]
pub(super) struct RotationService {
    pub(super) node: Arc<Node>,
}

#[async_trait]
impl RotationApi for RotationService {
    async fn rotate_ca(
        &self,
        request: RotationRequest,
        context: WriteContext,
    ) -> ApiResult<RotationStatus> {
        let cluster = request.cluster.as_ref();
        self.node.read_barrier().await?;
        let state = self.node.store.copy();
        let status = self.rotation_status(&state, cluster).await?;
        let Some(order) = self.next_action(&state, &request, &status)? else {
            return Ok(status);
        };
        let action = Action::Rotate { cluster: cluster.cloned(), order };
        if context.dry_run {
            return write(&self.node, action, context).await.map(|_| status);
        }
        self.node.commit(context.user.actor, context.reason, action).await?;
        self.node.read_barrier().await?;
        self.rotation_status(&self.node.store.copy(), cluster).await
    }

    /// Every node stores the new key first; then one command seals all CA keys with it.
    async fn replace_seal_key(&self, context: WriteContext) -> ApiResult<SealKeyReplaced> {
        self.node.read_barrier().await?;
        let state = self.node.store.copy();
        let key = SealKey::from_bytes(random_bytes()?);
        let members = state.members().map(|member| member.raft_id).collect();
        let reseal = Reseal { seal: key.id(), members, keys: self.reseal_ca_keys(&state, &key)? };
        let keys = u32::try_from(reseal.keys.len()).unwrap_or(u32::MAX);
        let action = Action::Reseal(reseal);
        upgrade::check_write(&action, self.node.store.format())?;
        if !context.dry_run {
            for (id, member) in self.node.members.others() {
                self.node.members.add_seal_key(id, &key).await.map_err(|reason| {
                    let text = format!("{} did not store the new key: {reason}", member.name);
                    let hint = "nothing was changed; start that node or remove it, and try again";
                    Problem::new(Code::MemberUnreachable, text).with_hint(hint)
                })?;
            }
            add_seal_key(&self.node, key).await?;
            self.node.commit(context.user.actor, context.reason, action).await?;
            self.node.read_barrier().await?;
        }
        Ok(SealKeyReplaced { revision: self.node.store.read().revision(), keys })
    }
}

impl RotationService {
    fn next_action(
        &self,
        state: &State,
        request: &RotationRequest,
        status: &RotationStatus,
    ) -> ApiResult<Option<RotationAction>> {
        let cluster = request.cluster.as_ref();
        let domain = domain_of(cluster);
        let rotation = domain_cas(state, cluster)?.rotation;
        let requested = rotation.filter(|rotation| rotation.phase == RotationPhase::Requested);
        Ok(match request.step {
            RotationStep::Show => None,
            RotationStep::Start => {
                let new =
                    self.node.authority.create_issuer(&domain, state.sealing_key_id(), now())?;
                Some(RotationAction::Distribute(new))
            }
            RotationStep::Request if requested.is_some() => None,
            RotationStep::Request => {
                let key = Issuer::new_key().map_err(|error| internal_error(&error))?;
                let sealed = self.node.authority.seal(&domain, &key, state.sealing_key_id())?;
                Some(RotationAction::Request(sealed))
            }
            RotationStep::Import => {
                let requested = requested.ok_or_else(|| {
                    Problem::new(Code::InUse, "no certificate was requested for this CA").with_hint(
                        "a finished rotation needs nothing more; `--request FILE` begins one",
                    )
                })?;
                let key = self.node.authority.unseal_key(&domain, &requested.other)?;
                let pem = request.certificate.as_deref().unwrap_or_default();
                let certificate = STANDARD.encode(verify_imported_ca(pem, &key, &domain)?);
                Some(RotationAction::Distribute(trust::SealedCa {
                    certificate,
                    ..requested.other.clone()
                }))
            }
            RotationStep::Continue => {
                if let Some(rotation) =
                    rotation.filter(|it| it.phase == RotationPhase::Distributing)
                {
                    let successor = crate::authority::trust_anchor(&domain, &rotation.other)?;
                    check_validity_period(&successor).map_err(|refusal| {
                        refusal.with_hint("check the clocks; `--abort` discards this CA")
                    })?;
                }
                let is_due = request.force || status.waiting_for.is_empty();
                rotation.filter(|_| is_due).map(|rotation| RotationAction::Advance(rotation.since))
            }
            RotationStep::Abort => Some(RotationAction::Abort),
        })
    }

    async fn rotation_status(
        &self,
        state: &State,
        cluster: Option<&ClusterName>,
    ) -> ApiResult<RotationStatus> {
        let domain = domain_of(cluster);
        let rotation = domain_cas(state, cluster)?.rotation;
        let bundle = trusted::trust_bundle(state);
        let unusable = || Problem::new(Code::Internal, "the CA in the state cannot be used");
        let signer = bundle.anchors(&domain).first().ok_or_else(unusable)?;
        let mut status = RotationStatus {
            phase: rotation.map(|rotation| rotation.phase),
            fingerprint: signer.fingerprint().to_string(),
            not_after: signer.not_after(),
            anchors: bundle.to_pem(&domain),
            certificate_request: None,
            waiting_for: Vec::new(),
        };
        let Some(rotation) = rotation else { return Ok(status) };
        if rotation.phase == RotationPhase::Requested {
            let key = self.node.authority.unseal_key(&domain, &rotation.other)?;
            let request = Issuer::ca_csr(&domain, &key);
            status.certificate_request = Some(request.map_err(|error| internal_error(&error))?);
            return Ok(status);
        }
        let gathered = self.node.gather_liveness().await;
        let expected = |cluster: Option<&ClusterName>| trusted::expected_digest(&bundle, cluster);
        let observed = RotationProgress {
            state,
            liveness: &gathered.merged,
            reports: &gathered.members,
            expected_ca_digest: &expected,
            can_sign: signer.is_valid(now()),
            now: now(),
        };
        status.waiting_for = observed.waiting_for(cluster, rotation.since);
        status.waiting_for.extend(gathered.warnings);
        Ok(status)
    }

    /// Maps each sealed CA key to the same key sealed with `key`.
    fn reseal_ca_keys(&self, state: &State, key: &SealKey) -> ApiResult<BTreeMap<String, String>> {
        let next = crate::authority::CertAuthority::new(key.clone(), Duration::ZERO);
        let mut keys = BTreeMap::new();
        for (cluster, authority) in state.all_cas() {
            let domain = domain_of(cluster);
            for issuer in authority.all() {
                let opened = self.node.authority.unseal_key(&domain, issuer)?;
                let sealed = next.seal(&domain, &opened, None)?;
                keys.insert(issuer.sealed_key.clone(), sealed.sealed_key);
            }
        }
        Ok(keys)
    }
}

pub(super) async fn add_seal_key(node: &Node, key: SealKey) -> ApiResult<()> {
    // Promoting a key deletes the others, so finish the previous rotation's promotion first.
    node.read_barrier().await?;
    let keys = node.authority.keys();
    let promoted = keys.promote(node.store.read().sealing_key_id());
    promoted.and_then(|()| keys.add_pending(key)).map_err(|error| internal_error(&error))
}

fn domain_cas<'a>(state: &'a State, cluster: Option<&ClusterName>) -> ApiResult<DomainCas<'a>> {
    state.cas(cluster).ok_or_else(|| missing_ca(cluster))
}

fn internal_error(error: &dyn std::error::Error) -> Problem {
    Problem::new(Code::Internal, Chain(error).to_string())
}

/// Rejects a CA outside its validity period, which would block all renewals. A certificate that
/// cannot be parsed is rejected elsewhere.
fn check_validity_period(certificate: &[u8]) -> ApiResult<()> {
    let Some(ca) = TrustAnchor::parse(certificate).ok().filter(|ca| !ca.is_valid(now())) else {
        return Ok(());
    };
    let from = ca.not_before();
    let to = ca.not_after();
    let text = format!("the new CA is valid from {from} to {to}, and it is {}", now());
    Err(Problem::new(Code::Invalid, text))
}

/// The first certificate of `pem` (DER), if components would accept what it signs with `key`.
fn verify_imported_ca(pem: &str, key: &[u8], domain: &TrustDomain) -> ApiResult<Vec<u8>> {
    if let Ok(der) = CertificateDer::from_pem_slice(pem.as_bytes()) {
        let hint = "have the request signed again, with other dates";
        check_validity_period(&der)
            .map_err(|refusal| refusal.with_field("certificate").with_hint(hint))?;
    }
    let tried = || -> anyhow::Result<Vec<u8>> {
        let der = CertificateDer::from_pem_slice(pem.as_bytes());
        let der = der.map_err(|_| anyhow::anyhow!("it holds no certificate in PEM"))?;
        let mut anchors = TrustBundle::default();
        anchors.insert(domain, &der)?;
        let id = SpiffeId::component(domain, Role::Agent, &"trial".parse()?);
        let issuer = Issuer::from_parts(&der, key)?;
        let request = KeyRequest::new()?;
        let chain =
            issuer.sign(request.csr(), &id, random_bytes()?, Duration::from_secs(60), now())?;
        let chain: Vec<CertificateDer<'_>> = chain.into_iter().map(Into::into).collect();
        peer::verify(&chain, &anchors, &ExpectedPeer::Anyone, now())?;
        Ok(der.to_vec())
    };
    tried().map_err(|error| {
        let hint = format!(
            "sign the request with its extensions: CA:TRUE, keyCertSign, URI:spiffe://{domain}; \
             name constraints must allow that URI, and the certificate must come first in the file"
        );
        Problem::new(Code::Invalid, format!("the certificate cannot be used: {error:#}"))
            .with_field("certificate")
            .with_hint(hint)
    })
}
