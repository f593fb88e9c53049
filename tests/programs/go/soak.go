// The services and the mixed load of tests/soak.py.

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
)

const (
	soakHost    = "soak.books.svc.clusterset.local"
	http1Port   = ":8001"
	http2Port   = ":8002"
	grpcPort    = ":8003"
	tcpPort     = ":8004"
	udpPort     = ":8005"
	callTimeout = 60 * time.Second
	blockSize   = 64 << 10
	// Connections are replaced this often, so that a restarted gateway gets its share again.
	connectionAge = 45 * time.Second
)

func serveSoak(host string) error {
	failed := make(chan error)
	for _, port := range []string{http1Port, http2Port} {
		server := &http.Server{Addr: host + port, Handler: http.HandlerFunc(respond)}
		server.Protocols = protocols(port)
		go func() { failed <- server.ListenAndServe() }()
	}
	go func() { failed <- serveGRPC(host + grpcPort) }()
	go func() { failed <- echoTCP(host + tcpPort) }()
	go func() { failed <- echoUDP(host + udpPort) }()
	return <-failed
}

func protocols(port string) *http.Protocols {
	spoken := &http.Protocols{}
	spoken.SetHTTP1(port == http1Port)
	spoken.SetUnencryptedHTTP2(port == http2Port)
	return spoken
}

func respond(response http.ResponseWriter, request *http.Request) {
	body, _ := io.ReadAll(request.Body)
	if request.URL.Path == "/hang" {
		<-request.Context().Done()
		return
	}
	copies, _ := strconv.Atoi(request.URL.Query().Get("copies"))
	for range max(1, copies) {
		if _, err := response.Write(body); err != nil {
			return
		}
	}
}

func echoTCP(address string) error {
	listener, err := net.Listen("tcp", address)
	for err == nil {
		var connection net.Conn
		if connection, err = listener.Accept(); err == nil {
			go func() {
				defer connection.Close()
				_, _ = io.Copy(connection, connection)
			}()
		}
	}
	return err
}

func echoUDP(address string) error {
	socket, err := net.ListenPacket("udp", address)
	buffer := make([]byte, 2048)
	for err == nil {
		var length int
		var sender net.Addr
		if length, sender, err = socket.ReadFrom(buffer); err == nil {
			_, _ = socket.WriteTo(buffer[:length], sender)
		}
	}
	return err
}

// A kind of call, made again and again with a random pause that averages `every`.
type callKind struct {
	name  string
	every time.Duration
	call  func(seed int) error
}

// sendLoad prints a line of JSON for each failed call, and the counts at the end.
func sendLoad(secondsText, seedText string) error {
	seconds, err := strconv.Atoi(secondsText)
	seed, seedErr := strconv.ParseUint(seedText, 10, 64)
	kinds := callKinds()
	if err := errors.Join(err, seedErr); err != nil {
		return err
	}
	end := time.Now().Add(time.Duration(seconds) * time.Second)
	output := json.NewEncoder(os.Stdout)
	succeeded := map[string]int{}
	var lock sync.Mutex
	var running sync.WaitGroup
	for _, kind := range kinds {
		succeeded[kind.name] = 0
	}
	for index, kind := range kinds {
		random := rand.New(rand.NewPCG(seed, uint64(index)))
		running.Go(func() {
			time.Sleep(time.Duration(random.Int64N(int64(kind.every))))
			for time.Now().Before(end) {
				began := time.Now()
				err := kind.call(random.IntN(251))
				lock.Lock()
				if err == nil {
					succeeded[kind.name]++
				} else {
					_ = output.Encode(map[string]any{"failed": kind.name, "error": err.Error(),
						"began": began.UTC().Format("15:04:05.000"), "took": time.Since(began).String()})
				}
				lock.Unlock()
				time.Sleep(min(time.Duration(random.Int64N(int64(2*kind.every))), time.Until(end)))
			}
		})
	}
	running.Wait()
	return output.Encode(map[string]any{"succeeded": succeeded})
}

