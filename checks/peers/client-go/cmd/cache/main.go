// Command cache is client-go's side of `checks/peers/run cache`. checks/peers/bench/src/cache.rs describes its jobs and its output.
//
//	cache store|queue|reconcile|relist|additions|one-key OBJECTS
package main

import (
	"log"
	"os"

	"informer.test/peers/client-go/side"
)

type figures map[string]float64

func main() {
	found := figures{}
	if len(os.Args) != 3 {
		log.Fatal("usage: cache store|queue|reconcile|relist|additions|one-key OBJECTS")
	}
	switch job, objects := os.Args[1], side.Number(os.Args[2]); job {
	case "store":
		store(found, objects)
	case "queue":
		found["cycle"] = cycle(10*objects, objects)
	case "reconcile":
		reconcile(found, objects)
	case "relist":
		found[job] = relist(objects)
	case "additions":
		found[job] = additions(objects)
	case "one-key":
		found[job] = oneKey(objects)
	default:
		log.Fatalf("unknown job %q", job)
	}
	side.Print(found)
}
