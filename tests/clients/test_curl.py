"""curl, on the JSON gateway: curl/client.sh."""

from libraries import need, on_each_engine

need("curl and jq", "curl", "jq")
test_client = on_each_engine("bash", "curl/client.sh")
