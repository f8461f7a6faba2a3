package main

import (
	"context"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	appsac "k8s.io/client-go/applyconfigurations/apps/v1"
	coreac "k8s.io/client-go/applyconfigurations/core/v1"
	metaac "k8s.io/client-go/applyconfigurations/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// applier writes children with server-side apply in every reconcile.
type applier struct{ client.Client }

func (a applier) deployment(ctx context.Context, app *App, checksum string) (metav1.Condition, error) {
	container := coreac.Container().WithName("app").WithImage(app.Spec.Image).WithArgs(app.Spec.Args...).
		WithEnvFrom(coreac.EnvFromSource().WithSecretRef(coreac.SecretEnvSource().WithName(app.Spec.Secret)))
	for _, name := range slices.Sorted(maps.Keys(app.Spec.Env)) {
		container.WithEnv(coreac.EnvVar().WithName(name).WithValue(app.Spec.Env[name]))
	}
	pod := coreac.PodTemplateSpec().WithLabels(labels(app)).WithAnnotations(map[string]string{checksumAnnotation: checksum}).
		WithSpec(coreac.PodSpec().WithContainers(container))
	spec := appsac.DeploymentSpec().WithReplicas(app.Spec.Replicas).WithTemplate(pod).
		WithSelector(metaac.LabelSelector().WithMatchLabels(labels(app)))
	deployment := appsac.Deployment(app.Name, app.Namespace).WithLabels(labels(app)).WithOwnerReferences(owner(app)).WithSpec(spec)
	if err := a.Apply(ctx, deployment, client.ForceOwnership); err != nil {
		return metav1.Condition{}, err
	}
	status := orZero(deployment.Status)
	return progress{
		generation: orZero(deployment.Generation), observedGeneration: orZero(status.ObservedGeneration),
		wanted: app.Spec.Replicas, existing: orZero(status.Replicas),
		updated: orZero(status.UpdatedReplicas), available: orZero(status.AvailableReplicas),
	}.readiness(), nil
}

func orZero[T any](field *T) (value T) {
	if field != nil {
		value = *field
	}
	return value
}

func (a applier) service(ctx context.Context, app *App) error {
	spec := coreac.ServiceSpec().WithClusterIP(corev1.ClusterIPNone).WithSelector(labels(app)).
		WithPorts(coreac.ServicePort().WithPort(80).WithProtocol(corev1.ProtocolTCP))
	service := coreac.Service(app.Name, app.Namespace).WithLabels(labels(app)).WithOwnerReferences(owner(app)).WithSpec(spec)
	return a.Apply(ctx, service, client.ForceOwnership)
}

func owner(app *App) *metaac.OwnerReferenceApplyConfiguration {
	return metaac.OwnerReference().WithAPIVersion(groupVersion.String()).WithKind("App").WithName(app.Name).WithUID(app.UID).
		WithController(true).WithBlockOwnerDeletion(true)
}
