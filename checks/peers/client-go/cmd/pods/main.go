// Command pods provides varied Pods for benchmarks, and the objects that route to Pods.
//
//	pods load ETCD-URL OBJECTS SHAPE         writes them into the etcd of checks/peers/apiserver, and prints their mean size;
//	                                         shapes.go has the shapes
//	pods restart ETCD-URL SHAPE OBJECTS FIRST COUNT RESTARTS AT-ONCE PER-SECOND
//	                                         sets the restarts of some of the Pods there
//	pods routes ETCD-URL SERVICES            writes Services with their Ingresses, EndpointSlices and TLS Secrets there
//	pods move-endpoints ETCD-URL FIRST COUNT PER-SECOND
//	                                         changes some of those EndpointSlices, and prints the time of each write
//	pods revise ETCD-URL Ingress|Service|Secret
//	                                         changes one object of that kind
//	pods certificate FOLDER                  writes a webhook's certificate
//	pods review ADDRESS FOLDER validate|mutate-pods COUNT
//	                                         sends admission reviews to the webhook that has this certificate
package main

import (
	"fmt"
	"log"
	"os"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"informer.test/peers/client-go/side"
)

func main() {
	switch args := os.Args[1:]; {
	case len(args) == 2 && args[0] == "certificate":
		writeCertificate(args[1])
		side.Print(nil)
	case len(args) == 5 && args[0] == "review":
		sendReviews(args[1], args[2], args[3], side.Number(args[4]))
	case len(args) == 4 && args[0] == "load":
		load(newCluster(side.Number(args[2]), parseShape(args[3])), args[1])
	case len(args) == 9 && args[0] == "restart":
		n := func(at int) int { return side.Number(args[at]) }
		updates := stream{first: n(4), count: n(5), restarts: n(6), atOnce: n(7), perSecond: n(8)}
		updates.write(newCluster(n(3), parseShape(args[2])), args[1])
	case len(args) == 3 && args[0] == "routes":
		loadRoutes(args[1], side.Number(args[2]))
		side.Print(nil)
	case len(args) == 5 && args[0] == "move-endpoints":
		side.Print(moveEndpoints(args[1], side.Number(args[2]), side.Number(args[3]), side.Number(args[4])))
	case len(args) == 3 && args[0] == "revise":
		revise(args[1], args[2])
		side.Print(nil)
	default:
		log.Fatal("usage: pods load ETCD-URL OBJECTS SHAPE | pods restart ETCD-URL SHAPE OBJECTS FIRST COUNT RESTARTS AT-ONCE PER-SECOND | pods routes ETCD-URL SERVICES | pods move-endpoints ETCD-URL FIRST COUNT PER-SECOND | pods revise ETCD-URL KIND | pods certificate FOLDER | pods review ADDRESS FOLDER PATH COUNT")
	}
}

// load bypasses the API server, through which each Pod would take several slow requests to get its status and field managers.
func load(c *cluster, etcd string) {
	const perTransaction = 50
	if c.shape == custom {
		side.Put(etcd, map[string][]byte{workloadCRDKey: []byte(workloadCRD)})
	}
	var size int
	values := map[string][]byte{}
	for n := range c.size() {
		// The last Pod gets a version of its own, because a consistent list waits only for the first Pod of a transaction.
		if len(values) == perTransaction || n == c.size()-1 {
			side.Put(etcd, values)
			clear(values)
		}
		pod := c.pod(n, 0)
		pod.ResourceVersion = ""
		key, value := c.shape.stored(pod, n)
		size += len(value)
		values[key] = value
	}
	side.Put(etcd, values)
	fmt.Printf("%d bytes\n", size/c.size())
}

// stream is a paced series of updates. Each sets the restarts of a Pod's first container, and one in ten fails the Pod.
type stream struct{ first, count, restarts, atOnce, perSecond int }

func (s stream) write(c *cluster, etcd string) {
	ticks := time.Tick(time.Second * time.Duration(s.atOnce) / time.Duration(s.perSecond))
	end := s.first + s.count
	for from := s.first; from < end; from += s.atOnce {
		values := map[string][]byte{}
		for n := from; n < min(from+s.atOnce, end); n++ {
			pod := c.pod(n, 0)
			pod.ResourceVersion = ""
			pod.Status.ContainerStatuses[0].RestartCount = int32(s.restarts)
			if (n+s.restarts)%10 == 0 {
				pod.Status.Phase = corev1.PodFailed
			}
			key, value := c.shape.stored(pod, n)
			values[key] = value
		}
		<-ticks
		// The updates of one transaction would share a version, and a watch that resumes among them would miss some.
		for key, value := range values {
			side.Put(etcd, map[string][]byte{key: value})
		}
	}
	side.Print(s.count)
}

func envelopeOf(kind runtime.TypeMeta, object []byte) []byte {
	unknown := runtime.Unknown{TypeMeta: kind, Raw: object}
	return append([]byte("k8s\x00"), side.Must(unknown.Marshal())...)
}
