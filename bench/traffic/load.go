package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	// The name in the edge's certificate.
	edgeName = "gw-b.test"
	callers  = 64
	// The callers that share an HTTP/2 connection.
	streams = 8
)

// dialer connects to the address of each host, and counts the connections.
type dialer struct {
	addresses map[string]string
	dialled   atomic.Int64
}

func newDialer(services []service) *dialer {
	addresses := map[string]string{edgeName: services[0].address}
	for _, it := range services {
		addresses[it.host] = it.address
	}
	return &dialer{addresses: addresses}
}

// pool keeps a connection for each caller and host.
func (it *dialer) pool(http2 bool) *http.Transport {
	pool := &http.Transport{
		DialContext: func(ctx context.Context, network, target string) (net.Conn, error) {
			host, _, _ := strings.Cut(target, ":")
			it.dialled.Add(1)
			return new(net.Dialer).DialContext(ctx, network, it.addresses[host])
		},
		// The run makes the certificate itself, and checking it costs only the client.
		TLSClientConfig:     &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}},
		ForceAttemptHTTP2:   http2,
		MaxIdleConnsPerHost: callers,
	}
	if http2 {
		pool.MaxConnsPerHost = 1
	}
	return pool
}

// share gives the numbers below count to the callers, and waits for them.
func share(count int, newCaller func(caller int) func(number int)) {
	var running sync.WaitGroup
	for caller := range callers {
		running.Add(1)
		go func() {
			defer running.Done()
			call := newCaller(caller)
			for number := caller; number < count; number += callers {
				call(number)
			}
		}()
	}
	running.Wait()
}

func load(services []service, given options) {
	var tokens []string
	if given.tokens != "" {
		tokens = readLines(given.tokens)
	}
	dialer := newDialer(services)
	pools := []*http.Transport{dialer.pool(given.http2)}
	for given.http2 && len(pools) < callers/streams {
		pools = append(pools, dialer.pool(true))
	}
	share(given.count, func(caller int) func(int) {
		requests := newRequests(caller, services, tokens, given.edge)
		return func(int) { requests.send(pools[caller%len(pools)]) }
	})
	fmt.Println(given.count, "served")
}

// holdIdle makes one request on each connection, and the same one again when its input has ended.
func holdIdle(services []service, given options) {
	dialer := newDialer(services)
	pools := make([]*http.Transport, given.count)
	for number := range pools {
		pools[number] = dialer.pool(given.http2)
	}
	useEach := func() {
		share(given.count, func(int) func(int) {
			return func(number int) { newRequests(number, services, nil, given.edge).send(pools[number]) }
		})
	}
	useEach()
	fmt.Println("open")
	_, err := io.Copy(io.Discard, os.Stdin)
	check(err)
	useEach()
	if closed := dialer.dialled.Load() - int64(given.count); closed != 0 {
		log.Fatalf("the proxy has closed %d idle connections", closed)
	}
}
