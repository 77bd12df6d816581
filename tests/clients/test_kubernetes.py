"""Kubernetes' own tests of its storage layer, unchanged. Where they start an etcd, they get three
nodes whose leader dies: go/kubernetes/server/embed."""

from go_tests import build, run_tests

PACKAGE = "k8s.io/apiserver/pkg/storage/etcd3"

run_tests(build("kubernetes", "kubernetes", "test", "-c", "-vet=off", PACKAGE))
