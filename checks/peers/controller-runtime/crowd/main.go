// Command crowd is the peer and the loader of `checks/peers/run crowd`.
//
//	crowd                             gives a Service a Secret, and prints its peak RSS in MiB
//	crowd load ETCD-URL COUNT BYTES   stores unrelated Secrets
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	metrics "sigs.k8s.io/controller-runtime/pkg/metrics/server"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
)

func main() {
	if os.Getenv("KUBECONFIG") == "" {
		log.Fatal("start this program with checks/peers/run")
	}
	ctrl.SetLogger(logr.Discard())
	config := must(ctrl.GetConfig())
	switch args := os.Args[1:]; {
	case len(args) == 0:
		operate(config)
	case len(args) == 4 && args[0] == "load":
		load(config, args[1], must(strconv.Atoi(args[2])), must(strconv.Atoi(args[3])))
	default:
		log.Fatal("usage: crowd | crowd load ETCD-URL COUNT BYTES")
	}
}

func operate(config *rest.Config) {
	manager := must(ctrl.NewManager(config, ctrl.Options{Metrics: metrics.Options{BindAddress: "0"}}))
	reconciler := func(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
		var parent corev1.Service
		check(manager.GetClient().Get(ctx, request.NamespacedName, &parent))
		child := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: parent.Namespace, GenerateName: "child-"}}
		check(ctrl.SetControllerReference(&parent, child, manager.GetScheme()))
		check(manager.GetClient().Create(ctx, child))
		fmt.Println(peakMiB())
		os.Exit(0)
		return ctrl.Result{}, nil
	}
	check(ctrl.NewControllerManagedBy(manager).For(&corev1.Service{}).Owns(&corev1.Secret{}).Complete(reconcile.Func(reconciler)))
	check(manager.Start(ctrl.SetupSignalHandler()))
}

func peakMiB() float64 {
	_, rest, _ := strings.Cut(string(must(os.ReadFile("/proc/self/status"))), "VmHWM:")
	return must(strconv.ParseFloat(strings.Fields(rest)[0], 64)) / 1024
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
