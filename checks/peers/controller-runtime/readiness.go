package main

import (
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// progress has the fields of a Deployment that its readiness depends on.
type progress struct {
	generation, observedGeneration       int64
	wanted, existing, updated, available int32
}

// readiness has the stages of `kubectl rollout status`.
func (p progress) readiness() metav1.Condition {
	var message string
	switch {
	case p.observedGeneration < p.generation:
		message = "its controller has not seen the latest spec"
	case p.updated < p.wanted:
		message = fmt.Sprintf("%d of %d Pods are updated", p.updated, p.wanted)
	case p.existing > p.wanted || p.available < p.wanted:
		message = fmt.Sprintf("%d of %d Pods are available", p.available, p.wanted)
	default:
		return condition(true, "Ready", "")
	}
	return condition(false, "InProgress", message)
}

func condition(isTrue bool, reason, message string) metav1.Condition {
	status := metav1.ConditionFalse
	if isTrue {
		status = metav1.ConditionTrue
	}
	return metav1.Condition{Status: status, Reason: reason, Message: message}
}
