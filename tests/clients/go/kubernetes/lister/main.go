// Lister lists pods with the storage package of Kubernetes' API server.
//
//	lister ENDPOINTS
//
// Each line of its input is an order: "create COUNT", "list", or "watch COUNT", which lists through the
// first events of a watch. It answers with the number of pods and whether it still uses RangeStream,
// or with the error.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/watch"
	pods "k8s.io/apiserver/pkg/apis/example/v1"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/etcd3"
	"k8s.io/apiserver/pkg/storage/feature"
	"k8s.io/apiserver/pkg/storage/value/encrypt/identity"
	"k8s.io/utils/clock"
)

const prefix = "/pods/"

var all = storage.ListOptions{Recursive: true, Predicate: storage.Everything}

func open(endpoints []string) (storage.Interface, error) {
	scheme := runtime.NewScheme()
	if err := pods.AddToScheme(scheme); err != nil {
		return nil, err
	}
	client, err := kubernetes.New(clientv3.Config{Endpoints: endpoints})
	if err != nil {
		return nil, err
	}
	codec := serializer.NewCodecFactory(scheme).LegacyCodec(pods.SchemeGroupVersion)
	codec = runtime.NewCodec(codec, serializer.NewCodecFactory(scheme).UniversalDeserializer())
	versioner := storage.APIObjectVersioner{}
	return etcd3.New(client, etcd3.NewCompactor(client.Client, 0, clock.RealClock{}, nil), codec,
		func() runtime.Object { return &pods.Pod{} }, func() runtime.Object { return &pods.PodList{} },
		nil, "/registry", prefix, schema.GroupResource{Resource: "pods"}, identity.NewEncryptCheckTransformer(),
		etcd3.NewDefaultLeaseManagerConfig(), etcd3.NewDefaultDecoder(codec, versioner), versioner)
}

func create(ctx context.Context, store storage.Interface, count int) (int, error) {
	for i := range count {
		meta := metav1.ObjectMeta{Name: fmt.Sprint(i), Annotations: map[string]string{"a": strings.Repeat("x", 5000)}}
		if err := store.Create(ctx, prefix+meta.Name, &pods.Pod{ObjectMeta: meta}, nil, 0); err != nil {
			return i, err
		}
	}
	return count, nil
}

func firstEvents(ctx context.Context, store storage.Interface, count int) (int, error) {
	watcher, err := store.Watch(ctx, prefix, all)
	if err != nil {
		return 0, err
	}
	defer watcher.Stop()
	for i := range count {
		if event := <-watcher.ResultChan(); event.Type != watch.Added {
			return i, fmt.Errorf("%v", event)
		}
	}
	return count, nil
}

func obey(store storage.Interface, order string, count int) (int, error) {
	// After one Unimplemented, the package would not try RangeStream for ten minutes.
	feature.DefaultFeatureSupportChecker = feature.NewDefaultFeatureSupportChecker()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute) // as in the API server
	defer cancel()
	switch order {
	case "create":
		return create(ctx, store, count)
	case "watch":
		return firstEvents(ctx, store, count)
	}
	var list pods.PodList
	err := store.GetList(ctx, prefix, all, &list)
	return len(list.Items), err
}

func main() {
	store, err := open(strings.Split(os.Args[1], ","))
	if err != nil {
		log.Fatal(err)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var order string
		var count int
		_, _ = fmt.Sscan(lines.Text(), &order, &count) // "list" has no count
		if count, err = obey(store, order, count); err != nil {
			fmt.Printf("%q\n", err)
		} else {
			fmt.Println(count, feature.DefaultFeatureSupportChecker.Supports(storage.RangeStream))
		}
	}
}
