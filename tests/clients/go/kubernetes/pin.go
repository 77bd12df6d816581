//go:build pin

// Package kubernetes makes `go mod tidy` keep what Kubernetes' storage tests need.
package kubernetes

import (
	_ "k8s.io/apiserver/pkg/storage/etcd3"
	_ "k8s.io/apiserver/pkg/storage/etcd3/testserver"
)
