package side

import (
	"bytes"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

// Must ends the program if there is an error.
func Must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// CoreClient connects to the runner's real server. It requests protobuf, as the clientset does, but links no other API group.
func CoreClient() *rest.RESTClient {
	return Client("/api", corev1.SchemeGroupVersion, corev1.AddToScheme)
}

// Client is like CoreClient, for any one API group.
func Client(apiPath string, version schema.GroupVersion, addToScheme func(*runtime.Scheme) error) *rest.RESTClient {
	dir := os.Getenv("PEERS_CLUSTER")
	if dir == "" {
		log.Fatal("PEERS_CLUSTER is not set; start this program through checks/peers/run")
	}
	scheme := runtime.NewScheme()
	Must(0, addToScheme(scheme))
	config := Must(clientcmd.BuildConfigFromFlags("", filepath.Join(dir, "kubeconfig", "admin")))
	config.APIPath = apiPath
	config.GroupVersion = &version
	config.NegotiatedSerializer = serializer.NewCodecFactory(scheme).WithoutConversion()
	config.ContentType = runtime.ContentTypeProtobuf
	config.QPS = -1 // the other sides have no rate limit either
	return Must(rest.RESTClientFor(config))
}

// Put stores values by their keys in one transaction of the etcd at this URL.
func Put(etcd string, values map[string][]byte) {
	var puts []any
	for key, value := range values {
		puts = append(puts, map[string]any{"requestPut": map[string][]byte{"key": []byte(key), "value": value}})
	}
	body := Must(json.Marshal(map[string]any{"success": puts}))
	response := Must(http.Post(etcd+"/v3/kv/txn", "application/json", bytes.NewReader(body)))
	defer response.Body.Close()
	if text := Must(io.ReadAll(response.Body)); response.StatusCode != http.StatusOK {
		log.Fatalf("etcd: %s: %s", response.Status, text)
	}
}
