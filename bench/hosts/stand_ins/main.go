// stand-ins TOKEN-FILE COUNT RANGE: hosts that do at the agents what a host proxy does, each with
// its own address, key and connections. They carry no calls.
package main

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log"
	random "math/rand/v2"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	heartbeatInterval = 2 * time.Second
	idleTimeout       = 7 * time.Second
	retryPauseMax     = 2 * time.Second
	hostsPerService   = 10
	port              = 9910
	reportFormat      = `{"port": %d, "services": {"tests/group-%d": {"export": true, "isUp": true,
		"ports": [[{"port": 8080, "appProtocol": "http"}, 8080]]}}}`
)

type joinToken struct {
	Name, Secret string
	Fleet        struct{ Agents []string }
}

type host struct {
	number      int
	address     net.IP
	certificate tls.Certificate
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: stand-ins TOKEN-FILE COUNT RANGE")
	}
	_, encoded, _ := strings.Cut(strings.TrimSpace(string(must(os.ReadFile(os.Args[1])))), ".")
	var token joinToken
	err := json.Unmarshal(must(base64.RawURLEncoding.DecodeString(encoded)), &token)
	if err != nil || len(token.Fleet.Agents) != 2 {
		log.Fatal("the token must be for the hosts of a fleet with two agents")
	}
	// Agents test that the port is open.
	listener := must(net.Listen("tcp", fmt.Sprintf(":%d", port)))
	var sessions sync.WaitGroup
	address := netip.MustParsePrefix(os.Args[3]).Addr()
	for number := range must(strconv.Atoi(os.Args[2])) {
		address = address.Next()
		sessions.Add(len(token.Fleet.Agents))
		go (&host{number: number, address: address.AsSlice()}).run(token, &sessions)
	}
	sessions.Wait()
	log.Print("all are ready")
	for {
		must(listener.Accept()).Close()
	}
}

func (h *host) run(token joinToken, sessions *sync.WaitGroup) {
	h.retry(func() error { return h.redeem(token) })
	for index, agent := range token.Fleet.Agents {
		followsNames := index == h.number%len(token.Fleet.Agents)
		ready := sync.OnceFunc(sessions.Done)
		go h.retry(func() error { return h.attend(agent, followsNames, ready) })
	}
}

func (h *host) retry(attempt func() error) {
	for err := attempt(); err != nil; err = attempt() {
		log.Printf("host %d is retrying: %v", h.number, err)
		time.Sleep(random.N(retryPauseMax))
	}
}

func (h *host) redeem(token joinToken) error {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	csr := must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key))
	id := fmt.Sprintf("stand-in-%d", h.number)
	request := bytes.NewReader(frame(token.Name, token.Secret, string(csr), id))
	transport := newTransport(h.address)
	defer transport.CloseIdleConnections()
	agent := token.Fleet.Agents[random.N(len(token.Fleet.Agents))]
	return call(context.Background(), transport, agent, "Join/Redeem", request, func(reply []byte) {
		h.certificate = tls.Certificate{Certificate: field(reply, 2), PrivateKey: key}
	})
}

// attend calls ready once the agent has responded, and sent names if asked. It returns only errors.
func (h *host) attend(agent string, followsNames bool, ready func()) error {
	transport := newTransport(h.address, h.certificate)
	defer transport.CloseIdleConnections()
	ctx, cancel := context.WithCancelCause(context.Background())
	silence := time.AfterFunc(connectTimeout+idleTimeout, func() { cancel(os.ErrDeadlineExceeded) })
	reports, writer := io.Pipe()
	context.AfterFunc(ctx, func() { reports.Close() })
	go h.report(writer)
	accepted := ready
	if followsNames {
		follow := func() {
			request := bytes.NewReader(frame())
			cancel(call(ctx, transport, agent, "Fleet/Names", request, func([]byte) { ready() }))
		}
		accepted = sync.OnceFunc(func() { go follow() })
	}
	cancel(call(ctx, transport, agent, "Fleet/Attend", reports, func([]byte) {
		silence.Reset(idleTimeout)
		accepted()
	}))
	return context.Cause(ctx)
}

func (h *host) report(stream io.Writer) {
	_, err := stream.Write(frame(fmt.Sprintf(reportFormat, port, h.number/hostsPerService)))
	for err == nil {
		time.Sleep(heartbeatInterval)
		_, err = stream.Write(frame())
	}
}
