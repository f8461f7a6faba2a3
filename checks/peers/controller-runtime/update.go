package main

import (
	"context"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// updater writes children with CreateOrUpdate. It keeps the server's defaults, so an unchanged child needs no request.
type updater struct{ client.Client }

func (u updater) deployment(ctx context.Context, app *App, checksum string) (metav1.Condition, error) {
	deployment := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: app.Namespace, Name: app.Name}}
	_, err := ctrl.CreateOrUpdate(ctx, u, deployment, func() error {
		metav1.SetMetaDataLabel(&deployment.ObjectMeta, appLabel, app.Name)
		deployment.Spec.Replicas = new(app.Spec.Replicas)
		deployment.Spec.Selector = &metav1.LabelSelector{MatchLabels: labels(app)}
		pod := &deployment.Spec.Template
		metav1.SetMetaDataLabel(&pod.ObjectMeta, appLabel, app.Name)
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, checksumAnnotation, checksum)
		container := appContainer(&pod.Spec)
		container.Image, container.Args, container.Env = app.Spec.Image, app.Spec.Args, nil
		for _, name := range slices.Sorted(maps.Keys(app.Spec.Env)) {
			container.Env = append(container.Env, corev1.EnvVar{Name: name, Value: app.Spec.Env[name]})
		}
		secret := corev1.LocalObjectReference{Name: app.Spec.Secret}
		container.EnvFrom = []corev1.EnvFromSource{{SecretRef: &corev1.SecretEnvSource{LocalObjectReference: secret}}}
		return ctrl.SetControllerReference(app, deployment, u.Scheme())
	})
	if err != nil {
		return metav1.Condition{}, err
	}
	status := deployment.Status
	return progress{
		generation: deployment.Generation, observedGeneration: status.ObservedGeneration,
		wanted: app.Spec.Replicas, existing: status.Replicas, updated: status.UpdatedReplicas, available: status.AvailableReplicas,
	}.readiness(), nil
}

func (u updater) service(ctx context.Context, app *App) error {
	service := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Namespace: app.Namespace, Name: app.Name}}
	_, err := ctrl.CreateOrUpdate(ctx, u, service, func() error {
		metav1.SetMetaDataLabel(&service.ObjectMeta, appLabel, app.Name)
		service.Spec.ClusterIP, service.Spec.Selector = corev1.ClusterIPNone, labels(app)
		service.Spec.Ports = []corev1.ServicePort{{Port: 80, Protocol: corev1.ProtocolTCP, TargetPort: intstr.FromInt32(80)}}
		return ctrl.SetControllerReference(app, service, u.Scheme())
	})
	return err
}

// appContainer returns the container called "app", and adds it if necessary.
func appContainer(pod *corev1.PodSpec) *corev1.Container {
	for i := range pod.Containers {
		if pod.Containers[i].Name == "app" {
			return &pod.Containers[i]
		}
	}
	pod.Containers = append(pod.Containers, corev1.Container{Name: "app"})
	return &pod.Containers[len(pod.Containers)-1]
}
