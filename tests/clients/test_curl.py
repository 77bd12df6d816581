"""curl, on the JSON gateway: curl/client.sh."""

from libraries import on_each_engine
from client_programs import need

need("curl and jq", "curl", "jq")
test_client = on_each_engine("bash", "curl/client.sh")
