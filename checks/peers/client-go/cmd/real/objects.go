package main

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"informer.test/peers/client-go/side"
)

// Workload is a typed custom resource with the fields of a Pod.
type Workload corev1.Pod

func (w *Workload) DeepCopyObject() runtime.Object { return (*Workload)((*corev1.Pod)(w).DeepCopy()) }

// WorkloadList is a list of Workloads.
type WorkloadList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`
	Items           []Workload `json:"items"`
}

func (l *WorkloadList) DeepCopyObject() runtime.Object {
	list := &WorkloadList{TypeMeta: l.TypeMeta, ListMeta: *l.ListMeta.DeepCopy()}
	for i := range l.Items {
		list.Items = append(list.Items, *l.Items[i].DeepCopyObject().(*Workload))
	}
	return list
}

// newInformer returns the informer for a shape of ../pods/shapes.go.
func newInformer(config *rest.Config, shape string) cache.SharedIndexInformer {
	if shape == "custom" {
		return newWorkloadInformer(config)
	}
	core := informers.NewSharedInformerFactory(side.Must(kubernetes.NewForConfig(config)), 0).Core().V1()
	if shape == "secrets" {
		return core.Secrets().Informer()
	}
	return core.Pods().Informer()
}

// newWorkloadInformer does what the generated informer of a custom resource does.
func newWorkloadInformer(config *rest.Config) cache.SharedIndexInformer {
	version := schema.GroupVersion{Group: "example.com", Version: "v1"}
	scheme := runtime.NewScheme()
	scheme.AddKnownTypes(version, &Workload{}, &WorkloadList{})
	metav1.AddToGroupVersion(scheme, version)
	config.APIPath = "/apis"
	config.GroupVersion = &version
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	source := cache.NewListWatchFromClient(side.Must(rest.RESTClientFor(config)), "workloads", "", fields.Everything())
	return cache.NewSharedIndexInformer(source, &Workload{}, 0, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
}

// groupOf returns the node of a Pod or Workload, or the type of a Secret.
func groupOf(object any) ([]string, error) {
	switch object := object.(type) {
	case *corev1.Secret:
		return []string{string(object.Type)}, nil
	case *Workload:
		return []string{object.Spec.NodeName}, nil
	default:
		return []string{object.(*corev1.Pod).Spec.NodeName}, nil
	}
}
