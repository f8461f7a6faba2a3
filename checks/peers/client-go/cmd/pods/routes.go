package main

import (
	"fmt"
	"log"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/intstr"

	"informer.test/peers/client-go/side"
)

// route is the objects of the host app-N.example.com. Every second host has a Secret.
type route struct {
	ingress *networkingv1.Ingress
	service *corev1.Service
	slice   *discoveryv1.EndpointSlice
	secret  *corev1.Secret
}

func loadRoutes(etcd string, services int) {
	values := map[string][]byte{}
	for n := range services {
		route := newRoute(n)
		store(values, route.ingress)
		store(values, route.service)
		store(values, route.slice)
		if route.secret != nil {
			store(values, route.secret)
		}
		// The last objects get versions of their own, because a consistent list waits only for the first one of a transaction.
		if len(values) >= 100 || n >= services-3 {
			side.Put(etcd, values)
			clear(values)
		}
	}
}

// moveEndpoints gives one endpoint of each of these Services an address in 172.16.0.0/16, and returns the Unix times of the writes.
func moveEndpoints(etcd string, first, count, perSecond int) (writtenAt []float64) {
	ticks := time.Tick(time.Second / time.Duration(perSecond))
	for n := first; n < first+count; n++ {
		slice := newRoute(n).slice
		slice.Endpoints[0].Addresses[0] = fmt.Sprintf("172.16.%d.%d", n/256, n%256)
		values := map[string][]byte{}
		store(values, slice)
		<-ticks
		writtenAt = append(writtenAt, side.UnixSeconds(time.Now()))
		side.Put(etcd, values)
	}
	return writtenAt
}

// revise changes one object of the first host, in a way that shows in a routing table.
func revise(etcd, kind string) {
	route := newRoute(0)
	values := map[string][]byte{}
	switch kind {
	case "Ingress":
		route.ingress.Spec.Rules[0].HTTP.Paths[0].Path = "/revised"
		store(values, route.ingress)
	case "Service":
		route.service.Spec.Ports[0].Port++
		store(values, route.service)
	case "Secret":
		route.secret.Data[corev1.TLSCertKey] = seeded(-1).pem("CERTIFICATE", 56)
		store(values, route.secret)
	default:
		log.Fatalf("cannot revise the kind %q", kind)
	}
	side.Put(etcd, values)
}

