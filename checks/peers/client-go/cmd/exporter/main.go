// Command exporter is examples/exporter.rs on client-go, for checks/peers/run exporter. All forms read protobuf.
//
//	exporter defaults   caches whole Pods
//	exporter tuned      has a transform that keeps only the fields that it reads
//	exporter struct     has a transform to a small struct, with which typed listers do not work
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/tools/cache"

	"informer.test/peers/client-go/side"
)

func main() {
	if len(os.Args) != 2 || !slices.Contains([]string{"defaults", "tuned", "struct"}, os.Args[1]) {
		log.Fatal("usage: exporter defaults|tuned|struct")
	}
	source := cache.NewListWatchFromClient(side.CoreClient(), "pods", metav1.NamespaceAll, fields.Everything())
	indexers := cache.Indexers{"namespace": cache.MetaNamespaceIndexFunc, "node": byNode}
	pods := cache.NewSharedIndexInformer(source, &corev1.Pod{}, 0, indexers)
	switch os.Args[1] {
	case "tuned":
		side.Must(0, pods.SetTransform(trim))
	case "struct":
		side.Must(0, pods.SetTransform(func(object any) (any, error) { return new(usageOf(object)), nil }))
	}
	go pods.RunWithContext(context.Background())
	<-pods.HasSyncedChecker().Done()

	listener := side.Must(net.Listen("tcp", "127.0.0.1:0"))
	fmt.Println("listening on", listener.Addr())
	log.Fatal(http.Serve(listener, http.HandlerFunc(func(page http.ResponseWriter, _ *http.Request) {
		render(page, pods.GetIndexer(), "namespace")
		render(page, pods.GetIndexer(), "node")
	})))
}

func byNode(object any) ([]string, error) {
	var node string
	switch pod := object.(type) {
	case *corev1.Pod:
		node = pod.Spec.NodeName
	case *usage:
		node = pod.node
	}
	if node == "" {
		return nil, nil
	}
	return []string{node}, nil
}

// usage is what the exporter reads of a Pod.
type usage struct {
	metav1.ObjectMeta
	node                        string
	phase                       corev1.PodPhase
	restarts, millicores, bytes int64
}

func usageOf(object any) usage {
	pod, isPod := object.(*corev1.Pod)
	if !isPod {
		return *object.(*usage)
	}
	u := usage{ObjectMeta: identity(pod), node: pod.Spec.NodeName, phase: pod.Status.Phase}
	for _, statuses := range statusLists(pod) {
		for i := range statuses {
			u.restarts += int64(statuses[i].RestartCount)
		}
	}
	u.millicores = amount(corev1.ResourceCPU).reserved(pod)
	u.bytes = amount(corev1.ResourceMemory).reserved(pod)
	return u
}

func identity(pod *corev1.Pod) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: pod.Namespace, Name: pod.Name, ResourceVersion: pod.ResourceVersion}
}

// trim clears the other fields in place, which allocates nothing. The result is still a Pod, as typed listers require.
func trim(object any) (any, error) {
	pod := object.(*corev1.Pod)
	pod.ObjectMeta = identity(pod)
	if !isResizeRefused(pod) {
		pod.Status.Conditions = nil
	}
	spec, status := &pod.Spec, &pod.Status
	*spec = corev1.PodSpec{NodeName: spec.NodeName, InitContainers: spec.InitContainers, Containers: spec.Containers, Resources: spec.Resources, Overhead: spec.Overhead}
	*status = corev1.PodStatus{
		Phase: status.Phase, Conditions: status.Conditions, Resources: status.Resources, AllocatedResources: status.AllocatedResources,
		InitContainerStatuses: status.InitContainerStatuses, ContainerStatuses: status.ContainerStatuses, EphemeralContainerStatuses: status.EphemeralContainerStatuses,
	}
	for _, containers := range [...][]corev1.Container{spec.InitContainers, spec.Containers} {
		for i, c := range containers {
			containers[i] = corev1.Container{Name: c.Name, RestartPolicy: c.RestartPolicy, Resources: corev1.ResourceRequirements{Requests: c.Resources.Requests}}
		}
	}
	for _, statuses := range statusLists(pod) {
		for i, s := range statuses {
			if s.Resources != nil {
				s.Resources.Limits = nil
			}
			statuses[i] = corev1.ContainerStatus{Name: s.Name, RestartCount: s.RestartCount, Resources: s.Resources, AllocatedResources: s.AllocatedResources}
		}
	}
	return pod, nil
}

var phases = []corev1.PodPhase{corev1.PodPending, corev1.PodRunning, corev1.PodSucceeded, corev1.PodFailed, corev1.PodUnknown}

type totals struct {
	phases                      map[corev1.PodPhase]int
	restarts, millicores, bytes int64
}

func sum(pods []any) totals {
	t := totals{phases: map[corev1.PodPhase]int{}}
	for _, object := range pods {
		pod := usageOf(object)
		t.phases[pod.phase]++
		t.restarts += pod.restarts
		t.millicores += pod.millicores
		t.bytes += pod.bytes
	}
	return t
}

func render(page io.Writer, pods cache.Indexer, label string) {
	names := pods.ListIndexFuncValues(label)
	slices.Sort(names)
	groups := make([]totals, len(names))
	fmt.Fprintf(page, "# TYPE %s_pods gauge\n", label)
	for i, name := range names {
		groups[i] = sum(side.Must(pods.ByIndex(label, name)))
		for _, phase := range phases {
			if count := groups[i].phases[phase]; count > 0 {
				fmt.Fprintf(page, "%s_pods{%s=%q,phase=%q} %d\n", label, label, name, phase, count)
			}
		}
	}
	gauge := func(metric string, value func(totals) float64) {
		fmt.Fprintf(page, "# TYPE %s_%s gauge\n", label, metric)
		for i, name := range names {
			fmt.Fprintf(page, "%s_%s{%s=%q} %s\n", label, metric, label, name, strconv.FormatFloat(value(groups[i]), 'f', -1, 64))
		}
	}
	gauge("container_restarts", func(t totals) float64 { return float64(t.restarts) })
	gauge("requested_cpu_cores", func(t totals) float64 { return float64(t.millicores) / 1000 })
	gauge("requested_memory_bytes", func(t totals) float64 { return float64(t.bytes) })
}
