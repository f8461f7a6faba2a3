// Command webhook has the validator and the Pod mutator of operator/webhook/examples/queues.rs, for checks/peers/run webhook. It runs no manager.
//
//	webhook webhooks --listen ADDRESS --cert-dir FOLDER
package main

import (
	"context"
	"errors"
	"log"
	"net/netip"
	"os"
	"slices"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	ctrllog "sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/webhook"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

func main() {
	if len(os.Args) != 6 {
		log.Fatal("usage: webhook webhooks --listen ADDRESS --cert-dir FOLDER")
	}
	ctrllog.SetLogger(logr.Discard())
	scheme := runtime.NewScheme()
	scheme.AddKnownTypes(corev1.SchemeGroupVersion, &corev1.Pod{})
	scheme.AddKnownTypes(schema.GroupVersion{Group: "example.com", Version: "v1"}, &Queue{})
	address := netip.MustParseAddrPort(os.Args[3])
	server := webhook.NewServer(webhook.Options{Host: address.Addr().String(), Port: int(address.Port()), CertDir: os.Args[5]})
	server.Register("/validate", admission.WithValidator[*Queue](scheme, validator{}))
	server.Register("/mutate-pods", admission.WithDefaulter[*corev1.Pod](scheme, sidecar{}))
	log.Fatal(server.Start(context.Background()))
}

type Queue struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Topic      string `json:"topic"`
		RetryTopic string `json:"retryTopic,omitempty"`
		Size       int32  `json:"size"`
	} `json:"spec"`
}

func (q *Queue) DeepCopyObject() runtime.Object {
	return &Queue{TypeMeta: q.TypeMeta, ObjectMeta: *q.ObjectMeta.DeepCopy(), Spec: q.Spec}
}

type validator struct{}

func (validator) ValidateCreate(context.Context, *Queue) (admission.Warnings, error) { return nil, nil }

func (validator) ValidateDelete(context.Context, *Queue) (admission.Warnings, error) { return nil, nil }

func (validator) ValidateUpdate(_ context.Context, old, queue *Queue) (admission.Warnings, error) {
	if old.Spec.Size > queue.Spec.Size {
		return nil, errors.New("spec.size cannot shrink")
	}
	return nil, nil
}

type sidecar struct{}

func (sidecar) Default(_ context.Context, pod *corev1.Pod) error {
	if !slices.ContainsFunc(pod.Spec.Containers, func(container corev1.Container) bool { return container.Name == "queue-proxy" }) {
		pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{Name: "queue-proxy", Image: "example.com/queue-proxy:1"})
	}
	return nil
}
