// Command candidate competes for a Lease with client-go's leaderelection until SIGTERM, and then releases it.
//
// While it leads, it prints "leading" and the Unix time in microseconds every 20 ms. Its argument is a kubeconfig file.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os/signal"
	"sync"
	"syscall"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

func main() {
	name := flag.String("lease", "", "name of the Lease, in the namespace of the kubeconfig context")
	identity := flag.String("identity", "", "holder identity")
	leaseDuration := flag.Duration("lease-duration", 15*time.Second, "how long a standby waits for a renewal")
	renewDeadline := flag.Duration("renew-deadline", 10*time.Second, "how long the leader tries to renew")
	retryPeriod := flag.Duration("retry-period", 2*time.Second, "interval between attempts")
	flag.Parse()

	kubeconfig := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(
		&clientcmd.ClientConfigLoadingRules{ExplicitPath: flag.Arg(0)}, &clientcmd.ConfigOverrides{})
	config, err := kubeconfig.ClientConfig()
	if err != nil {
		log.Fatal(err)
	}
	namespace, _, err := kubeconfig.Namespace()
	if err != nil {
		log.Fatal(err)
	}

	// client-go releases the Lease as soon as its context ends, so the work has to stop first.
	var working sync.Mutex
	election, endElection := context.WithCancel(context.Background())
	signalled, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	context.AfterFunc(signalled, func() {
		working.Lock()
		endElection()
	})

	leaderelection.RunOrDie(election, leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta:  metav1.ObjectMeta{Namespace: namespace, Name: *name},
			Client:     coordination.NewForConfigOrDie(config),
			LockConfig: resourcelock.ResourceLockConfig{Identity: *identity},
		},
		LeaseDuration:   *leaseDuration,
		RenewDeadline:   *renewDeadline,
		RetryPeriod:     *retryPeriod,
		ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{
			OnNewLeader: func(holder string) { fmt.Printf("held by %q\n", holder) },
			OnStartedLeading: func(leading context.Context) {
				for leading.Err() == nil {
					working.Lock()
					fmt.Println("leading", time.Now().UnixMicro())
					working.Unlock()
					time.Sleep(20 * time.Millisecond)
				}
			},
			OnStoppedLeading: func() {},
		},
	})
}
