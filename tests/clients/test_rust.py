"""The crate etcd-client, on tonic and h2: rust/client.rs."""

from libraries import need, output_folder, prepare, run_on_each_engine

need("Rust from https://rustup.rs", "cargo")
out = output_folder("rust")
# The crate asks protoc only for descriptors, which Synod's own protoc-c writes, too.
prepare("rust", "cargo", "build", "--quiet", "--locked", "--target-dir", out, PROTOC="protoc-c")
run_on_each_engine(f"{out}/debug/client")
