package main

import (
	"log"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	apiruntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
)

// A shared informer with a watch of ours and the index that generated informers have.
type fed struct {
	informer cache.SharedIndexInformer
	events   chan watch.Event
}

// withoutStreaming is a source whose watch has no initial events.
type withoutStreaming struct{ *cache.ListWatch }

func (withoutStreaming) IsWatchListSemanticsUnSupported() bool { return true }

func newFed(objects int) *fed {
	events := make(chan watch.Event, 1_000)
	source := &cache.ListWatch{
		ListFunc: func(metav1.ListOptions) (apiruntime.Object, error) {
			list := &corev1.ConfigMapList{ListMeta: metav1.ListMeta{ResourceVersion: "1"}}
			for n := range objects {
				list.Items = append(list.Items, *tiny(n, 1))
			}
			return list, nil
		},
		WatchFunc: func(metav1.ListOptions) (watch.Interface, error) {
			return watch.NewProxyWatcher(events), nil
		},
	}
	informer := cache.NewSharedIndexInformer(withoutStreaming{source}, &corev1.ConfigMap{}, 0, indexers(1))
	return &fed{informer, events}
}

func (f *fed) run(handlers []cache.ResourceEventHandlerRegistration) {
	go f.informer.Run(make(chan struct{}))
	for _, handler := range handlers {
		if !cache.WaitForCacheSync(make(chan struct{}), handler.HasSynced) {
			log.Fatal("no sync")
		}
	}
}
