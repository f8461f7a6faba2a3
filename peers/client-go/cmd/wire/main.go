// Command wire is client-go as a side of a measurement: a typed shared informer of Pods with one handler.
// It uses JSON unless PEERS_FORM is set, drops managedFields if that is "lean", and uses the real server if PEERS_CLUSTER
// is set (peers/bench/src/forms.rs).
//
// It is told HOST:PORT OBJECTS EVENTS and prints one line of JSON, as every side does (peers/bench/src/side.rs).
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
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
	Events *work        `json:"events,omitempty"`
}

func done(m side.Meter, count int) *work {
	wall, spent := m.Wall(), m.CPU()
	each := float64(spent.Nanoseconds()) / 1e3 / float64(count)
	return &work{wall.Seconds(), each, float64(count) / wall.Seconds()}
}

func config(server string) *rest.Config {
	if dir := os.Getenv("PEERS_CLUSTER"); dir != "" {
		tls := rest.TLSClientConfig{CAFile: dir + "/pki/ca.crt"}
		return &rest.Config{Host: "https://" + server, BearerTokenFile: dir + "/pki/token", TLSClientConfig: tls}
	}
	if os.Getenv("PEERS_FORM") != "" {
		return &rest.Config{Host: "http://" + server}
	}
	// One whole list, which is twice as fast in client-go as a streaming list when both are JSON.
	os.Setenv("KUBE_FEATURE_WatchListClient", "false")
	return &rest.Config{
		Host:          "http://" + server,
		QPS:           -1, // no limit of the client's own
		ContentConfig: rest.ContentConfig{ContentType: "application/json", AcceptContentTypes: "application/json"},
	}
}

func dropManagedFields(object any) (any, error) {
	object.(*corev1.Pod).ManagedFields = nil
	return object, nil
}

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: wire HOST:PORT OBJECTS EVENTS")
	}
	server, objects, events := os.Args[1], side.Number(os.Args[2]), side.Number(os.Args[3])

	var result outcome
	seen := make(chan struct{})
	updates := 0

	m := side.Start()
	client, err := kubernetes.NewForConfig(config(server))
	if err != nil {
		log.Fatalf("client: %v", err)
	}
	pods := informers.NewSharedInformerFactory(client, 0).Core().V1().Pods().Informer()
	if os.Getenv("PEERS_FORM") == "lean" {
		if err := pods.SetTransform(dropManagedFields); err != nil {
			log.Fatalf("transform: %v", err)
		}
	}
	handler, err := pods.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc: func(object any) { _ = object.(*corev1.Pod) },
		UpdateFunc: func(_, object any) {
			_ = object.(*corev1.Pod)
			if updates++; updates == events {
				close(seen)
			}
		},
	})
	if err != nil {
		log.Fatalf("handler: %v", err)
	}
	stop := make(chan struct{})
	go pods.Run(stop)
	// WaitForCacheSync polls every 100 ms, which would count against client-go.
	for !handler.HasSynced() {
		if m.Wall() > side.Patience {
			log.Fatal("no sync")
		}
		time.Sleep(5 * time.Millisecond)
	}
	result.Sync = done(m, objects)
	if count := len(pods.GetStore().ListKeys()); count != objects {
		log.Fatalf("%d objects in the store, not %d", count, objects)
	}
	time.Sleep(side.Rest)
	result.Memory = side.MemoryNow()

	if events > 0 {
		m = side.Start()
		answer, err := http.Post(fmt.Sprintf("http://%s/events?count=%d", server, events), "", nil)
		if err != nil || answer.StatusCode != http.StatusOK {
			log.Fatalf("no events: %v %v", answer, err)
		}
		select {
		case <-seen:
		case <-time.After(side.Patience):
			log.Fatal("not all events came")
		}
		result.Events = done(m, events)
	}
	side.Print(result)
}
