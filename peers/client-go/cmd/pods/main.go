// Command pods provides varied Pods for benchmarks.
//
//	pods OBJECTS EVENTS                      serves them in protobuf and JSON; started and controlled like peers/served
//	pods load ETCD-URL OBJECTS small|large   writes them into the etcd of peers/apiserver, and prints their mean size
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"os"

	"k8s.io/apimachinery/pkg/runtime"

	"informer.test/peers/client-go/side"
)

func main() {
	switch args := os.Args[1:]; {
	case len(args) == 2:
		serve(newCluster(side.Number(args[0]), false), side.Number(args[1]))
	case len(args) == 4 && args[0] == "load" && (args[3] == "small" || args[3] == "large"):
		load(newCluster(side.Number(args[2]), args[3] == "large"), args[1])
	default:
		log.Fatal("usage: pods OBJECTS EVENTS | pods load ETCD-URL OBJECTS small|large")
	}
}

// load bypasses the API server, through which each Pod would take several slow requests to get its status and field managers.
func load(c *cluster, etcd string) {
	const perTransaction = 50
	var size, managedFields int
	for from := 0; from < c.size(); from += perTransaction {
		var puts []any
		for n := from; n < min(from+perTransaction, c.size()); n++ {
			pod := c.pod(n, 0)
			pod.ResourceVersion = ""
			size += pod.Size()
			for _, entry := range pod.ManagedFields {
				managedFields += entry.Size()
			}
			key := []byte("/registry/pods/" + pod.Namespace + "/" + pod.Name)
			puts = append(puts, map[string]any{"requestPut": map[string][]byte{"key": key, "value": envelope(must(pod.Marshal()))}})
		}
		body := must(json.Marshal(map[string]any{"success": puts}))
		response := must(http.Post(etcd+"/v3/kv/txn", "application/json", bytes.NewReader(body)))
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			log.Fatalf("etcd: %s", response.Status)
		}
	}
	fmt.Printf("%d bytes as protobuf, %d of them managedFields\n", size/c.size(), managedFields/c.size())
}

func envelope(pod []byte) []byte {
	unknown := runtime.Unknown{TypeMeta: runtime.TypeMeta{APIVersion: "v1", Kind: "Pod"}, Raw: pod}
	return append([]byte("k8s\x00"), must(unknown.Marshal())...)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
