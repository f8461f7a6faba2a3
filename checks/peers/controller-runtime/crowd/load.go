package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apimachinery/pkg/util/wait"
	typed "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
)

// load writes to etcd, because 100,000 requests to the API server take minutes. It prints the count once the server has cached all.
func load(config *rest.Config, etcd string, count, size int) {
	// etcd limits a transaction to 128 operations and 1.5 MiB.
	perTransaction := min(100, 1_000_000/size)
	for from := 0; from < count; from += perTransaction {
		var puts []any
		for n := from; n < min(from+perTransaction, count); n++ {
			key := []byte("/registry/secrets/default/" + name(n))
			puts = append(puts, map[string]any{"requestPut": map[string][]byte{"key": key, "value": stored(n, size)}})
		}
		body := must(json.Marshal(map[string]any{"success": puts}))
		response := must(http.Post(etcd+"/v3/kv/txn", "application/json", bytes.NewReader(body)))
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			log.Fatalf("etcd: %s", response.Status)
		}
	}
	secrets := must(typed.NewForConfig(config)).Secrets("default")
	check(wait.PollUntilContextTimeout(context.Background(), time.Second, 5*time.Minute, true, func(ctx context.Context) (bool, error) {
		_, err := secrets.Get(ctx, name(count-1), metav1.GetOptions{ResourceVersion: "0"})
		return err == nil, nil
	}))
	fmt.Println(count)
}

func name(n int) string { return fmt.Sprint("release-", n) }

func stored(n, size int) []byte {
	fields := &metav1.FieldsV1{}
	fields.SetRawBytes([]byte(`{"f:data":{".":{},"f:release":{}},"f:metadata":{"f:labels":{".":{},"f:owner":{}}},"f:type":{}}`))
	secret := corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: "default", Name: name(n), UID: uuid.NewUUID(), CreationTimestamp: metav1.Now(),
			Labels: map[string]string{"owner": "deployer"},
			ManagedFields: []metav1.ManagedFieldsEntry{
				{Manager: "deployer", Operation: "Update", APIVersion: "v1", FieldsType: "FieldsV1", FieldsV1: fields},
			},
		},
		Data: map[string][]byte{"release": bytes.Repeat([]byte("x"), size)},
	}
	envelope := runtime.Unknown{TypeMeta: runtime.TypeMeta{APIVersion: "v1", Kind: "Secret"}, Raw: must(secret.Marshal())}
	return append([]byte("k8s\x00"), must(envelope.Marshal())...)
}
