// Command controller-runtime is the operator of examples/operator, written with controller-runtime for `checks/peers/run operator`.
package main

import (
	"flag"
	"log"
	"os"
	"strconv"

	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/runtime"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"
)

func main() {
	apply := flag.Bool("apply", false, "use server-side apply in every reconcile, instead of CreateOrUpdate")
	namespace := flag.String("namespace", "default", "the namespace of the Apps and the Lease")
	flag.Parse()
	ctrl.SetLogger(logr.Discard())
	if err := run(*namespace, *apply); err != nil {
		log.Fatal(err)
	}
}

func run(namespace string, apply bool) error {
	scheme := runtime.NewScheme()
	addAppToScheme(scheme)
	if err := clientgoscheme.AddToScheme(scheme); err != nil {
		return err
	}
	manager, err := ctrl.NewManager(ctrl.GetConfigOrDie(), ctrl.Options{
		Scheme:                  scheme,
		Cache:                   cache.Options{DefaultNamespaces: map[string]cache.Config{namespace: {}}},
		Client:                  client.Options{FieldOwner: "app-operator"},
		LeaderElection:          true,
		LeaderElectionID:        "app-operator",
		LeaderElectionNamespace: namespace,
		// Like the Rust operator, release the Lease at shutdown and open no port.
		LeaderElectionReleaseOnCancel: true,
		Metrics:                       metrics.Options{BindAddress: "0"},
	})
	if err != nil {
		return err
	}
	c := manager.GetClient()
	r := &reconciler{Client: c, server: manager.GetAPIReader(), children: updater{c},
		events: manager.GetEventRecorder("example.com/app-operator")}
	if apply {
		r.children = applier{c}
	}
	ctx := ctrl.SetupSignalHandler()
	// Zero selects the default.
	workers, _ := strconv.Atoi(os.Getenv("APP_WORKERS"))
	if err := r.setup(ctx, manager, workers); err != nil {
		return err
	}
	return manager.Start(ctx)
}
