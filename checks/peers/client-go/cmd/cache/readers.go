package main

// The jobs `relist`, `additions` and `one-key`. They call the store as a shared informer does, with the index that
// generated informers have.

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/client-go/tools/cache"
)

func relist(objects int) float64 {
	indexer := filled(numbered(objects, 1), 1)
	list := make([]any, objects)
	for n := range list {
		list[n] = tiny(n, 2)
	}
	return worstRead(indexer, objects, func() { must(indexer.Replace(list, "2")) })
}

func additions(objects int) float64 {
	indexer := filled(numbered(objects, 1), 1)
	var added []any
	for n := objects; n < objects+objects/5; n++ {
		added = append(added, tiny(n, n))
	}
	return worstRead(indexer, objects, func() {
		for _, object := range added {
			must(indexer.Add(object))
		}
	})
}

// The slowest read of a second goroutine during write, in milliseconds.
func worstRead(indexer cache.Indexer, objects int, write func()) float64 {
	get := getter(indexer, scatteredKeys(objects, objects))
	runtime.GC() // so that no collection of the setup's garbage runs meanwhile
	var isWritten atomic.Bool
	started := make(chan struct{})
	result := make(chan time.Duration)
	go func() {
		var worst time.Duration
		close(started)
		for turn := 0; !isWritten.Load(); turn++ {
			began := time.Now()
			get(turn)
			worst = max(worst, time.Since(began))
		}
		result <- worst
	}()
	<-started
	write()
	isWritten.Store(true)
	return (<-result).Seconds() * 1e3
}

// The reads of all goroutines together, in millions per second.
func oneKey(objects int) float64 {
	const readers, reads = 2, 3_000_000
	get := getter(filled(numbered(objects, 1), 1), []string{keyOf(0)})
	runtime.GC()
	var all sync.WaitGroup
	began := time.Now()
	for range readers {
		all.Go(func() { meanNs(reads, get) })
	}
	all.Wait()
	return readers * reads / time.Since(began).Seconds() / 1e6
}
