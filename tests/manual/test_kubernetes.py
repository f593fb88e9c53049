"""Follows the Kubernetes quick start on two clusters of kubebox, and then the pages that need it.

`make test-manual-kubernetes` runs this file. Its last tests remove `east`, and join it again.
"""

import os
import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from harness.processes import wait_for
from manual.pages import ROOT
from manual.reader import Reader, Terminal

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif("GATEWAY_API" not in os.environ, reason="run `make test-manual-kubernetes`"),
]

KUBEBOX = ROOT / "tests/kubebox/kubebox"
EAST_NODE = "172.30.1.2"
EXPORT = "{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: web}}"


def checkout(directory: Path) -> Terminal:
    """A terminal in a checkout with the release files. Its current context will be `east`."""
    programs = Path(os.environ.get("KUBEBOX_DIR", "/var/tmp/kubebox"))
    assert not any((programs / it).exists() for it in ("east", "west")), "kubebox is in use"
    shutil.copytree(ROOT / "deploy", directory / "deploy", ignore=shutil.ignore_patterns("target"))
    (directory / "bin").mkdir()
    (directory / "bin/rialto").symlink_to(os.environ["RIALTO"])
    (directory / "bin/kind").symlink_to(ROOT / "tests/manual/programs/kind.sh")
    packaging = dict(os.environ, WITHOUT_PAGE="1", DPKG_DEB_COMPRESSOR_LEVEL="0")
    Terminal(directory, packaging).run(f'{ROOT}/deploy/release/dist.sh "$RIALTO" dist')
    environment = {
        "PATH": f"{directory}/bin:{programs}/programs/bin:{os.environ['PATH']}",
        "HOME": str(directory),
        "KUBECONFIG": f"{directory}/east.kubeconfig:{directory}/west.kubeconfig",
        "KUBEBOX": str(KUBEBOX),
        "KUBEBOX_DIR": str(programs),
    }
    return Terminal(directory, environment)


@contextmanager
def quick_start(terminal: Terminal) -> Iterator[None]:
    page = Reader("quickstart-kubernetes.md", terminal)
    try:
        page.run_together("kind create")
        page.run_together("kind load")
        page.run("helm install", "logs statefulset")
        with page.start("port-forward"):
            terminal.wait("rialto status --token-file admin.token")
            page.run_together("rialto join")
            # Two of the page's next steps, which the task pages rely on.
            terminal.run("export RIALTO_TOKEN_FILE=$HOME/admin.token")
            terminal.run("rialto install dns --context kind-west --wait 0s")
            page.run("install dns", "hello.yaml", "create namespace", "run client")
            yield
    finally:
        page.run("kind delete")
    page.run("rm admin.token")


@pytest.fixture(scope="module")
def terminal(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Terminal]:
    terminal = checkout(tmp_path_factory.mktemp("kubernetes"))
    with quick_start(terminal):
        crds = os.environ["GATEWAY_API"]
        for cluster in ("east", "west"):
            terminal.run(f"kubectl --context {cluster} apply --server-side -f {crds}")
        yield terminal


def test_gitops(terminal: Terminal) -> None:
    page = Reader("tasks/gitops.md", terminal)
    terminal.save("grant.yaml", page.block("# grant.yaml"))
    page.run("rialto apply", "apply -k")
    page.wait("get rialto")
    page.wait("exec buyer", has="version 1")
    page.values = {"exec buyer": "exec guest"}
    page.wait("exec buyer", has=" 403 ")
    page.run_together("delete -k")
    page.run("rialto delete")


def test_ingress(terminal: Terminal) -> None:
    traefik = shutil.which("traefik") or pytest.skip("needs a statically linked Traefik 3")
    terminal.run(f"""
        {ROOT}/tests/kubernetes/traefik.sh {traefik} east | kubectl apply -f -
        kubectl --namespace ingress label pod traefik app=traefik
        kubectl --namespace ingress create service nodeport traefik --tcp 8000 --node-port 30080""")
    page = Reader("tasks/ingress.md", terminal, {"ADDRESS-OF-THE-CONTROLLER": f"{EAST_NODE}:30080"})
    page.run("kubectl apply")
    page.wait("curl", has="hello from west")
    terminal.run("kubectl delete -f deploy/examples/kubernetes/ingress.yaml")
    page.wait("curl", has="404")

    assert f"name: {page.run('get services')}," in page.block("kind: Ingress")
    terminal.save("ingress.yaml", page.block("kind: Ingress"))
    policy = (ROOT / "deploy/examples/kubernetes/access-policy.yaml").read_text()
    terminal.save("buyers.yaml", policy)
    terminal.run("kubectl apply -f ingress.yaml; rialto apply -f buyers.yaml --wait")
    page.wait("curl", has="RIA")
    terminal.save("buyers.yaml", policy + re.sub("(?m)^(?=.)", "  ", page.block("- from:")))
    terminal.run("rialto apply -f buyers.yaml --wait")
    page.wait("curl", has="hello from west")
    page.wait("rialto explain", has="west")
    terminal.run("kubectl delete -f ingress.yaml; rialto delete -f buyers.yaml")


