"""Kubernetes' own tests of its storage layer, unchanged. Where they start an etcd, they get three
nodes whose leader dies: go/kubernetes/server/embed."""

from go_tests import build, go_cases

PACKAGE = "k8s.io/apiserver/pkg/storage/etcd3"

test_go = go_cases(build("kubernetes", "kubernetes", "test", "-c", "-vet=off", PACKAGE))
