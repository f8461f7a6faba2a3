package main

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/cert"

	"informer.test/peers/client-go/side"
)

const (
	connections      = 8
	differentReviews = 200
)

func writeCertificate(folder string) {
	chain, key, err := cert.GenerateSelfSignedCertKey("127.0.0.1", nil, nil)
	side.Must(0, err)
	side.Must(0, os.WriteFile(filepath.Join(folder, "tls.crt"), chain, 0o600))
	side.Must(0, os.WriteFile(filepath.Join(folder, "tls.key"), key, 0o600))
}

// review is a request, and the check of its response.
type review struct {
	body    []byte
	isRight func(*admissionv1.AdmissionResponse) bool
}

// sendReviews uses HTTP/1.1, as kube-apiserver does for a Service. It prints the 99th percentile of the latency, in ms.
func sendReviews(address, folder, path string, count int) {
	pods := newCluster(differentReviews, large)
	reviews := make([]review, differentReviews)
	for n := range reviews {
		if path == "validate" {
			reviews[n] = queueReview(n)
		} else {
			reviews[n] = podReview(pods.pod(n, 0))
		}
	}
	roots := side.Must(cert.NewPool(filepath.Join(folder, "tls.crt")))
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: connections}}
	latencies := make([]time.Duration, count)
	responses := make([][]byte, count)
	var senders sync.WaitGroup
	for first := range connections {
		senders.Go(func() {
			for n := first; n < count; n += connections {
				began := time.Now()
				response := side.Must(client.Post("https://"+address+"/"+path, "application/json", bytes.NewReader(reviews[n%len(reviews)].body)))
				responses[n] = side.Must(io.ReadAll(response.Body))
				side.Must(0, response.Body.Close())
				latencies[n] = time.Since(began)
			}
		})
	}
	senders.Wait()
	for n, body := range responses {
		if n >= len(reviews) && bytes.Equal(body, responses[n%len(reviews)]) {
			continue
		}
		var reviewed admissionv1.AdmissionReview
		if json.Unmarshal(body, &reviewed) != nil || !reviews[n%len(reviews)].isRight(reviewed.Response) {
			log.Fatalf("wrong response: %s", body)
		}
	}
	slices.Sort(latencies)
	side.Print(latencies[count*99/100].Seconds() * 1000)
}

// queueReview updates a Queue. One in ten shrinks, and must be refused.
func queueReview(n int) review {
	const queue = `{"apiVersion":"example.com/v1","kind":"Queue","metadata":{"namespace":"shop","name":"queue-%d"},"spec":{"topic":"orders","size":%d}}`
	request := admissionv1.AdmissionRequest{Operation: admissionv1.Update, Kind: metav1.GroupVersionKind{Group: "example.com", Version: "v1", Kind: "Queue"}}
	request.Object.Raw = fmt.Appendf(nil, queue, n, n%10)
	request.OldObject.Raw = fmt.Appendf(nil, queue, n, 1)
	return review{encodeReview(request), func(response *admissionv1.AdmissionResponse) bool { return response.Allowed == (n%10 > 0) }}
}

// podReview creates a Pod, which must get one more container.
func podReview(pod *corev1.Pod) review {
	pod.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"}
	pod.Status = corev1.PodStatus{}
	pod.ManagedFields = pod.ManagedFields[:1]
	request := admissionv1.AdmissionRequest{Operation: admissionv1.Create, Kind: metav1.GroupVersionKind{Version: "v1", Kind: "Pod"}}
	request.Object.Raw = side.Must(json.Marshal(pod))
	return review{encodeReview(request), func(response *admissionv1.AdmissionResponse) bool {
		var patched corev1.Pod
		patch := side.Must(jsonpatch.DecodePatch(response.Patch))
		side.Must(0, json.Unmarshal(side.Must(patch.Apply(request.Object.Raw)), &patched))
		return response.Allowed && len(patched.Spec.Containers) == len(pod.Spec.Containers)+1
	}}
}

func encodeReview(request admissionv1.AdmissionRequest) []byte {
	request.UID = "1"
	request.UserInfo.Username = "admin"
	return side.Must(json.Marshal(admissionv1.AdmissionReview{TypeMeta: metav1.TypeMeta{APIVersion: "admission.k8s.io/v1", Kind: "AdmissionReview"}, Request: &request}))
}
