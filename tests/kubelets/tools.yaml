# The programs of a cluster with real kubelets. scripts/with-tools installs them.
channels:
  - conda-forge
  - nodefaults
dependencies:
  - coredns
  - etcd
  - kubernetes-client=1.34.3
  - kubernetes-helm=4.2.0
  - kubernetes-node=1.34.3
  - kubernetes-server=1.34.3
