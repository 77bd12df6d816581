"""curl, on the JSON gateway: curl/client.sh."""

from libraries import need, run_on_each_engine

need("curl and jq", "curl", "jq")
run_on_each_engine("bash", "curl/client.sh")
