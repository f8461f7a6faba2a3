package main

import (
	"sync/atomic"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"informer.test/peers/client-go/side"
)

// addWorker gives the informer an index, a work queue and a worker, like the program in our README.
// The worker counts its keys in processed.
func addWorker(informer cache.SharedIndexInformer, processed *atomic.Int64) {
	side.Must(0, informer.AddIndexers(cache.Indexers{"group": groupOf}))
	queue := workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedControllerRateLimiter[string]())
	enqueue := func(object any) { queue.Add(side.Must(cache.DeletionHandlingMetaNamespaceKeyFunc(object))) }
	side.Must(informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc: enqueue, UpdateFunc: func(_, object any) { enqueue(object) }, DeleteFunc: enqueue,
	}))
	go func() {
		for {
			key, _ := queue.Get()
			object, exists, _ := informer.GetIndexer().GetByKey(key)
			if exists && object.(metav1.Object).GetName() != "" {
				side.Must(informer.GetIndexer().IndexKeys("group", "node-1"))
				processed.Add(1)
			}
			queue.Forget(key)
			queue.Done(key)
		}
	}()
}
