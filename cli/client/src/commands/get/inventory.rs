//! `get endpoints`, `get gateways` and `get certificates`: what the control plane does not store.

use rialto_rest::client::RestClient;
use rialto_types::id::{GatewayName, Namespace};
use rialto_types::inventory::{
    CertificateKind, CertificateListItem, EdgeStatus, EndpointsQuery, GatewayListItem,
};
use rialto_types::object::Kind;
use rialto_wire::identity::now;

use crate::commands::selector::Selector;
use crate::commands::target;
use crate::failure::{CliError, Exit};
use crate::print::{self, OutputFormat, Printer, TextTable};

/// `name` is that of a service. The selector applies to the endpoints' own labels.
pub(super) async fn endpoints(
    client: &RestClient,
    (namespace, name): (Option<&Namespace>, Option<&str>),
    selector: Option<&Selector>,
    printer: &Printer,
) -> Result<(), CliError> {
    let key = name.map(|name| target::parse_key(Kind::Service, namespace, name)).transpose()?;
    let query = match key.clone() {
        Some(key) => EndpointsQuery { namespace: key.namespace, name: Some(key.name) },
        None => EndpointsQuery { namespace: namespace.cloned(), name: None },
    };
    let mut list = client.endpoints(&query).await?;
    if let Some(key) = key.filter(|_| list.items.is_empty()) {
        // Tells a typo from a service without endpoints.
        client.get(&key).await?;
    }
    list.items.retain(|it| selector.is_none_or(|selector| selector.matches(&it.labels.to_map())));
    print::warnings(&list.warnings);
    if list.items.is_empty() && printer.is_table() {
        print::note("no endpoints");
        return Ok(());
    }
    let headings =
        ["SERVICE", "CLUSTER", "ADDRESS", "PORTS", "STATUS", "ZONE", "HOSTNAME", "LABELS"];
    let count = headings.len() - if printer.format == OutputFormat::Wide { 0 } else { 2 };
    let mut table = TextTable::new(&headings[..count]);
    for endpoint in &list.items {
        let cells = [
            endpoint.service.to_string(),
            endpoint.cluster.to_string(),
            endpoint.address.to_string(),
            endpoint.ports.join(","),
            format!("{:?}", endpoint.status),
            endpoint.zone.as_ref().map(ToString::to_string).unwrap_or_default(),
            endpoint.hostname.as_ref().map(ToString::to_string).unwrap_or_default(),
            endpoint.labels.to_string(),
        ];
        table.add_row(cells[..count].to_vec());
    }
    printer.print_list(&list, list.items.iter().map(|it| it.address), |_| table.render())
}

/// `name` is `NAME` or `NAMESPACE/NAME`. A namespace also selects the Gateways of its routes.
pub(super) async fn gateways(
    client: &RestClient,
    namespace: Option<&Namespace>,
    name: Option<&str>,
    printer: &Printer,
) -> Result<(), CliError> {
    let mut list = client.gateways().await?;
    list.items.retain_mut(|GatewayListItem { gateway, routes, .. }| {
        let GatewayName { namespace: own, name: short } = &gateway.name;
        let is_in_namespace = namespace.is_none_or(|wanted| wanted == own);
        routes.retain(|route| is_in_namespace || Some(&route.namespace) == namespace);
        (is_in_namespace || !routes.is_empty())
            && name.is_none_or(|name| name == short.as_str() || name == gateway.name.to_string())
    });
    print::warnings(&list.warnings);
    if let Some(name) = name.filter(|_| list.items.is_empty()) {
        let text = format!("no agent reports a Gateway {name}");
        return Err(CliError::new(Exit::NotFound, text).with_hint("see `rialto get gateways`"));
    }
    if list.items.is_empty() && printer.is_table() {
        print::note("no Gateways; `rialto status` shows the gateways between clusters");
        return Ok(());
    }
    let names = list.items.iter().map(|item| &item.gateway.name);
    printer.print_list(&list, names, |_| render_gateways(&list.items))
}

fn render_gateways(items: &[GatewayListItem]) -> String {
    let mut gateways =
        TextTable::new(&["CLUSTER", "GATEWAY", "LISTENERS", "EDGES", "ROUTES", "STATUS"]);
    let mut routes = TextTable::new(&["CLUSTER", "GATEWAY", "LISTENER", "ROUTE", "STATUS"]);
    for item in items {
        let GatewayListItem { cluster, gateway, edges, .. } = item;
        gateways.add_row(vec![
            cluster.to_string(),
            gateway.name.to_string(),
            gateway.listeners.join(","),
            edges.to_string(),
            item.routes.len().to_string(),
            describe_status(gateway.status, gateway.problem.as_deref()),
        ]);
        for route in &item.routes {
            routes.add_row(vec![
                cluster.to_string(),
                gateway.name.to_string(),
                route.listener.clone().unwrap_or_default(),
                format!("{} {}/{}", route.kind, route.namespace, route.name),
                describe_status(route.status, route.problem.as_deref()),
            ]);
        }
    }
    match items.iter().all(|item| item.routes.is_empty()) {
        true => gateways.render(),
        false => format!("{}\n{}", gateways.render(), routes.render()),
    }
}

fn describe_status(status: EdgeStatus, problem: Option<&str>) -> String {
    problem.map_or_else(|| format!("{status:?}"), |problem| format!("{status:?} ({problem})"))
}

/// A namespace selects the certificates of its Gateways.
pub(super) async fn certificates(
    client: &RestClient,
    namespace: Option<&Namespace>,
    name: Option<&str>,
    printer: &Printer,
) -> Result<(), CliError> {
    let mut list = client.certificates().await?;
    list.items.retain(|CertificateListItem { certificate, .. }| {
        let own = certificate.gateway.as_ref().map(|gateway| &gateway.namespace);
        (namespace.is_none() || own == namespace) && name.is_none_or(|it| it == certificate.name)
    });
    print::warnings(&list.warnings);
    if let Some(name) = name.filter(|_| list.items.is_empty()) {
        let text = format!("there is no certificate {name}");
        return Err(CliError::new(Exit::NotFound, text).with_hint("see `rialto get certificates`"));
    }
    let headings = ["KIND", "CLUSTER", "NAME", "GATEWAY", "EXPIRES", "LEFT", "STATUS"];
    let (mut table, now) = (TextTable::new(&headings), now());
    for CertificateListItem { cluster, certificate, status } in &list.items {
        let kind = match certificate.kind {
            CertificateKind::Ca => "CA",
            CertificateKind::Listener => "Listener",
            CertificateKind::Component => "Component",
        };
        let left = certificate.not_after.filter(|end| *end > now).map(|end| now.age(end));
        table.add_row(vec![
            kind.into(),
            cluster.as_ref().map(ToString::to_string).unwrap_or_default(),
            certificate.name.clone(),
            certificate.gateway.as_ref().map(ToString::to_string).unwrap_or_default(),
            certificate.not_after.map(|end| end.to_string()).unwrap_or_default(),
            left.map(print::format_age).unwrap_or_default(),
            format!("{status:?}"),
        ]);
    }
    let names = list.items.iter().map(|item| &item.certificate.name);
    printer.print_list(&list, names, |_| table.render())
}
