// A server of limited speed that reports its load with gRPC's ORCA library, and load for it.

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/orca"
)

// serveORCA serves up to 50 calls a second times speed, and prints its utilization each second.
func serveORCA(address, speed string) error {
	factor, err := strconv.Atoi(speed)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	workers := make(chan struct{}, 8)
	recorder := orca.NewServerMetricsRecorder()
	var calls, busy atomic.Int64
	go func() {
		for range time.Tick(time.Second) {
			utilization := time.Duration(busy.Swap(0)).Seconds() / float64(cap(workers))
			recorder.SetApplicationUtilization(utilization)
			recorder.SetQPS(float64(calls.Swap(0)))
			fmt.Println(utilization)
		}
	}()
	work := func(_ any, stream grpc.ServerStream) error {
		// The library sends a report only for a call that has asked for its recorder.
		orca.CallMetricsRecorderFromContext(stream.Context())
		workers <- struct{}{}
		began := time.Now()
		time.Sleep(160 * time.Millisecond / time.Duration(factor))
		busy.Add(int64(time.Since(began)))
		calls.Add(1)
		<-workers
		return stream.SendMsg([]byte("done"))
	}
	server := grpc.NewServer(orca.CallMetricsServerOption(recorder),
		grpc.ForceServerCodec(rawCodec{}), grpc.UnknownServiceHandler(work))
	return server.Serve(listener)
}

// sendSteadyLoad fails if a call does, or if a load report reaches the client.
func sendSteadyLoad(address, perSecond, duration string) error {
	rate, badRate := strconv.Atoi(perSecond)
	seconds, badDuration := strconv.Atoi(duration)
	client, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err := errors.Join(badRate, badDuration, err); err != nil {
		return err
	}
	results := make(chan error, rate*seconds)
	began := time.Now()
	for call := range cap(results) {
		time.Sleep(time.Until(began.Add(time.Duration(call) * time.Second / time.Duration(rate))))
		go func() {
			var reply []byte
			var trailers metadata.MD
			err := client.Invoke(context.Background(), "/test.Load/Work", []byte{}, &reply,
				grpc.ForceCodec(rawCodec{}), grpc.Trailer(&trailers))
			if len(trailers["endpoint-load-metrics-bin"]) > 0 {
				err = errors.New("the client got a load report")
			}
			results <- err
		}()
	}
	for range cap(results) {
		if err := <-results; err != nil {
			return err
		}
	}
	return nil
}
