use rialto_types::edge::EdgeTable;
use rialto_types::id::GatewayName;

use super::*;

const GATEWAY: &str = "
kind: Gateway
metadata: {name: public, namespace: shop}
spec:
  gatewayClassName: rialto
  listeners:
  - {name: https, port: 8443, protocol: HTTPS, tls: {certificateRefs: [{name: shop}]}}
";
const ROUTE: &str = "
kind: HTTPRoute
metadata: {name: web, namespace: shop}
spec:
  parentRefs: [{name: public}]
  rules:
  - backendRefs: [{group: multicluster.x-k8s.io, kind: ServiceImport, name: web, port: 80}]
";

#[test]
fn a_bad_file_keeps_its_last_valid_objects_and_a_deleted_one_does_not() {
    let mut machine = Machine::new();
    machine.write("gateway.yaml", GATEWAY);
    machine.write("route.yml", ROUTE);
    let table = machine.table().expect("a table");
    assert_eq!(table.rules.len(), 1);
    assert_eq!(table.listeners[0].certificates[0].key, Path::new("/tls/shop/shop/tls.key"));
    assert_eq!(machine.problems(), "");

    for (bad, expected) in [
        (ROUTE.replace("backendRefs", "backends"), "HTTPRoute shop/web: `spec.rules[0]"),
        (ROUTE.replace("HTTPRoute", "Ingress"), "`kind`: expected Gateway"),
        (format!("{ROUTE}---{ROUTE}"), "defined twice"),
        ("kind: [".into(), "route.yml:1:"),
        ("[".repeat(99) + &"]".repeat(99), "nested more than"),
        (String::new(), "route.yml: "),
    ] {
        machine.write("route.yml", &bad);
        assert_eq!(machine.table(), Some(table.clone()), "{bad}");
        assert!(machine.problems().contains(expected), "{}", machine.problems());
    }

    std::fs::remove_file(machine.root.path().join("route.yml")).expect("it exists");
    machine.write(".route.yaml", ROUTE);
    assert_eq!(machine.table().expect("a table").rules.len(), 0);
    assert_eq!(machine.problems(), "");
}

#[test]
fn an_agent_that_starts_with_a_bad_file_publishes_nothing() {
    let mut machine = Machine::new();
    machine.write("route.yaml", "kind: [");
    machine.write("gateway.yaml", GATEWAY);
    assert!(machine.files.tables.borrow().is_none());
    machine.write("route.yaml", ROUTE);
    assert_eq!(machine.table().expect("a table").rules.len(), 1);
}

#[test]
fn failed_conditions_become_findings() {
    let mut machine = Machine::new();
    machine.write("route.yaml", ROUTE);
    assert!(machine.problems().contains("none of its parents"), "{}", machine.problems());
    machine.write("gateway.yaml", &GATEWAY.replace("[{name: shop}]", "[{name: ../bank/shop}]"));
    assert!(machine.problems().contains("InvalidCertificateRef"), "{}", machine.problems());
    assert_eq!(machine.table().expect("a table").listeners[0].certificates, []);
}

#[test]
fn a_new_route_displaces_no_older_one_after_an_edit_or_a_restart() {
    let mut machine = Machine::new();
    let assert_older_wins = |machine: &Machine| {
        let found = machine.files.findings.borrow()[0].clone();
        assert_eq!(
            (found.about.as_str(), found.level),
            ("GRPCRoute shop/api", FindingLevel::Failed)
        );
        assert_eq!(found.owner, Some(FindingOwner::Namespace("shop".parse().expect("a name"))));
    };
    machine.write("gateway.yaml", GATEWAY);
    machine.write("web.yaml", ROUTE);
    machine.write("api.yaml", &ROUTE.replace("HTTPRoute", "GRPCRoute").replace("web", "api"));
    assert_older_wins(&machine);

    std::fs::remove_file(machine.root.path().join("web.yaml")).expect("it exists");
    machine.write(".web.yaml", ROUTE);
    let stored = serde_json::to_string(&machine.directory.ages).expect("JSON");
    let ages = serde_json::from_str(&stored).expect("the ages");
    machine.directory = Directory { ages, ..Directory::default() };
    machine.write("moved.yaml", &ROUTE.replace("80", "81"));
    assert_older_wins(&machine);
}

#[test]
fn listeners_in_conflict_are_failures() {
    let mut machine = Machine::new();
    machine.write("gateway.yaml", &format!("{GATEWAY}  - {{name: b, port: 8443, protocol: TCP}}"));
    let levels: Vec<_> = machine.files.findings.borrow().iter().map(|it| it.level).collect();
    assert_eq!(levels, [FindingLevel::Failed; 3], "{}", machine.problems());
}

struct Machine {
    root: tempfile::TempDir,
    directory: Directory,
    files: EdgeFiles,
}

impl Machine {
    fn new() -> Self {
        let root = tempfile::tempdir().expect("a directory");
        let files = EdgeFiles {
            config: EdgeFilesConfig { objects: root.path().into(), certificates: "/tls".into() },
            services: watch::channel(Some(Arc::default())).1,
            tables: watch::Sender::default(),
            findings: watch::Sender::default(),
            inventory: InventorySender::default(),
        };
        Self { root, directory: Directory::default(), files }
    }

    fn write(&mut self, name: &str, text: &str) {
        std::fs::write(self.root.path().join(name), text).expect("a file");
        assert!(self.directory.poll(self.root.path()), "{name} changed");
        self.files.publish(&mut self.directory);
    }

    fn table(&self) -> Option<Arc<EdgeTable>> {
        let name: GatewayName = "shop/public".parse().expect("a name");
        let tables = self.files.tables.borrow().clone()?;
        tables.get(&name).cloned().flatten()
    }

    fn problems(&self) -> String {
        self.files.findings.borrow().iter().map(|finding| finding.text.as_str()).collect()
    }
}
