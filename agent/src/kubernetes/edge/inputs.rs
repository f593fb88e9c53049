//! Converts the cached objects to the inputs of compilation. Pure.

use std::collections::BTreeMap;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rialto_routing::edge::{self, EdgeInputs, SecretError};
use rialto_types::edge::{CertificateFiles, Gateway, ListenerSet, ObjectName, ReferenceGrant};
use rialto_types::finding::{Finding, FindingLevel, FindingOwner};
use rialto_types::text::plain_pem;
use rialto_wire::identity::host_cert;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::cache::{EdgeCache, EdgeKind, EdgeObject};
use super::manifest::CERTIFICATES_PATH;
use crate::edge::certificate_files;
use crate::kubernetes::statements::CONTROLLER;

pub(super) fn is_own_class(class: &EdgeObject) -> bool {
    class.spec["controllerName"] == CONTROLLER
}

/// The Gateways of Rialto's classes, except those that are being deleted. A running Gateway whose
/// class is missing stays, so that recreating a class does not give away a public address.
pub(super) fn own_gateways(cache: &EdgeCache) -> impl Iterator<Item = &EdgeObject> {
    cache.all(EdgeKind::Gateway).filter(move |gateway| {
        let class = gateway.spec["gatewayClassName"].as_str().unwrap_or_default();
        let class = cache.get(EdgeKind::GatewayClass, "", class);
        class.map_or_else(|| has_service(cache, gateway), is_own_class)
            && gateway.metadata.deletion_timestamp.is_none()
    })
}

fn has_service(cache: &EdgeCache, gateway: &EdgeObject) -> bool {
    let name = gateway.name().as_ref().and_then(ObjectName::as_gateway);
    name.is_some_and(|name| cache.owned(EdgeKind::Service, &name).is_some())
}

/// Everything but routes, services and imports.
pub(super) fn collect(cache: &EdgeCache) -> EdgeInputs {
    let grant = |it: &EdgeObject| ReferenceGrant::parse(it.name()?.namespace, &it.spec).ok();
    let grants: Vec<ReferenceGrant> =
        cache.all(EdgeKind::ReferenceGrant).filter_map(grant).collect();
    let gateways: Vec<Gateway> = own_gateways(cache).filter_map(parse_gateway).collect();
    let set = |it: &EdgeObject| ListenerSet::parse(it.meta()?, &it.spec).ok();
    let labels =
        |it: &EdgeObject| Some((it.metadata.name.parse().ok()?, it.metadata.labels.clone()));
    let data = |it: &EdgeObject| Some((it.name()?, it.data.clone()));
    let inputs = EdgeInputs {
        gateways,
        grants,
        listener_sets: cache.all(EdgeKind::ListenerSet).filter_map(set).collect(),
        namespaces: cache.all(EdgeKind::Namespace).filter_map(labels).collect(),
        config_maps: cache.all(EdgeKind::ConfigMap).filter_map(data).collect(),
        ..EdgeInputs::default()
    };
    let mut secrets: BTreeMap<ObjectName, Result<CertificateFiles, SecretError>> = BTreeMap::new();
    for gateway in &inputs.gateways {
        let name = &gateway.meta.name;
        let own = edge::permitted_secrets(gateway, &inputs.grants);
        for secret in own.union(&edge::listener_set_secrets(gateway, &inputs)) {
            // A Secret that one Gateway can mount stays usable, whoever else refers to it.
            if matches!(secrets.get(secret), Some(Ok(_))) {
                continue;
            }
            let can_mount =
                secret.namespace == name.namespace || cache.reads_secrets_of(&name.namespace);
            // A ListenerSet's problem belongs in its own status, not in the Gateway's.
            let files = if can_mount || own.contains(secret) {
                secret_files(cache, secret, name)
            } else {
                Some(Err(not_copied(secret, name)))
            };
            secrets.extend(files.map(|files| (secret.clone(), files)));
        }
    }
    EdgeInputs { secrets, ..inputs }
}

/// The Gateways that are not compiled because of their names.
pub(super) fn unusable_names(cache: &EdgeCache) -> Vec<Finding> {
    let names = own_gateways(cache).filter_map(EdgeObject::name);
    let finding = |name: ObjectName| {
        Finding::new(
            &format!("Gateway {name}"),
            FindingLevel::Failed,
            ObjectName::UNUSABLE_FOR_GATEWAY,
        )
        .with_owner(FindingOwner::Namespace(name.namespace))
    };
    names.filter(|name| name.as_gateway().is_none()).map(finding).collect()
}

fn parse_gateway(object: &EdgeObject) -> Option<Gateway> {
    let meta = object.meta().filter(|meta| meta.name.as_gateway().is_some())?;
    Some(Gateway::parse(meta, &object.spec))
}

/// `None` if the Secret is known not to exist.
fn secret_files(
    cache: &EdgeCache,
    secret: &ObjectName,
    gateway: &ObjectName,
) -> Option<Result<CertificateFiles, SecretError>> {
    let checked = if cache.reads_secrets_of(&secret.namespace) {
        check_certificate(cache.get(EdgeKind::Secret, secret.namespace.as_str(), &secret.name)?)
    } else if secret.namespace == gateway.namespace {
        // The kubelet mounts it, and only the edge reads it.
        Ok(())
    } else {
        Err(not_copied(secret, gateway))
    };
    Some(checked.and_then(|()| certificate_files(Path::new(CERTIFICATES_PATH), secret)))
}

pub(super) fn not_copied(secret: &ObjectName, gateway: &ObjectName) -> SecretError {
    SecretError::NotCopied { secret: secret.clone(), gateway: gateway.clone() }
}

fn check_certificate(secret: &EdgeObject) -> Result<(), SecretError> {
    let field = |name: &str| {
        let bytes = secret.data.get(name).and_then(|text| STANDARD.decode(text).ok());
        plain_pem(&bytes.unwrap_or_default())
    };
    let chain = field("tls.crt");
    let chain = CertificateDer::pem_slice_iter(&chain).collect::<Result<Vec<_>, _>>().ok();
    let chain = chain.filter(|it| !it.is_empty()).ok_or(SecretError::Certificate)?;
    let key = PrivateKeyDer::from_pem_slice(&field("tls.key")).map_err(|_| SecretError::Key)?;
    host_cert::certified_key(chain, key).map_err(|_| SecretError::Mismatch)?;
    Ok(())
}
