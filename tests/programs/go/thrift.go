// The client and the server of the Thrift benchmark: framed, binary, with the method `echo`.

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/apache/thrift/lib/go/thrift"
)

const (
	thriftConnections = 64
	// With each field's header and length, a record has 1 KiB.
	recordFields, fieldBytes = 16, 57
)

// record is a struct of strings: the arguments of a call, and its return value.
type record []string

func (r *record) Write(ctx context.Context, out thrift.TProtocol) error {
	for i, text := range *r {
		if err := out.WriteFieldBegin(ctx, "", thrift.STRING, int16(i+1)); err != nil {
			return err
		}
		if err := out.WriteString(ctx, text); err != nil {
			return err
		}
	}
	return out.WriteFieldStop(ctx)
}

func (r *record) Read(ctx context.Context, in thrift.TProtocol) error {
	*r = (*r)[:0]
	for {
		_, kind, _, err := in.ReadFieldBegin(ctx)
		if err != nil || kind == thrift.STOP {
			return err
		}
		text, err := in.ReadString(ctx)
		if err != nil {
			return err
		}
		*r = append(*r, text)
	}
}

// result has a record as the return value, which is field 0.
type result struct{ record }

func (r *result) Write(ctx context.Context, out thrift.TProtocol) error {
	if err := out.WriteFieldBegin(ctx, "", thrift.STRUCT, 0); err != nil {
		return err
	}
	if err := r.record.Write(ctx, out); err != nil {
		return err
	}
	return out.WriteFieldStop(ctx)
}

func (r *result) Read(ctx context.Context, in thrift.TProtocol) error {
	if _, _, _, err := in.ReadFieldBegin(ctx); err != nil {
		return err
	}
	if err := r.record.Read(ctx, in); err != nil {
		return err
	}
	_, _, _, err := in.ReadFieldBegin(ctx)
	return err
}

func framedBinary(connection net.Conn) thrift.TProtocol {
	socket := thrift.NewTSocketFromConnConf(connection, nil)
	return thrift.NewTBinaryProtocolConf(thrift.NewTFramedTransportConf(socket, nil), nil)
}

func serveThrift(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	for {
		connection, err := listener.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer connection.Close()
			protocol := framedBinary(connection)
			for echoThrift(context.Background(), protocol) == nil {
			}
		}()
	}
}

func echoThrift(ctx context.Context, protocol thrift.TProtocol) error {
	method, _, sequence, err := protocol.ReadMessageBegin(ctx)
	if err != nil {
		return err
	}
	reply := result{make(record, 0, recordFields)}
	return errors.Join(
		reply.record.Read(ctx, protocol),
		protocol.WriteMessageBegin(ctx, method, thrift.REPLY, sequence),
		reply.Write(ctx, protocol),
		protocol.Flush(ctx),
	)
}

// sendThriftLoad prints the number of calls, unless one fails or gets another's reply.
func sendThriftLoad(address, calls string) error {
	total, err := strconv.ParseInt(calls, 10, 64)
	if err != nil {
		return err
	}
	var started atomic.Int64
	call := func() error {
		connection, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		defer connection.Close()
		protocol := framedBinary(connection)
		client := thrift.NewTStandardClient(protocol, protocol)
		sent := record(slices.Repeat([]string{strings.Repeat("x", fieldBytes)}, recordFields))
		var reply result
		for number := started.Add(1); number <= total; number = started.Add(1) {
			sent[0] = fmt.Sprintf("%0*d", fieldBytes, number)
			if _, err := client.Call(context.Background(), "echo", &sent, &reply); err != nil {
				return err
			}
			if !slices.Equal(sent, reply.record) {
				return fmt.Errorf("call %d got the reply %q", number, reply.record)
			}
		}
		return nil
	}
	ended := make(chan error)
	for range thriftConnections {
		go func() { ended <- call() }()
	}
	for range thriftConnections {
		if err := <-ended; err != nil {
			return err
		}
	}
	fmt.Println(total, "calls succeeded")
	return nil
}