func callKinds() []callKind {
	grpcCall := func(p plan) func(int) error {
		var channel *grpc.ClientConn
		var dialled time.Time
		return func(seed int) (err error) {
			if time.Since(dialled) > connectionAge {
				if channel != nil {
					channel.Close()
				}
				if channel, err = dial(soakHost + grpcPort); err != nil {
					return err
				}
				dialled = time.Now()
			}
			p.Seed, p.DeadlineMs = seed, int(callTimeout.Milliseconds())
			c := startCall(channel, p)
			c.read(p.Read, p.ReadDelayMs)
			if p.Cancel {
				c.cancel()
				return c.err
			}
			if got := c.finish(); got.Code != 0 || got.Messages != p.Read+1 {
				return fmt.Errorf("%+v", got)
			}
			return nil
		}
	}
	copies := [][2]string{{"copies", "32"}}
	kinds := []callKind{
		{"gRPC", 500 * time.Millisecond, grpcCall(plan{Size: 500, Read: 1})},
		{"gRPC, slow reader", 30 * time.Second,
			grpcCall(plan{Size: blockSize, Read: 32, ReadDelayMs: 200, Metadata: copies})},
		{"gRPC, cancelled", 2 * time.Second,
			grpcCall(plan{Size: 4096, Read: 1, Cancel: true, Metadata: copies})},
		{"TCP", time.Second, callTCP},
		{"UDP", time.Second, callUDP},
	}
	for _, version := range [][2]string{{"HTTP/1.1", http1Port}, {"HTTP/2", http2Port}} {
		transport := &http.Transport{Protocols: protocols(version[1])}
		go func() {
			for range time.Tick(connectionAge) {
				transport.CloseIdleConnections()
			}
		}()
		web := webClient{&http.Client{Transport: transport}, "http://" + soakHost + version[1]}
		kinds = append(kinds,
			callKind{version[0], 500 * time.Millisecond, web.small},
			callKind{version[0] + ", slow reader", 30 * time.Second, web.readSlowly},
			callKind{version[0] + ", reader leaves", 15 * time.Second, web.leave},
			callKind{version[0] + ", cancelled", 2 * time.Second, web.cancel})
	}
	return kinds
}

type webClient struct {
	client *http.Client
	origin string
}

// post sends `body` and expects `read` copies of it back, with a pause after each.
func (w webClient) post(ctx context.Context, path string, body []byte, read int, pause time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, "POST", w.origin+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	// A server may close an idle HTTP/1.1 connection just as it is reused (RFC 9112, 9.3.1). This
	// entry is not sent; it lets net/http repeat the request in that case only.
	request.Header["Idempotency-Key"] = nil
	response, err := w.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(response.Body)
		return fmt.Errorf("%s: %s", response.Status, text)
	}
	for range read {
		if err := expect(response.Body, body); err != nil {
			return err
		}
		time.Sleep(pause)
	}
	return nil
}

func (w webClient) small(seed int) error {
	return w.post(context.Background(), "/", payload(500, seed), 1, 0)
}

// readSlowly takes about six seconds, well within the time that a stopping gateway gives open calls.
func (w webClient) readSlowly(seed int) error {
	return w.post(context.Background(), "/?copies=32", payload(blockSize, seed), 32, 200*time.Millisecond)
}

func (w webClient) leave(seed int) error {
	return w.post(context.Background(), "/?copies=8", payload(blockSize, seed), 1, time.Second)
}

func (w webClient) cancel(seed int) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer time.AfterFunc(time.Duration(seed)*time.Millisecond, cancel).Stop()
	if err := w.post(ctx, "/hang", nil, 0, 0); !errors.Is(err, context.Canceled) {
		return fmt.Errorf("ended before it was cancelled: %v", err)
	}
	return nil
}

func callTCP(seed int) error {
	connection, err := net.DialTimeout("tcp", soakHost+tcpPort, callTimeout)
	if err != nil {
		return err
	}
	defer connection.Close()
	_ = connection.SetDeadline(time.Now().Add(callTimeout))
	sent := payload(4096, seed)
	if _, err := connection.Write(sent); err != nil {
		return err
	}
	if err := connection.(*net.TCPConn).CloseWrite(); err != nil {
		return err
	}
	return expect(connection, sent)
}

// callUDP asks three times, as a resolver does: a single datagram may be lost.
func callUDP(seed int) error {
	socket, err := net.Dial("udp", soakHost+udpPort)
	if err != nil {
		return err
	}
	defer socket.Close()
	sent := payload(200, seed)
	for range 3 {
		_ = socket.SetDeadline(time.Now().Add(5 * time.Second))
		if _, err = socket.Write(sent); err == nil {
			err = expect(socket, sent)
		}
		if err == nil {
			break
		}
	}
	return err
}

func expect(reader io.Reader, expected []byte) error {
	received := make([]byte, len(expected))
	if _, err := io.ReadFull(reader, received); err != nil {
		return err
	}
	if !bytes.Equal(received, expected) {
		return errors.New("other bytes came back than were sent")
	}
	return nil
}
