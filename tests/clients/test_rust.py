# run-tests: starts first
"""The crate etcd-client, on tonic and h2: rust/client.rs."""

from libraries import on_each_engine
from client_programs import need, output_folder, prepare

need("Rust from https://rustup.rs", "cargo")
out = output_folder("rust")
# The crate asks protoc only for descriptors, which Synod's own protoc-c writes, too.
prepare("rust", "cargo", "build", "--quiet", "--locked", "--target-dir", out, PROTOC="protoc-c")
test_client = on_each_engine(f"{out}/debug/client")
