package main

import (
	"fmt"
	"log"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	listers "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
)

const (
	// Updates and reads of one mean.
	calls = 300_000
	// Answers of hundreds of objects of one mean.
	lists = 3_000
)

func meanNs(calls int, call func(int)) float64 {
	began := time.Now()
	for turn := range calls {
		call(turn)
	}
	return float64(time.Since(began).Nanoseconds()) / float64(calls)
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func filled(objects []*corev1.ConfigMap, indexes int) cache.Indexer {
	indexer := cache.NewIndexer(cache.MetaNamespaceKeyFunc, indexers(indexes))
	for _, object := range objects {
		must(indexer.Add(object))
	}
	return indexer
}

func numbered(objects, version int) []*corev1.ConfigMap {
	all := make([]*corev1.ConfigMap, objects)
	for n := range all {
		all[n] = tiny(n, version)
	}
	return all
}

// An update of these objects in a scattered order, again and again: nanoseconds each. Both versions outlive it.
func updates(indexer cache.Indexer, first []*corev1.ConfigMap, some int) float64 {
	size := len(first)
	round := make([]*corev1.ConfigMap, 2*some)
	for at := range some {
		n := at * stride % size
		round[at], round[some+at] = tiny(n, 2), first[n]
	}
	update := func(turn int) { must(indexer.Update(round[turn%len(round)])) }
	meanNs(len(round), update)
	return meanNs((calls+len(round)-1)/len(round)*len(round), update)
}

func scatteredKeys(size, some int) []string {
	keys := make([]string, some)
	for at := range keys {
		keys[at] = keyOf(at * stride % size)
	}
	return keys
}

func getter(indexer cache.Indexer, keys []string) func(int) {
	return func(turn int) {
		object, exists, err := indexer.GetByKey(keys[turn%len(keys)])
		// Whoever gets an object looks into it.
		if !exists || err != nil || object.(*corev1.ConfigMap).Name == "" {
			log.Fatal("every key is there")
		}
	}
}

func namespaceReader(indexer cache.Indexer, size int) func(int) {
	lister := listers.NewConfigMapLister(indexer)
	namespaces := size / inNamespace
	names := make([]string, namespaces)
	for at := range names {
		names[at] = namespaceOf(at * stride % namespaces * inNamespace)
	}
	return func(turn int) {
		found, err := lister.ConfigMaps(names[turn%namespaces]).List(labels.Everything())
		if err != nil || len(found) != inNamespace {
			log.Fatalf("%d objects of a namespace: %v", len(found), err)
		}
	}
}

func store(found figures, objects int) {
	first := numbered(objects, 1)
	for _, indexes := range []int{0, 3} {
		found[fmt.Sprintf("update-%d", indexes)] = updates(filled(first, indexes), first, objects)
	}
	indexer := filled(first, 1)
	get := getter(indexer, scatteredKeys(objects, objects))
	meanNs(objects, get)
	found["get"] = meanNs(calls, get)

	namespace := namespaceReader(indexer, objects)
	meanNs(objects/inNamespace, namespace)
	found["namespace"] = meanNs(lists, namespace) / 1e3
}
