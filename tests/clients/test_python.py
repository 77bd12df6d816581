"""aetcd, on gRPC's C core: python/client.py."""

from libraries import need, on_each_engine, output_folder, prepare

need("python3-pip", "pip3")
out = output_folder("python")
prepare("python", "pip3", "install", "--quiet", "--upgrade", "--no-compile", "--target", out,
        "--only-binary", ":all:", "--require-hashes", "--requirement", "requirements.txt")
test_client = on_each_engine("python3", "python/client.py", PYTHONPATH=out)