func newRoute(n int) route {
	r := seeded(n)
	name, namespace := fmt.Sprint("app-", n), "team-"+seeded(n%100).word()
	host := name + ".example.com"
	metadata := func(name string) metav1.ObjectMeta {
		return metav1.ObjectMeta{
			Namespace: namespace, Name: name, UID: r.uid(), CreationTimestamp: metav1.Unix(1_760_000_000+r.Int64N(5_000_000), 0),
			Labels: map[string]string{"app.kubernetes.io/name": name, "app.kubernetes.io/instance": r.word(), "app.kubernetes.io/managed-by": "Helm"},
		}
	}
	release := map[string]string{"meta.helm.sh/release-name": name, "meta.helm.sh/release-namespace": namespace}
	own := func(object *metav1.ObjectMeta, manager string, fields map[string]any) {
		fields["metadata"] = map[string]any{"labels": object.Labels, "annotations": object.Annotations}
		object.ManagedFields = []metav1.ManagedFieldsEntry{managed(manager, "", fields)}
		object.ManagedFields[0].Time = &object.CreationTimestamp
	}

	// The Service is headless, or the server would keep repairing the allocation of its address.
	service := &corev1.Service{ObjectMeta: metadata(name), Spec: corev1.ServiceSpec{
		Type: "ClusterIP", ClusterIP: "None", ClusterIPs: []string{"None"}, SessionAffinity: "None",
		IPFamilies: []corev1.IPFamily{"IPv4"}, IPFamilyPolicy: new(corev1.IPFamilyPolicySingleStack),
		Selector: map[string]string{"app.kubernetes.io/name": name},
		Ports:    []corev1.ServicePort{{Name: "http", Protocol: "TCP", Port: 80, TargetPort: intstr.FromString("http")}},
	}}
	service.Annotations = release
	own(&service.ObjectMeta, "helm", map[string]any{"spec": service.Spec})

	slice := &discoveryv1.EndpointSlice{ObjectMeta: metadata(name + "-" + r.text(letters, 5)), AddressType: "IPv4",
		Ports: []discoveryv1.EndpointPort{{Name: new("http"), Protocol: new(corev1.ProtocolTCP), Port: new(int32(8080))}}}
	slice.Labels[discoveryv1.LabelServiceName] = name
	slice.Labels[discoveryv1.LabelManagedBy] = "endpointslice-controller.k8s.io"
	slice.Annotations = map[string]string{corev1.EndpointsLastChangeTriggerTime: slice.CreationTimestamp.UTC().Format(time.RFC3339)}
	slice.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Service", Name: name, UID: service.UID, Controller: new(true), BlockOwnerDeletion: new(true)}}
	for i := range 2 + r.IntN(5) {
		isReady := i == 0 || r.IntN(10) > 0
		slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{
			Addresses:  []string{r.ip()},
			Conditions: discoveryv1.EndpointConditions{Ready: &isReady, Serving: &isReady, Terminating: new(false)},
			TargetRef:  &corev1.ObjectReference{Kind: "Pod", Namespace: namespace, Name: name + "-" + r.text(hex, 10) + "-" + r.text(letters, 5), UID: r.uid()},
			NodeName:   new(fmt.Sprintf("node-%d.compute.internal", r.IntN(700))),
			Zone:       new("eu-west-1" + r.text("abc", 1)),
		})
	}
	own(&slice.ObjectMeta, "kube-controller-manager", map[string]any{"addressType": nil, "endpoints": nil, "ports": nil})

	backend := networkingv1.IngressBackend{Service: &networkingv1.IngressServiceBackend{Name: name, Port: networkingv1.ServiceBackendPort{Number: 80}}}
	paths := &networkingv1.HTTPIngressRuleValue{Paths: []networkingv1.HTTPIngressPath{{Path: "/", PathType: new(networkingv1.PathTypePrefix), Backend: backend}}}
	ingress := &networkingv1.Ingress{ObjectMeta: metadata(name), Spec: networkingv1.IngressSpec{
		IngressClassName: new("router"),
		Rules:            []networkingv1.IngressRule{{Host: host, IngressRuleValue: networkingv1.IngressRuleValue{HTTP: paths}}},
	}}
	ingress.Annotations = release

	var secret *corev1.Secret
	if n%2 == 0 {
		// The sizes are those of two certificates, and of an RSA key of 2,048 bits.
		secret = &corev1.Secret{ObjectMeta: metadata(name + "-tls"), Type: corev1.SecretTypeTLS,
			Data: map[string][]byte{corev1.TLSCertKey: r.pem("CERTIFICATE", 56), corev1.TLSPrivateKeyKey: r.pem("PLACEHOLDER", 25)}}
		secret.Annotations = map[string]string{"cert-manager.io/alt-names": host, "cert-manager.io/issuer-name": "public"}
		own(&secret.ObjectMeta, "cert-manager", map[string]any{"data": secret.Data, "type": nil})
		ingress.Spec.TLS = []networkingv1.IngressTLS{{Hosts: []string{host}, SecretName: secret.Name}}
	}
	own(&ingress.ObjectMeta, "helm", map[string]any{"spec": ingress.Spec})
	return route{ingress, service, slice, secret}
}

// pem returns random text in the form of a PEM block.
func (r random) pem(label string, lines int) []byte {
	block := fmt.Appendf(nil, "-----BEGIN %s-----\n", label)
	for range lines {
		block = fmt.Appendln(block, r.text("ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+/"+letters, 64))
	}
	return fmt.Appendf(block, "-----END %s-----\n", label)
}

// store adds an object to values, with the key and the encoding that it has in etcd.
func store(values map[string][]byte, object interface {
	metav1.Object
	Marshal() ([]byte, error)
}) {
	var folder string
	var kind runtime.TypeMeta
	switch object.(type) {
	case *networkingv1.Ingress:
		folder, kind = "ingress", runtime.TypeMeta{APIVersion: "networking.k8s.io/v1", Kind: "Ingress"}
	case *corev1.Service:
		folder, kind = "services/specs", runtime.TypeMeta{APIVersion: "v1", Kind: "Service"}
	case *discoveryv1.EndpointSlice:
		folder, kind = "endpointslices", runtime.TypeMeta{APIVersion: "discovery.k8s.io/v1", Kind: "EndpointSlice"}
	case *corev1.Secret:
		folder, kind = "secrets", runtime.TypeMeta{APIVersion: "v1", Kind: "Secret"}
	}
	values["/registry/"+folder+"/"+object.GetNamespace()+"/"+object.GetName()] = envelopeOf(kind, side.Must(object.Marshal()))
}