def test_direct_calls(terminal: Terminal) -> None:
    page = Reader("tasks/direct-calls.md", terminal)
    bank = "kubectl --namespace bank"
    terminal.run("kubectl create namespace bank")
    terminal.wait(f"{bank} run ledger --image busybox:1 --command -- httpd -f -p 8080")
    terminal.run(f"{bank} expose pod ledger --port 8080")
    page.run("helm upgrade")
    terminal.save("ledger.yaml", page.block("annotations:"))
    terminal.run(f"kubectl apply -f ledger.yaml; {bank} wait pod/ledger --for condition=Ready")
    page.values = {
        "10.241.0.9": terminal.run(f"{bank} get pod ledger -o jsonpath={{.status.podIP}}")
    }

    def enforce_and_describe() -> str:
        # kubebox has no network plugin that enforces NetworkPolicies.
        terminal.run(f"""
            kubectl get namespaces,pods,networkpolicies --all-namespaces -o json |
              python3 {ROOT}/tests/kubernetes/network_policies.py |
              nsenter --net=/run/netns/east nft -f -""")
        return page.run("rialto describe")

    wait_for("closed direct calls", enforce_and_describe)
    terminal.run("kubectl delete -f ledger.yaml")
    terminal.wait(f"{bank} get networkpolicies", "No resources")
    terminal.run("nsenter --net=/run/netns/east nft delete table ip policies")


def test_edge_gateway(terminal: Terminal) -> None:
    terminal.run(f"""
        openssl req -x509 -newkey rsa:2048 -nodes -keyout tls.key -out tls.crt \
          -subj /CN=shop -addext subjectAltName=DNS:shop.example.com
        west='kubectl --context west --namespace shop'
        $west expose deployment hello --name web --port 80 --target-port 8080
        $west patch service web --patch '{{"spec": {{"ports": [{{"port": 80, "name": "http"}}]}}}}'
        echo '{EXPORT}' | $west apply -f -""")
    page = Reader("tasks/edge-gateway.md", terminal, {"curl ": "curl --cacert tls.crt "})
    terminal.save("edge.yaml", page.block("kind: Gateway"))
    page.run("edge.enabled=true", "create secret", "kubectl apply", "shop wait")
    page.values["ADDRESS"] = page.run("shop get gateway").splitlines()[1].split()[2]
    page.wait("describe httproute", has="Accepted")
    page.wait("rialto explain", has="shop/web")
    page.wait("curl --resolve", has="hello from west")
    page.run("kubectl delete -f", "edge.enabled=false")


def test_xds(terminal: Terminal) -> None:
    page = Reader("tasks/xds.md", terminal)
    page.run("helm upgrade")
    assert "9911" in terminal.run("kubectl --namespace rialto get service rialto-dns")


def test_rotate_admin_token(terminal: Terminal) -> None:
    page = Reader("tasks/rotate-admin-token.md", terminal)
    page.run("token replace", "export ", "create secret")
    secret = "kubectl --namespace rialto-bridge get secret rialto-admin -o jsonpath={.data.token}"
    terminal.run(f"{secret} | base64 --decode | cmp - new.token")


def test_uninstall(terminal: Terminal) -> None:
    page = Reader("tasks/uninstall.md", terminal)
    page.run("uninstall kubernetes")
    assert "east" not in page.run("get clusters")


def test_join_from_git(terminal: Terminal) -> None:
    # The quick start's image and node port stand in for a registry and a load balancer.
    options = "--values deploy/examples/kind/values.yaml"
    options += " --set 'gateway.advertise={east-control-plane:30443}'"
    values = {"--set image.repository=registry.example.net/rialto": options}
    page = Reader("tasks/join-from-git.md", terminal, values)
    terminal.run("kubectl delete namespace rialto --ignore-not-found")
    page.run("helm template", "create namespace", "--secret", "apply -f rialto.yaml")
    page.run("install dns", "rollout status")
    page.wait("rialto check")
    terminal.wait("rialto explain --from shop/default@east --to shop/hello", "west")
    page.run("rialto drain", "delete -f rialto.yaml", "uninstall kubernetes")
    assert "east" not in terminal.run("rialto get clusters")
