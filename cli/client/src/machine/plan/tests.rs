use expect_test::{Expect, expect};

use super::*;

fn machine() -> MachineState {
    MachineState {
        has_workloads: false,
        is_host: false,
        program: "/usr/bin/rialto".into(),
        has_systemd: true,
        has_resolved: true,
        has_global_dns: false,
        has_package: true,
        has_user: true,
        has_environment_file: false,
        resolv_conf: "nameserver 10.0.0.2\n".into(),
        registry: None,
    }
}

fn check(plan: &MachinePlan, expect: &Expect) {
    expect.assert_eq(&format!("plan:\n{}", show(plan)));
}

/// What a plan writes into a file.
fn written(plan: &MachinePlan, file: &str) -> Option<String> {
    plan.iter().find_map(|(step, _)| match step {
        PlanStep::Write { path, text, .. } if *path == file => Some(text.clone()),
        PlanStep::Run(_) | PlanStep::Try(_) | PlanStep::Write { .. } | PlanStep::Remove(_) => None,
    })
}

fn joined(machine: &MachineState, dns_port: u16) -> MachinePlan {
    let address = "203.0.113.20".parse().expect("an address");
    let reached = NodeAddresses {
        membership: Default::default(),
        name: "vm-1".parse().expect("a name"),
        address,
        dns_port,
        outbound_only: false,
    };
    join(machine, &reached, "rialto1.token", None)
}

#[test]
fn a_machine_behind_a_proxy_advertises_nothing_and_keeps_the_password_private() {
    let (name, address) = ("vm-1".parse().expect("a name"), [0, 0, 0, 0].into());
    let hidden = NodeAddresses {
        membership: Default::default(),
        name,
        address,
        dns_port: 53,
        outbound_only: true,
    };
    let plan = join(&machine(), &hidden, "rialto1.token", Some("http://me:a\"b@proxy:3128"));
    let config = written(&plan, NODE_CONFIG).expect("a configuration");
    assert!(
        config.contains("    outboundOnly: true\n") && !config.contains("advertise"),
        "{config}"
    );
    let text = "RIALTO_PROXY=\"http://me:a\\\"b@proxy:3128\"\n".to_owned();
    let step = PlanStep::Write { path: ENVIRONMENT_FILE, text, is_secret: true };
    assert!(plan.iter().any(|(planned, _)| *planned == step) && !show(&plan).contains("me:a"));
    let left = leave(&MachineState { has_environment_file: true, ..machine() });
    assert!(left.iter().any(|(step, _)| *step == PlanStep::Remove(ENVIRONMENT_FILE)));
}

