package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/events"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/handler"
)

const (
	finalizer          = "example.com/cleanup"
	appLabel           = "example.com/app"
	checksumAnnotation = "example.com/secret-checksum"
	secretIndex        = "spec.secret"
)

// childWriter is the part that differs between the two sides.
type childWriter interface {
	// deployment returns the readiness of the Deployment that the server or the cache has.
	deployment(ctx context.Context, app *App, checksum string) (metav1.Condition, error)
	service(ctx context.Context, app *App) error
}

type reconciler struct {
	client.Client
	server   client.Reader
	children childWriter
	events   events.EventRecorder
}

func (r *reconciler) setup(ctx context.Context, manager ctrl.Manager, workers int) error {
	secretName := func(app client.Object) []string { return []string{app.(*App).Spec.Secret} }
	if err := manager.GetFieldIndexer().IndexField(ctx, &App{}, secretIndex, secretName); err != nil {
		return err
	}
	return ctrl.NewControllerManagedBy(manager).
		For(&App{}).
		Owns(&appsv1.Deployment{}).
		Owns(&corev1.Service{}).
		Watches(&corev1.Secret{}, handler.EnqueueRequestsFromMapFunc(r.appsOfSecret)).
		WithOptions(controller.Options{MaxConcurrentReconciles: workers}).
		Complete(r)
}

func (r *reconciler) appsOfSecret(ctx context.Context, secret client.Object) []ctrl.Request {
	var apps AppList
	err := r.List(ctx, &apps, client.InNamespace(secret.GetNamespace()), client.MatchingFields{secretIndex: secret.GetName()})
	if err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "cannot list the Apps of a Secret")
	}
	requests := make([]ctrl.Request, len(apps.Items))
	for i := range apps.Items {
		requests[i].NamespacedName = client.ObjectKeyFromObject(&apps.Items[i])
	}
	return requests
}

func (r *reconciler) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	var app App
	if err := r.Get(ctx, request.NamespacedName, &app); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	err := r.reconcile(ctx, &app)
	if apierrors.IsConflict(err) {
		// The cache is behind. The event that updates it enqueues the App again.
		return ctrl.Result{}, nil
	}
	return ctrl.Result{}, err
}

func (r *reconciler) reconcile(ctx context.Context, app *App) error {
	if !app.DeletionTimestamp.IsZero() {
		return r.cleanUp(ctx, app)
	}
	if controllerutil.AddFinalizer(app, finalizer) {
		if err := r.Update(ctx, app); err != nil {
			return err
		}
	}
	var secret corev1.Secret
	err := r.Get(ctx, client.ObjectKey{Namespace: app.Namespace, Name: app.Spec.Secret}, &secret)
	if apierrors.IsNotFound(err) {
		missing := condition(false, "SecretNotFound", "Secret "+app.Spec.Secret+" does not exist")
		return r.setStatus(ctx, app, missing, missing)
	} else if err != nil {
		return err
	}
	ready, err := r.children.deployment(ctx, app, checksum(&secret))
	if err != nil {
		return err
	}
	if app.Spec.Service == nil || *app.Spec.Service {
		err = r.children.service(ctx, app)
	} else {
		err = r.deleteChild(ctx, r.Client, app, &corev1.Service{})
	}
	if err != nil {
		return err
	}
	return r.setStatus(ctx, app, condition(true, "Applied", "the children are up to date"), ready)
}

func (r *reconciler) cleanUp(ctx context.Context, app *App) error {
	if !controllerutil.RemoveFinalizer(app, finalizer) {
		return nil
	}
	for _, child := range []client.Object{&corev1.Service{}, &appsv1.Deployment{}} {
		// Read from the server, because the cache may not have a new child yet.
		if err := r.deleteChild(ctx, r.server, app, child); err != nil {
			return err
		}
	}
	return client.IgnoreNotFound(r.Update(ctx, app))
}

func (r *reconciler) deleteChild(ctx context.Context, reader client.Reader, app *App, child client.Object) error {
	err := reader.Get(ctx, client.ObjectKeyFromObject(app), child)
	if err == nil && metav1.IsControlledBy(child, app) {
		err = r.Delete(ctx, child, client.Preconditions{UID: new(child.GetUID())})
	}
	return client.IgnoreNotFound(err)
}

// setStatus updates the status unless it is unchanged, and records an Event if Deployed has changed.
func (r *reconciler) setStatus(ctx context.Context, app *App, deployed, ready metav1.Condition) error {
	set := func(name string, condition metav1.Condition) bool {
		condition.Type = name
		condition.ObservedGeneration = app.Generation
		return meta.SetStatusCondition(&app.Status.Conditions, condition)
	}
	// The conditions contain the generation, so they change whenever observedGeneration does.
	isDeployedChanged := set("Deployed", deployed)
	isReadyChanged := set("Ready", ready)
	if !isDeployedChanged && !isReadyChanged {
		return nil
	}
	app.Status.ObservedGeneration = app.Generation
	if err := r.Status().Update(ctx, app); err != nil || !isDeployedChanged {
		return err
	}
	eventType := corev1.EventTypeNormal
	if deployed.Status != metav1.ConditionTrue {
		eventType = corev1.EventTypeWarning
	}
	r.events.Eventf(app, nil, eventType, deployed.Reason, "Deploy", "%s", deployed.Message)
	return nil
}

// checksum includes the uid, so that a reader of the annotation cannot test guesses of the data.
func checksum(secret *corev1.Secret) string {
	hash := sha256.New()
	hash.Write([]byte(secret.UID))
	for _, key := range slices.Sorted(maps.Keys(secret.Data)) {
		fmt.Fprintf(hash, " %s=%x", key, secret.Data[key])
	}
	return hex.EncodeToString(hash.Sum(nil))
}

func labels(app *App) map[string]string { return map[string]string{appLabel: app.Name} }
