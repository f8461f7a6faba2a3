package main

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"informer.test/peers/client-go/side"
)

// host is what a proxy needs to serve one host. The certificate shares its bytes with the cache.
type host struct {
	chain, privateKey []byte
	paths             map[string][]endpoint
}

type endpoint struct {
	address string
	port    int32
}

type caches struct{ ingresses, services, slices, secrets cache.Indexer }

// watch starts the informers, maps each change to the hosts that it can affect, and waits until the handlers have synced.
func watch(transform cache.TransformFunc, hosts workqueue.TypedInterface[string]) *caches {
	inform := func(client *rest.RESTClient, resource string, selector fields.Selector, kind runtime.Object, indexers cache.Indexers) cache.SharedIndexInformer {
		source := cache.NewListWatchFromClient(client, resource, metav1.NamespaceAll, selector)
		informer := cache.NewSharedIndexInformer(source, kind, 0, indexers)
		side.Must(0, informer.SetTransform(transform))
		return informer
	}
	core := side.CoreClient()
	networking := side.Client("/apis", networkingv1.SchemeGroupVersion, networkingv1.AddToScheme)
	discovery := side.Client("/apis", discoveryv1.SchemeGroupVersion, discoveryv1.AddToScheme)
	ingresses := inform(networking, "ingresses", fields.Everything(), &networkingv1.Ingress{},
		cache.Indexers{"host": index(hostsOf), "secret": index(secretsOf), "service": index(servicesOf)})
	services := inform(core, "services", fields.Everything(), &corev1.Service{}, nil)
	endpointSlices := inform(discovery, "endpointslices", fields.Everything(), &discoveryv1.EndpointSlice{},
		cache.Indexers{"service": index(serviceOf)})
	secrets := inform(core, "secrets", fields.OneTermEqualSelector("type", string(corev1.SecretTypeTLS)), &corev1.Secret{}, nil)

	addHosts := func(ingress any) {
		for _, name := range hostsOf(ingress.(*networkingv1.Ingress)) {
			hosts.Add(name)
		}
	}
	addUsers := func(index, key string) {
		for _, ingress := range side.Must(ingresses.GetIndexer().ByIndex(index, key)) {
			addHosts(ingress)
		}
	}
	handlers := []cache.ResourceEventHandlerRegistration{
		run(ingresses, addHosts),
		run(secrets, func(secret any) { addUsers("secret", side.Must(cache.MetaNamespaceKeyFunc(secret))) }),
		run(services, func(service any) { addUsers("service", side.Must(cache.MetaNamespaceKeyFunc(service))) }),
		run(endpointSlices, func(slice any) {
			for _, service := range serviceOf(slice.(*discoveryv1.EndpointSlice)) {
				addUsers("service", service)
			}
		}),
	}
	for _, handler := range handlers {
		<-handler.HasSyncedChecker().Done()
	}
	return &caches{ingresses.GetIndexer(), services.GetIndexer(), endpointSlices.GetIndexer(), secrets.GetIndexer()}
}

// run starts an informer whose handler passes on the versions before and after each change.
func run(informer cache.SharedIndexInformer, handle func(object any)) cache.ResourceEventHandlerRegistration {
	handler := side.Must(informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    handle,
		UpdateFunc: func(before, after any) { handle(before); handle(after) },
		DeleteFunc: func(object any) {
			if tombstone, isTombstone := object.(cache.DeletedFinalStateUnknown); isTombstone {
				object = tombstone.Obj
			}
			handle(object)
		},
	}))
	go informer.RunWithContext(context.Background())
	return handler
}

func index[T any](values func(T) []string) cache.IndexFunc {
	return func(object any) ([]string, error) { return values(object.(T)), nil }
}

// host computes one host from its oldest Ingress, or returns nil if there is none.
func (c *caches) host(name string) *host {
	ingresses := side.Must(c.ingresses.ByIndex("host", name))
	if len(ingresses) == 0 {
		return nil
	}
	ingress := slices.MinFunc(ingresses, func(first, second any) int {
		a, b := first.(*networkingv1.Ingress), second.(*networkingv1.Ingress)
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	}).(*networkingv1.Ingress)

	found := &host{paths: map[string][]endpoint{}}
	if object, exists, _ := c.secrets.GetByKey(secretOf(ingress, name)); exists {
		data := object.(*corev1.Secret).Data
		if chain, key := data[corev1.TLSCertKey], data[corev1.TLSPrivateKeyKey]; isPEM(chain) && isPEM(key) {
			found.chain, found.privateKey = chain, key
		}
	}
	for _, rule := range rulesOf(ingress) {
		for _, path := range pathsOf(rule) {
			if backend := path.Backend.Service; rule.Host == name && backend != nil {
				found.paths[cmp.Or(path.Path, "/")] = c.endpoints(ingress.Namespace+"/"+backend.Name, backend.Port)
			}
		}
	}
	return found
}

func isPEM(value []byte) bool { return bytes.Contains(value, []byte("-----BEGIN")) }

// endpoints returns the ready addresses of a Service's port, sorted and without duplicates.
func (c *caches) endpoints(service string, chosen networkingv1.ServiceBackendPort) (found []endpoint) {
	object, exists, _ := c.services.GetByKey(service)
	if !exists {
		return nil
	}
	ports := object.(*corev1.Service).Spec.Ports
	at := slices.IndexFunc(ports, func(port corev1.ServicePort) bool {
		return port.Port == chosen.Number || chosen.Name != "" && port.Name == chosen.Name
	})
	if at < 0 {
		return nil
	}
	for _, object := range side.Must(c.slices.ByIndex("service", service)) {
		slice := object.(*discoveryv1.EndpointSlice)
		for _, port := range slice.Ports {
			if port.Port == nil || port.Name == nil || *port.Name != ports[at].Name {
				continue
			}
			for i := range slice.Endpoints {
				if it := &slice.Endpoints[i]; len(it.Addresses) > 0 && (it.Conditions.Ready == nil || *it.Conditions.Ready) {
					found = append(found, endpoint{it.Addresses[0], *port.Port})
				}
			}
		}
	}
	slices.SortFunc(found, func(a, b endpoint) int { return cmp.Or(cmp.Compare(a.address, b.address), cmp.Compare(a.port, b.port)) })
	return slices.Compact(found)
}
