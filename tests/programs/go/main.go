// Command programs has the Go clients and servers of the tests.
//
//	programs grpc-server ADDRESS
//	programs grpc-client ADDRESS PLAN
//	programs grpc-load ADDRESS CALLS
//	programs orca-server ADDRESS SPEED
//	programs orca-load ADDRESS RATE SECONDS
//	programs soak-server HOST
//	programs soak-load SECONDS SEED
//	programs thrift-server ADDRESS
//	programs thrift-load ADDRESS CALLS
package main

import (
	"fmt"
	"log"
	"os"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(arguments []string) error {
	switch {
	case len(arguments) == 2 && arguments[0] == "grpc-server":
		return serveGRPC(arguments[1])
	case len(arguments) == 3 && arguments[0] == "grpc-client":
		return runPlan(arguments[1], arguments[2])
	case len(arguments) == 3 && arguments[0] == "grpc-load":
		return sendGRPCLoad(arguments[1], arguments[2])
	case len(arguments) == 3 && arguments[0] == "orca-server":
		return serveORCA(arguments[1], arguments[2])
	case len(arguments) == 4 && arguments[0] == "orca-load":
		return sendSteadyLoad(arguments[1], arguments[2], arguments[3])
	case len(arguments) == 2 && arguments[0] == "soak-server":
		return serveSoak(arguments[1])
	case len(arguments) == 3 && arguments[0] == "soak-load":
		return sendLoad(arguments[1], arguments[2])
	case len(arguments) == 2 && arguments[0] == "thrift-server":
		return serveThrift(arguments[1])
	case len(arguments) == 3 && arguments[0] == "thrift-load":
		return sendThriftLoad(arguments[1], arguments[2])
	}
	return fmt.Errorf("unknown arguments %q", arguments)
}

// payload is the same sequence of bytes in every language.
func payload(size, seed int) []byte {
	data := make([]byte, size)
	for i := range data {
		data[i] = byte((i + seed) % 251)
	}
	return data
}
