// cert-manager's controllers and CA injector in one process, with only the self-signed issuer.
// Its Go module has no programs, and the node cannot pull its images.
package main

import (
	"context"
	"log"
	"os"
	"time"

	cmscheme "github.com/cert-manager/cert-manager/pkg/client/clientset/versioned/scheme"
	"github.com/cert-manager/cert-manager/pkg/controller"
	"github.com/cert-manager/cert-manager/pkg/controller/cainjector"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/approver"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/selfsigned"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/issuing"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/keymanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/readiness"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/requestmanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/revisionmanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/trigger"
	_ "github.com/cert-manager/cert-manager/pkg/controller/issuers"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/selfsigned"
	"github.com/cert-manager/cert-manager/pkg/util"
	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const workers = 5

func main() {
	ctrl.SetLogger(klog.Background())
	exitOn(cmscheme.AddToScheme(scheme.Scheme))
	exitOn(apiextensionsv1.AddToScheme(scheme.Scheme))
	ctx := ctrl.SetupSignalHandler()
	startControllers(ctx)
	runInjector(ctx)
}

// Each blank import above has registered one.
func startControllers(ctx context.Context) {
	options := controller.ContextOptions{Kubeconfig: os.Getenv("KUBECONFIG")}
	options.CertificateRequestMinimumBackoffDuration = time.Hour
	options.CertificateRequestMaximumBackoffDuration = 32 * time.Hour
	factory, err := controller.NewContextFactory(ctx, options)
	exitOn(err)
	for _, construct := range controller.Known() {
		constructed, err := construct(factory)
		exitOn(err)
		go func() { exitOn(constructed.Run(workers, ctx)) }()
	}
	informers, err := factory.Build()
	exitOn(err)
	informers.SharedInformerFactory.Start(ctx.Done())
	informers.KubeSharedInformerFactory.Start(ctx.Done())
}

func runInjector(ctx context.Context) {
	var options ctrl.Options
	options.Metrics.BindAddress = "0"
	options.Client.Cache = &client.CacheOptions{DisableFor: []client.Object{&corev1.Secret{}}}
	// The user agent decides the field manager of each caBundle.
	manager, err := ctrl.NewManager(util.RestConfigWithUserAgent(ctrl.GetConfigOrDie(), "cainjector"), options)
	exitOn(err)
	exitOn(cainjector.RegisterAllInjectors(ctx, manager, cainjector.SetupOptions{
		EnableCertificatesDataSource: true,
		EnabledReconcilersFor: map[string]bool{
			"customresourcedefinition":       true,
			"mutatingwebhookconfiguration":   true,
			"validatingwebhookconfiguration": true,
		},
	}))
	exitOn(manager.Start(ctx))
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
