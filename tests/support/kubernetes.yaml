# The programs that tests/support/python/control_plane.py runs. scripts/with-tools installs them.
channels:
  - conda-forge
  - nodefaults
dependencies:
  - kubernetes-client=1.34.3
  - kubernetes-helm=4.2.0
  - kubernetes-server=1.34.3
