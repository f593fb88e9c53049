"""Many watches on few HTTP/2 connections."""

import os
import socket
from collections.abc import Iterator

import pytest
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.events import ConnectionTerminated, ResponseReceived

from harness.federation import Federation
from harness.processes import wait_for
from networks.sites import internet

pytestmark = pytest.mark.slow


@pytest.fixture
def federation(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Federation]:
    with internet(tmp_path_factory.mktemp("watches"), os.environ["RIALTO"]) as started:
        yield started


def open_watches(federation: Federation, count: int, cancelled: int = 0) -> socket.socket:
    """Sends all requests and cancellations in one write, and waits for the responses."""
    token = (federation.directory / "admin.token").read_text().strip()
    headers = [(":method", "GET"), (":scheme", "http"), (":authority", "rialto")]
    headers += [(":path", "/api/v1/workspaces?watch=true"), ("authorization", f"Bearer {token}")]
    client = H2Connection()
    client.initiate_connection()
    for number in range(cancelled + count):
        stream = client.get_next_available_stream_id()
        client.send_headers(stream, headers, end_stream=True)
        if number < cancelled:
            client.reset_stream(stream, ErrorCodes.CANCEL)
    connection = socket.create_connection((federation.host, 7601), 30)
    federation.stack.enter_context(connection)
    while count:
        connection.sendall(client.data_to_send())
        received = connection.recv(65536)
        assert received, "the node has closed the connection"
        for event in client.receive_data(received):
            assert not isinstance(event, ConnectionTerminated), event
            if isinstance(event, ResponseReceived):
                assert (b":status", b"200") in event.headers
                count -= 1
    return connection


def test_cancelled_requests_do_not_close_their_connection(federation: Federation) -> None:
    open_watches(federation, 1, cancelled=100)


def test_check_warns_while_a_node_refuses_new_watches(federation: Federation) -> None:
    warning = "1000 are open, so new ones are refused"
    connections = [open_watches(federation, 200) for _ in range(5)]
    assert warning in federation.rialto("check")
    connections[0].close()
    wait_for("the warning to end", lambda: warning not in federation.rialto("check"))
