package main

import (
	"bytes"
	"fmt"
	"io"
	"math/rand"
	"net/http"
)

var filler = bytes.Repeat([]byte("0123456789abcdef"), 4096)

var agents = []string{
	"Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0",
	"Mozilla/5.0 (iPhone; CPU iPhone OS 18_6 like Mac OS X) AppleWebKit/605.1.15 Mobile/15E148",
	"okhttp/5.1.0",
}

// Each is in half of the requests.
var optionalHeaders = [][2]string{
	{"Accept-Language", "en-GB,en;q=0.9,de;q=0.7"},
	{"Cache-Control", "no-cache"},
	{"Origin", "https://shop.example"},
	{"Referer", "https://shop.example/catalog/books?page=2"},
	{"Sec-Fetch-Dest", "empty"},
	{"Sec-Fetch-Mode", "cors"},
	{"Sec-Fetch-Site", "same-site"},
	{"X-Client-Version", "4.18.2"},
}

// requests is a seeded sequence, so that every proxy gets the same ones.
type requests struct {
	random     *rand.Rand
	popularity *rand.Zipf
	services   []service
	tokens     []string
	edge       bool
}

func newRequests(seed int, services []service, tokens []string, edge bool) *requests {
	random := rand.New(rand.NewSource(int64(seed)))
	popularity := rand.NewZipf(random, 1.1, 10, uint64(len(services)-1))
	return &requests{random, popularity, services, tokens, edge}
}

// size doubles from 128 bytes to 64 KiB, and each step is rarer than the one before.
func (it *requests) size() int {
	size := 128
	for size < len(filler) && it.random.Intn(100) < 65 {
		size *= 2
	}
	return size
}

// next also returns the size that the response's body must have.
func (it *requests) next() (*http.Request, int) {
	host, size := it.services[it.popularity.Uint64()].host, it.size()
	path := fmt.Sprintf("/api/items/%d?bytes=%d&version=%x", it.random.Intn(1e6), size, it.random.Int63())
	url := "http://" + host + path
	if it.edge {
		url = "https://" + edgeName + path + "&edge"
	}
	method, body := http.MethodGet, io.Reader(nil)
	if it.random.Intn(5) == 0 {
		method, body = http.MethodPost, bytes.NewReader(filler[:it.size()])
	}
	request, err := http.NewRequest(method, url, body)
	check(err)
	request.Host = host
	it.addHeaders(request.Header)
	return request, size
}

func (it *requests) addHeaders(headers http.Header) {
	headers.Set("Accept", "application/json")
	headers.Set("Accept-Encoding", "gzip, br")
	headers.Set("User-Agent", agents[it.random.Intn(len(agents))])
	for _, header := range optionalHeaders {
		if it.random.Intn(2) == 0 {
			headers.Set(header[0], header[1])
		}
	}
	if it.random.Intn(2) == 0 {
		headers.Set("Cookie", fmt.Sprintf("session=%x%s", it.random.Int63(), filler[:it.random.Intn(400)]))
	}
	if len(it.tokens) > 0 {
		headers.Set("Authorization", "Bearer "+it.tokens[it.random.Intn(len(it.tokens))])
	}
}

// send ends the program unless the next request gets its whole response in that HTTP version.
func (it *requests) send(client *http.Transport) {
	request, size := it.next()
	response, err := client.RoundTrip(request)
	check(err)
	defer response.Body.Close()
	received, err := io.Copy(io.Discard, response.Body)
	check(err)
	isHTTP2 := response.ProtoMajor == 2
	if response.StatusCode != http.StatusOK || received != int64(size) || isHTTP2 != client.ForceAttemptHTTP2 {
		check(fmt.Errorf("%s: %s status %d, %d of %d bytes", request.Host, response.Proto, response.StatusCode, received, size))
	}
}
