package main

// The jobs of `peers/run queue`, which peers/bench/src/queue.rs describes.

import (
	"log"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"informer.test/peers/client-go/side"
)

type keyQueue = workqueue.TypedRateLimitingInterface[string]

// The queue has no name, so it records no metrics.
func newQueue() keyQueue {
	return workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedControllerRateLimiter[string]())
}

func take(queue keyQueue) string {
	key, _ := queue.Get()
	queue.Done(key)
	return key
}

// Nanoseconds for one add, get and done.
func cycle(calls, waiting int) float64 {
	queue, next := newQueue(), keyOf(waiting)
	for n := range waiting {
		queue.Add(keyOf(n))
	}
	run := func(calls int) float64 {
		meter := side.Start()
		for range calls {
			queue.Add(next)
			next = take(queue)
		}
		return float64(meter.Wall().Nanoseconds()) / float64(calls)
	}
	run(calls / 10)
	return run(calls)
}

// Resident memory without garbage.
func residentMiB() float64 {
	debug.FreeOSMemory()
	return side.MemoryNow().SettledMiB
}

func delayed(found figures, count int) {
	keys := make([]string, count)
	for n := range keys {
		keys[n] = keyOf(n)
	}
	schedule := func(earliest time.Duration) keyQueue {
		queue := newQueue()
		for n, key := range keys {
			queue.AddAfter(key, earliest+time.Duration(n*stride%1_000_000)*time.Microsecond)
		}
		return queue
	}
	before := residentMiB()
	meter := side.Start()
	queue := schedule(time.Hour)
	queue.AddAfter("last", time.Millisecond)
	if take(queue) != "last" {
		log.Fatal("a key came an hour early")
	}
	found["delayed-add"] = meter.Wall().Seconds() * 1e3
	found["delayed-memory"] = residentMiB() - before
	queue.ShutDown()
	runtime.GC()

	meter = side.Start()
	queue = schedule(time.Millisecond)
	for range count {
		take(queue)
	}
	found["delayed-cpu"] = meter.CPU().Seconds() * 1e3
}

func reconcile(found figures, objects int) {
	const workers = 2
	f, queue := newFed(0), newQueue()
	registration, err := f.informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc: func(object any) {
			key, err := cache.MetaNamespaceKeyFunc(object)
			must(err)
			queue.Add(key)
		},
	})
	must(err)
	f.run([]cache.ResourceEventHandlerRegistration{registration})
	var all sync.WaitGroup
	all.Add(objects)
	for range workers {
		go func() {
			for {
				key, _ := queue.Get()
				if _, exists, _ := f.informer.GetStore().GetByKey(key); !exists {
					log.Fatalf("%s is not in the cache", key)
				}
				all.Done()
				queue.Forget(key)
				queue.Done(key)
			}
		}()
	}
	added := make([]watch.Event, objects)
	for n := range added {
		added[n] = watch.Event{Type: watch.Added, Object: tiny(n, 2+n)}
	}
	runtime.GC()
	meter := side.Start()
	for _, event := range added {
		f.events <- event
	}
	all.Wait()
	found["reconcile-rate"] = float64(objects) / meter.Wall().Seconds()
	found["reconcile-cpu"] = meter.CPU().Seconds() * 1e6 / float64(objects)
}
