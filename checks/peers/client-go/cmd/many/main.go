// Command many is client-go's side of checks/peers/run many, and the writer of its ConfigMaps.
//
//	many watch                             runs the commands that checks/peers/bench/src/many/side.rs describes
//	many write ETCD-URL NAMESPACES COUNT   writes to the ConfigMap of each namespace in turn, 200 times a second
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"

	"informer.test/peers/client-go/side"
)

func main() {
	switch args := os.Args[1:]; {
	case len(args) == 1 && args[0] == "watch":
		watch()
	case len(args) == 4 && args[0] == "write":
		write(args[1], side.Number(args[2]), side.Number(args[3]))
	default:
		log.Fatal("usage: many watch | many write ETCD-URL NAMESPACES COUNT")
	}
}

var updates atomic.Int64

type running struct {
	informer cache.SharedIndexInformer
	cancel   context.CancelFunc
	ended    chan struct{}
}

func start(client cache.Getter, namespace string) running {
	source := cache.NewListWatchFromClient(client, "configmaps", namespace, fields.Everything())
	informer := cache.NewSharedIndexInformer(source, &corev1.ConfigMap{}, 0, cache.Indexers{})
	side.Must(informer.AddEventHandler(cache.ResourceEventHandlerFuncs{UpdateFunc: func(_, _ any) { updates.Add(1) }}))
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		informer.RunWithContext(ctx)
		close(ended)
	}()
	return running{informer, cancel, ended}
}

func watch() {
	client := side.CoreClient()
	process := side.Start()
	var all []running
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		command := side.Start()
		switch verb, count, _ := strings.Cut(lines.Text(), " "); verb {
		case "grow":
			before := len(all)
			for len(all) < side.Number(count) {
				all = append(all, start(client, fmt.Sprint("ns-", len(all))))
			}
			for _, added := range all[before:] {
				<-added.informer.HasSyncedChecker().Done()
				if keys := added.informer.GetStore().ListKeys(); len(keys) != 1 {
					log.Fatalf("expected one object, found %v", keys)
				}
			}
		case "shrink":
			last := all[len(all)-1]
			all = all[:len(all)-1]
			last.cancel()
			<-last.ended
		case "report":
		default:
			log.Fatalf("unknown command %q", verb)
		}
		side.Print(map[string]any{"wall_s": command.Wall().Seconds(), "cpu_s": process.CPU().Seconds(), "updates": updates.Load()})
	}
}

func write(etcd string, namespaces, count int) {
	ticks := time.Tick(5 * time.Millisecond)
	for n := range count {
		namespace := fmt.Sprint("ns-", n%namespaces)
		uid := types.UID(fmt.Sprintf("00000000-0000-0000-0000-%012d", n%namespaces))
		object := corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "settings", UID: uid},
			Data:       map[string]string{"written": (<-ticks).String()},
		}
		stored := runtime.Unknown{TypeMeta: runtime.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"}, Raw: side.Must(object.Marshal())}
		value := append([]byte("k8s\x00"), side.Must(stored.Marshal())...)
		side.Put(etcd, map[string][]byte{"/registry/configmaps/" + namespace + "/settings": value})
	}
	side.Print(count)
}
