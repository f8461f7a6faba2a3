package main

import (
	"encoding/json"
	"fmt"
	"log"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"informer.test/peers/client-go/side"
)

// shape says which objects are generated.
type shape string

const (
	// Pods of workloads with 30 replicas on average.
	small shape = "small"
	// The same with a sidecar and more fields.
	large shape = "large"
	// Large Pods, each of its own workload.
	unique shape = "unique"
	// Custom resources that have the spec and status of a large Pod.
	custom shape = "custom"
	// TLS Secrets with random contents, and no owner.
	secrets shape = "secrets"
)

func parseShape(name string) shape {
	if !slices.Contains([]shape{small, large, unique, custom, secrets}, shape(name)) {
		log.Fatalf("unknown shape %q", name)
	}
	return shape(name)
}

const workloadCRDKey = "/registry/apiextensions.k8s.io/customresourcedefinitions/workloads.example.com"

const workloadCRD = `{"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
	"metadata": {"name": "workloads.example.com", "uid": "7c1d6a52-0b1e-4a55-9d0c-3f1f6f1f0a01"},
	"spec": {"group": "example.com", "scope": "Namespaced", "names": {"plural": "workloads", "kind": "Workload"},
		"versions": [{"name": "v1", "served": true, "storage": true,
			"schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}]},
	"status": {"storedVersions": ["v1"]}}`

// stored returns the key and the value in etcd of the object that stands for Pod n.
func (s shape) stored(pod *corev1.Pod, n int) (key string, value []byte) {
	name := pod.Namespace + "/" + pod.Name
	switch s {
	case custom:
		pod.TypeMeta = metav1.TypeMeta{APIVersion: "example.com/v1", Kind: "Workload"}
		return "/registry/example.com/workloads/" + name, side.Must(json.Marshal(pod))
	case secrets:
		kind := runtime.TypeMeta{APIVersion: "v1", Kind: "Secret"}
		return "/registry/secrets/" + name, envelopeOf(kind, side.Must(secretOf(pod, n).Marshal()))
	default:
		kind := runtime.TypeMeta{APIVersion: "v1", Kind: "Pod"}
		return "/registry/pods/" + name, envelopeOf(kind, side.Must(pod.Marshal()))
	}
}

// secretOf returns a Secret with the name and labels of Pod n. Each restart of the Pod gives it a new certificate.
func secretOf(pod *corev1.Pod, n int) *corev1.Secret {
	restarts := int(pod.Status.ContainerStatuses[0].RestartCount)
	r := seeded(n<<8 | restarts)
	secret := &corev1.Secret{ObjectMeta: pod.ObjectMeta, Type: corev1.SecretTypeTLS, Data: map[string][]byte{
		corev1.TLSCertKey: r.pem("CERTIFICATE", 56), corev1.TLSPrivateKeyKey: r.pem("PLACEHOLDER", 25),
	}}
	secret.OwnerReferences = nil
	secret.Annotations = map[string]string{"cert-manager.io/certificate-revision": fmt.Sprint(restarts)}
	owned := map[string]any{"metadata": map[string]any{"labels": secret.Labels}, "data": secret.Data, "type": nil}
	secret.ManagedFields = []metav1.ManagedFieldsEntry{managed("cert-manager", "", owned)}
	return secret
}
