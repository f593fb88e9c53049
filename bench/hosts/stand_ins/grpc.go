package main

// Just enough of gRPC and protobuf for api/proto, so that the program needs no module.

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

const connectTimeout = 5 * time.Second

// newTransport does not verify agents, which makes no difference to them.
func newTransport(source net.IP, certificates ...tls.Certificate) *http.Transport {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: source}, Timeout: connectTimeout}
	return &http.Transport{
		DialContext:         dialer.DialContext,
		ForceAttemptHTTP2:   true,
		TLSHandshakeTimeout: connectTimeout,
		TLSClientConfig:     &tls.Config{InsecureSkipVerify: true, Certificates: certificates},
	}
}

// call passes each reply to handle until the stream ends.
func call(
	ctx context.Context, transport *http.Transport, agent, method string,
	body io.Reader, handle func(reply []byte),
) error {
	url := "https://" + agent + "/rialto.v1." + method
	request := must(http.NewRequestWithContext(ctx, "POST", url, body))
	request.Header.Set("content-type", "application/grpc")
	request.Header.Set("te", "trailers")
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	for {
		var prefix [5]byte
		if _, err := io.ReadFull(response.Body, prefix[:]); err != nil {
			if response.Trailer.Get("grpc-status") == "0" {
				return nil
			}
			message := response.Header.Get("grpc-message") + response.Trailer.Get("grpc-message")
			return fmt.Errorf("%s: %w %s", method, err, message)
		}
		reply := make([]byte, binary.BigEndian.Uint32(prefix[1:]))
		if _, err := io.ReadFull(response.Body, reply); err != nil {
			return err
		}
		handle(reply)
	}
}

// frame encodes a message whose fields are strings with the numbers 1, 2 and so on.
func frame(values ...string) []byte {
	var message []byte
	for index, value := range values {
		message = binary.AppendUvarint(append(message, byte(index+1)<<3|2), uint64(len(value)))
		message = append(message, value...)
	}
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(message))), message...)
}

// field returns the values of a length-delimited field. The others must be such, or varints.
func field(message []byte, number uint64) (values [][]byte) {
	for len(message) > 0 {
		tag, tagSize := binary.Uvarint(message)
		length, lengthSize := binary.Uvarint(message[tagSize:])
		message = message[tagSize+lengthSize:]
		if tag&7 == 2 {
			if tag>>3 == number {
				values = append(values, message[:length])
			}
			message = message[length:]
		}
	}
	return values
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