#[test]
fn a_machine_with_the_package_needs_only_config_start_and_dns() {
    check(
        &joined(&machine(), 53),
        &expect![[r#"
            plan:
              write   /etc/rialto/join.token  (valid once)
              write   /etc/rialto/node.yaml  (other clusters reach it at 203.0.113.20, port 9443)
              write   /etc/rialto/fleet.yaml  (this machine's services: none yet)
              run     systemctl enable --now rialto-node  (now and after each boot)
              write   /etc/systemd/resolved.conf.d/rialto.conf  (resolves names of other clusters here, all others as before)
              run     systemctl restart systemd-resolved
        "#]],
    );
    check(
        &leave(&MachineState { registry: Some(EMPTY_REGISTRY.into()), ..machine() }),
        &expect![[r#"
            plan:
              remove  /etc/systemd/resolved.conf.d/rialto.conf
              run     systemctl restart systemd-resolved
              run     systemctl disable --now rialto-node  (open connections end first)
              run     ip route del local 246.0.0.0/16 dev lo
              run     ip -6 route del local fd52:6961:6c74:6f00::/64 dev lo
              remove  /etc/rialto/join.token
              remove  /etc/rialto/node.yaml
              remove  /etc/rialto/fleet.yaml
              run     rm -rf /var/lib/rialto/agent  (with its identity)
              run     rm -rf /var/lib/rialto/gateway
              run     rm -rf /var/lib/rialto/dns
        "#]],
    );
}

#[test]
fn a_machine_with_the_binary_alone_gets_user_and_unit() {
    let program = "/opt/rialto".to_owned();
    let machine = MachineState { program, has_package: false, has_user: false, ..machine() };
    let plan = joined(&machine, 53);
    check(
        &plan,
        &expect![[r#"
            plan:
              run     useradd --system --home-dir /var/lib/rialto --shell /usr/sbin/nologin rialto  (the user that the components run as)
              write   /etc/rialto/join.token  (valid once)
              write   /etc/rialto/node.yaml  (other clusters reach it at 203.0.113.20, port 9443)
              write   /etc/rialto/fleet.yaml  (this machine's services: none yet)
              run     install -D -m 0755 /opt/rialto /usr/local/lib/rialto/rialto  (where the unit finds it)
              write   /etc/systemd/system/rialto-node.service  (agent, gateway and DNS proxy, and the routes to virtual IPs)
              run     systemctl daemon-reload
              run     systemctl enable --now rialto-node  (now and after each boot)
              write   /etc/systemd/resolved.conf.d/rialto.conf  (resolves names of other clusters here, all others as before)
              run     systemctl restart systemd-resolved
        "#]],
    );
    assert!(
        written(&plan, UNIT)
            .expect("a unit")
            .contains(&format!("\nExecStart={PROGRAM} node --config"))
    );
    check(
        &leave(&machine),
        &expect![[r#"
            plan:
              remove  /etc/systemd/resolved.conf.d/rialto.conf
              run     systemctl restart systemd-resolved
              run     systemctl disable --now rialto-node  (open connections end first)
              remove  /etc/systemd/system/rialto-node.service
              remove  /usr/local/lib/rialto/rialto
              run     systemctl daemon-reload
              run     ip route del local 246.0.0.0/16 dev lo
              run     ip -6 route del local fd52:6961:6c74:6f00::/64 dev lo
              remove  /etc/rialto/join.token
              remove  /etc/rialto/node.yaml
              run     rm -rf /var/lib/rialto/agent  (with its identity)
              run     rm -rf /var/lib/rialto/gateway
              run     rm -rf /var/lib/rialto/dns
        "#]],
    );
}

#[test]
fn the_plan_works_without_systemd_and_restores_the_resolvers() {
    let before = MachineState { has_systemd: false, has_resolved: false, ..machine() };
    let plan = joined(&before, 53);
    check(
        &plan,
        &expect![[r#"
            plan:
              write   /etc/rialto/join.token  (valid once)
              write   /etc/rialto/node.yaml  (other clusters reach it at 203.0.113.20, port 9443)
              write   /etc/rialto/fleet.yaml  (this machine's services: none yet)
              run     install -d -o rialto -g rialto -m 0700 /var/lib/rialto /run/rialto
              run     ip route replace local 246.0.0.0/16 dev lo  (the route to other clusters' services)
              run     ip -6 route replace local fd52:6961:6c74:6f00::/64 dev lo  (the route to other clusters' services)
              write   /etc/resolv.conf  (queries come here first; other names are forwarded)
        "#]],
    );
    let text = |plan: &MachinePlan| written(plan, RESOLV_CONF);
    let resolv_conf = text(&plan).expect("it is written");
    assert_eq!(resolv_conf, "nameserver 127.0.0.1 # Rialto\nnameserver 10.0.0.2\n");
    let after = MachineState { resolv_conf, ..before.clone() };
    assert_eq!(text(&leave(&after)), Some(before.resolv_conf));
    assert_eq!(text(&joined(&after, 53)), None, "once is enough");
    assert_eq!(text(&joined(&machine(), 5353)), None, "the file has no place for a port");
}

#[test]
fn name_servers_are_not_rotated_while_the_machine_is_a_member() {
    let original = "nameserver 10.0.0.2\noptions rotate timeout:1\nsearch example\n";
    let before = MachineState { has_resolved: false, resolv_conf: original.into(), ..machine() };
    let resolv_conf = written(&joined(&before, 53), RESOLV_CONF).expect("it is written");
    let options = Vec::from_iter(resolv_conf.lines().filter(|it| it.starts_with("options")));
    assert_eq!(options, ["options timeout:1"]);
    let after = MachineState { resolv_conf, ..before };
    assert_eq!(written(&leave(&after), RESOLV_CONF).as_deref(), Some(original));
}

#[test]
fn an_existing_registry_file_is_preserved() {
    let machine = MachineState { registry: Some("services: [theirs]".into()), ..machine() };
    for plan in [joined(&machine, 53), leave(&machine)] {
        assert!(!show(&plan).contains(PATHS.registry));
    }
}

#[test]
fn a_hand_written_resolver_list_is_left_alone() {
    let machine = MachineState { has_global_dns: true, ..machine() };
    let plan = joined(&machine, 53);
    assert_eq!((written(&plan, RESOLVED_DROP_IN), written(&plan, RESOLV_CONF)), (None, None));
    for (settings, expect) in [
        ("[Resolve]\nDNS=192.0.2.53\n", true),
        ("[Resolve]\n DNS = 192.0.2.53\r\n", true),
        ("[Resolve]\n#DNS=192.0.2.53\nDNS=\nDNSSEC=no\nFallbackDNS=192.0.2.53\n", false),
    ] {
        assert_eq!(has_dns_servers(settings), expect, "{settings}");
    }
}
