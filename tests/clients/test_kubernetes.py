"""Kubernetes' own tests of its storage layer, unchanged. Where they start an etcd, they get three
nodes whose leader dies: go/kubernetes/server/embed."""

from go_tests import go_cases
from client_programs import build

PACKAGE = "k8s.io/apiserver/pkg/storage/etcd3"

test_go = go_cases(build("kubernetes", "kubernetes", "test", "-c", "-vet=off", PACKAGE))
