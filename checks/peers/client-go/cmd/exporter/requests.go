package main

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// amount selects CPU or memory. Unlike the scheduler's own helper, the formula below allocates nothing.
type amount corev1.ResourceName

func (a amount) in(list corev1.ResourceList) int64 {
	quantity := list[corev1.ResourceName(a)]
	if corev1.ResourceName(a) == corev1.ResourceCPU {
		return quantity.MilliValue()
	}
	return quantity.Value()
}

// reserved is the formula of examples/exporter/usage.rs.
func (a amount) reserved(pod *corev1.Pod) int64 {
	if pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed {
		return 0
	}
	overhead := a.in(pod.Spec.Overhead)
	if whole := pod.Spec.Resources; whole != nil {
		if _, isSet := whole.Requests[corev1.ResourceName(a)]; isSet {
			return overhead + a.duringResize(pod, a.in(whole.Requests), pod.Status.Resources, pod.Status.AllocatedResources)
		}
	}
	var running, peak int64
	for i := range pod.Spec.InitContainers {
		container := &pod.Spec.InitContainers[i]
		if policy := container.RestartPolicy; policy != nil && *policy == corev1.ContainerRestartPolicyAlways {
			running += a.ofContainer(pod, container, pod.Status.InitContainerStatuses)
		} else {
			peak = max(peak, running+a.in(container.Resources.Requests))
		}
	}
	for i := range pod.Spec.Containers {
		running += a.ofContainer(pod, &pod.Spec.Containers[i], pod.Status.ContainerStatuses)
	}
	return overhead + max(peak, running)
}

func (a amount) ofContainer(pod *corev1.Pod, container *corev1.Container, statuses []corev1.ContainerStatus) int64 {
	wanted := a.in(container.Resources.Requests)
	for i := range statuses {
		if statuses[i].Name == container.Name {
			return a.duringResize(pod, wanted, statuses[i].Resources, statuses[i].AllocatedResources)
		}
	}
	return wanted
}

func (a amount) duringResize(pod *corev1.Pod, wanted int64, actual *corev1.ResourceRequirements, allocated corev1.ResourceList) int64 {
	if actual == nil {
		return wanted
	}
	held := max(a.in(actual.Requests), a.in(allocated))
	if isResizeRefused(pod) {
		return held
	}
	return max(held, wanted)
}

func isResizeRefused(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(condition corev1.PodCondition) bool {
		return condition.Type == corev1.PodResizePending && condition.Reason == corev1.PodReasonInfeasible
	})
}

func statusLists(pod *corev1.Pod) [3][]corev1.ContainerStatus {
	return [...][]corev1.ContainerStatus{pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses, pod.Status.EphemeralContainerStatuses}
}
