package main

import (
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

var groupVersion = schema.GroupVersion{Group: "example.com", Version: "v1"}

// App is the custom resource of examples/deploy/crd.yaml.
type App struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitzero"`
	Spec              AppSpec   `json:"spec"`
	Status            AppStatus `json:"status,omitzero"`
}

type AppSpec struct {
	Image    string            `json:"image"`
	Replicas int32             `json:"replicas"`
	Secret   string            `json:"secret"`
	Args     []string          `json:"args,omitempty"`
	Env      map[string]string `json:"env,omitempty"`
	Service  *bool             `json:"service,omitempty"`
}

type AppStatus struct {
	ObservedGeneration int64              `json:"observedGeneration,omitempty"`
	Conditions         []metav1.Condition `json:"conditions,omitempty"`
}

type AppList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitzero"`
	Items           []App `json:"items"`
}

func addAppToScheme(scheme *runtime.Scheme) {
	scheme.AddKnownTypes(groupVersion, &App{}, &AppList{})
	metav1.AddToGroupVersion(scheme, groupVersion)
}

func (app *App) DeepCopy() *App {
	out := *app
	app.ObjectMeta.DeepCopyInto(&out.ObjectMeta)
	out.Spec.Args, out.Spec.Env = slices.Clone(app.Spec.Args), maps.Clone(app.Spec.Env)
	if app.Spec.Service != nil {
		out.Spec.Service = new(*app.Spec.Service)
	}
	out.Status.Conditions = slices.Clone(app.Status.Conditions)
	return &out
}

func (app *App) DeepCopyObject() runtime.Object { return app.DeepCopy() }

func (list *AppList) DeepCopyObject() runtime.Object {
	out := &AppList{TypeMeta: list.TypeMeta, ListMeta: *list.ListMeta.DeepCopy(), Items: make([]App, len(list.Items))}
	for i := range list.Items {
		out.Items[i] = *list.Items[i].DeepCopy()
	}
	return out
}
