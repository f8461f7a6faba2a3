// Command router is examples/router.rs on client-go, for checks/peers/run join. Both forms read protobuf.
//
//	router lean    caches whole objects without managedFields
//	router tuned   has a transform that keeps only the fields that it reads
package main

import (
	"log"
	"maps"
	"os"
	"sync"
	"time"

	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"informer.test/peers/client-go/side"
)

const (
	quiet   = 10 * time.Millisecond
	longest = 100 * time.Millisecond
)

type snapshot map[string]*host

func main() {
	transforms := map[string]cache.TransformFunc{"lean": dropManagedFields, "tuned": trim}
	if len(os.Args) != 2 || transforms[os.Args[1]] == nil {
		log.Fatal("usage: router lean|tuned")
	}
	proxy := &proxy{meter: side.Start()}
	go route(transforms[os.Args[1]], proxy.receive)
	proxy.serve()
}

func route(transform cache.TransformFunc, publish func(snapshot)) {
	hosts := workqueue.NewTyped[string]()
	caches := watch(transform, hosts)

	var lock sync.Mutex
	table := snapshot{}
	work := func() {
		name, _ := hosts.Get()
		defer hosts.Done(name)
		host := caches.host(name)
		lock.Lock()
		defer lock.Unlock()
		if host == nil {
			delete(table, name)
		} else {
			table[name] = host
		}
	}
	publishCopy := func() {
		lock.Lock()
		copied := maps.Clone(table)
		lock.Unlock()
		publish(copied)
	}

	// The handlers have synced, so the queue has every host of the first snapshot.
	for range hosts.Len() {
		work()
	}
	publishCopy()

	changes := make(chan struct{}, 1)
	go debounce(changes, publishCopy)
	for {
		work()
		select {
		case changes <- struct{}{}:
		default:
		}
	}
}

// debounce calls run when there was no change for the quiet period, and at the latest the longest delay after the first.
func debounce(changes <-chan struct{}, run func()) {
	for range changes {
		latest := time.Now().Add(longest)
		timer := time.NewTimer(quiet)
		for isDue := false; !isDue; {
			select {
			case <-changes:
				timer.Reset(min(quiet, time.Until(latest)))
			case <-timer.C:
				isDue = true
			}
		}
		run()
	}
}
