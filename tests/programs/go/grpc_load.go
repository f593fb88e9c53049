// The load of the gRPC benchmark.

package main

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"sync/atomic"
)

const (
	loadChannels          = 8
	loadCallersPerChannel = 10
)

// sendGRPCLoad makes calls with one message of 1 KiB, and prints how many succeeded.
func sendGRPCLoad(address, calls string) error {
	total, err := strconv.ParseInt(calls, 10, 64)
	if err != nil {
		return err
	}
	var started, succeeded atomic.Int64
	var callers sync.WaitGroup
	for range loadChannels {
		channel, err := dial(address)
		if err != nil {
			return err
		}
		defer channel.Close()
		for range loadCallersPerChannel {
			callers.Go(func() {
				for started.Add(1) <= total {
					if startCall(channel, plan{Size: 1024, DeadlineMs: 10_000}).succeeds() {
						succeeded.Add(1)
					}
				}
			})
		}
	}
	callers.Wait()
	fmt.Println(succeeded.Load())
	return nil
}

// succeeds ends the call, and expects the echo, the server's last message and status OK.
func (c *call) succeeds() bool {
	defer c.cancel()
	if c.err != nil || c.stream.CloseSend() != nil {
		return false
	}
	c.read(3, 0)
	return errors.Is(c.err, io.EOF) && c.outcome.Messages == 2
}
