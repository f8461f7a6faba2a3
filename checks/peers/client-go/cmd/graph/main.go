// Command graph does what `graph once` of our examples does, with client-go's metadata informers: it caches the metadata of
// every kind without managedFields, and builds the graph of owners.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/metadata/metadatainformer"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

type graph struct {
	sync.Mutex
	objects    map[types.UID]*metav1.PartialObjectMetadata
	dependents map[types.UID]map[types.UID]struct{}
}

func (g *graph) add(item any) {
	object := item.(*metav1.PartialObjectMetadata)
	g.Lock()
	defer g.Unlock()
	g.objects[object.UID] = object
	for _, owner := range object.OwnerReferences {
		if g.dependents[owner.UID] == nil {
			g.dependents[owner.UID] = map[types.UID]struct{}{}
		}
		g.dependents[owner.UID][object.UID] = struct{}{}
	}
}

func withoutManagedFields(item any) (any, error) {
	item.(*metav1.PartialObjectMetadata).ManagedFields = nil
	return item, nil
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	config := must(clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG")))
	// The default of 5 requests a second would decide the time.
	config.QPS = -1
	lists := must(discovery.NewDiscoveryClientForConfigOrDie(config).ServerPreferredResources())
	lists = discovery.FilteredBy(discovery.SupportsAllVerbs{Verbs: []string{"list", "watch"}}, lists)
	resources := must(discovery.GroupVersionResources(lists))
	delete(resources, schema.GroupVersionResource{Group: "events.k8s.io", Version: "v1", Resource: "events"})

	g := graph{objects: map[types.UID]*metav1.PartialObjectMetadata{}, dependents: map[types.UID]map[types.UID]struct{}{}}
	client := metadata.NewForConfigOrDie(config)
	factory := metadatainformer.NewSharedInformerFactoryWithOptions(client, 0, metadatainformer.WithTransform(withoutManagedFields))
	var synced []cache.InformerSynced
	for resource := range resources {
		handler := cache.ResourceEventHandlerFuncs{AddFunc: g.add}
		synced = append(synced, must(factory.ForResource(resource).Informer().AddEventHandler(handler)).HasSynced)
	}
	stop := context.Background().Done()
	factory.Start(stop)
	cache.WaitForCacheSync(stop, synced...)

	g.Lock()
	for owner, dependents := range g.dependents {
		if object, ok := g.objects[owner]; ok {
			fmt.Printf("%s/%s owns %d\n", object.Namespace, object.Name, len(dependents))
		}
	}
	fmt.Printf("%d objects of %d kinds\n", len(g.objects), len(resources))
}
