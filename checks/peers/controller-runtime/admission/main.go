// Command admission is the slow validating webhook of `checks/peers/run overload`. It listens on loopback.
//
// It prints its clientConfig as a line of JSON. When its standard input ends, it prints the largest number of requests
// from -user that were waiting for a response at once, and exits.
package main

import (
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"os"
)

func main() {
	hook := &webhook{}
	flag.DurationVar(&hook.delay, "delay", 0, "the time that one review takes")
	flag.BoolVar(&hook.isSerial, "serial", false, "review one request at a time, in the order of arrival")
	flag.StringVar(&hook.hungPrefix, "hang", "", "never respond for objects whose name has this prefix")
	flag.StringVar(&hook.user, "user", "", "the user whose requests are counted")
	flag.Parse()

	server := httptest.NewUnstartedServer(hook)
	// With HTTP/1.1, each timeout would also cost kube-apiserver a TLS handshake.
	server.EnableHTTP2 = true
	server.StartTLS()
	bundle := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	if err := json.NewEncoder(os.Stdout).Encode(map[string]any{"url": server.URL, "caBundle": bundle}); err != nil {
		log.Fatal(err)
	}

	if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
		log.Fatal(err)
	}
	fmt.Println(hook.waiting.peak())
}
