// Command real is client-go's side of `checks/peers/run real-large`: a typed shared informer with one handler.
// It drops managedFields if PEERS_FORM is "lean", and has an index and a worker if that is "worker" (checks/peers/bench/src/forms.rs).
//
// It takes HOST:PORT OBJECTS, and prints one line of JSON (checks/peers/bench/src/side.rs). It then responds to each line on
// standard input with the number of updates so far (checks/peers/bench/src/forms/side.rs).
package main

import (
	"bufio"
	"log"
	"os"
	"sync/atomic"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"informer.test/peers/client-go/side"
)

type work struct {
	WallS     float64 `json:"wall_s"`
	CPUUsEach float64 `json:"cpu_us_each"`
	PerS      float64 `json:"per_s"`
}

type outcome struct {
	Sync   *work        `json:"sync,omitempty"`
	Memory *side.Memory `json:"memory,omitempty"`
}

func done(m side.Meter, count int) *work {
	wall, spent := m.Wall(), m.CPU()
	each := float64(spent.Nanoseconds()) / 1e3 / float64(count)
	return &work{wall.Seconds(), each, float64(count) / wall.Seconds()}
}

func config(server string) *rest.Config {
	dir := os.Getenv("PEERS_CLUSTER")
	tls := rest.TLSClientConfig{CAFile: dir + "/pki/ca.crt"}
	return &rest.Config{Host: "https://" + server, BearerTokenFile: dir + "/pki/token", TLSClientConfig: tls}
}

func dropManagedFields(object any) (any, error) {
	object.(metav1.Object).SetManagedFields(nil)
	return object, nil
}

func addHandler(informer cache.SharedIndexInformer, events *atomic.Int64) {
	side.Must(informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(any) { events.Add(1) },
		UpdateFunc: func(_, _ any) { events.Add(1) },
	}))
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: real HOST:PORT OBJECTS")
	}
	server, objects := os.Args[1], side.Number(os.Args[2])

	var result outcome
	m := side.Start()
	informer := newInformer(config(server), os.Getenv("PEERS_SHAPE"))
	var events atomic.Int64
	switch os.Getenv("PEERS_FORM") {
	case "worker":
		addWorker(informer, &events)
	case "lean":
		side.Must(0, informer.SetTransform(dropManagedFields))
		addHandler(informer, &events)
	default:
		addHandler(informer, &events)
	}
	stop := make(chan struct{})
	go informer.Run(stop)
	// WaitForCacheSync polls every 100 ms, which would count against client-go.
	for !informer.HasSynced() || events.Load() < int64(objects) {
		if m.Wall() > side.Patience {
			log.Fatal("no sync")
		}
		time.Sleep(5 * time.Millisecond)
	}
	result.Sync = done(m, objects)
	if count := len(informer.GetStore().ListKeys()); count != objects {
		log.Fatalf("%d objects in the store, not %d", count, objects)
	}
	time.Sleep(side.Rest)
	result.Memory = side.MemoryNow()
	side.Print(result)
	for requests := bufio.NewScanner(os.Stdin); requests.Scan(); {
		side.Print(events.Load() - int64(objects))
	}
}
