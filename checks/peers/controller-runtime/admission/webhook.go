package main

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// webhook admits requests after a delay. It denies dry runs, with which the trial finds out that the server calls it.
type webhook struct {
	delay      time.Duration
	isSerial   bool
	hungPrefix string
	user       string
	// waiting counts the requests of user.
	waiting gauge

	mutex sync.Mutex
	// busyUntil is when the latest review ends.
	busyUntil time.Time
}

func (w *webhook) ServeHTTP(response http.ResponseWriter, request *http.Request) {
	var review admissionv1.AdmissionReview
	if err := json.NewDecoder(request.Body).Decode(&review); err != nil || review.Request == nil {
		http.Error(response, "the body is not an AdmissionReview", http.StatusBadRequest)
		return
	}
	if review.Request.UserInfo.Username == w.user {
		w.waiting.add(1)
		defer w.waiting.add(-1)
	}
	isDryRun := review.Request.DryRun != nil && *review.Request.DryRun
	isAllowed := !isDryRun && w.admit(request.Context(), review.Request.Name)

	review.Response = &admissionv1.AdmissionResponse{UID: review.Request.UID, Allowed: isAllowed}
	if !isAllowed {
		review.Response.Result = &metav1.Status{Code: http.StatusForbidden, Reason: metav1.StatusReasonForbidden}
	}
	review.Request = nil
	response.Header().Set("Content-Type", "application/json")
	// This fails if kube-apiserver has timed out.
	_ = json.NewEncoder(response).Encode(review)
}

// admit waits for the end of one review. It returns false if the request is cancelled first.
func (w *webhook) admit(ctx context.Context, name string) bool {
	if w.hungPrefix != "" && strings.HasPrefix(name, w.hungPrefix) {
		<-ctx.Done()
		return false
	}
	select {
	case <-time.After(time.Until(w.schedule())):
		return true
	case <-ctx.Done():
		return false
	}
}

// schedule returns when a review that arrives now will end. A serial review keeps its turn even if its request times
// out, as in a webhook that does not check for cancellation.
func (w *webhook) schedule() time.Time {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	start := time.Now()
	if w.isSerial && w.busyUntil.After(start) {
		start = w.busyUntil
	}
	w.busyUntil = start.Add(w.delay)
	return w.busyUntil
}

// gauge is a count that remembers its highest value.
type gauge struct {
	mutex   sync.Mutex
	current int
	highest int
}

func (g *gauge) add(change int) {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	g.current += change
	g.highest = max(g.highest, g.current)
}

func (g *gauge) peak() int {
	g.mutex.Lock()
	defer g.mutex.Unlock()
	return g.highest
}
