package main

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func dropManagedFields(object any) (any, error) {
	object.(metav1.Object).SetManagedFields(nil)
	return object, nil
}

// trim clears the fields that the router does not read.
func trim(object any) (any, error) {
	identity := func(of metav1.ObjectMeta) metav1.ObjectMeta {
		return metav1.ObjectMeta{Namespace: of.Namespace, Name: of.Name, ResourceVersion: of.ResourceVersion, CreationTimestamp: of.CreationTimestamp}
	}
	switch it := object.(type) {
	case *networkingv1.Ingress:
		*it = networkingv1.Ingress{ObjectMeta: identity(it.ObjectMeta), Spec: it.Spec}
	case *corev1.Service:
		*it = corev1.Service{ObjectMeta: identity(it.ObjectMeta), Spec: corev1.ServiceSpec{Ports: it.Spec.Ports}}
	case *corev1.Secret:
		it.ObjectMeta = identity(it.ObjectMeta)
	case *discoveryv1.EndpointSlice:
		service := it.Labels[discoveryv1.LabelServiceName]
		it.ObjectMeta = identity(it.ObjectMeta)
		it.Labels = map[string]string{discoveryv1.LabelServiceName: service}
		for i, whole := range it.Endpoints {
			it.Endpoints[i] = discoveryv1.Endpoint{Addresses: whole.Addresses, Conditions: whole.Conditions}
		}
	}
	return object, nil
}

// rulesOf returns no rules for an Ingress of another class.
func rulesOf(ingress *networkingv1.Ingress) []networkingv1.IngressRule {
	if class := ingress.Spec.IngressClassName; class == nil || *class != "router" {
		return nil
	}
	return ingress.Spec.Rules
}

func pathsOf(rule networkingv1.IngressRule) []networkingv1.HTTPIngressPath {
	if rule.HTTP == nil {
		return nil
	}
	return rule.HTTP.Paths
}

func hostsOf(ingress *networkingv1.Ingress) (names []string) {
	for _, rule := range rulesOf(ingress) {
		if rule.Host != "" {
			names = append(names, rule.Host)
		}
	}
	return names
}

func servicesOf(ingress *networkingv1.Ingress) (keys []string) {
	for _, rule := range rulesOf(ingress) {
		for _, path := range pathsOf(rule) {
			if path.Backend.Service != nil {
				keys = append(keys, ingress.Namespace+"/"+path.Backend.Service.Name)
			}
		}
	}
	return keys
}

func secretsOf(ingress *networkingv1.Ingress) (keys []string) {
	for _, tls := range ingress.Spec.TLS {
		keys = append(keys, ingress.Namespace+"/"+tls.SecretName)
	}
	return keys
}

// secretOf returns the key of a host's Secret, or an empty string.
func secretOf(ingress *networkingv1.Ingress, host string) string {
	for _, tls := range ingress.Spec.TLS {
		if slices.Contains(tls.Hosts, host) {
			return ingress.Namespace + "/" + tls.SecretName
		}
	}
	return ""
}

func serviceOf(slice *discoveryv1.EndpointSlice) []string {
	if name := slice.Labels[discoveryv1.LabelServiceName]; name != "" {
		return []string{slice.Namespace + "/" + name}
	}
	return nil
}
