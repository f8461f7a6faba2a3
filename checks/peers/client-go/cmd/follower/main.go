// Command follower is client-go's side of checks/control-planes.
//
// It caches the ConfigMaps of the namespace "quiet", and the resources that its arguments name. Whenever the caches have
// changed, it prints their versions by name as JSON.
package main

import (
	"encoding/json"
	"log"
	"maps"
	"os"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/dynamicinformer"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

func main() {
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		log.Fatal(err)
	}
	config.UserAgent = "client-go"
	factory := dynamicinformer.NewFilteredDynamicSharedInformerFactory(dynamic.NewForConfigOrDie(config), 0, "quiet", nil)
	var stores []cache.Store
	for _, name := range append([]string{"configmaps.v1."}, os.Args[1:]...) {
		resource, _ := schema.ParseResourceArg(name)
		stores = append(stores, factory.ForResource(*resource).Informer().GetStore())
	}
	factory.Start(make(chan struct{}))

	var printed map[string]string
	for range time.Tick(500 * time.Millisecond) {
		versions := map[string]string{}
		for _, store := range stores {
			for _, item := range store.List() {
				object := item.(metav1.Object)
				versions[object.GetName()] = object.GetResourceVersion()
			}
		}
		if !maps.Equal(versions, printed) {
			if err := json.NewEncoder(os.Stdout).Encode(map[string]any{"cache": versions}); err != nil {
				log.Fatal(err)
			}
			printed = versions
		}
	}
}
