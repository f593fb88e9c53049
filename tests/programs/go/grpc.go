// The gRPC client and server of grpc-go. tests/clients/test_grpc.py describes their protocol.

package main

import (
	"context"
	"encoding/json"
	"errors"
	"hash/crc32"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// rawCodec passes messages as bytes, so that no code is generated.
type rawCodec struct{}

func (rawCodec) Name() string                        { return "proto" }
func (rawCodec) Marshal(message any) ([]byte, error) { return message.([]byte), nil }
func (rawCodec) Unmarshal(data []byte, message any) error {
	*message.(*[]byte) = append([]byte(nil), data...)
	return nil
}

func serveGRPC(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	server := grpc.NewServer(grpc.ForceServerCodec(rawCodec{}), grpc.UnknownServiceHandler(talk))
	return server.Serve(listener)
}

func talk(_ any, stream grpc.ServerStream) error {
	request, _ := metadata.FromIncomingContext(stream.Context())
	number := func(key string) int {
		value, _ := strconv.Atoi(strings.Join(request[key], ""))
		return value
	}
	result := status.Error(codes.Code(number("status")), "100% naïve ☺")
	stream.SetTrailer(withPrefix(request, "trailer-"))
	if number("refuse") != 0 {
		return result
	}
	if err := stream.SendHeader(withPrefix(request, "header-")); err != nil {
		return err
	}
	for {
		var message []byte
		if err := stream.RecvMsg(&message); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		time.Sleep(time.Duration(number("delay-ms")) * time.Millisecond)
		for range max(1, number("copies")) {
			if err := stream.SendMsg(message); err != nil {
				return err
			}
		}
	}
	if err := stream.SendMsg([]byte("bye")); err != nil {
		return err
	}
	return result
}

func withPrefix(all metadata.MD, prefix string) metadata.MD {
	found := metadata.MD{}
	for key, values := range all {
		if name, ok := strings.CutPrefix(key, prefix); ok {
			found[name] = values
		}
	}
	return found
}

type plan struct {
	Calls, Size, Seed, Read          int
	PauseMs, ReadDelayMs, DeadlineMs int
	Cancel                           bool
	Metadata                         [][2]string
}

type outcome struct {
	Code     int         `json:"code"`
	Message  string      `json:"message"`
	Messages int         `json:"messages"`
	Checksum uint32      `json:"checksum"`
	Headers  metadata.MD `json:"headers"`
	Trailers metadata.MD `json:"trailers"`
}

type call struct {
	stream  grpc.ClientStream
	cancel  context.CancelFunc
	err     error
	outcome outcome
}

func dial(address string) (*grpc.ClientConn, error) {
	return grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithNoProxy(), grpc.WithDisableServiceConfig(),
		grpc.WithDefaultCallOptions(grpc.ForceCodec(rawCodec{})))
}

// startCall opens a stream and sends one message.
func startCall(channel *grpc.ClientConn, p plan) *call {
	ctx := context.Background()
	for _, pair := range p.Metadata {
		ctx = metadata.AppendToOutgoingContext(ctx, pair[0], pair[1])
	}
	c := &call{}
	if p.DeadlineMs > 0 {
		ctx, c.cancel = context.WithTimeout(ctx, time.Duration(p.DeadlineMs)*time.Millisecond)
	} else {
		ctx, c.cancel = context.WithCancel(ctx)
	}
	description := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	c.stream, c.err = channel.NewStream(ctx, description, "/rialto.test.Peer/Talk")
	if c.err == nil {
		// A failure shows in the status that the next read returns.
		_ = c.stream.SendMsg(payload(p.Size, p.Seed))
	}
	return c
}

func (c *call) read(count, delayMs int) {
	for ; count > 0 && c.err == nil; count-- {
		var message []byte
		if c.err = c.stream.RecvMsg(&message); c.err == nil {
			c.outcome.Messages++
			c.outcome.Checksum = crc32.Update(c.outcome.Checksum, crc32.IEEETable, message)
			time.Sleep(time.Duration(delayMs) * time.Millisecond)
		}
	}
}

// finish half-closes the stream and reads it to its end.
func (c *call) finish() outcome {
	defer c.cancel()
	if c.stream != nil {
		_ = c.stream.CloseSend()
		for c.err == nil {
			c.read(1, 0)
		}
		c.outcome.Headers, _ = c.stream.Header()
		c.outcome.Trailers = c.stream.Trailer()
	}
	if !errors.Is(c.err, io.EOF) {
		c.outcome.Code = int(status.Code(c.err))
		c.outcome.Message = status.Convert(c.err).Message()
	}
	return c.outcome
}

func runPlan(address, text string) error {
	var p plan
	if err := json.Unmarshal([]byte(text), &p); err != nil {
		return err
	}
	channel, err := dial(address)
	if err != nil {
		return err
	}
	bystander := startCall(channel, plan{Size: 1})
	bystander.read(1, 0)
	calls := make([]*call, p.Calls)
	for i := range calls {
		calls[i] = startCall(channel, p)
	}
	time.Sleep(time.Duration(p.PauseMs) * time.Millisecond)
	for _, c := range calls {
		c.read(p.Read, p.ReadDelayMs)
	}
	for _, c := range calls {
		if p.Cancel {
			c.cancel()
		} else if c.stream != nil {
			_ = c.stream.CloseSend()
		}
	}
	outcomes := []outcome{}
	if !p.Cancel {
		for _, c := range calls {
			outcomes = append(outcomes, c.finish())
		}
	}
	later := startCall(channel, plan{Size: 1}).finish()
	return json.NewEncoder(os.Stdout).Encode(map[string]any{
		"calls": outcomes, "others": []outcome{bystander.finish(), later},
	})
}
