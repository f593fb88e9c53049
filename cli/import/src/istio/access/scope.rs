//! The services and Gateways that a policy's selector stands for.

use crate::input::{Field, Labels, Object};
use crate::inventory::{Coverage, ServiceKey, conflicts, is_subset};
use crate::istio::mesh::{IstioGateway, Mesh};
use crate::output::Output;

pub(super) struct Scope<'a> {
    pub(super) object: &'a Object<'a>,
    pub(super) selector: Labels,
    /// The services of `targetRefs`, which replace the selector.
    services: Vec<String>,
    /// It may select anything in its namespace, as a policy of a waypoint does.
    is_uncertain: bool,
    pub(super) is_in_root: bool,
    /// A waypoint or gateway enforces it, and not the pods.
    pub(super) has_targets: bool,
}

impl<'a> Scope<'a> {
    pub(super) fn read(object: &'a Object<'a>, labels: Field<'a>, mesh: &Mesh<'_>) -> Self {
        let spec = object.spec();
        let selector = labels.labels();
        let mut is_uncertain = !labels.is_clean() || !spec.get("selector").is_clean();
        let single = Some(spec.get("targetRef")).filter(|it| it.exists());
        let mut services = Vec::new();
        let targets: Vec<_> = spec.get("targetRefs").items().into_iter().chain(single).collect();
        for target in &targets {
            target.get("group").accept();
            match (target.get("kind").text().as_deref(), target.get("name").text()) {
                (Some("Service"), Some(name)) => services.push(name),
                _ => {
                    target.approximate("stands for every service of the namespace");
                    is_uncertain = true;
                }
            }
        }
        let is_in_root = object.namespace == mesh.options.root_namespace.as_str();
        if selector.is_empty() && services.is_empty() {
            spec.approximate("has no selector, but covers only the services of the input");
        }
        Self {
            object,
            selector,
            services,
            is_uncertain,
            is_in_root,
            has_targets: !targets.is_empty(),
        }
    }

    pub(super) fn coverage(&self, service: &ServiceKey, mesh: &Mesh<'_>) -> Coverage {
        let is_own = service.namespace == self.object.namespace;
        if !is_own && !self.is_in_root {
            return Coverage::None;
        }
        if self.is_uncertain {
            return Coverage::Partial;
        }
        if self.services.is_empty() {
            let coverage = mesh.inventory.coverage(service, &self.selector);
            // An application's Service in another namespace does not lead to a gateway's pods.
            let is_for_gateway = !is_own && mesh.gateways.iter().any(|it| self.names(it));
            let is_unrelated = coverage == Coverage::Partial && is_for_gateway;
            return if is_unrelated { Coverage::None } else { coverage };
        }
        if is_own && self.services.contains(&service.name) { Coverage::All } else { Coverage::None }
    }

    pub(super) fn report_partial(&self, service: &ServiceKey, is_closed: bool, mesh: &Mesh<'_>) {
        if self.coverage(service, mesh) != Coverage::Partial {
            return;
        }
        let effect = if is_closed { "allows nobody there" } else { "applies to all" };
        let selector = self.object.spec().get("selector");
        let field = if selector.exists() { selector } else { self.object.spec() };
        let doubt = format!("the input does not show that it selects every pod of `{service}`");
        field.approximate(format!("{doubt}, so it {effect}"));
    }

    /// Keeps the Gateways whose pods the policy may select from being written.
    pub(super) fn guard(&self, mesh: &Mesh<'_>, output: &mut Output) {
        let gateways: Vec<_> = mesh.gateways.iter().filter(|it| self.selects(it, mesh)).collect();
        for gateway in &gateways {
            gateway.object.root.get("kind").refuse(format!(
                "is not written, because {} may restrict its clients; write it with client rules",
                self.object.title()
            ));
        }
        if !gateways.iter().any(|it| self.names(it)) {
            self.require_services(mesh, output);
        }
    }

    /// Fails the conversion if the input does not show what the policy protects.
    pub(super) fn require_services(&self, mesh: &Mesh<'_>, output: &mut Output) {
        if self.coverages(mesh).iter().any(|coverage| *coverage != Coverage::None) {
            return;
        }
        let spec = self.object.spec();
        if mesh.options.has_all_services {
            return spec.approximate("selects no Service, so no AccessPolicy is written");
        }
        let field = if spec.exists() { spec } else { self.object.root };
        field.refuse("selects no Service of the input");
        output.report.errors.push(format!(
            "{} selects no Service of the input, so its services would stay open; add the output \
             of `kubectl get services,deployments --all-namespaces -o yaml`, or remove the policy \
             if its pods have no Service",
            self.object.title()
        ));
    }

    fn coverages(&self, mesh: &Mesh<'_>) -> Vec<Coverage> {
        let defined = mesh.inventory.services.iter().filter(|(_, it)| it.is_defined);
        defined.map(|(key, _)| self.coverage(key, mesh)).collect()
    }

    fn names(&self, gateway: &IstioGateway<'_>) -> bool {
        !gateway.selector.is_empty() && is_subset(&gateway.selector, &self.selector)
    }

    fn selects(&self, gateway: &IstioGateway<'_>, mesh: &Mesh<'_>) -> bool {
        let selects_pods = self.services.is_empty() || self.is_uncertain;
        if !selects_pods || conflicts(&self.selector, &gateway.selector) {
            return false;
        }
        let own = &self.object.namespace;
        let pods = gateway_pods(gateway, mesh);
        if !pods.is_empty() {
            return pods.iter().any(|(namespace, labels, is_whole)| {
                let may_match = is_subset(&self.selector, labels)
                    || !(*is_whole || conflicts(&self.selector, labels));
                (self.is_in_root || *namespace == own) && may_match
            });
        }
        // The input does not say where the Gateway's pods run.
        let has_service = self.coverages(mesh).contains(&Coverage::All);
        match self.selector.is_empty() {
            true => self.is_in_root || own.starts_with("istio") || !has_service,
            false => {
                !has_service || self.selector.keys().any(|it| gateway.selector.contains_key(it))
            }
        }
    }
}

/// The namespace and labels of a Gateway's pods, and whether those are all of their labels.
pub(in crate::istio) fn gateway_pods<'m>(
    gateway: &IstioGateway<'_>,
    mesh: &'m Mesh<'_>,
) -> Vec<(&'m String, &'m Labels, bool)> {
    let is_gateway = |pod: &(&String, &Labels, bool)| is_subset(&gateway.selector, pod.1);
    let workloads = mesh.inventory.workloads.iter().map(|it| (&it.0, &it.1, true));
    let pods: Vec<_> = workloads.filter(is_gateway).collect();
    let services =
        mesh.inventory.services.iter().map(|it| (&it.0.namespace, &it.1.selector, false));
    if pods.is_empty() { services.filter(is_gateway).collect() } else { pods }
}
