package main

import (
	"io"
	"net"
	"net/http"
	"strconv"
)

var forwardingHeaders = []string{"X-Forwarded-For", "X-Forwarded-Proto", "X-Request-Id"}

func serve(services []service) {
	for _, it := range services {
		listener, err := net.Listen("tcp", it.address)
		check(err)
		go func() { check(http.Serve(listener, it)) }()
	}
	select {}
}

// ServeHTTP refuses a request that a proxy has misrouted, or has not given the headers of an edge.
func (it service) ServeHTTP(response http.ResponseWriter, request *http.Request) {
	query := request.URL.Query()
	size, err := strconv.Atoi(query.Get("bytes"))
	_, readErr := io.Copy(io.Discard, request.Body)
	isValid := err == nil && readErr == nil && request.Host == it.host
	for _, name := range forwardingHeaders {
		isValid = isValid && (!query.Has("edge") || request.Header.Get(name) != "")
	}
	if !isValid || size < 0 || size > len(filler) {
		response.WriteHeader(http.StatusBadRequest)
		return
	}
	headers := response.Header()
	headers.Set("Content-Type", "application/json")
	headers.Set("Content-Length", strconv.Itoa(size))
	headers.Set("Cache-Control", "private, max-age=0")
	headers.Set("Vary", "Accept-Encoding")
	headers.Set("Etag", strconv.Quote(query.Get("version")))
	// The client reports a response that is incomplete.
	_, _ = response.Write(filler[:size])
}
