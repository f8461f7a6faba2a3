package main

// The jobs `queue` and `reconcile`.

import (
	"log"
	"runtime"
	"sync"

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
	found["reconcile"] = meter.CPU().Seconds() * 1e6 / float64(objects)
}
