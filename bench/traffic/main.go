// traffic is the client and the origin of the production cases: many services, varied requests.
//
//	traffic origin SERVICES            serves each service at its address
//	traffic tokens DIRECTORY           writes jwks.json, and a token for each user to tokens
//	traffic load [OPTIONS] SERVICES    sends requests, and ends with an error if one fails
//	traffic idle [OPTIONS] SERVICES    holds connections open until its input ends
//
// Each line of SERVICES has a host name and the IP:PORT to listen on or to dial.
package main

import (
	"flag"
	"log"
	"os"
	"strings"
)

type service struct{ host, address string }

type options struct {
	count  int
	edge   bool
	http2  bool
	tokens string
}

func main() {
	log.SetFlags(0)
	if len(os.Args) < 3 {
		log.Fatal("usage: traffic origin|tokens|load|idle [OPTIONS] PATH")
	}
	var given options
	flags := flag.NewFlagSet(os.Args[1], flag.ExitOnError)
	flags.IntVar(&given.count, "count", 1, "requests, or idle connections")
	flags.BoolVar(&given.edge, "edge", false, "use TLS, and share connections between services")
	flags.BoolVar(&given.http2, "http2", false, "use HTTP/2; needs -edge")
	flags.StringVar(&given.tokens, "tokens", "", "a file of bearer tokens")
	check(flags.Parse(os.Args[2:]))
	switch path := flags.Arg(0); os.Args[1] {
	case "origin":
		serve(readServices(path))
	case "tokens":
		writeTokens(path)
	case "load":
		load(readServices(path), given)
	case "idle":
		holdIdle(readServices(path), given)
	default:
		log.Fatalf("unknown command %q", os.Args[1])
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func readLines(path string) []string {
	text, err := os.ReadFile(path)
	check(err)
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

func readServices(path string) []service {
	var services []service
	for _, line := range readLines(path) {
		host, address, _ := strings.Cut(line, " ")
		services = append(services, service{host, address})
	}
	return services
}
